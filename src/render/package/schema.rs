//! Validates the merged configuration against the package's `config.schema.json`.
//!
//! External references are never fetched.

mod cost;

use std::fmt;

use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternOptions, ValidationError, Validator};
use kubesup_settings::printable::one_line;
use kubesup_settings::truncate;
use serde_json::Value;

use super::Source;
use super::document::{DATETIME, is_datetime};
use super::layers::Layers;
use super::redaction::{SecretPaths, token};
use super::value_path::dotted;

/// The file name of the schema in a package.
pub const FILE: &str = "config.schema.json";

use super::problems::MAX_PROBLEMS;

/// The maximum length of a violation message in characters.
///
/// The validator can quote a whole table.
const MAX_REASON_CHARS: usize = 200;

/// The maximum number of schema validation steps for which kubesup reports all violations together.
///
/// Each `anyOf` violation stores the violations of all its subschemas, which takes several KB.
/// At the limit, kubesup reports only the first violation.
const MAX_STEPS_FOR_FULL_REPORT: u64 = 20_000;

/// The maximum number of backtracking steps for one pattern and string. Beyond this, the value is invalid.
///
/// Only patterns with lookaround or backreferences backtrack.
const MAX_BACKTRACKS: usize = 10_000;

/// The maximum size of a compiled pattern in bytes.
///
/// This is 100 times the size of a typical pattern.
const MAX_PATTERN_BYTES: usize = 1024 * 1024;

/// A compiled schema.
pub struct Schema {
    origin: String,
    schema: Value,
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
        origin: String,
        /// The cause.
        reason: String,
    },
    /// The configuration violates the schema.
    #[error("configuration does not match {origin}: {path}: {reason}{}", from(layer.as_deref()))]
    Violation {
        /// The schema file.
        origin: String,
        /// The dotted path of the value, or `(root)` for the whole configuration.
        path: String,
        /// The violation. Omits a value that comes from a Secret.
        reason: String,
        /// The source layer of the value, or `None` if the value is missing.
        layer: Option<String>,
    },
    /// Validation would take too many steps.
    #[error(
        "cannot validate configuration against {origin}: validation would take more than {} steps; simplify \
         `allOf`, `anyOf` and references, or shorten lists",
        cost::MAX_STEPS
    )]
    TooExpensive {
        /// The schema file.
        origin: String,
    },
    /// Validation stopped at the first violation.
    #[error(
        "configuration does not match {origin}: only the first violation is reported because the configuration \
         is large"
    )]
    FirstOnly {
        /// The schema file.
        origin: String,
    },
    /// Further violations were omitted.
    #[error("configuration does not match {origin}: and {0} more", .more)]
    More {
        /// The schema file.
        origin: String,
        /// The number of omitted violations.
        more: usize,
    },
}

fn from(layer: Option<&str>) -> String {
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
        let schema: Value =
            serde_json::from_str(&source.text).map_err(|error| invalid(error.to_string()))?;
        if let Some(reason) = cost::check_limits(&source.text, &schema) {
            return Err(invalid(reason));
        }
        let patterns = PatternOptions::fancy_regex()
            .backtrack_limit(MAX_BACKTRACKS)
            .size_limit(MAX_PATTERN_BYTES);
        let options = jsonschema::options().with_pattern_options(patterns);
        let validator = options.build(&schema).map_err(|error| {
            let at = error.instance_path().to_string();
            invalid(format!("{at}: {error}").trim_start_matches(": ").to_owned())
        })?;
        Ok(Schema {
            origin: source.origin.clone(),
            validator,
            schema,
        })
    }

    /// Returns the violations in the configuration, each with its path and source layer.
    pub fn check(&self, layers: &Layers) -> Vec<SchemaError> {
        let mut instance = layers.cfg.clone();
        stringify_dates(&mut instance);
        let work = cost::estimate(&self.schema, &instance);
        if work > cost::MAX_STEPS {
            return vec![SchemaError::TooExpensive {
                origin: self.origin.clone(),
            }];
        }
        let mut report = Report {
            origin: &self.origin,
            layers,
            secret_paths: layers.secret_paths(),
            violations: Vec::new(),
            more: 0,
        };
        if work > MAX_STEPS_FOR_FULL_REPORT {
            if let Err(error) = self.validator.validate(&instance) {
                report.add(&error);
                report.violations.push(SchemaError::FirstOnly {
                    origin: self.origin.clone(),
                });
            }
            return report.violations;
        }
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
    origin: &'a str,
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
    fn record(&mut self, violation: impl FnOnce(&Self) -> (String, String, Option<String>)) {
        if self.violations.len() >= MAX_PROBLEMS {
            self.more += 1;
            return;
        }
        let (pointer, reason, layer) = violation(self);
        self.violations.push(SchemaError::Violation {
            origin: self.origin.to_owned(),
            path: match dotted(&pointer) {
                path if path.is_empty() => "(root)".to_owned(),
                path => path,
            },
            reason,
            layer,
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
    fn exponential_references_are_rejected() {
        let twice = |target: &str| json!({"allOf": [{"$ref": target}, {"$ref": target}]});
        let of = |count: usize| {
            let defs: serde_json::Map<String, Value> = (0..count)
                .map(|number| {
                    (
                        format!("d{number}"),
                        twice(&format!("#/$defs/d{}", number + 1)),
                    )
                })
                .chain([(format!("d{count}"), json!({"type": "object"}))])
                .collect();
            json!({"$defs": defs, "$ref": "#/$defs/d0"})
        };
        let error = Schema::parse(&source("s.json", of(30).to_string())).expect_err("too deep");
        assert!(
            error
                .to_string()
                .contains("nested more than 50 levels deep"),
            "{error}"
        );
        let report = checked(&of(23), "a = 1");
        assert!(
            report.len() == 1 && report[0].contains("would take more than 5000000 steps"),
            "{report:?}"
        );
        assert!(checked(&of(5), "a = 1").is_empty());
        // Each level of the configuration doubles the cost.
        let doubling =
            json!({"$defs": {"n": {"properties": {"a": twice("#/$defs/n")}}}, "$ref": "#/$defs/n"});
        let deep = format!("{} = 1", vec!["a"; 40].join("."));
        assert!(
            checked(&doubling, &deep)[0].contains("would take more"),
            "{doubling}"
        );
    }

    /// The test only estimates the cost, because validation would not finish.
    #[test]
    fn work_limit_applies_to_every_reference_syntax() {
        let doubling = |reference: &str| {
            let twice = json!({"allOf": [{"$ref": reference}, {"$ref": reference}]});
            json!({"$id": "https://example.com/s", "$ref": reference,
                "$defs": {"n": {"$anchor": "n", "properties": {"a": twice}}}})
        };
        let deep = (0..40).fold(json!(1), |inner, _| json!({"a": inner}));
        let embedded = json!({"$defs": {"n": {}, "s": doubling("#/$defs/n")}, "$ref": "https://example.com/s"});
        let references = [
            "#/%24defs/n",
            "#/$defs/%6E",
            "#n",
            "https://example.com/s#/$defs/n",
            "https://example.com/s#n",
        ];
        for value in references.map(doubling).into_iter().chain([embedded]) {
            assert!(schema(&value).is_ok(), "{value}");
            assert!(cost::estimate(&value, &deep) > cost::MAX_STEPS, "{value}");
        }
    }

    #[test]
    fn reference_with_unknown_cost_is_rejected() {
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
    fn large_configuration_reports_only_first_violation() {
        let schema = json!({"properties": {"l": {"items": {"anyOf": [{"type": "string"}, {"type": "boolean"}]}}}});
        let list = |count: usize| format!("l = [{}]", "1, ".repeat(count));
        let report = checked(&schema, &list(50_000));
        assert_eq!(report.len(), 2, "{report:#?}");
        assert!(
            report[0].contains("l.0") && report[1].contains("only the first violation is reported"),
            "{report:#?}"
        );
        let report = checked(&schema, &list(100));
        assert_eq!(report.len(), MAX_PROBLEMS + 1, "{report:#?}");
        assert!(report[MAX_PROBLEMS].ends_with("and 50 more"), "{report:#?}");
    }

    #[test]
    fn excessive_backtracking_is_violation() {
        let schema = json!({"properties": {"s": {"pattern": "^(?=(a+)+$)(a|aa)+\\1$"}}});
        let report = checked(&schema, &format!("s = '{}b'", "a".repeat(5_000)));
        assert_eq!(report.len(), 1, "{report:#?}");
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
