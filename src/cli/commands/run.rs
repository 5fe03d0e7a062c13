//! Defines the flags of `kubesup run`, and the flags that other commands share with it.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args};
use kubesup_cluster::port_forward::KubeconfigOptions;
use kubesup_settings::Key;

use super::{habitat, settings};
use crate::Arguments;

const SHORT_HELP: &str = "\
These are the common flags. Use --help to list all flags. You can also set most settings with a Pod
annotation, such as kubesup.dev/check.";

const LONG_HELP: &str = "\
A flag overrides its environment variable. You can also set most settings with a Pod annotation,
such as kubesup.dev/group. For compatibility with Chef Habitat, kubesup accepts the other flags of
`hab sup run`, but ignores them and logs a warning.

In local mode (-f or -k), --listen-http defaults to 127.0.0.1:9631, and --root defaults to
$XDG_RUNTIME_DIR/kubesup or ./.kubesup.";

const EXAMPLES: &str = "\
Examples:
  # Supervise a program and reload it with SIGHUP after a configuration change
  kubesup run --package /pkg --reconfigure signal:HUP -- haproxy -W -f /etc/haproxy.cfg

  # Run from local manifests, without a cluster
  kubesup run -f examples/demo";

/// The help heading of the flags that select the Pod and the source of the cluster state.
const SOURCE: &str = "Cluster and manifests";

#[derive(Args)]
#[command(args = habitat::flags(), mut_args = common_first)]
#[command(after_help = format!("{SHORT_HELP}\n\n{EXAMPLES}"))]
#[command(after_long_help = format!("{LONG_HELP}\n\n{EXAMPLES}"))]
pub(super) struct RunFlags {
    #[arg(value_name = "PKG_IDENT-or-DIR", conflicts_with = Key::Package.name())]
    #[arg(help = "Installed package (ORIGIN/NAME[/VERSION[/RELEASE]]) or package directory")]
    pkg: Option<String>,
    /// Kubeconfig file for running outside the cluster, using the current context
    #[arg(long, value_name = "FILE", conflicts_with_all = ["filename", "kustomize"])]
    #[arg(help_heading = SOURCE)]
    kubeconfig: Option<PathBuf>,
    /// Run without the API server. Needs no service account token, and reads no Pod annotations
    #[arg(long, conflicts_with_all = ["filename", "kustomize", "kubeconfig", "pod", "namespace"])]
    #[arg(help_heading = SOURCE)]
    no_cluster: bool,
    #[command(flatten)]
    shared: SharedFlags,
    /// Disable the HTTP API (same as --listen-http none)
    #[arg(short = 'D', long, help_heading = settings::heading(Key::ListenHttp))]
    http_disable: bool,
    /// Write logs as JSON (same as --log-format json)
    #[arg(long, conflicts_with = Key::LogFormat.name())]
    #[arg(help_heading = settings::heading(Key::LogFormat))]
    json_logging: bool,
}

/// Moves a common flag to the top of the help, and hides any other flag from `-h`.
fn common_first(arg: Arg) -> Arg {
    if arg.is_positional() {
        return arg;
    }
    let mut common = Key::COMMON.iter().map(|key| key.name()).chain(["filename"]);
    // `--config` is the settings file. The `config` setting has no flag.
    if let Some(position) = common.position(|name| arg.get_id() == name && name != "config") {
        return arg.help_heading(None).display_order(position);
    }
    let position = Key::COMMON.len() + 1 + arg.get_display_order();
    arg.hide_short_help(true).display_order(position)
}

impl RunFlags {
    pub(super) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        let mut arguments = self.shared.into_arguments(matches);
        if self.json_logging {
            arguments.flags = arguments.flags.with(Key::LogFormat, "json");
        }
        if self.http_disable {
            arguments.flags = arguments.flags.with(Key::ListenHttp, "none");
        }
        let package = self.pkg.or(arguments.package);
        Arguments {
            package: package.or_else(|| habitat::trailing_package(matches)?.into_string().ok()),
            kubeconfig: self.kubeconfig,
            no_cluster: self.no_cluster,
            warnings: habitat::warnings(matches),
            ..arguments
        }
    }
}

/// The flags of every command that loads a package.
#[derive(Args)]
#[command(args = settings::flags())]
pub(super) struct SharedFlags {
    /// Manifests to use instead of a cluster, or "-" for stdin. Can be repeated
    #[arg(short, long, value_name = "DIR-or-FILE", help_heading = SOURCE)]
    filename: Vec<PathBuf>,
    /// Kustomization directory to use instead of a cluster. Built once, with kubectl kustomize
    #[arg(short, long, value_name = "DIR", help_heading = SOURCE)]
    kustomize: Vec<PathBuf>,
    /// Search each -f directory recursively for manifests
    #[arg(short = 'R', long, requires = "filename", help_heading = SOURCE)]
    recursive: bool,
    #[arg(long, value_name = "[NAMESPACE/]NAME", help_heading = SOURCE)]
    #[arg(help = "Name of the Pod, or of a workload in the manifests [env: POD_NAME]")]
    pod: Option<String>,
    #[arg(short, long, value_name = "NAME", help_heading = SOURCE)]
    #[arg(help = "Namespace of the Pod, and of manifests that specify none [env: POD_NAMESPACE]")]
    namespace: Option<String>,
    #[arg(long, value_name = "FILE")]
    #[arg(help = "Settings file, in the format of config/kubesup.yaml [env: KUBESUP_CONFIG]")]
    config: Option<PathBuf>,
    #[arg(long, value_name = "NAME", help_heading = SOURCE)]
    #[arg(help = "Container that runs kubesup [default: detected] [env: KUBESUP_CONTAINER]")]
    container: Option<String>,
    /// Program and arguments to run, unless the package specifies the program
    #[arg(last = true)]
    command: Vec<OsString>,
}

impl SharedFlags {
    /// Returns the clap IDs of these flags, including the settings.
    pub(super) fn ids() -> impl Iterator<Item = &'static str> {
        let own = [
            "filename",
            "kustomize",
            "recursive",
            "pod",
            "namespace",
            "config",
            "container",
            "command",
        ];
        own.into_iter().chain(settings::keys().map(Key::name))
    }

    /// Combines these flags with the settings in `matches`.
    pub(super) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        let (flags, package) = settings::layer(matches);
        Arguments {
            manifests: manifest_paths(&self.filename, &self.kustomize),
            recursive: self.recursive,
            pod: self.pod,
            namespace: self.namespace,
            settings_file: self.config,
            container: self.container,
            package,
            flags,
            command: self.command,
            ..Arguments::default()
        }
    }
}

/// Returns the paths of the manifests that `-f` and `-k` name.
pub(super) fn manifest_paths(files: &[PathBuf], kustomizations: &[PathBuf]) -> Vec<PathBuf> {
    let kustomizations = kustomizations
        .iter()
        .map(|it| it.join("kustomization.yaml"));
    files.iter().cloned().chain(kustomizations).collect()
}

/// The flags that select a cluster, as in kubectl.
#[derive(Debug, Clone, PartialEq, Eq, Default, Args)]
pub(super) struct ClusterFlags {
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Kubeconfig file [default: ~/.kube/config] [env: KUBECONFIG]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl ClusterFlags {
    pub(super) fn with_namespace(self, namespace: Option<String>) -> KubeconfigOptions {
        KubeconfigOptions {
            kubeconfig: self.kubeconfig,
            context: self.context,
            namespace,
        }
    }
}

/// The flags of the commands that inspect either manifests or a Pod in a cluster.
#[derive(Args)]
#[command(mut_args = |arg| match arg.get_id().as_str() {
    "context" | "kubeconfig" => arg.conflicts_with_all(["filename", "kustomize"]).help_heading(SOURCE),
    _ => arg,
})]
pub(super) struct InspectFlags {
    #[command(flatten)]
    cluster: ClusterFlags,
    #[command(flatten)]
    shared: SharedFlags,
}

impl InspectFlags {
    pub(super) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        Arguments {
            kubeconfig: self.cluster.kubeconfig,
            context: self.cluster.context,
            ..self.shared.into_arguments(matches)
        }
    }
}
