//! Defines the flags of `kubesup diff`.

use std::path::PathBuf;

use kubesup_cluster::port_forward::KubeconfigOptions;
use kubesup_rollout::WorkloadRef;

use crate::commands::group_target::WorkloadFlags;
use crate::commands::run::{ClusterFlags, manifest_paths};

const HELP: &str = "\
kubectl diff compares a checkout with the objects in the cluster, so it finds nothing after kubesup
has rejected an edit. This command compares the checkout with the revision that the Pods run. It
also names a Secret, an image, a mounted object or a kubesup annotation that differs. It never
prints the value of a Secret.

Exit status: 0 if the Pods run the checkout, 1 if they differ, above 1 after an error.

Examples:
  # Compare a kustomization with the Pods
  kubesup diff -k overlays/production

  # Compare the output of helm template with the Pods in the namespace shop
  kubesup diff -n shop -f -";

/// The arguments of `kubesup diff`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[group(skip)]
#[command(after_help = HELP)]
pub struct Arguments {
    /// Manifests to compare, or "-" for stdin. Can be repeated
    #[arg(
        short,
        long,
        value_name = "DIR-or-FILE",
        required_unless_present = "kustomize"
    )]
    filename: Vec<PathBuf>,
    /// Kustomization directory to compare
    #[arg(short, long, value_name = "DIR")]
    kustomize: Vec<PathBuf>,
    /// Search each -f directory recursively for manifests
    #[arg(short = 'R', long, requires = "filename")]
    pub(super) recursive: bool,
    /// Namespace of the manifests that specify none [default: the namespace of the context]
    #[arg(short, long)]
    namespace: Option<String>,
    #[command(flatten)]
    cluster: ClusterFlags,
}

impl Arguments {
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        manifest_paths(&self.filename, &self.kustomize)
    }

    pub(super) fn cluster_options(&self) -> KubeconfigOptions {
        self.cluster.clone().with_namespace(self.namespace.clone())
    }

    /// Returns the flags that select a workload in the same cluster.
    pub(super) fn workload_flags(&self, workload: WorkloadRef) -> WorkloadFlags {
        WorkloadFlags {
            workload,
            cluster: self.cluster.clone(),
            namespace: self.namespace.clone(),
            group: None,
        }
    }
}
