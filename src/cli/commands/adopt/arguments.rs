//! Defines the flags of `kubesup adopt`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use kubesup_rollout::WorkloadRef;

use crate::commands::setup::flags::Flags;
use crate::commands::workload_argument;

const HELP: &str = "\
The ConfigMaps that the program reloads become live at the same paths: kubesup tries each edit on
one Pod first, rolls it back if it fails, and replaces no Pod. The workload keeps its command, its
selectors, its Services and its other containers. The command contacts no cluster.

With -k, it writes a component into DIR/kubesup, and lists it in the kustomization. With -f, it
prints the changed manifests. If it cannot keep the workload's behavior, it changes nothing, and
names the field and the fix.

By default, it adopts each Deployment, StatefulSet and DaemonSet whose image has a recipe (see
kubesup recipes), and that mounts its configuration from a ConfigMap. Without a recipe, pass --file
and --reconfigure. A reload also needs --reconfigure-confirm and --restart-if-changed.

kubesup reads the image's entrypoint, user and stop signal with docker, podman, skopeo or crane.

Examples:
  # Adopt the workloads of a kustomization
  kubesup adopt -k deploy

  # Print plain manifests with one adopted workload
  kubesup adopt -f web.yaml deployment/web

  # Adopt your own build of nginx
  kubesup adopt -k deploy --recipe nginx";

/// The arguments of `kubesup adopt`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None, after_help = HELP)]
#[command(group(ArgGroup::new("input").required(true)))]
#[command(mut_arg("health_check", |arg| arg.help(
    "Check that fails if the program does not work: http[s]://pod-ip:PORT/PATH, tcp://pod-ip:PORT or exec:COMMAND \
     [default: the request of the readiness probe]"
)))]
#[command(mut_arg("reconfigure", |arg| arg.help(
    "Method for reloading the program: signal:HUP, http[s]://:PORT/PATH, exec:COMMAND, restart or none [default: the recipe's]"
)))]
#[command(mut_arg("user", |arg| arg.help("User that runs the container [default: unchanged]")))]
pub struct Arguments {
    /// Directory of the kustomization to change
    #[arg(short, long, value_name = "DIR", group = "input")]
    pub(super) kustomize: Option<PathBuf>,
    /// File or directory of plain manifests, or - for standard input. Can be repeated
    #[arg(short, long, value_name = "PATH", group = "input")]
    pub(super) filename: Vec<PathBuf>,
    /// Read the directories of -f recursively
    #[arg(short = 'R', long, conflicts_with = "kustomize")]
    pub(super) recursive: bool,
    /// Workloads to adopt, such as deployment/web [default: all that have a recipe]
    #[arg(value_name = "KIND/NAME", value_parser = workload_argument::parse)]
    pub(super) workloads: Vec<WorkloadRef>,
    /// Container that runs the program [default: the only one that has a recipe]
    #[arg(short, long, value_name = "NAME")]
    pub(super) container: Option<String>,
    /// Path in the container of a mounted file or directory whose edits reload the program. Can be repeated
    /// [default: the paths of the recipe and the command, and the files that those include]
    #[arg(long = "file", value_name = "PATH", value_parser = parse_path)]
    pub(super) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) program: Flags,
}

impl Arguments {
    /// Returns whether a flag has a value that can be right for only one program.
    pub(super) fn describe_one_program(&self) -> bool {
        let flags = &self.program;
        let settings = [&flags.health_check, &flags.check, &flags.reconfigure];
        !flags.command.is_empty() || flags.user.is_some() || settings.iter().any(|it| it.is_some())
    }
}

fn parse_path(text: &str) -> Result<PathBuf, &'static str> {
    if text.starts_with('/') {
        Ok(text.into())
    } else {
        Err("expected the absolute path of a mount in the container, such as /etc/nginx/conf.d")
    }
}
