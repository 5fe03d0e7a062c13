//! Determines whether a container's `command` and `args` start kubesup.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Container;
use kubesup_settings::command::expand;

/// The entrypoint of a container, according to its manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entrypoint {
    /// kubesup, with this command line. The first element is the executable.
    Kubesup(Vec<String>),
    /// Another program.
    Other,
    /// The image defines the entrypoint.
    ImageDefault,
}

/// The subcommands that identify a kubesup command line.
const COMMANDS: [&str; 9] = [
    "run", "render", "config", "install", "copy", "check", "rbac", "leader", "rollout",
];

impl Entrypoint {
    /// Classifies a container. `may_be_in_image` is true if the Pod suggests that an image's entrypoint is kubesup.
    pub fn from_container(container: &Container, may_be_in_image: bool) -> Entrypoint {
        let command = container.command.as_deref().unwrap_or_default();
        let args = container.args.as_deref().unwrap_or_default();
        let environment: BTreeMap<&str, &str> = container
            .env
            .iter()
            .flatten()
            .filter_map(|variable| Some((variable.name.as_str(), variable.value.as_deref()?)))
            .collect();
        let words: Vec<String> = command
            .iter()
            .chain(args)
            .map(|word| expand(word, |name| environment.get(name).copied()))
            .collect();
        let is_command =
            |word: Option<&String>| word.is_some_and(|word| COMMANDS.contains(&word.as_str()));
        let is_kubesup = |index: usize| {
            let name = words.get(index).and_then(|word| word.rsplit('/').next());
            // After a wrapper such as tini or env, require a subcommand to rule out an argument named kubesup.
            name == Some("kubesup") && (index == 0 || is_command(words.get(index + 1)))
        };
        if let Some(first) = (0..words.len()).find(|index| is_kubesup(*index)) {
            return Entrypoint::Kubesup(words.into_iter().skip(first).collect());
        }
        let image = container.image.as_deref().unwrap_or_default();
        let image = image.rsplit('/').next().unwrap_or_default();
        let is_entrypoint = command.is_empty() && (may_be_in_image || image.contains("kubesup"));
        match words.first() {
            None => Entrypoint::ImageDefault,
            first if is_entrypoint && is_command(first) => {
                let name = std::iter::once("kubesup".to_owned());
                Entrypoint::Kubesup(name.chain(words).collect())
            }
            Some(_) if command.is_empty() => Entrypoint::ImageDefault,
            Some(_) => Entrypoint::Other,
        }
    }

    /// Returns whether the entrypoint is `kubesup run`.
    pub fn is_supervisor(&self) -> bool {
        self.subcommand() == Some("run")
    }

    /// Returns kubesup's subcommand, if the entrypoint is kubesup.
    pub(super) fn subcommand(&self) -> Option<&str> {
        match self {
            Entrypoint::Kubesup(words) => words.get(1).map(String::as_str),
            Entrypoint::Other | Entrypoint::ImageDefault => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn container(value: Value) -> Container {
        serde_json::from_value(value).expect("a container")
    }

    #[test]
    fn finds_kubesup_command_line_behind_wrappers() {
        let words = |value: Value| match Entrypoint::from_container(&container(value), true) {
            Entrypoint::Kubesup(words) => words.join(" "),
            other => format!("{other:?}"),
        };
        for (value, expected) in [
            (
                json!({"command": ["/kubesup/kubesup", "run", "--"], "args": ["nginx"]}),
                "/kubesup/kubesup run -- nginx",
            ),
            (json!({"args": ["run", "--once"]}), "kubesup run --once"),
            (
                json!({"command": ["tini", "--", "kubesup", "run"]}),
                "kubesup run",
            ),
            (
                json!({"args": ["run", "--group=$(G)", "$(X)", "$$(G)"], "env": [{"name": "G", "value": "blue"}]}),
                "kubesup run --group=blue $(X) $(G)",
            ),
            (json!({"args": ["nginx"]}), "ImageDefault"),
            (json!({}), "ImageDefault"),
            (json!({"command": ["nginx"]}), "Other"),
            (json!({"command": ["server", "run"]}), "Other"),
        ] {
            assert_eq!(words(value.clone()), expected, "{value}");
        }
        let plain = container(json!({"args": ["run"], "image": "server"}));
        assert_eq!(
            Entrypoint::from_container(&plain, false),
            Entrypoint::ImageDefault
        );
    }
}
