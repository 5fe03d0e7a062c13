//! Parses individual setting values, and records each error with the origin of the value.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::layers::{Origin, PodField, Problem, ProblemKind, Value, VolumeSource};
use crate::names::is_name;
use crate::signal;
use crate::{Key, duration, keys, private};

/// The effective value of each key, and the errors found so far.
pub(super) struct Reader<'a> {
    pub(super) values: BTreeMap<Key, (&'a Origin, &'a Value)>,
    /// The Pod's volumes, or `None` while the Pod is unknown.
    pub(super) volumes: Option<&'a BTreeMap<String, VolumeSource>>,
    pub(super) problems: Vec<Problem>,
}

/// Returns whether the text may contain a URL with a user or a password. A password can contain an unescaped slash.
fn has_credentials(text: &str) -> bool {
    text.split_once("://")
        .is_some_and(|(_, rest)| rest.contains('@'))
}

impl Reader<'_> {
    /// Records an error. The whole reason is private, because it can quote any part of the value.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "every caller formats a new reason"
    )]
    pub(super) fn problem(&mut self, key: Key, reason: String) {
        self.record(key, private::mark(&reason));
    }

    /// Records an error that consists of the private value and a public `predicate`, which must not quote the value.
    fn invalid_value(&mut self, key: Key, text: &str, predicate: &str) {
        let value = private::mark(&format!("{text:?}"));
        self.record(key, format!("{value} {predicate}"));
    }

    fn record(&mut self, key: Key, mut reason: String) {
        // Hide a password even from the log.
        if self.text(key).is_some_and(has_credentials) {
            "invalid value (hidden because it contains credentials); remove USER:PASSWORD@ from the URL".clone_into(&mut reason);
        }
        let container_suffix = |value: &Value| {
            let field = value.field.as_ref();
            field.map_or_default(|field| format!(" of {field}"))
        };
        let place = match self.values.get(&key) {
            Some((Origin::Flag, value)) => {
                format!("flag --{}{}", key.name(), container_suffix(value))
            }
            Some((Origin::Environment, value)) => {
                format!(
                    "environment variable {}{}",
                    key.environment_name(),
                    container_suffix(value)
                )
            }
            Some((Origin::HabitatEnvironment, value)) => {
                let name = key.habitat_environment_name();
                format!("environment variable {name}{}", container_suffix(value))
            }
            Some((origin @ Origin::Pod(_), value)) => match &value.field {
                Some(field) => {
                    if !matches!(field, PodField::Annotation(_)) {
                        let key = key.name();
                        reason =
                            format!("{reason}; override it with the annotation kubesup.dev/{key}");
                    }
                    format!("{origin}, {field}")
                }
                None => format!("{origin}, annotation kubesup.dev/{}", key.name()),
            },
            Some((
                origin,
                Value {
                    line: Some(line), ..
                },
            )) => format!("{origin}, line {line}, {}", key.name()),
            Some((origin, _)) => format!("{origin}, {}", key.name()),
            None => key.name().to_owned(),
        };
        self.problems.push(Problem {
            kind: ProblemKind::InvalidValue(key),
            place,
            reason,
        });
    }

    /// Returns the value of a key, or the default if the key is unset or the highest layer sets an empty value.
    pub(super) fn text(&self, key: Key) -> Option<&str> {
        let given = self.values.get(&key).map(|(_, value)| value.text.trim());
        given.filter(|text| !text.is_empty()).or(key.default())
    }

    /// Returns the unparsed value of each key that is set.
    pub(super) fn raw_values(&self) -> BTreeMap<Key, String> {
        let given = self.values.keys();
        given
            .filter_map(|key| Some((*key, self.text(*key)?.to_owned())))
            .collect()
    }

    /// Reads a service, group or organization name. The characters `#`, `@`, `.` and `/` would make `service.group@org`
    /// ambiguous.
    pub(super) fn name_segment(&mut self, key: Key) -> Option<String> {
        let text = self.text(key)?.to_owned();
        let is_invalid = |c: char| c.is_whitespace() || c.is_control() || "#@./".contains(c);
        if text.contains(is_invalid) {
            let forbidden = "`#`, `@`, `.`, `/`, whitespace or control characters";
            self.problem(key, format!("{text:?} must not contain {forbidden}"));
        }
        Some(text)
    }

    pub(super) fn one_of<T: Copy>(&mut self, key: Key, choices: &[(&str, T)]) -> Option<T> {
        let text = self.text(key)?.to_owned();
        let found = choices
            .iter()
            .find(|(name, _)| *name == text)
            .map(|(_, value)| *value);
        if found.is_none() {
            let names: Vec<_> = choices.iter().map(|(name, _)| *name).collect();
            let hint = keys::hint(&text, names.iter().copied());
            let predicate = format!("is not one of {}{hint}", names.join(", "));
            self.invalid_value(key, &text, &predicate);
        }
        found
    }

    pub(super) fn boolean(&mut self, key: Key) -> bool {
        self.one_of(key, &[("true", true), ("false", false)])
            .unwrap_or(false)
    }

    /// Reads a value with a parser that provides the error message.
    pub(super) fn parsed<T>(
        &mut self,
        key: Key,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Option<T> {
        let text = self.text(key)?.to_owned();
        match parse(&text) {
            Ok(value) => Some(value),
            Err(reason) => {
                self.problem(key, reason);
                None
            }
        }
    }

    /// Reads a duration that is zero if unset.
    pub(super) fn duration_or_zero(&mut self, key: Key) -> Duration {
        self.duration(key).unwrap_or_default()
    }

    pub(super) fn duration(&mut self, key: Key) -> Option<Duration> {
        let text = self.text(key)?.to_owned();
        let flag = matches!(self.values.get(&key), Some((Origin::Flag, _)));
        let parsed = if flag && key.is_seconds_in_habitat() {
            duration::parse_or_seconds(&text)
        } else {
            duration::parse(&text)
        };
        match parsed {
            Ok(duration) => Some(duration),
            Err(error) => {
                self.invalid_value(key, &text, &error.to_string());
                None
            }
        }
    }

    pub(super) fn positive(&mut self, key: Key) -> Duration {
        let value = self.duration(key);
        if value == Some(Duration::ZERO) {
            self.record(key, "must be greater than zero".to_owned());
        }
        value.unwrap_or_default()
    }

    /// Reads a duration whose default, in seconds, depends on the health check. A standalone hook has Habitat's timing.
    /// Any other check detects a hang about as quickly as a default probe, because requests or a failover wait for it.
    pub(super) fn health_check_time(&mut self, key: Key, slow: u64, quick: u64) -> Duration {
        let has_leader = self.text(Key::Topology) == Some("leader");
        if self.text(key).is_some() {
            self.positive(key)
        } else if has_leader || self.text(Key::HealthCheck).is_some() {
            Duration::from_secs(quick)
        } else {
            Duration::from_secs(slow)
        }
    }

    pub(super) fn signal(&mut self, key: Key) -> Option<i32> {
        let expected = "expected a name such as QUIT or SIGQUIT, or a number";
        self.parsed(key, |text| {
            signal::number(text).ok_or_else(|| format!("invalid signal {text:?}: {expected}"))
        })
    }

    pub(super) fn object_name(&mut self, key: Key) -> Option<String> {
        let text = self.text(key)?.to_owned();
        if !is_name(&text) {
            self.problem(key, format!("invalid Kubernetes object name {text:?}"));
        }
        Some(text)
    }
}
