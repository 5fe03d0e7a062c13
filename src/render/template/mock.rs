//! Builds the context for rendering a single template, as `hab plan render` does.
//!
//! `default.toml` and `user.toml` provide `cfg`, and mock data can override any part of the context.

use serde_json::{Map, Value};

use crate::package::Source;
use crate::package::document::{Format, LayerError, parse};
use crate::package::layers::merge_unchecked;

/// The inputs for a mock context.
#[derive(Debug, Clone, Default)]
pub struct Mock {
    /// `default.toml`, the lowest layer of `cfg`.
    pub default_toml: Option<Source>,
    /// `user.toml`, which overrides `default.toml`.
    pub user_toml: Option<Source>,
    /// A JSON document whose top-level keys are context trees. It can also override `cfg`.
    pub data: Option<Source>,
}

/// Merges the inputs into a context, or returns all errors.
pub fn context(mock: &Mock) -> Result<Value, Vec<LayerError>> {
    let mut context = Map::from_iter([("cfg".to_owned(), Value::Object(Map::new()))]);
    let mut errors = Vec::new();
    let layers = [
        (&mock.default_toml, Format::Toml),
        (&mock.user_toml, Format::Toml),
        (&mock.data, Format::Json),
    ];
    for (source, format) in layers {
        let Some(source) = source else { continue };
        match parse(format, &source.text) {
            Ok(table) if format == Format::Toml => {
                let cfg = Map::from_iter([("cfg".to_owned(), Value::Object(table))]);
                merge_unchecked(&mut context, &cfg);
            }
            Ok(table) => merge_unchecked(&mut context, &table),
            Err(error) => errors.push(LayerError {
                origin: source.origin.clone(),
                position: error.position,
                reason: error.reason,
            }),
        }
    }
    if errors.is_empty() {
        Ok(Value::Object(context))
    } else {
        Err(errors)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source {
            origin: "it".into(),
            text: text.to_owned(),
        }
    }

    #[test]
    fn precedence_is_default_user_mock_data() {
        let mock = Mock {
            default_toml: Some(source(
                "z = 1\na = \"d\"\nlist = [1, 2]\n[t]\nx = 1\ny = 1.0\nwhen = 1979-05-27\n",
            )),
            user_toml: Some(source("a = \"u\"\nlist = [3]\nnew = true\n[t]\nx = 2\n")),
            data: Some(source(
                r#"{"sys": {"ip": "1.2.3.4"}, "cfg": {"t": {"y": null}, "z": {"deep": 1}}, "bind": {}}"#,
            )),
        };
        assert_eq!(
            context(&mock).expect("a context").to_string(),
            r#"{"cfg":{"z":{"deep":1},"a":"u","list":[3],"t":{"x":2,"y":null,"when":{"$__toml_private_datetime":"1979-05-27"}},"new":true},"sys":{"ip":"1.2.3.4"},"bind":{}}"#
        );
    }

    #[test]
    fn empty_input_yields_empty_cfg() {
        assert_eq!(
            context(&Mock::default()).expect("a context").to_string(),
            r#"{"cfg":{}}"#
        );
    }

    #[test]
    fn all_errors_are_reported_with_position() {
        let mock = Mock {
            default_toml: Some(source("a = \n")),
            user_toml: Some(source("a = 1\na = 2\n")),
            data: Some(source("[1]")),
        };
        let errors = context(&mock).expect_err("errors");
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        assert_eq!(errors.len(), 3, "{errors:#?}");
        assert!(
            errors[0].starts_with("cannot load it, line 1"),
            "{errors:#?}"
        );
        assert!(
            errors[1].starts_with("cannot load it, line 2"),
            "{errors:#?}"
        );
        assert!(errors[2].contains("the document is a list"), "{errors:#?}");
    }
}
