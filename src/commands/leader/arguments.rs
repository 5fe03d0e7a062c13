//! Defines the subcommands and flags of `kubesup leader`.

use std::time::Duration;

use clap::Args;

use crate::commands::live::arguments::{Output, parse_duration};
use crate::commands::run::ClusterFlags;
use kubesup_cluster::outside::Given;

/// The arguments of `kubesup leader`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The subcommand.
    pub action: Action,
    /// The options that select the cluster.
    pub given: Given,
    /// `--service`: the Service whose members elect the leader.
    pub service: Option<String>,
    /// `--group`: the group name.
    pub group: Option<String>,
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
        longest: Duration,
    },
}

const SHOW: &str = "Without --service or --lease it is the group of the own Pod, as in kubectl exec.\n\
                    Ends with 0 when somebody leads, 1 when nobody does, 2 when nobody can be asked.";
const TRANSFER: &str = "Without --service or --lease it is the group of the own Pod, as in kubectl exec.\n\
                        Ends with 0 when another Pod leads, with --to that one, else with 1, or with 2 when nobody can be asked.";

#[derive(clap::Subcommand)]
pub(in crate::commands) enum LeaderCommand {
    /// Says who leads the group, and in which term
    #[command(after_help = SHOW)]
    Show {
        /// How it is printed
        #[arg(short, long, value_name = "FORMAT", default_value = "table")]
        output: Output,
        // The previous name of `--output`.
        #[arg(long, hide = true, value_name = "format", value_parser = ["text", "json"], conflicts_with = "output")]
        format: Option<String>,
        #[command(flatten)]
        flags: GroupFlags,
    },
    /// Asks the leader to give up its lead, and waits for the next one
    #[command(after_help = TRANSFER)]
    Transfer {
        /// The Pod that is to lead; else whoever is first
        #[arg(long, value_name = "POD")]
        to: Option<String>,
        /// How long to wait for the new leader
        #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
        timeout: Duration,
        #[command(flatten)]
        flags: GroupFlags,
    },
}

/// The flags that select the Lease of a service group.
#[derive(Args)]
pub(in crate::commands) struct GroupFlags {
    #[command(flatten)]
    cluster: ClusterFlags,
    /// The group's namespace; else the own one, or the context's
    #[arg(short, long)]
    namespace: Option<String>,
    /// The Service whose members elect the leader
    #[arg(long)]
    service: Option<String>,
    /// The service's group; else default, or the own Pod's
    #[arg(long)]
    group: Option<String>,
    /// The Lease, where it is not kubesup.SERVICE.GROUP
    #[arg(long, value_name = "NAME", conflicts_with_all = ["service", "group"])]
    lease: Option<String>,
}

impl LeaderCommand {
    pub(in crate::commands) fn into_arguments(self) -> Arguments {
        let (action, flags) = match self {
            Self::Show {
                output,
                format,
                flags,
            } => match format.as_deref() {
                Some("json") => (Action::Show(Output::Json), flags),
                _ => (Action::Show(output), flags),
            },
            Self::Transfer {
                to,
                timeout: longest,
                flags,
            } => (Action::Transfer { to, longest }, flags),
        };
        Arguments {
            action,
            given: flags.cluster.with_namespace(flags.namespace),
            service: flags.service,
            group: flags.group,
            lease: flags.lease,
        }
    }
}
