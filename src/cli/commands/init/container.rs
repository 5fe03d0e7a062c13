//! Combines the arguments with the recipe and the image's configuration, in that order of precedence.

use kubesup_check::shell;
use kubesup_recipes::Recipe;
use kubesup_recipes::workload::{Ids, Port, Protocol};
use kubesup_settings::{Reconfigure, signal};

use super::Warning;
use super::arguments::Arguments;
use crate::commands::setup::image::Config;
use crate::commands::setup::reload::Reload;
use crate::commands::setup::user::User;

/// The number of ports of each protocol that `manifests/components/network-policy` lists for a project.
const MAX_ADMITTED_PORTS: usize = 8;

/// The program's container.
pub(super) struct Container {
    /// The program and its arguments, escaped for the kubelet.
    pub(super) command: Vec<String>,
    pub(super) user: User,
    /// The IDs that replace the image's user.
    pub(super) ids: Option<Ids>,
    pub(super) ports: Vec<Port>,
    pub(super) stop_signal: Option<String>,
}

impl Container {
    /// Returns the container. `image` is `None` if no tool could read it.
    pub(super) fn new(
        arguments: &Arguments,
        recipe: &Recipe,
        image: Option<&Config>,
        ports: Vec<Port>,
        reload: &Reload,
        warnings: &mut Vec<Warning>,
    ) -> Container {
        let ids = arguments.program.user.or(recipe.user);
        let user = match (ids, image) {
            (Some(ids), _) if ids.uid == 0 => User::Root,
            (Some(_), _) => User::Numeric,
            (None, Some(image)) => User::parse(image.user()),
            (None, None) => User::Unknown,
        };
        let empty = Config::default();
        let image = image.unwrap_or(&empty);
        let chosen = arguments.program.stop_signal.as_deref();
        let chosen = chosen.or(recipe.stop_signal.as_deref());
        if let (Some(chosen), Some(declared)) = (chosen, image.stop_signal())
            && signal::number(chosen) != signal::number(declared)
        {
            warnings.push(Warning::OtherStopSignal(declared.to_owned()));
        }
        let stop_signal = chosen.or(image.stop_signal());
        let command =
            shell::with_exec(command(&arguments.program.command, recipe, image, warnings));
        if matches!(reload.method(), Some(Reconfigure::Signal(_))) && shell::keeps_signals(&command)
        {
            warnings.push(Warning::SignalToShell);
        }
        Container {
            command,
            user,
            ids,
            ports,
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

/// The kubelet expands `$(VARIABLE)`, and turns `$$` into `$`. The image's command cannot refer to a variable.
fn command(
    given: &[String],
    recipe: &Recipe,
    image: &Config,
    warnings: &mut Vec<Warning>,
) -> Vec<String> {
    let entrypoint = image.entrypoint();
    let given = if given.is_empty() {
        &recipe.command
    } else {
        given
    };
    let Some(program) = given.first() else {
        let words = entrypoint.iter().chain(image.cmd.iter().flatten());
        return words.map(|word| word.replace('$', "$$")).collect();
    };
    // A recipe skips the entrypoint on purpose.
    if let Some(first) = entrypoint.first()
        && recipe.command.first() != Some(program)
        && first.rsplit('/').next() != program.rsplit('/').next()
    {
        warnings.push(Warning::SkippedEntrypoint(entrypoint.to_vec()));
    }
    given
        .iter()
        .map(|word| word.replace("$$", "$$$$"))
        .collect()
}

/// Returns the ports of the flags, or otherwise those of the recipe, or otherwise the image's only port.
pub(super) fn ports(
    arguments: &Arguments,
    recipe: &Recipe,
    image: Option<&Config>,
    warnings: &mut Vec<Warning>,
) -> Vec<Port> {
    let given = if arguments.ports.is_empty() {
        &recipe.ports
    } else {
        &arguments.ports
    };
    let declared = image.map_or_default(Config::ports);
    if given.is_empty() && !declared.is_empty() {
        if let [only] = declared[..]
            && let Ok(port) = only.parse()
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
