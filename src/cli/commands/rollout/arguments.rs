//! Defines the subcommands and flags of `kubesup rollout`.

use std::time::Duration;

use kubesup_rollout::ConfigMapRevisionId;

use super::{history, undo};
use crate::commands::Command;
use crate::commands::group_target::GroupFlags;
use crate::commands::live::arguments::{Output, parse_duration};

/// The arguments of `kubesup rollout`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The subcommand.
    pub action: Action,
    pub(in crate::commands) flags: GroupFlags,
    pub(super) show_output: bool,
    /// The revision that must be the latest revision.
    pub(super) revision: Option<ConfigMapRevisionId>,
}

/// A subcommand of `kubesup rollout`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Show the rollout.
    Status(Output),
    /// Wait for the result of the rollout.
    Wait {
        /// The maximum time to wait.
        timeout: Option<Duration>,
        /// The format of the result.
        output: Output,
        /// Whether an unconfirmed rollout counts as a success.
        allows_unconfirmed: bool,
    },
    /// Clear a failure.
    Retry,
    /// Make all members apply the target revision.
    Promote,
}

const HELP: &str = "\
Examples:
  kubesup rollout status deployment/web --wait
  kubesup rollout history deployment/web
  kubesup rollout undo deployment/web";

const STATUS: &str = "\
Exit status: 1 if the rollout failed, another revision replaced it or a timeout expired,
2 if the rollout state cannot be read or edits cannot reach a Pod, otherwise 0.
With --wait, 3 means that the rollout is unconfirmed.
0 then means that no rolling update is in progress, and the desired number of Pods is available
and has loaded the current ConfigMaps and Secrets. No Pod has rejected a change, and a group that
elects a leader has one. A workload without replicas also gives 0.

With --wait, -o json and -o yaml print one document for every result, and the progress goes to
stderr. The field reason names the result, such as Complete, EditFailed or Timeout.

Examples:
  # Show the revision of each Pod of the Deployment web in the namespace shop
  kubesup rollout status -n shop deployment/web

  # Wait in a pipeline until a release is complete
  kubesup rollout status deployment/web --wait --timeout 15m

  # Print the result as a document, whose reason tells a failure from a timeout
  kubesup rollout status deployment/web --wait --timeout 15m -o json";

const RETRY: &str = "\
Exit status: 0 on success or if the rollout has not failed, 1 if no member has joined,
2 if the rollout state cannot be updated.

Examples:
  # Try the edit again after a database outage
  kubesup rollout retry deployment/web";

const PROMOTE: &str = "\
All Pods can become unavailable together, and kubesup does not roll back the revision.

Exit status: 0 on success, 1 if no member has joined, 2 if the rollout state cannot be updated.

Examples:
  # Apply an edit that works only when all Pods have it
  kubesup rollout promote deployment/web";

#[derive(clap::Subcommand)]
#[command(after_help = HELP)]
pub(in crate::commands) enum RolloutCommand {
    /// Show the revision of each member and the progress of the rollout
    #[command(after_help = STATUS)]
    Status {
        /// Output format
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: Output,
        /// Print the progress until the current ConfigMaps and Secrets are loaded or have failed
        #[arg(short, long)]
        wait: bool,
        /// Maximum time for --wait [default: no timeout]
        #[arg(long, value_name = "DURATION", requires = "wait", value_parser = parse_duration)]
        timeout: Option<Duration>,
        /// Revision that must be the latest, such as 381afbd44e3d [default: the latest revision when the command starts]
        #[arg(long, value_name = "ID", value_parser = parse_revision)]
        revision: Option<ConfigMapRevisionId>,
        /// Make --wait exit with status 0 instead of 3 if the rollout is unconfirmed
        #[arg(long, requires = "wait")]
        allow_unconfirmed: bool,
        /// Print the output of a Pod that has a Secret [default: only to a terminal]
        #[arg(long)]
        show_output: bool,
        #[command(flatten)]
        flags: GroupFlags,
    },
    /// List the revisions of a workload's ConfigMaps, or show what an edit has changed
    History(history::Arguments),
    /// Restore an earlier revision of a workload's ConfigMaps, or abort a rollout
    Undo(undo::Arguments),
    /// Try a failed revision on a canary again
    #[command(after_help = RETRY)]
    Retry(GroupFlags),
    /// Make all members apply the latest revision now, even after a failure or during a rolling update
    #[command(after_help = PROMOTE)]
    Promote(GroupFlags),
}

impl RolloutCommand {
    pub(in crate::commands) fn into_command(self) -> Command {
        let (show_output, revision) = match self {
            Self::Status {
                show_output,
                revision,
                ..
            } => (show_output, revision),
            _ => (false, None),
        };
        let (action, flags) = match self {
            Self::History(arguments) => return Command::History(Box::new(arguments)),
            Self::Undo(arguments) => return Command::Undo(Box::new(arguments)),
            Self::Status {
                wait: true,
                timeout,
                output,
                allow_unconfirmed,
                flags,
                ..
            } => (
                Action::Wait {
                    timeout,
                    output,
                    allows_unconfirmed: allow_unconfirmed,
                },
                flags,
            ),
            Self::Status { output, flags, .. } => (Action::Status(output), flags),
            Self::Retry(flags) => (Action::Retry, flags),
            Self::Promote(flags) => (Action::Promote, flags),
        };
        Command::Rollout(Box::new(Arguments {
            action,
            flags,
            show_output,
            revision,
        }))
    }
}

fn parse_revision(text: &str) -> Result<ConfigMapRevisionId, &'static str> {
    serde_json::from_value(text.into())
        .map_err(|_| "expected the 12 hexadecimal digits that kubesup rollout status shows")
}
