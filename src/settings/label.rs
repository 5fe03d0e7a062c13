//! Parses label selectors for ConfigMaps: `KEY=VALUE`, or `KEY` to match any value. `&` joins several labels.

use std::collections::BTreeMap;
use std::fmt;

use crate::names::{is_label_value, is_name};

/// A selector for objects that have all of one or more labels.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct Label(Vec<Requirement>);

#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
struct Requirement {
    key: String,
    /// `None` matches any value.
    value: Option<String>,
}

impl Label {
    /// Parses a selector. The error identifies the invalid part.
    pub fn parse(text: &str) -> Result<Label, String> {
        let requirements = text.split('&').map(Requirement::parse);
        requirements.collect::<Result<_, _>>().map(Label)
    }

    /// Returns whether the selector matches an object with these labels.
    pub fn matches(&self, labels: Option<&BTreeMap<String, String>>) -> bool {
        self.0.iter().all(|Requirement { key, value }| {
            let found = labels.and_then(|labels| labels.get(key));
            found.is_some_and(|found| value.as_ref().is_none_or(|value| value == found))
        })
    }
}

impl Requirement {
    fn parse(text: &str) -> Result<Requirement, String> {
        let (key, value) = match text.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (text, None),
        };
        let (prefix, name) = match key.split_once('/') {
            Some((prefix, name)) => (Some(prefix), name),
            None => (None, key),
        };
        if !is_label_value(name) || prefix.is_some_and(|prefix| !is_name(prefix)) {
            return Err(format!("invalid label key {key:?}"));
        }
        if let Some(value) = value.filter(|value| !value.is_empty() && !is_label_value(value)) {
            return Err(format!("invalid label value {value:?}"));
        }
        Ok(Requirement {
            key: key.to_owned(),
            value: value.map(str::to_owned),
        })
    }
}

/// Formats the selector for `kubectl get -l` and the API server.
impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requirements = self.0.iter().map(|Requirement { key, value }| match value {
            Some(value) => format!("{key}={value}"),
            None => key.clone(),
        });
        f.write_str(&requirements.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_selector_and_matches_labels() {
        let labels = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), value.to_owned())]);
        for (text, key, value, expected) in [
            ("grafana_dashboard=1", "grafana_dashboard", "1", true),
            ("grafana_dashboard=1", "grafana_dashboard", "2", false),
            ("grafana_dashboard=1", "other", "1", false),
            ("grafana_dashboard", "grafana_dashboard", "any", true),
            ("example.com/part=", "example.com/part", "", true),
            ("example.com/part=", "example.com/part", "x", false),
        ] {
            let label = Label::parse(text).expect(text);
            assert_eq!(label.to_string(), text);
            let matches = label.matches(Some(&labels(key, value)));
            assert_eq!(matches, expected, "{text} against {key}={value}");
            assert!(!label.matches(None), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_and_compound_selectors() {
        let long = format!("a={}", "x".repeat(64));
        for text in [
            "", "=1", "a b=1", "a=1 b", "a=1?", "a!=1", "a==1", "/a=1", "A_/a=1", "a/b/c", "-a",
            "a in (b)", "a=1&", &long,
        ] {
            assert!(Label::parse(text).is_err(), "{text}");
        }
    }
}
