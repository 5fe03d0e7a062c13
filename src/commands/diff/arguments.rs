//! Defines the flags of `kubesup diff`.

use std::path::PathBuf;

use clap::{ArgGroup, ArgMatches, Args};

use crate::app;
use crate::commands::run::{ClusterFlags, SharedFlags};

/// The arguments of `kubesup diff`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The flags shared with `kubesup run`, including the new manifests.
    pub run: app::Arguments,
    /// `--from`: the previous manifests. If the list is empty, the cluster provides the previous version.
    pub from: Vec<PathBuf>,
}

const HELP: &str = "\
Prints the action for each workload (none, reload, restart or rejected), and a diff of its files and
environment. Secret values are redacted. kubesup does not change the cluster or run any hook.

Exit status: 0 if nothing changes, 1 if something changes, 2 or more for an error or a rejected change.

Examples:
  # Compare manifests with the cluster
  kubesup diff -f manifests/

  # Compare two sets of manifests, for a workload whose image contains a package
  kubesup diff --from old/manifests/ -f manifests/ --package .";

#[derive(Args)]
#[command(after_help = HELP)]
#[command(group = ArgGroup::new("new").args(["filename", "kustomize"]).multiple(true).required(true))]
#[command(mut_arg("filename", |arg| arg.help("New manifests, or \"-\" for stdin. Can be repeated")))]
#[command(mut_arg("kustomize", |arg| arg.help("Kustomization directory with the new manifests")))]
pub(in crate::commands) struct DiffFlags {
    /// Previous manifests, or a kustomization.yaml file. Can be repeated [default: the cluster]
    #[arg(long, value_name = "DIR-or-FILE", conflicts_with_all = ["context", "kubeconfig"])]
    from: Vec<PathBuf>,
    #[command(flatten)]
    cluster: ClusterFlags,
    #[command(flatten)]
    shared: SharedFlags,
}

impl DiffFlags {
    pub(in crate::commands) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        let cluster = self.cluster.with_namespace(None);
        Arguments {
            run: app::Arguments {
                kubeconfig: cluster.kubeconfig,
                context: cluster.context,
                ..self.shared.into_arguments(matches)
            },
            from: self.from,
        }
    }
}
