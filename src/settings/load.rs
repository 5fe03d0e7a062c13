//! Builds settings layers from the defaults, a settings file and the environment.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::keys::{self, ENVIRONMENT_PREFIX, Key, KeyScope};
use super::layers::{Layer, Origin, Problem, ProblemKind, Value};
use super::private;

/// Returns the layer of built-in defaults.
pub fn defaults() -> Layer {
    let given = Key::ALL
        .iter()
        .filter_map(|key| Some((*key, key.default()?)));
    given.fold(Layer::new(Origin::Defaults), |layer, (key, text)| {
        layer.with(key, text)
    })
}

/// Returns the layer for the `--config` file, and any read, syntax or key errors. Values are validated later, together
/// with the other layers.
pub fn file(path: &Path, text: io::Result<String>) -> (Layer, Vec<Problem>) {
    let origin = Origin::File(path.to_owned());
    match text {
        Ok(text) => parse(&text, origin),
        Err(error) => {
            let problem = Problem {
                kind: ProblemKind::SettingsFile,
                place: origin.to_string(),
                reason: format!("cannot read the file: {error}; check --config"),
            };
            (Layer::new(origin), vec![problem])
        }
    }
}

/// Parses a settings file, which is a flat mapping of scalars.
fn parse(text: &str, origin: Origin) -> (Layer, Vec<Problem>) {
    let place = origin.to_string();
    let mut problems = Vec::new();
    let document: BTreeMap<String, serde_yaml::Value> = if text.trim().is_empty() {
        BTreeMap::new()
    } else {
        serde_yaml::from_str(text).unwrap_or_else(|error| {
            problems.push(Problem {
                kind: ProblemKind::SettingsFile,
                place: place.clone(),
                reason: private::mark(&error.to_string()),
            });
            BTreeMap::new()
        })
    };
    let lines = lines(text);
    let mut layer = Layer::new(origin);
    for (name, value) in document {
        let line = lines.get(name.as_str()).copied();
        let place = line.map_or_else(|| place.clone(), |line| format!("{place}, line {line}"));
        let Some(key) = Key::from_name(&name) else {
            let hint = keys::hint(&name, Key::ALL.iter().map(|key| key.name()));
            problems.push(Problem {
                kind: ProblemKind::SettingsFile,
                place,
                reason: format!("unknown key {name}{hint}"),
            });
            continue;
        };
        match scalar(&value) {
            Some(text) => {
                let field = None;
                layer.values.insert(key, Value { text, line, field });
            }
            None => problems.push(Problem {
                kind: ProblemKind::SettingsFile,
                place,
                reason: format!("{name} must be a single value, not a list or a mapping"),
            }),
        }
    }
    (layer, problems)
}

fn scalar(value: &serde_yaml::Value) -> Option<String> {
    match value {
        serde_yaml::Value::String(text) => Some(text.clone()),
        serde_yaml::Value::Number(number) => Some(number.to_string()),
        serde_yaml::Value::Bool(bool) => Some(bool.to_string()),
        serde_yaml::Value::Null => Some(String::new()),
        _ => None,
    }
}

/// Returns the 1-based line number of the first occurrence of each key.
fn lines(text: &str) -> BTreeMap<&str, usize> {
    let mut lines = BTreeMap::new();
    for (index, line) in text.lines().enumerate() {
        if let Some((key, _)) = line.split_once(':') {
            lines
                .entry(key.trim_end().trim_matches('"'))
                .or_insert(index + 1);
        }
    }
    lines
}

/// A `KUBESUP_` variable that is not a setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown environment variable {name}{hint}")]
pub struct UnknownVariable {
    /// The name of the variable.
    pub name: String,
    /// The suggestion of a similar name, or an empty string.
    hint: String,
}

/// Returns the layer of `KUBESUP_` variables, and the variables with unknown names.
///
/// Skips names that look like Kubernetes service links, which a Service named `kubesup` injects into every Pod.
pub fn environment(variables: &BTreeMap<String, String>) -> (Layer, Vec<UnknownVariable>) {
    // Live settings have no variable. `KUBESUP_CONFIG` names the settings file, like `--config`.
    let settable_keys = || Key::ALL.iter().filter(|key| key.scope() != KeyScope::Live);
    let mut layer = Layer::new(Origin::Environment);
    let mut warnings = Vec::new();
    for (name, value) in variables {
        let Some(rest) = name.strip_prefix(ENVIRONMENT_PREFIX) else {
            continue;
        };
        match settable_keys().find(|key| key.environment_name() == *name) {
            Some(key) => layer = layer.with(*key, value.clone()),
            None if NOT_SETTINGS.contains(&rest) || is_service_link(rest) => {}
            None => {
                let names: Vec<String> =
                    settable_keys().map(|key| key.environment_name()).collect();
                let hint = keys::hint(name, names.iter().map(String::as_str));
                let name = name.clone();
                warnings.push(UnknownVariable { name, hint });
            }
        }
    }
    (layer, warnings)
}

/// `KUBESUP_` variables that are not settings: the settings file, a layer of the program's configuration, the container
/// name, the log filter, variables of hooks and test options.
const NOT_SETTINGS: [&str; 9] = [
    "CONFIG",
    "CFG",
    "CONTAINER",
    "LOG",
    "CHANGED_FILES",
    "STOP_REASON",
    "CACHE",
    "TEST_ASSETS",
    "BINARY",
];

/// Returns the layer of supported `HAB_` variables. As in Habitat, an empty variable counts as unset.
pub fn habitat_environment(variables: &BTreeMap<String, String>) -> Layer {
    let given = [Key::ListenHttp].into_iter().filter_map(|key| {
        let value = variables.get(&key.habitat_environment_name())?;
        (!value.is_empty()).then_some((key, value))
    });
    given.fold(
        Layer::new(Origin::HabitatEnvironment),
        |layer, (key, value)| layer.with(key, value.clone()),
    )
}

fn is_service_link(rest: &str) -> bool {
    let is_port_number = |text: &str| {
        let digits = text
            .find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len());
        digits > 0
            && matches!(text.get(digits..), Some(tail) if ["_TCP", "_UDP", "_SCTP"].iter().any(|p| tail.starts_with(p)))
    };
    rest == "PORT"
        || rest.ends_with("_PORT")
        || rest.ends_with("SERVICE_HOST")
        || rest.contains("SERVICE_PORT")
        || rest.split("PORT_").skip(1).any(is_port_number)
}

#[cfg(test)]
mod tests {
    mod settings_file;

    use super::*;

    #[test]
    fn unknown_key_error_has_line_and_suggestion() {
        let (layer, problems) = parse(
            "group: a\nlisten-htp: x\nroot: [1]\n",
            Origin::File("k.yaml".into()),
        );
        assert_eq!(layer.values.len(), 1, "the valid key is loaded");
        let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            [
                "settings file k.yaml, line 2: unknown key listen-htp; did you mean listen-http?",
                "settings file k.yaml, line 3: root must be a single value, not a list or a mapping",
            ]
        );
    }

    #[test]
    fn service_link_variables_cause_no_warning() {
        let names = [
            "KUBESUP_SERVICE_HOST",
            "KUBESUP_SERVICE_PORT",
            "KUBESUP_SERVICE_PORT_HTTP",
            "KUBESUP_PORT",
            "KUBESUP_PORT_9631_TCP",
            "KUBESUP_PORT_9631_TCP_ADDR",
            "KUBESUP_HTTP_PORT_80_TCP_PROTO",
        ];
        let variables = names
            .iter()
            .map(|name| ((*name).to_owned(), "x".to_owned()))
            .collect();
        assert_eq!(environment(&variables).1, []);
        for key in Key::ALL {
            let name = key.environment_name();
            let rest = name.strip_prefix(ENVIRONMENT_PREFIX).expect("the prefix");
            assert!(!is_service_link(rest), "a Service could set {name}");
        }
        let typo = BTreeMap::from([("KUBESUP_GRUOP".to_owned(), "x".to_owned())]);
        assert_eq!(
            environment(&typo)
                .1
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
            ["unknown environment variable KUBESUP_GRUOP; did you mean KUBESUP_GROUP?"]
        );
    }
}
