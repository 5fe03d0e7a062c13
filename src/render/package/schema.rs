//! Validates the merged configuration against the package's `config.schema.json`.
//!
//! External references are never fetched.

mod references;

use std::fmt;

use jsonschema::error::ValidationErrorKind;
use jsonschema::{ValidationError, Validator};
use kubesup_settings::printable::one_line;
use kubesup_settings::truncate;
use serde_json::Value;

use super::Source;
use super::document::{DATETIME, is_datetime};
use super::layers::Layers;
use super::location::{Located, Location};
use super::problems::MAX_PROBLEMS;
use super::redaction::{SecretPaths, token};
use super::value_path::dotted;

/// The file name of the schema in a package.
pub const FILE: &str = "config.schema.json";

/// The maximum length of a violation message in characters.
///
/// The validator can quote a whole table.
const MAX_REASON_CHARS: usize = 200;

/// The maximum size of `config.schema.json` in bytes.
///
/// This is the size limit of a ConfigMap. The largest known schema has 200 KB.
const MAX_SCHEMA_BYTES: usize = 1024 * 1024;

/// A compiled schema.
pub struct Schema {
    origin: Location,
    validator: Validator,
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.origin).finish()
    }
}

/// An error in a schema, or in a configuration that is validated against the schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The schema is invalid.
    #[error("cannot use schema: {origin}: {reason}; fix the schema or remove it from the package")]
    Schema {
        /// The schema file.
        origin: Location,
        /// The cause.
        reason: String,
    },
    /// The configuration violates the schema.
    #[error("configuration does not match {origin}: {path}: {reason}{}", from(layer.as_deref()))]
    Violation {
        /// The schema file.
        origin: Location,
        /// The dotted path of the value, or `(root)` for the whole configuration.
        path: String,
        /// The violation. Omits a value that comes from a Secret.
        reason: String,
        /// The source layer of the value, or `None` if the value is missing.
        layer: Option<Box<Location>>,
    },
    /// Further violations were omitted.
    #[error("configuration does not match {origin}: and {0} more", .more)]
    More {
        /// The schema file.
        origin: Location,
        /// The number of omitted violations.
        more: usize,
    },
}

impl Located for SchemaError {
    fn location(&self) -> Option<&Location> {
        match self {
            SchemaError::Violation { origin, layer, .. } => {
                Some(layer.as_deref().unwrap_or(origin))
            }
            SchemaError::Schema { origin, .. } | SchemaError::More { origin, .. } => Some(origin),
        }
    }
}

fn from(layer: Option<&Location>) -> String {
    layer
        .map(|layer| format!(" (from {layer})"))
        .unwrap_or_default()
}

impl Schema {
    /// Compiles a JSON Schema using the draft that it declares. The default draft is 2020-12.
    pub fn parse(source: &Source) -> Result<Schema, SchemaError> {
        let invalid = |reason: String| SchemaError::Schema {
            origin: source.origin.clone(),
            reason: truncate(&reason),
        };
        if source.text.len() > MAX_SCHEMA_BYTES {
            let mib = MAX_SCHEMA_BYTES / 1024 / 1024;
            return Err(invalid(format!("the schema is larger than {mib} MiB")));
        }
        let schema: Value =
            serde_json::from_str(&source.text).map_err(|error| invalid(error.to_string()))?;
        references::check(&schema).map_err(|error| invalid(error.to_string()))?;
        let validator = jsonschema::validator_for(&schema).map_err(|error| {
            let at = error.instance_path().to_string();
            if at.is_empty() {
                invalid(error.to_string())
            } else {
                invalid(format!("{at}: {error}"))
            }
        })?;
        Ok(Schema {
            origin: source.origin.clone(),
            validator,
        })
    }

    /// Returns the violations in the configuration, each with its path and source layer.
    pub fn check(&self, layers: &Layers) -> Vec<SchemaError> {
        let mut instance = layers.cfg.clone();
        stringify_dates(&mut instance);
        let mut report = Report {
            origin: &self.origin,
            layers,
            secret_paths: layers.secret_paths(),
            violations: Vec::new(),
            more: 0,
        };
        for error in self.validator.iter_errors(&instance) {
            report.add(&error);
        }
        if report.more > 0 {
            report.violations.push(SchemaError::More {
                origin: self.origin.clone(),
                more: report.more,
            });
        }
        report.violations
    }
}

/// Collects violations. Violations beyond the reporting limit are counted without being formatted.
struct Report<'a> {
    origin: &'a Location,
    layers: &'a Layers,
    secret_paths: SecretPaths,
    violations: Vec<SchemaError>,
    more: usize,
}

impl Report<'_> {
    fn add(&mut self, error: &ValidationError<'_>) {
        let child_pointer = |name: &str| format!("{}/{}", error.instance_path(), token(name));
        match error.kind() {
            ValidationErrorKind::AdditionalProperties { unexpected }
            | ValidationErrorKind::UnevaluatedProperties { unexpected } => {
                for name in unexpected {
                    self.record(|report| {
                        let pointer = child_pointer(name);
                        let layer = report.layers.origin_of(&pointer);
                        (pointer, "unknown setting".to_owned(), layer)
                    });
                }
            }
            ValidationErrorKind::Required { property } => self.record(|_| {
                let pointer = child_pointer(property.as_str().unwrap_or_default());
                let reason = "required, but not set in any layer".to_owned();
                (pointer, reason, None)
            }),
            _ => self.record(|report| {
                let pointer = error.instance_path().to_string();
                let reason = reason(error, report.secret_paths.touches(&pointer));
                let layer = report.layers.origin_of(&pointer);
                (pointer, reason, layer)
            }),
        }
    }

    /// Adds a violation. Calls `violation` for the pointer, message and layer only if the violation is reported.
    fn record(&mut self, violation: impl FnOnce(&Self) -> (String, String, Option<Location>)) {
        if self.violations.len() >= MAX_PROBLEMS {
            self.more += 1;
            return;
        }
        let (pointer, reason, layer) = violation(self);
        self.violations.push(SchemaError::Violation {
            origin: self.origin.clone(),
            path: match dotted(&pointer) {
                path if path.is_empty() => "(root)".to_owned(),
                path => path,
            },
            reason,
            layer: layer.map(Box::new),
        });
    }
}

/// Formats a violation, and omits the value if it is secret.
fn reason(error: &ValidationError<'_>, is_secret: bool) -> String {
    if is_secret {
        truncate(&error.masked_with("the value").to_string())
    } else {
        truncate(&error.to_string())
    }
}

fn truncate(text: &str) -> String {
    truncate::truncate(&one_line(text), MAX_REASON_CHARS)
}

/// Converts TOML datetimes to strings for validation.
fn stringify_dates(value: &mut Value) {
    if is_datetime(value) {
        let date = value.get(DATETIME).cloned().unwrap_or_default();
        *value = date;
        return;
    }
    match value {
        Value::Object(table) => table.values_mut().for_each(stringify_dates),
        Value::Array(list) => list.iter_mut().for_each(stringify_dates),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use kubesup_state::{Document, Sensitivity};
    use serde_json::json;

    use super::*;
    use crate::package::{Package, layers};

    fn source(origin: &str, text: String) -> Source {
        Source {
            origin: origin.into(),
            text,
        }
    }

    fn schema(value: &Value) -> Result<Schema, SchemaError> {
        Schema::parse(&source("/package/config.schema.json", value.to_string()))
    }

    fn object(sensitivity: Sensitivity, kind: &str, data: &[(&str, &str)]) -> Document {
        Document {
            object: format!("{kind} shop/demo"),
            sensitivity,
            data: data
                .iter()
                .map(|(key, text)| ((*key).to_owned(), (*text).into()))
                .collect(),
        }
    }

    fn violations(value: &Value, default: &str, objects: &[Document]) -> Vec<String> {
        let package = Package {
            default_toml: Some(source("/package/default.toml", default.to_owned())),
            ..Package::default()
        };
        let layers = layers::merge(&package, objects).unwrap();
        let violations = schema(value).unwrap().check(&layers);
        violations.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn violations_include_path_and_layer() {
        let value = json!({
            "type": "object",
            "additionalProperties": false,
            "required": ["name"],
            "properties": {
                "server": {"type": "object", "required": ["host"], "properties": {"port": {"type": "integer", "maximum": 65535}}},
                "hosts": {"type": "array", "items": {"type": "string"}},
                "at": {"type": "string", "format": "date-time"},
            },
        });
        let map = object(
            Sensitivity::Public,
            "ConfigMap",
            &[
                ("server.port", "70000"),
                ("a.toml", "sevrer = 1\nhosts = ['a', 5]"),
            ],
        );
        let found = violations(
            &value,
            "[server]\nport = 80\n[other]\nx = 1\n",
            std::slice::from_ref(&map),
        );
        let start = "configuration does not match /package/config.schema.json: ";
        for expected in [
            "server.port: 70000 is greater than the maximum of 65535 (from ConfigMap shop/demo, key server.port)",
            "hosts.1: 5 is not of type \"string\" (from ConfigMap shop/demo, key a.toml)",
            "sevrer: unknown setting (from ConfigMap shop/demo, key a.toml)",
            "other: unknown setting (from /package/default.toml)",
            "name: required, but not set in any layer",
            "server.host: required, but not set in any layer",
        ] {
            assert!(
                found
                    .iter()
                    .any(|line| *line == format!("{start}{expected}")),
                "{expected} is not in {found:#?}"
            );
        }
        assert_eq!(found.len(), 6, "{found:#?}");
    }

    #[test]
    fn valid_configuration_passes_with_datetime_as_string() {
        let value = json!({"properties": {"at": {"type": "string"}, "port": {"type": "integer"}}});
        assert_eq!(
            violations(&value, "port = 1\nat = 1979-05-27T07:32:00Z", &[]),
            [""; 0]
        );
    }

    #[test]
    fn violations_omit_secret_values() {
        let value = json!({
            "properties": {"db": {
                "properties": {"password": {"pattern": "^[0-9]+$"}, "mode": {"enum": ["a"]}},
                "not": {"required": ["password"]},
            }},
        });
        let secret = object(
            Sensitivity::Secret,
            "Secret",
            &[("db.password", "hunter2"), ("db.mode", "hunter2")],
        );
        let found = violations(&value, "", &[secret]);
        assert_eq!(found.len(), 3, "{found:#?}");
        assert!(
            found.iter().all(|line| !line.contains("hunter2")),
            "{found:#?}"
        );
        assert!(
            found.iter().any(
                |line| line.contains("db.password: the value does not match")
                    && line.ends_with("(from Secret shop/demo, key db.password)")
            ),
            "{found:#?}"
        );
    }

    #[test]
    fn invalid_schema_is_reported() {
        for (text, part) in [
            ("{", "EOF"),
            (r#"{"type": "strin"}"#, "/type"),
            (r#"{"$ref": "https://example.com/x.json"}"#, "example.com"),
            (r##"{"$ref": "#"}"##, "is circular"),
            (
                r##"{"$defs": {"a": {"allOf": [{"$ref": "#/$defs/b"}]}, "b": {"$ref": "#/$defs/a"}}, "$ref": "#/$defs/a"}"##,
                "is circular",
            ),
        ] {
            let error = Schema::parse(&source("/p/config.schema.json", text.to_owned()))
                .unwrap_err()
                .to_string();
            assert!(
                error.starts_with("cannot use schema: /p/config.schema.json: ")
                    && error.contains(part),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn recursive_schema_validates_nested_values() {
        let value = json!({"type": "object", "additionalProperties": {"anyOf": [{"$ref": "#"}, {"type": "integer"}]}});
        assert_eq!(violations(&value, "[a.b.c]\nd = 1", &[]), [""; 0]);
        assert_eq!(violations(&value, "[a.b.c]\nd = 'x'", &[]).len(), 1);
    }

    #[test]
    fn violations_beyond_limit_are_counted() {
        let value = json!({"additionalProperties": {"type": "string"}});
        let default: Vec<_> = (0..80).map(|n| format!("k{n} = {n}")).collect();
        let found = violations(&value, &default.join("\n"), &[]);
        assert_eq!(found.len(), MAX_PROBLEMS + 1);
        assert!(
            found[MAX_PROBLEMS].ends_with("and 30 more"),
            "{}",
            found[MAX_PROBLEMS]
        );
    }

    /// Regression test: scanning the secret paths for every violation took a minute.
    #[test]
    fn counts_thousands_of_secret_violations_without_formatting() {
        let value = json!({"properties": {"l": {"additionalProperties": {"type": "string"}}}});
        let invalid: Vec<String> = (0..9_000).map(|n| format!("k{n} = {n}\n")).collect();
        let invalid = invalid.concat();
        let toml = format!("[l]\n{invalid}");
        let secret = object(Sensitivity::Secret, "Secret", &[("a.toml", &toml)]);
        let found = violations(&value, "", &[secret]);
        assert_eq!(found.len(), MAX_PROBLEMS + 1);
        assert!(
            found[MAX_PROBLEMS].ends_with("and 8950 more"),
            "{}",
            found[MAX_PROBLEMS]
        );
        assert!(found.iter().all(|line| !line.contains(": 0 is")));
    }

    fn checked(schema: &Value, toml: &str) -> Vec<String> {
        let schema = Schema::parse(&source("s.json", schema.to_string())).expect("a schema");
        let package = Package {
            default_toml: Some(source("default.toml", toml.to_owned())),
            ..Package::default()
        };
        let layers = layers::merge(&package, &[]).expect("layers");
        schema
            .check(&layers)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn long_reference_chain_is_rejected() {
        let of = |count: usize| {
            let link = |number: usize| {
                let next = json!({"$ref": format!("#/$defs/d{}", number + 1)});
                (format!("d{number}"), json!({"allOf": [next]}))
            };
            let defs: serde_json::Map<String, Value> = (0..count)
                .map(link)
                .chain([(format!("d{count}"), json!({"type": "object"}))])
                .collect();
            json!({"$defs": defs, "$ref": "#/$defs/d0"})
        };
        let error = schema(&of(30)).expect_err("too deep").to_string();
        assert!(error.contains("nested more than 50 levels deep"), "{error}");
        assert!(checked(&of(23), "a = 1").is_empty());
    }

    #[test]
    fn cycle_is_found_in_every_reference_syntax() {
        let circular = |reference: &str| {
            json!({"$id": "https://example.com/s", "$ref": reference,
                "$defs": {"n": {"$anchor": "n", "allOf": [{"$ref": reference}]}}})
        };
        let embedded = json!({"$defs": {"n": {}, "s": circular("#/$defs/n")}, "$ref": "https://example.com/s"});
        let references = [
            "#/%24defs/n",
            "#/$defs/%6E",
            "#n",
            "https://example.com/s#/$defs/n",
            "https://example.com/s#n",
        ];
        for value in references.map(circular).into_iter().chain([embedded]) {
            let error = schema(&value).expect_err("circular").to_string();
            assert!(error.contains("is circular"), "{value}: {error}");
        }
    }

    #[test]
    fn unresolved_reference_is_rejected() {
        let value =
            json!({"$id": "https://example.com/s", "$defs": {"n": {}}, "$ref": "x/../s#/$defs/n"});
        let error = schema(&value).expect_err("unresolved").to_string();
        assert!(error.contains("cannot resolve the reference"), "{error}");
    }

    #[test]
    fn anchors_of_older_drafts_resolve() {
        for (draft, id) in [("04", "id"), ("07", "$id")] {
            let value = json!({
                "$schema": format!("http://json-schema.org/draft-{draft}/schema#"),
                "definitions": {"n": {id: "#n", "type": "string"}},
                "properties": {"a": {"$ref": "#n"}},
            });
            assert_eq!(checked(&value, "a = 1").len(), 1, "{value}");
        }
    }

    #[test]
    fn maximum_reference_count_fits_on_stack() {
        let of = |count: usize| {
            let defs: serde_json::Map<String, Value> = (0..count)
                .map(|number| {
                    (
                        format!("d{number}"),
                        json!({"properties": {"a": {"$ref": format!("#/$defs/d{}", number + 1)}}}),
                    )
                })
                .chain([(format!("d{count}"), json!({}))])
                .collect();
            source(
                "s.json",
                json!({"$defs": defs, "$ref": "#/$defs/d0"}).to_string(),
            )
        };
        assert!(Schema::parse(&of(499)).is_ok());
        assert!(
            Schema::parse(&of(500))
                .expect_err("too many")
                .to_string()
                .contains("more than 500 references")
        );
    }
}
