//! Builds and validates the environment variables that ConfigMaps and Secrets provide to the program and its hooks.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use kubesup_settings::{EnvironmentDigest, truncate};
use kubesup_state::{Blob, Sensitivity, Variable};
use ring::digest::{Context, SHA256};

use super::location::{Located, Location};

/// The maximum size of an environment variable in bytes, including the name, the `=` and the terminating NUL.
///
/// Linux cannot start a process with a longer variable (32 pages of 4 KiB).
const MAX_VARIABLE_BYTES: usize = 128 * 1024;

/// The maximum number of variable names in a warning. The rest are counted.
const MAX_LISTED_NAMES: usize = 5;

/// An immutable, validated set of environment variables.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Environment {
    variables: BTreeMap<String, Value>,
    /// The inherited variables that processes must not get.
    removed: Vec<String>,
    digest: EnvironmentDigest,
}

#[derive(Clone)]
struct Value {
    bytes: Blob,
    sensitivity: Sensitivity,
}

/// Compares only the bytes, because a process cannot see where a value came from.
impl PartialEq for Value {
    fn eq(&self, other: &Value) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Value {}

/// Prints only the count, because the values can come from Secrets.
impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} variables", self.variables.len())
    }
}

/// An error for a key that cannot be used as an environment variable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use environment: {object}: {reason}")]
pub struct EnvironmentError {
    object: Location,
    reason: String,
}

impl Located for EnvironmentError {
    fn location(&self) -> Option<&Location> {
        Some(&self.object)
    }
}

impl Environment {
    /// Builds the environment, or returns all errors.
    ///
    /// Skips variables in the container's own `env`, which takes precedence as in Kubernetes.
    pub fn new(
        given: &BTreeMap<String, Variable>,
        container_env: &BTreeSet<String>,
    ) -> Result<Environment, Vec<EnvironmentError>> {
        let mut environment = Environment::default();
        let mut errors = Vec::new();
        for (name, variable) in given {
            if container_env.contains(name) {
                continue;
            }
            match validate(name, variable.value.as_ref()) {
                Ok(bytes) => {
                    let value = Value {
                        bytes: bytes.clone(),
                        sensitivity: variable.sensitivity,
                    };
                    environment.variables.insert(name.clone(), value);
                }
                Err(reason) => errors.push(EnvironmentError {
                    object: Location::from(&variable.origin),
                    reason,
                }),
            }
        }
        if !environment.is_empty() {
            let mut hash = Context::new(&SHA256);
            for (name, value) in environment.iter() {
                // Names and values contain no NUL byte, so the encoding is unambiguous.
                for part in [name.as_bytes(), b"\0", value, b"\0"] {
                    hash.update(part);
                }
            }
            environment.digest = EnvironmentDigest(hash.finish().as_ref().try_into().ok());
        }
        if errors.is_empty() {
            Ok(environment)
        } else {
            Err(errors)
        }
    }

    /// Marks inherited variables for removal.
    #[must_use]
    pub fn without<'a>(mut self, names: impl Iterator<Item = &'a String>) -> Environment {
        self.removed = names.cloned().collect();
        self
    }

    /// Returns the inherited variables that processes must not get.
    pub fn removed(&self) -> &[String] {
        &self.removed
    }

    /// Replaces each `$(NAME)` that refers to one of these variables. The kubelet leaves such references unchanged,
    /// because it does not know the variables. `$$(NAME)` becomes `$(NAME)`.
    pub fn expand(&self, argument: &OsStr) -> OsString {
        let mut parts = argument.as_bytes().split(|byte| *byte == b'$');
        let mut expanded = parts.next().unwrap_or_default().to_vec();
        let mut is_escaped = false;
        for part in parts {
            let reference = part.strip_prefix(b"(").and_then(|rest| {
                let end = rest.iter().position(|byte| *byte == b')')?;
                let value = self.get(str::from_utf8(rest.get(..end)?).ok()?)?;
                Some([value, rest.get(end + 1..)?])
            });
            match reference {
                Some(_) if is_escaped => expanded.extend(part),
                Some(pieces) => expanded.extend(pieces.concat()),
                None => expanded.extend([b"$", part].concat()),
            }
            is_escaped = part.is_empty();
        }
        OsString::from_vec(expanded)
    }

    /// Returns the digest of the names and values.
    pub fn digest(&self) -> EnvironmentDigest {
        self.digest
    }

    /// Returns the names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let all = self.variables.iter();
        all.map(|(name, value)| (name.as_str(), &*value.bytes))
    }

    /// Returns the value of a variable.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.variables.get(name).map(|value| &*value.bytes)
    }

    /// Returns whether the environment has no variables.
    pub fn is_empty(&self) -> bool {
        self.variables.is_empty()
    }

    /// Returns whether any value comes from a Secret.
    pub fn has_secrets(&self) -> bool {
        self.secrets().next().is_some()
    }

    /// Returns the values that come from Secrets.
    pub(super) fn secrets(&self) -> impl Iterator<Item = &Blob> {
        let all = self.variables.values();
        let secret = all.filter(|value| value.sensitivity == Sensitivity::Secret);
        secret.map(|value| &value.bytes)
    }
}

/// Returns a warning if the container's own `env` overrides any of the variables.
pub fn shadowed(
    given: &BTreeMap<String, Variable>,
    container_env: &BTreeSet<String>,
) -> Option<String> {
    let shadowed = given.keys().filter(|name| container_env.contains(*name));
    let shown = truncate::list(shadowed.cloned(), MAX_LISTED_NAMES);
    (!shown.is_empty()).then(|| {
        format!(
            "the container's env overrides kubesup.dev/env for {shown}; remove these variables from the \
             container's env"
        )
    })
}

/// Returns the value if it is valid for an environment variable. The error never contains the value.
fn validate<'a>(name: &str, value: Option<&'a Blob>) -> Result<&'a Blob, String> {
    let alternative = "select only other keys with kubesup.dev/env: NAME=OBJECT/KEY";
    let Some(value) = value else {
        return Err(format!(
            "the key does not exist, but variable {name} requires it; add the key, or append \"?\" to the entry in \
             kubesup.dev/env to make it optional"
        ));
    };
    if value.contains(&0) {
        return Err(format!(
            "the value contains a NUL byte, which is not allowed in a variable; fix the value, or {alternative}"
        ));
    }
    let length = name.len() + 1 + value.len() + 1;
    if length > MAX_VARIABLE_BYTES {
        return Err(format!(
            "the variable has {length} bytes, but the limit is {MAX_VARIABLE_BYTES}; write it to a file with \
             kubesup.dev/files, or {alternative}"
        ));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::redaction::Secrets;

    fn given(variables: &[(&str, Sensitivity, Option<&[u8]>)]) -> BTreeMap<String, Variable> {
        let variables = variables.iter();
        variables
            .map(|(name, sensitivity, value)| {
                let variable = Variable {
                    origin: kubesup_state::ObjectKey::new("Secret shop/env", *name),
                    sensitivity: *sensitivity,
                    value: value.map(Blob::from),
                };
                ((*name).to_owned(), variable)
            })
            .collect()
    }

    fn names(environment: &Environment) -> Vec<&str> {
        environment.iter().map(|(name, _)| name).collect()
    }

    #[test]
    fn container_env_takes_precedence_with_warning() {
        let public = Sensitivity::Public;
        let given = given(&[("A", public, Some(b"1")), ("B", public, Some(b"\0"))]);
        let container_env = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let environment =
            Environment::new(&given, &container_env(&["B", "C"])).expect("an environment");
        assert_eq!(names(&environment), ["A"]);
        let warning = shadowed(&given, &container_env(&["B", "C"])).expect("a warning");
        assert!(
            warning.contains("overrides kubesup.dev/env for B;"),
            "{warning}"
        );
        let all = Environment::new(&given, &container_env(&["A", "B"])).expect("an environment");
        assert!(all.is_empty());
        assert_eq!(shadowed(&given, &container_env(&["C"])), None);
    }

    #[test]
    fn invalid_variables_are_reported_together_without_values() {
        let secret = Sensitivity::Secret;
        let long = vec![b'x'; MAX_VARIABLE_BYTES - "LONG=\0".len()];
        let longer = [&long[..], b"x"].concat();
        let rejected = Environment::new(
            &given(&[
                ("GONE", secret, None),
                ("LONG", secret, Some(&long)),
                ("MORE", secret, Some(&longer)),
                ("NUL", secret, Some(b"hunter2\0")),
            ]),
            &BTreeSet::new(),
        );
        let lines: Vec<String> = rejected
            .expect_err("problems")
            .iter()
            .map(ToString::to_string)
            .collect();
        let parts = [
            "Secret shop/env, key GONE: the key does not exist, but variable GONE requires it",
            "Secret shop/env, key MORE: the variable has 131073 bytes",
            "Secret shop/env, key NUL: the value contains a NUL byte",
        ];
        assert_eq!(lines.len(), parts.len(), "{lines:#?}");
        for (line, part) in lines.iter().zip(parts) {
            assert!(line.contains(part), "{line}");
            assert!(!line.contains("hunter2") && line.len() < 400, "{line}");
        }
    }

    #[test]
    fn secret_values_are_redacted_from_output() {
        let given = given(&[
            ("PASSWORD", Sensitivity::Secret, Some(b"hunter2")),
            ("KEY", Sensitivity::Secret, Some(b"BEGIN\nabc\xff\n")),
            ("USER", Sensitivity::Public, Some(b"app")),
        ]);
        let environment = Environment::new(&given, &BTreeSet::new()).expect("an environment");
        assert!(environment.has_secrets());
        let mut secrets = Secrets::default();
        secrets.add_environment(&environment);
        assert_eq!(
            secrets.scrub(["login of app with hunter2 failed: BEGIN"]),
            ["login of app with <redacted> failed: <redacted>"]
        );
        assert_eq!(format!("{environment:?}"), "3 variables");
    }
}
