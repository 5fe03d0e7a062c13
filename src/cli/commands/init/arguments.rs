//! Defines the flags of `kubesup init`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use kubesup_recipes::Recipe;
use kubesup_recipes::workload::{Kind, Port, Storage, Volume};

use crate::commands::setup::flags::{Flags, parse_image};

const HELP: &str = "\
The project has your configuration files, and the manifests of a workload that tries each edit on
one Pod first. Deploy it with kubectl apply -k DIR. The command never overwrites a file.

With --file, an edit reloads the running programs. With --template, an edit is a rolling update,
and the file can contain values.

If the image has a recipe (see kubesup recipes), the recipe provides the paths of the files and
the defaults of the other flags. Without one, --file needs --health-check, --reconfigure,
--reconfigure-confirm and --restart-if-changed.

kubesup reads the image's entrypoint, command, user, ports, volumes and stop signal with docker,
podman, skopeo or crane, and pulls the image if the flags leave a fact open. With COMMAND, it needs
none of them. If the kubeconfig's namespace already uses NAME, it writes nothing.

kubesup writes each FILE to its relative path in /kubesup/svc/NAME/files/, or in config/ for a
template, and provides it at PATH. COMMAND, the checks and the reload can name the file as FILE or
PATH, also after FLAG=. Kubernetes expands $(VARIABLE) in COMMAND.

Examples:
  # Reload the program after each edit of a file
  kubesup init web --image nginx --file default.conf

  # Also add and remove files without new Pods
  kubesup init web --image nginx --file conf.d=/etc/nginx/conf.d

  # Replace the Pods after each edit instead
  kubesup init web --image nginx --template default.conf

  # Reload a program that has no recipe
  kubesup init app --image app:1.0 --file app.conf=/etc/app.conf --check 'app -t' \\
    --health-check http://pod-ip:80/ --restart-if-changed 'settings: port, user' \\
    --reconfigure signal:HUP --reconfigure-confirm 'line:^reloaded$'

  # Run your own command, which names the file, on every node
  kubesup init agent --kind daemonset --image agent:1.0 --template a.conf -- agent -c a.conf";

/// The arguments of `kubesup init`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None, after_help = HELP)]
pub struct Arguments {
    /// Directory of the project. Its last component is the NAME of the workload and the Service
    #[arg(value_name = "DIR")]
    pub(super) directory: PathBuf,
    /// Image that contains the program
    #[arg(long, value_parser = parse_image)]
    pub(super) image: String,
    /// Kind of workload [default: deployment]
    #[arg(long, ignore_case = true)]
    #[arg(value_parser = PossibleValuesParser::new(Kind::ALL.map(Kind::resource)).try_map(|it| it.parse::<Kind>()))]
    kind: Option<Kind>,
    /// Number of Pods of a Deployment or a StatefulSet [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(super) replicas: Option<i32>,
    /// Size of each volume claim of a StatefulSet, or "none" if the program's data is disposable [default: 1Gi]
    #[arg(long, value_name = "SIZE")]
    pub(super) storage: Option<Storage>,
    /// Directory that gets a volume claim. Can be repeated [default: each VOLUME of the image]
    #[arg(long = "volume", value_name = "PATH")]
    pub(super) volumes: Vec<Volume>,
    /// Port on which the program listens, if any. Can be repeated [default: the image's port, if it has exactly one]
    #[arg(long = "port", value_name = "PORT[/udp]")]
    pub(super) ports: Vec<Port>,
    /// Configuration file whose edits reload the program, and the path at which the program reads it. FILE is in or
    /// under the working directory. If it is a directory, it hides the image's files at PATH. Can be repeated
    #[arg(long = "file", value_name = "FILE[=PATH]")]
    pub(super) files: Vec<String>,
    /// Like --file, but the file becomes a template with values, and an edit of it replaces the Pods. Can be repeated
    #[arg(long = "template", value_name = "FILE[=PATH]")]
    pub(super) templates: Vec<String>,
    #[command(flatten)]
    pub(super) program: Flags,
}

impl Arguments {
    /// Returns the kind of `--kind`, or otherwise that of the recipe.
    pub(super) fn kind(&self, recipe: Option<&Recipe>) -> Kind {
        let own = recipe.and_then(|recipe| recipe.kind);
        self.kind.or(own).unwrap_or(Kind::Deployment)
    }

    /// Returns whether the user has passed a file, a directory or a template.
    pub(super) fn has_files(&self) -> bool {
        !self.files.is_empty() || !self.templates.is_empty()
    }

    /// Returns whether the project has templates, values and hooks. A project with only `--file` needs none of them.
    pub(super) fn has_package(&self) -> bool {
        self.files.is_empty() || !self.templates.is_empty()
    }

    /// Returns whether the flags give the image's command, user, ports and stop signal.
    pub(super) fn describe_program(&self) -> bool {
        let program = &self.program;
        !program.command.is_empty()
            && program.user.is_some()
            && program.stop_signal.is_some()
            && !self.ports.is_empty()
    }

    /// Returns whether the flags decide which directories get a volume claim.
    pub(super) fn describe_volumes(&self) -> bool {
        self.storage == Some(Storage::None) || !self.volumes.is_empty()
    }

    /// Returns a message for each invalid combination of flags.
    pub(super) fn conflicts(&self, kind: Kind) -> Vec<String> {
        let mut problems = Vec::new();
        if kind == Kind::DaemonSet && self.replicas.is_some() {
            problems.push(
                "cannot use --replicas with a DaemonSet, which runs one Pod on each node; omit --replicas"
                    .to_owned(),
            );
        }
        if self.storage == Some(Storage::None) && !self.volumes.is_empty() {
            problems.push("cannot use --volume with --storage none; omit one of them".to_owned());
        }
        problems
    }
}
