//! Defines the subcommands and flags of `kubesup leader`.

use std::time::Duration;

use clap::Args;

use crate::commands::group_target::GroupFlags;
use crate::commands::live::arguments::{Output, parse_duration};

/// The arguments of `kubesup leader`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The subcommand.
    pub action: Action,
    pub(in crate::commands) flags: GroupFlags,
    /// `--lease`: the name of the Lease, instead of a Service and a group.
    pub lease: Option<String>,
}

/// A subcommand of `kubesup leader`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Show the leader.
    Show(Output),
    /// Transfer leadership.
    Transfer {
        /// The preferred successor, or `None` for any candidate.
        to: Option<String>,
        /// How long to wait for the new leader.
        timeout: Duration,
    },
}

const HELP: &str = "\
Examples:
  kubesup leader show statefulset/db
  kubesup leader transfer statefulset/db --to db-1";

const SHOW: &str = "\
Without a workload, --service or --lease, kubesup uses the group of the Pod that runs this command.

Exit status: 0 if there is a leader, 1 if there is none, 2 if the API server cannot be queried.

Examples:
  # Show the leader of the Service db in the namespace shop
  kubesup leader show -n shop --service db";

const TRANSFER: &str = "\
Without a workload, --service or --lease, kubesup uses the group of the Pod that runs this command.

Exit status: 0 if another Pod (with --to, that Pod) is the leader, 1 if the transfer failed,
2 if the API server cannot be queried.

Examples:
  # Make db-1 the leader
  kubesup leader transfer --service db --to db-1";

#[derive(clap::Subcommand)]
#[command(after_help = HELP)]
pub(in crate::commands) enum LeaderCommand {
    /// Show the leader of a service group and the election term
    #[command(after_help = SHOW)]
    Show {
        /// Output format
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: Output,
        #[command(flatten)]
        flags: LeaseFlags,
    },
    /// Make the leader step down, and wait for a new leader
    #[command(after_help = TRANSFER)]
    Transfer {
        /// Pod to become the leader [default: the first candidate to acquire the Lease]
        #[arg(long, value_name = "POD")]
        to: Option<String>,
        /// Time to wait for the new leader
        #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
        timeout: Duration,
        #[command(flatten)]
        flags: LeaseFlags,
    },
}

/// The flags that select the Lease of a service group.
#[derive(Args)]
pub(in crate::commands) struct LeaseFlags {
    #[command(flatten)]
    group: GroupFlags,
    /// Name of the Lease [default: kubesup.SERVICE.GROUP]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["workload", "service", "group"])]
    lease: Option<String>,
}

impl LeaderCommand {
    pub(in crate::commands) fn into_arguments(self) -> Arguments {
        let (action, flags) = match self {
            Self::Show { output, flags } => (Action::Show(output), flags),
            Self::Transfer { to, timeout, flags } => (Action::Transfer { to, timeout }, flags),
        };
        Arguments {
            action,
            flags: flags.group,
            lease: flags.lease,
        }
    }
}
