//! Defines the inputs that the command line passes to the supervisor.

use std::ffi::OsString;
use std::path::PathBuf;

use kubesup_settings::Layer;

/// The arguments of `kubesup run`. Other commands use them to load the same settings and package.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Arguments {
    /// `-f`: manifests to use instead of a cluster.
    pub manifests: Vec<PathBuf>,
    /// `-R`: whether to read manifest directories recursively.
    pub recursive: bool,
    /// `--pod`: the Pod, as `[NAMESPACE/]NAME`.
    pub pod: Option<String>,
    /// `--namespace`: the default namespace.
    pub namespace: Option<String>,
    /// `--kubeconfig`: the file for connecting to a cluster from outside.
    pub kubeconfig: Option<PathBuf>,
    /// `--no-cluster`: whether to run without the API server and without manifests.
    pub no_cluster: bool,
    /// `--context`: the kubeconfig context, for read-only commands.
    pub context: Option<String>,
    /// `--config`: the settings file.
    pub settings_file: Option<PathBuf>,
    /// `--container`: the container that runs kubesup.
    pub container: Option<String>,
    /// The package identifier or directory, as in `hab sup run`.
    pub package: Option<String>,
    /// The settings from flags.
    pub flags: Layer,
    /// A warning for each ignored flag.
    pub warnings: Vec<String>,
    /// The command after `--`, or an empty list.
    pub command: Vec<OsString>,
}
