//! Defines the flags of `kubesup run`, and the flags that other commands share with it.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgMatches, Args};

use super::{habitat, settings};
use crate::app::Arguments;
use kubesup_cluster::outside::Given;
use kubesup_common::settings::Key;

#[derive(Args)]
#[command(args = habitat::flags(), after_help = "Each setting is a variable KUBESUP_… too, and most are annotations kubesup.dev/… of the Pod.\n\
    Other flags of `hab sup run` are accepted with a warning that says what replaces them.")]
pub(super) struct RunFlags {
    #[arg(value_name = "PKG_IDENT-or-DIR", conflicts_with = Key::Package.name())]
    #[arg(
        help = "An installed package, ORIGIN/NAME[/VERSION[/RELEASE]], or its directory; the same as --package DIR"
    )]
    pkg: Option<String>,
    /// A cluster from outside: its current context
    #[arg(long, value_name = "FILE", conflicts_with_all = ["filename", "kustomize"])]
    kubeconfig: Option<PathBuf>,
    #[command(flatten)]
    shared: SharedFlags,
    /// No HTTP; the same as --listen-http none
    #[arg(short = 'D', long)]
    http_disable: bool,
    /// The same as --log-format json
    #[arg(long, conflicts_with = Key::LogFormat.name())]
    json_logging: bool,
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
            package: package.or_else(|| habitat::swallowed(matches)?.into_string().ok()),
            kubeconfig: self.kubeconfig,
            warnings: habitat::warnings(matches),
            ..arguments
        }
    }
}

/// The flags of every command that loads a package.
#[derive(Args)]
#[command(args = settings::flags())]
pub(super) struct SharedFlags {
    /// Manifests, as kubectl apply -f takes them, instead of a cluster; - is stdin; again and again
    #[arg(short, long, value_name = "DIR-or-FILE")]
    filename: Vec<PathBuf>,
    /// What kubectl kustomize makes of a folder, as manifests of -f; once
    #[arg(short, long, value_name = "DIR")]
    kustomize: Vec<PathBuf>,
    /// Folders of -f with all that is below them
    #[arg(short = 'R', long, requires = "filename")]
    recursive: bool,
    /// The own Pod, or what makes it, where manifests have several
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    pod: Option<String>,
    /// The namespace of manifests that say none
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
    /// A settings file, as config/kubesup.yaml
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The own container, where that is not clear
    #[arg(long, value_name = "NAME")]
    container: Option<String>,
    /// The main process, when the package has no run hook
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
        let kustomizations = self
            .kustomize
            .iter()
            .map(|dir| dir.join("kustomization.yaml"));
        Arguments {
            manifests: self.filename.into_iter().chain(kustomizations).collect(),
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

/// The flags that select a cluster, as in kubectl.
#[derive(Args)]
pub(super) struct ClusterFlags {
    /// The context of the kubeconfig; else the current one
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// The kubeconfig; else KUBECONFIG, else ~/.kube/config
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl ClusterFlags {
    pub(super) fn with_namespace(self, namespace: Option<String>) -> Given {
        Given {
            kubeconfig: self.kubeconfig,
            context: self.context,
            namespace,
        }
    }
}

/// The flags of the commands that inspect either manifests or a Pod in a cluster.
#[derive(Args)]
#[command(mut_args = |arg| match arg.get_id().as_str() {
    "context" | "kubeconfig" => arg.conflicts_with_all(["filename", "kustomize"]),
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
