//! Defines the flags of `kubesup rbac`.

use clap::{ArgMatches, Args};

use crate::commands::DEFAULT_IMAGE;
use crate::commands::run::InspectFlags;
use crate::inputs;

/// The arguments of `kubesup rbac`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The flags shared with `kubesup run`.
    pub run: inputs::Arguments,
    /// `--force`: whether to grant permissions to the `default` service account.
    pub force: bool,
    /// `--large-group`: whether to grant every canary the permission that a large group needs.
    pub large_group: bool,
    /// `--gate` and `--image`: the image of the Jobs that wait for the rollouts, or `None` for no Jobs.
    pub gate: Option<String>,
}

const HELP: &str = "\
Without -f or -k, kubesup reads the Pod from the cluster. Inside a Pod, kubesup uses that Pod's
cluster by default. Elsewhere, kubesup uses the kubeconfig.

Examples:
  # Print the permissions for the workloads in a directory
  kubesup rbac -f manifests/

  # Read the output of helm template, and print the objects that the chart lacks
  kubesup rbac -n shop -f -";

#[derive(Args)]
#[command(after_help = HELP)]
pub(in crate::commands) struct RbacFlags {
    /// Print RBAC manifests even for Pods that use the shared "default" service account. Without this flag, kubesup
    /// rejects those Pods
    #[arg(long)]
    force: bool,
    /// Allow a canary rollout to more than 200 Pods. A DaemonSet, and more than 200 replicas in a workload or its
    /// autoscaler, imply this flag
    #[arg(long)]
    large_group: bool,
    /// Also print a hook Job for each canary, which fails a Helm or Flux release if its edit fails
    #[arg(long)]
    gate: bool,
    /// kubesup image for the Job
    #[arg(long, requires = "gate", default_value = DEFAULT_IMAGE)]
    image: String,
    #[command(flatten)]
    inspect: InspectFlags,
}

impl RbacFlags {
    pub(in crate::commands) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        Arguments {
            run: self.inspect.into_arguments(matches),
            force: self.force,
            large_group: self.large_group,
            gate: self.gate.then_some(self.image),
        }
    }
}
