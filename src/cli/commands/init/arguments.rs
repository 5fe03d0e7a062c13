//! Defines the flags of `kubesup init`.

use std::path::PathBuf;

use clap::Args;
use kubesup_settings::private::Audience;
use kubesup_settings::{Confirmation, HealthCheck, Reconfigure, command, signal};
use serde::Serialize;

use crate::commands::DEFAULT_IMAGE;

const HELP: &str = "\
The project has your files as templates, their values, sample hooks, and the manifests of a group
with a canary. Deploy it with kubectl apply -k DIR. The command never overwrites a file.

kubesup reads the image's entrypoint, command, user, ports and stop signal with docker, podman,
skopeo or crane, and pulls the image if necessary. With COMMAND, it also works without these tools.

kubesup renders each FILE to its relative path in /kubesup/svc/NAME/config/, and provides it at
PATH. COMMAND, the checks and the reload can name the file as FILE or PATH, also after FLAG=.
Kubernetes expands $(VARIABLE) in COMMAND.

Examples:
  # Replace a file of the image
  kubesup init web --image nginx --template default.conf=/etc/nginx/conf.d/default.conf

  # Run your own command, which names the file
  kubesup init web --image my-app:1.0 --port 8080 --template app.conf -- app -c app.conf

  # Test each edit with a request
  kubesup init web --image my-app:1.0 --health-check http://pod-ip:80/healthz";

/// The port of kubesup's HTTP API in the project.
const SUPERVISOR_PORT: u16 = 9631;

/// The arguments of `kubesup init`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None, after_help = HELP)]
pub struct Arguments {
    /// Directory of the project. Its last component is the NAME of the Deployment and the Service
    #[arg(value_name = "DIR")]
    pub(super) directory: PathBuf,
    /// Image that contains the program
    #[arg(long, value_parser = parse_image)]
    pub(super) image: String,
    /// Port on which the program listens, if any. Can be repeated [default: the image's port, if it has exactly one]
    #[arg(long = "port", value_name = "PORT[/udp]", value_parser = parse_port)]
    pub(super) ports: Vec<Port>,
    #[arg(long, value_name = "CHECK", value_parser = validated(HealthCheck::parse))]
    #[arg(
        help = "Check that fails if the program does not work: http[s]://pod-ip:PORT/PATH or exec:COMMAND \
                  [default: connect to the first TCP port]"
    )]
    pub(super) health_check: Option<String>,
    /// Configuration file in or under the working directory, and the path at which the program reads it. Can be repeated
    #[arg(long = "template", value_name = "FILE[=PATH]")]
    pub(super) templates: Vec<String>,
    /// Command that validates changed files before the program loads them, such as "nginx -t"
    #[arg(long, value_name = "COMMAND", value_parser = validated(command::parse))]
    pub(super) check: Option<String>,
    #[arg(long, value_name = "METHOD", value_parser = validated(Reconfigure::parse))]
    #[arg(
        help = "Method for reloading the program: signal:HUP, http[s]://:PORT/PATH, exec:COMMAND, restart or none \
                  [default: an edit restarts the program]"
    )]
    pub(super) reconfigure: Option<String>,
    /// Evidence that the program completed a reload, within 10 seconds: "workers" or output:TEXT
    #[arg(long, value_name = "EVIDENCE", requires = "reconfigure", value_parser = validated(Confirmation::parse))]
    pub(super) reconfigure_confirm: Option<String>,
    /// Signal that stops the program gracefully [default: the image's STOPSIGNAL]
    #[arg(long, value_name = "SIGNAL", value_parser = validated(parse_signal))]
    pub(super) stop_signal: Option<String>,
    /// User that runs the container. Any UID except 0 meets the restricted Pod Security Standard [default: the image's user]
    #[arg(long, value_name = "UID[:GID]", value_parser = parse_ids)]
    pub(super) user: Option<Ids>,
    /// kubesup image for the init container
    #[arg(long, value_name = "IMAGE", default_value = DEFAULT_IMAGE, value_parser = parse_image)]
    pub(super) kubesup_image: String,
    /// Command that runs the program in the foreground. It replaces both the image's entrypoint and its command
    #[arg(last = true)]
    pub(super) command: Vec<String>,
}

/// The Pod's `runAsUser` and `runAsGroup`.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Ids {
    pub(super) uid: i32,
    gid: Option<i32>,
}

/// A port of the program and of its Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) protocol: Protocol,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

impl Protocol {
    pub(super) fn name(self) -> &'static str {
        match self {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
        }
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

fn parse_ids(text: &str) -> Result<Ids, &'static str> {
    let ids: Vec<_> = text.split(':').map(|id| id.parse().ok()).collect();
    match ids[..] {
        [Some(uid @ 0..)] => Ok(Ids { uid, gid: None }),
        [Some(uid @ 0..), gid @ Some(0..)] => Ok(Ids { uid, gid }),
        _ => {
            Err("expected numeric IDs such as 999 or 999:999, because Kubernetes accepts no names")
        }
    }
}

pub(super) fn parse_port(text: &str) -> Result<Port, &'static str> {
    let (number, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = match protocol.to_ascii_lowercase().as_str() {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        _ => return Err("expected the protocol tcp or udp, as in 53/udp"),
    };
    match number.parse() {
        Ok(0) | Err(_) => Err("expected a number from 1 to 65535, such as 8080 or 53/udp"),
        Ok(SUPERVISOR_PORT) => Err("kubesup uses this port; give the program another port"),
        Ok(number) => Ok(Port { number, protocol }),
    }
}

fn parse_image(text: &str) -> Result<String, &'static str> {
    if !text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
        || !text.chars().all(|c| c.is_ascii_graphic())
    {
        return Err("expected an image reference, such as nginx:1.28");
    }
    Ok(text.to_owned())
}
