//! Defines the flags of `kubesup init`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use kubesup_recipes::workload::{Ids, Kind, Port, Storage, Volume};
use kubesup_recipes::{Recipe, parse_confirmation};
use kubesup_settings::private::Audience;
use kubesup_settings::{HealthCheck, LinePattern, Reconfigure, command, signal};

use crate::commands::DEFAULT_IMAGE;

const HELP: &str = "\
The project has your configuration files, and the manifests of a workload that tries each edit on
one Pod first. Deploy it with kubectl apply -k DIR. The command never overwrites a file.

With --file, an edit reloads the running programs. With --template, an edit is a rolling update,
and the file can contain values.

If the image has a recipe (see kubesup recipes), the recipe provides the paths of the files and
the defaults of the other flags. Without one, --file needs --health-check, --reconfigure,
--reconfigure-confirm and --restart-if-changed.

kubesup reads the image's entrypoint, command, user, ports, volumes and stop signal with docker,
podman, skopeo or crane, and pulls the image if necessary. With COMMAND, it needs none of them.

kubesup writes each FILE to its relative path in /kubesup/svc/NAME/files/, or in config/ for a
template, and provides it at PATH. COMMAND, the checks and the reload can name the file as FILE or
PATH, also after FLAG=. Kubernetes expands $(VARIABLE) in COMMAND.

Examples:
  # Reload the program after each edit of a file
  kubesup init web --image nginx --file default.conf

  # Replace the Pods after each edit instead
  kubesup init web --image nginx --template default.conf

  # Reload a program that has no recipe
  kubesup init app --image app:1.0 --file app.conf=/etc/app.conf --check 'app -t' \\
    --health-check http://pod-ip:80/ --restart-if-changed 'settings: port, user' \\
    --reconfigure signal:HUP --reconfigure-confirm 'line:^reloaded$'

  # Run your own command, which names the file, on every node
  kubesup init agent --kind daemonset --image agent:1.0 --template a.conf -- agent -c a.conf";

/// The value that turns off a part of a recipe.
pub(super) const NONE: &str = "none";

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
    /// Name of a built-in recipe, path of a recipe file, or "none" [default: the recipe for the image, if any]
    #[arg(long, value_name = "NAME|FILE")]
    pub(super) recipe: Option<String>,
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
    #[arg(long, value_name = "CHECK", value_parser = validated(HealthCheck::parse))]
    #[arg(
        help = "Check that fails if the program does not work: http[s]://pod-ip:PORT/PATH or exec:COMMAND \
                  [default: connect to the first TCP port]"
    )]
    pub(super) health_check: Option<String>,
    /// Configuration file whose edits reload the program, and the path at which the program reads it. FILE is in or
    /// under the working directory. Can be repeated
    #[arg(long = "file", value_name = "FILE[=PATH]")]
    pub(super) files: Vec<String>,
    /// Like --file, but the file becomes a template with values, and an edit of it replaces the Pods. Can be repeated
    #[arg(long = "template", value_name = "FILE[=PATH]")]
    pub(super) templates: Vec<String>,
    /// Command that validates changed files before the program loads them, such as "nginx -t", or "none"
    #[arg(long, value_name = "COMMAND", value_parser = validated(command::parse))]
    pub(super) check: Option<String>,
    #[arg(long, value_name = "METHOD", value_parser = validated(Reconfigure::parse))]
    #[arg(
        help = "Method for reloading the program: signal:HUP, http[s]://:PORT/PATH, exec:COMMAND, restart or none \
                  [default: an edit restarts the program]"
    )]
    pub(super) reconfigure: Option<String>,
    /// Evidence that the program completed a reload, within 10 seconds: "workers", line:REGEX, output:TEXT, or
    /// "exit-status" if an exec: reload fails when the program refuses the edit
    #[arg(long, value_name = "EVIDENCE", value_parser = validated(parse_confirmation))]
    pub(super) reconfigure_confirm: Option<String>,
    /// Pattern for the line with which the program reports a refused reload
    #[arg(long, value_name = "REGEX", value_parser = validated(LinePattern::parse))]
    pub(super) reconfigure_error: Option<String>,
    /// Rule for the lines that a reload ignores, so that an edit of them restarts the program, such as
    /// "settings: port, user", or "none". Can be repeated
    #[arg(long, value_name = "RULE")]
    pub(super) restart_if_changed: Vec<String>,
    /// Signal that stops the program gracefully [default: the image's STOPSIGNAL]
    #[arg(long, value_name = "SIGNAL", value_parser = validated(parse_signal))]
    pub(super) stop_signal: Option<String>,
    /// User that runs the container. Any UID except 0 meets the restricted Pod Security Standard [default: the image's user]
    #[arg(long, value_name = "UID[:GID]")]
    pub(super) user: Option<Ids>,
    /// kubesup image for the init container
    #[arg(long, value_name = "IMAGE", default_value = DEFAULT_IMAGE, value_parser = parse_image)]
    pub(super) kubesup_image: String,
    /// Command that runs the program in the foreground. It replaces both the image's entrypoint and its command
    #[arg(last = true)]
    pub(super) command: Vec<String>,
}

impl Arguments {
    /// Returns the kind of `--kind`, or otherwise that of the recipe.
    pub(super) fn kind(&self, recipe: Option<&Recipe>) -> Kind {
        let own = recipe.and_then(|recipe| recipe.kind);
        self.kind.or(own).unwrap_or(Kind::Deployment)
    }

    /// Returns whether the project has templates, values and hooks. A project with only `--file` needs none of them.
    pub(super) fn has_package(&self) -> bool {
        self.files.is_empty() || !self.templates.is_empty()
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

/// Returns a parser that validates the value of a setting, and keeps its text for the annotation.
fn validated<T, E: ToString>(
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<String, String> + Clone {
    move |text| match parse(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(reason) => Err(Audience::Trusted.view(&reason.to_string()).into_owned()),
    }
}

fn parse_signal(text: &str) -> Result<i32, &'static str> {
    signal::number(text).ok_or("expected a name such as QUIT, or a number from 1 to 64")
}

fn parse_image(text: &str) -> Result<String, &'static str> {
    if !text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
        || !text.chars().all(|c| c.is_ascii_graphic())
    {
        return Err("expected an image reference, such as nginx:1.28");
    }
    Ok(text.to_owned())
}
