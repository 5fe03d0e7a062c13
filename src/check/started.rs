//! Owns what a container's command and args start: kubesup with its words, or something else. Never reads the words.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Container;

/// What the manifests say of a container's process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Started {
    /// It is kubesup, with these words, its own name the first.
    Kubesup(Vec<String>),
    /// It is something else.
    Other,
    /// The image says it.
    ByImage,
}

/// What follows kubesup's name.
const COMMANDS: [&str; 7] = [
    "run", "render", "config", "install", "check", "rbac", "leader",
];

impl Started {
    /// `is_ours`: the Pod says something that only kubesup reads.
    pub(super) fn of(container: &Container, is_ours: bool) -> Started {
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
            .map(|word| expanded(word, &environment))
            .collect();
        let is_command =
            |word: Option<&String>| word.is_some_and(|word| COMMANDS.contains(&word.as_str()));
        let is_kubesup = |index: usize| {
            let name = words.get(index).and_then(|word| word.rsplit('/').next());
            // What is before it starts it: tini, env. Else it is an argument that happens to be called so.
            name == Some("kubesup") && (index == 0 || is_command(words.get(index + 1)))
        };
        if let Some(first) = (0..words.len()).find(|index| is_kubesup(*index)) {
            return Started::Kubesup(words.into_iter().skip(first).collect());
        }
        let image = container.image.as_deref().unwrap_or_default();
        let image = image.rsplit('/').next().unwrap_or_default();
        let is_entrypoint = command.is_empty() && (is_ours || image.contains("kubesup"));
        match words.first() {
            None => Started::ByImage,
            first if is_entrypoint && is_command(first) => {
                let name = std::iter::once("kubesup".to_owned());
                Started::Kubesup(name.chain(words).collect())
            }
            Some(_) if command.is_empty() => Started::ByImage,
            Some(_) => Started::Other,
        }
    }

    /// Whether it supervises a program.
    pub(super) fn is_supervisor(&self) -> bool {
        match self {
            Started::Kubesup(words) => words.get(1).is_some_and(|command| command == "run"),
            Started::Other | Started::ByImage => false,
        }
    }
}

/// `$(NAME)` as the kubelet replaces it; what is not known stays as it is.
fn expanded(word: &str, environment: &BTreeMap<&str, &str>) -> String {
    let mut parts = word.split("$(");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let value = part
            .split_once(')')
            .and_then(|(name, rest)| Some((environment.get(name)?, rest)));
        match value {
            // `$$(NAME)` is meant as it is written.
            Some((value, rest)) if !text.ends_with('$') => {
                text.push_str(value);
                text.push_str(rest);
            }
            _ => {
                text.push_str("$(");
                text.push_str(part);
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn container(value: Value) -> Container {
        serde_json::from_value(value).expect("a container")
    }

    #[test]
    fn the_words_of_kubesup_are_found_behind_what_starts_it() {
        let words = |value: Value| match Started::of(&container(value), true) {
            Started::Kubesup(words) => words.join(" "),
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
                "kubesup run --group=blue $(X) $$(G)",
            ),
            (json!({"args": ["nginx"]}), "ByImage"),
            (json!({}), "ByImage"),
            (json!({"command": ["nginx"]}), "Other"),
            (json!({"command": ["server", "run"]}), "Other"),
        ] {
            assert_eq!(words(value.clone()), expected, "{value}");
        }
        let plain = container(json!({"args": ["run"], "image": "server"}));
        assert_eq!(Started::of(&plain, false), Started::ByImage);
    }
}
