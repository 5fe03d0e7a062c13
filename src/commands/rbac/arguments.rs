//! Defines the flags of `kubesup rbac`.

use clap::{ArgMatches, Args};

use crate::app;
use crate::commands::run::InspectFlags;

/// The arguments of `kubesup rbac`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The flags shared with `kubesup run`.
    pub run: app::Arguments,
    /// `--force`: whether to grant permissions to the `default` service account.
    pub force: bool,
}

const HELP: &str = "Without -f it asks a cluster for the own Pod: in a Pod that which it is in, else that of the kubeconfig.";

#[derive(Args)]
#[command(after_help = HELP)]
pub(in crate::commands) struct RbacFlags {
    /// Also for the service account default, which every Pod has that names none
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    inspect: InspectFlags,
}

impl RbacFlags {
    pub(in crate::commands) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        Arguments {
            run: self.inspect.into_arguments(matches),
            force: self.force,
        }
    }
}
