//! Combines the arguments with the image's configuration. An argument takes precedence.

use kubesup_check::shell;
use kubesup_settings::{Reconfigure, signal};
use serde::Serialize;

use super::Warning;
use super::arguments::{Arguments, Port, Protocol, parse_port};
use super::image::Config;

/// The number of ports of each protocol that `manifests/components/network-policy` lists for a project.
const MAX_ADMITTED_PORTS: usize = 8;

/// The kind of user that runs kubesup and starts the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum User {
    Root,
    /// An ID other than 0. Only this kind satisfies `runAsNonRoot`.
    Numeric,
    /// A name other than root.
    Named,
    /// The user of an image that no tool could read.
    Unknown,
}

impl User {
    /// Classifies `USER[:GROUP]`.
    fn parse(text: &str) -> User {
        let user = text.split_once(':').map_or(text, |(user, _)| user);
        match (user, user.parse::<u32>()) {
            ("" | "root", _) | (_, Ok(0)) => User::Root,
            (_, Ok(_)) => User::Numeric,
            (_, Err(_)) => User::Named,
        }
    }
}

/// The program's container.
pub(super) struct Container {
    /// The program and its arguments, escaped for the kubelet.
    pub(super) command: Vec<String>,
    pub(super) user: User,
    pub(super) ports: Vec<Port>,
    pub(super) stop_signal: Option<String>,
}

impl Container {
    /// Returns the container. `image` is `None` if no tool could read it.
    pub(super) fn new(
        arguments: &Arguments,
        image: Option<&Config>,
        warnings: &mut Vec<Warning>,
    ) -> Container {
        let user = match (arguments.user, image) {
            (Some(ids), _) if ids.uid == 0 => User::Root,
            (Some(_), _) => User::Numeric,
            (None, Some(image)) => User::parse(image.user()),
            (None, None) => User::Unknown,
        };
        let empty = Config::default();
        let image = image.unwrap_or(&empty);
        warnings.extend(
            image
                .volumes()
                .into_iter()
                .map(|path| Warning::Volume(path.to_owned())),
        );
        if let (Some(chosen), Some(declared)) = (&arguments.stop_signal, image.stop_signal())
            && signal::number(chosen) != signal::number(declared)
        {
            warnings.push(Warning::OtherStopSignal(declared.to_owned()));
        }
        let stop_signal = arguments.stop_signal.as_deref().or(image.stop_signal());
        let command = shell::with_exec(command(&arguments.command, image, warnings));
        if matches!(arguments.reload(), Some(Reconfigure::Signal(_)))
            && shell::keeps_signals(&command)
        {
            warnings.push(Warning::SignalToShell);
        }
        Container {
            command,
            user,
            ports: ports(&arguments.ports, image, warnings),
            stop_signal: stop_signal.map(|name| name.trim_start_matches("SIG").to_owned()),
        }
    }

    /// Returns each port with the name under which the `network-policy` component admits its clients.
    pub(super) fn named_ports(&self) -> impl Iterator<Item = (String, &Port)> {
        [Protocol::Tcp, Protocol::Udp]
            .into_iter()
            .flat_map(|protocol| {
                let ports = self.ports.iter().filter(move |it| it.protocol == protocol);
                (1..).zip(ports).map(move |(index, port): (u32, _)| {
                    (format!("program-{}-{index}", protocol.name()), port)
                })
            })
    }
}

/// The kubelet expands `$(VARIABLE)`, and turns `$$` into `$`. Only the user's own command can refer to a variable.
fn command(given: &[String], image: &Config, warnings: &mut Vec<Warning>) -> Vec<String> {
    let entrypoint = match image.entrypoint.as_deref() {
        // A Dockerfile can clear the entrypoint of its base image in this way.
        Some([word]) if word.is_empty() => &[],
        words => words.unwrap_or_default(),
    };
    let Some(program) = given.first() else {
        let words = entrypoint.iter().chain(image.cmd.iter().flatten());
        return words.map(|word| word.replace('$', "$$")).collect();
    };
    if let Some(first) = entrypoint.first()
        && first.rsplit('/').next() != program.rsplit('/').next()
    {
        warnings.push(Warning::SkippedEntrypoint(entrypoint.to_vec()));
    }
    given
        .iter()
        .map(|word| word.replace("$$", "$$$$"))
        .collect()
}

fn ports(given: &[Port], image: &Config, warnings: &mut Vec<Warning>) -> Vec<Port> {
    let declared = image.ports();
    if given.is_empty() && !declared.is_empty() {
        if let [only] = declared[..]
            && let Ok(port) = parse_port(only)
        {
            return vec![port];
        }
        warnings.push(Warning::AmbiguousPorts);
    }
    let mut ports = Vec::new();
    for port in given {
        if !ports.contains(port) {
            ports.push(*port);
        }
    }
    let count = |protocol| ports.iter().filter(|it| it.protocol == protocol).count();
    if count(Protocol::Tcp).max(count(Protocol::Udp)) > MAX_ADMITTED_PORTS {
        warnings.push(Warning::ManyPorts(MAX_ADMITTED_PORTS));
    }
    ports
}
