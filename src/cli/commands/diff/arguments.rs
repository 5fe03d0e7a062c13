//! Defines the flags of `kubesup diff`.

use std::path::{Path, PathBuf};

use kubesup_cluster::port_forward::KubeconfigOptions;
use kubesup_manifests::KUSTOMIZATION_FILES;
use kubesup_rollout::WorkloadRef;
use walkdir::WalkDir;

use crate::commands::group_target::WorkloadFlags;
use crate::commands::run::{ClusterFlags, manifest_paths};

const HELP: &str = "\
kubectl diff compares a checkout with the objects in the cluster, so it finds nothing after kubesup
has rejected an edit. This command compares the checkout with the revision that the Pods run. It
also names a Secret, an image, a command, a variable, a mounted object or a kubesup annotation that
differs. It never prints the value of a Secret. Use kubectl diff for the rest of the manifests.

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
#[command(group = clap::ArgGroup::new("checkout").args(["kustomize", "filename"]).required(true).multiple(true))]
pub struct Arguments {
    /// Manifests to compare, or "-" for stdin. Can be repeated
    #[arg(short, long, value_name = "DIR-or-FILE")]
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

    /// Returns a directory of `-f` that has a kustomization. Without a build, its generated ConfigMaps would be missing.
    pub(super) fn unbuilt_kustomization(&self) -> Option<PathBuf> {
        let depth = if self.recursive { usize::MAX } else { 1 };
        let entries = (self.filename.iter())
            .flat_map(|path| WalkDir::new(path).min_depth(1).max_depth(depth));
        let mut files = entries.filter_map(Result::ok);
        let file = files.find(|it| {
            KUSTOMIZATION_FILES
                .iter()
                .any(|name| it.file_name() == *name)
        })?;
        file.path().parent().map(Path::to_owned)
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
