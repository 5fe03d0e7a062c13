//! Builds environment variables from ConfigMap and Secret keys. If names conflict, the later reference takes
//! precedence.

use std::collections::BTreeMap;

use super::Fold;
use super::laid::Held;
use super::objects::sensitivity;
use crate::{Blob, Variable};
use kubesup_common::names::is_variable;
use kubesup_common::settings::{EnvRef, Keys, ObjectKind as Kind, Settings};

/// The maximum number of invalid keys listed in a warning. Further keys are only counted.
///
/// Rationale: a few examples are enough to find the other keys.
const SHOWN: usize = 3;
/// The maximum number of characters shown for each key in a warning.
///
/// Rationale: keeps the warning readable.
const CHARACTERS: usize = 60;

impl Fold {
    /// Returns the variables that the settings request, by name. Like `envFrom`, skips keys that are not valid variable
    /// names.
    pub(super) fn env(
        &self,
        settings: &Settings,
        problems: &mut Vec<String>,
        warnings: &mut Vec<String>,
    ) -> BTreeMap<String, Variable> {
        let mut env = BTreeMap::new();
        for EnvRef {
            kind,
            object,
            takes,
        } in &settings.env
        {
            for held in self.held(*kind, object, "env", problems) {
                let variable = |key: &str, value| Variable {
                    object: format!("{}, key {key}", held.place()),
                    sensitivity: sensitivity(*kind),
                    value,
                };
                match takes {
                    Keys::One { key, name } => {
                        let value = held.content.get(key).cloned();
                        if value.is_some() || !object.optional {
                            env.insert(name.clone(), variable(key, value));
                        }
                    }
                    Keys::All { prefix } => {
                        let mut odd = Vec::new();
                        for (key, value) in held.content {
                            let name = format!("{prefix}{key}");
                            if is_binary(*kind, value) {
                                continue;
                            }
                            if is_variable(&name) {
                                env.insert(name, variable(key, Some(value.clone())));
                            } else {
                                odd.push(key.as_str());
                            }
                        }
                        warnings.extend(passed_over(held, &odd));
                    }
                }
            }
        }
        env
    }
}

/// Detects `binaryData`, which `envFrom` skips. A `binaryData` value that is valid UTF-8 is indistinguishable from
/// `data`.
fn is_binary(kind: Kind, value: &Blob) -> bool {
    kind == Kind::ConfigMap && str::from_utf8(value).is_err()
}

fn passed_over(held: Held<'_>, keys: &[&str]) -> Option<String> {
    let shown: Vec<String> = keys
        .iter()
        .take(SHOWN)
        .map(|key| format!("{:?}", key.chars().take(CHARACTERS).collect::<String>()))
        .collect();
    let more = match keys.len().saturating_sub(SHOWN) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!keys.is_empty()).then(|| {
        format!(
            "{}: skipping keys that are not valid environment variable names: {}{more}",
            held.place(),
            shown.join(", ")
        )
    })
}
