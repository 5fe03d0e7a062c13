//! Defines the flags of `kubesup init`.

use std::path::PathBuf;

use clap::Args;
use kubesup_settings::HealthCheck;
use kubesup_settings::private::Audience;
use serde::Serialize;

use crate::commands::DEFAULT_IMAGE;

const HELP: &str = "\
The project has your files as templates, their values, sample hooks, and the manifests of a group
with a canary. Deploy it with kubectl apply -k DIR. The command never overwrites a file.

kubesup renders each template to its relative path in /kubesup/svc/NAME/config/. If an argument of
COMMAND is the path of a --template, or ends with = and that path, the rendered file's path replaces
it. Kubernetes expands $(VARIABLE) in COMMAND.

Examples:
  # Run a program with your configuration file
  kubesup init web --image my-app:1.0 --port 8080 --template app.conf -- app -c app.conf

  # Test each edit with a request
  kubesup init web --image my-app:1.0 --port 80 --health-check http://pod-ip:80/healthz -- app";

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
    /// Port on which the program listens, if any. Can be repeated
    #[arg(long = "port", value_name = "PORT[/udp]", value_parser = parse_port)]
    pub(super) ports: Vec<Port>,
    #[arg(long, value_name = "CHECK", value_parser = parse_health_check)]
    #[arg(
        help = "Check that fails if the program does not work: http[s]://pod-ip:PORT/PATH or exec:COMMAND \
                  [default: connect to the first TCP port]"
    )]
    pub(super) health_check: Option<String>,
    /// Configuration file in or under the working directory, to copy into the project as a template. Can be repeated
    #[arg(long = "template", value_name = "FILE")]
    pub(super) templates: Vec<PathBuf>,
    /// kubesup image for the init container
    #[arg(long, value_name = "IMAGE", default_value = DEFAULT_IMAGE, value_parser = parse_image)]
    pub(super) kubesup_image: String,
    /// Command that runs the program in the foreground. It replaces the image's entrypoint
    #[arg(last = true, required = true)]
    pub(super) command: Vec<String>,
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

fn parse_health_check(text: &str) -> Result<String, String> {
    match HealthCheck::parse(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(reason) => Err(Audience::Trusted.view(&reason).into_owned()),
    }
}

fn parse_port(text: &str) -> Result<Port, &'static str> {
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
    if text.is_empty() || !text.chars().all(|c| c.is_ascii_graphic()) {
        return Err("expected an image reference, such as nginx:1.28");
    }
    Ok(text.to_owned())
}
