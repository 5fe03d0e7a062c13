//! Owns the flags of `kubesup rbac`: those of `kubesup run` that say what the settings are, and where the own Pod is looked at.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

use crate::app;
use crate::commands::run;

/// `kubesup rbac` as it was called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// What `kubesup run` would be called with.
    pub run: app::Arguments,
    /// `--force`: the account `default` is granted rights too.
    pub force: bool,
}

/// `kubesup rbac` for clap.
pub(in crate::commands) fn rbac() -> Command {
    let command = Command::new("rbac")
        .about("Prints the Role and RoleBinding that each Pod needs, and nothing beyond it")
        .arg(
            Arg::new("force")
                .long("force")
                .action(ArgAction::SetTrue)
                .help("Also for the service account default, which every Pod has that names none"),
        );
    run::shared_flags(command.args(cluster()))
        .after_help(
            "Without -f it asks a cluster for the own Pod: in a Pod that which it is in, else that of the kubeconfig.",
        )
}

/// The cluster, for who may look from outside, in the words of kubectl.
pub(in crate::commands) fn from_outside() -> [Arg; 2] {
    [
        Arg::new("context")
            .long("context")
            .value_name("NAME")
            .help("The context of the kubeconfig; else the current one"),
        Arg::new("kubeconfig")
            .long("kubeconfig")
            .value_name("FILE")
            .value_parser(value_parser!(PathBuf))
            .help("The kubeconfig; else KUBECONFIG, else ~/.kube/config"),
    ]
}

/// The same where manifests may take its place.
pub(in crate::commands) fn cluster() -> [Arg; 2] {
    from_outside().map(|arg| arg.conflicts_with_all(["filename", "kustomize"]))
}

pub(in crate::commands) fn arguments(matches: &ArgMatches) -> Arguments {
    Arguments {
        run: app::Arguments {
            kubeconfig: matches.get_one("kubeconfig").cloned(),
            context: matches.get_one("context").cloned(),
            ..run::shared_arguments(matches)
        },
        force: matches.get_flag("force"),
    }
}
