//! Builds environment variables from ConfigMap and Secret keys. If names conflict, the later reference takes
//! precedence.

use std::collections::BTreeMap;

use kubesup_settings::names::is_variable;
use kubesup_settings::{EnvRef, Keys, ObjectKind as Kind, truncate};

use super::assemble::sensitivity;
use crate::{Blob, ClusterState, ObjectKey, Part, Sources, Variable, Warning, WarningKind};

/// The maximum number of invalid keys listed in a warning. Further keys are only counted.
const MAX_LISTED_KEYS: usize = 3;
/// The maximum number of characters shown for each key in a warning.
const MAX_KEY_CHARS: usize = 60;

impl Sources {
    /// Returns the variables that the settings request, by name. Like `envFrom`, skips keys that are not valid variable
    /// names.
    pub(super) fn env(&self, warnings: &mut Vec<Warning>) -> BTreeMap<String, Variable> {
        let mut env = BTreeMap::new();
        for EnvRef {
            kind,
            object,
            selection: takes,
        } in &self.references.env
        {
            if let Some((source, content)) = self.content(*kind, object) {
                let variable = |key: &str, value| Variable {
                    origin: ObjectKey::new(source.clone(), key),
                    sensitivity: sensitivity(*kind),
                    value,
                };
                match takes {
                    Keys::One { key, name } => {
                        let value = content.get(key).cloned();
                        if value.is_some() || !object.optional {
                            env.insert(name.clone(), variable(key, value));
                        }
                    }
                    Keys::All { prefix } => {
                        let mut invalid = Vec::new();
                        for (key, value) in content {
                            let name = format!("{prefix}{key}");
                            if is_binary(*kind, value) {
                                continue;
                            }
                            if is_variable(&name) {
                                env.insert(name, variable(key, Some(value.clone())));
                            } else {
                                invalid.push(key.as_str());
                            }
                        }
                        let message = invalid_keys_warning(&source, &invalid);
                        warnings.extend(WarningKind::InvalidValue.warnings(message));
                    }
                }
            }
        }
        env
    }
}

/// Returns the variables that the kubelet also set from an object in `envFrom`, with that object.
pub(super) fn inherited(state: &ClusterState) -> BTreeMap<String, Part> {
    let (container, inputs) = (&state.pod.container, &state.inputs);
    let mut inherited = BTreeMap::new();
    for (part, prefix) in &container.env_from {
        let object = inputs.sources.objects.get(part).into_iter();
        for key in object.flat_map(|object| object.content.keys()) {
            let name = format!("{prefix}{key}");
            if inputs.env.contains_key(&name) && !container.variables.contains(&name) {
                inherited.insert(name, part.clone());
            }
        }
    }
    inherited
}

/// Detects `binaryData`, which `envFrom` skips. A `binaryData` value that is valid UTF-8 is indistinguishable from
/// `data`.
fn is_binary(kind: Kind, value: &Blob) -> bool {
    kind == Kind::ConfigMap && str::from_utf8(value).is_err()
}

fn invalid_keys_warning(source: &str, keys: &[&str]) -> Option<String> {
    let names = keys
        .iter()
        .map(|key| format!("{:?}", key.chars().take(MAX_KEY_CHARS).collect::<String>()));
    let names = truncate::list(names, MAX_LISTED_KEYS);
    (!keys.is_empty()).then(|| {
        format!("{source}: skipping keys that are not valid environment variable names: {names}")
    })
}
