//! Parses references that add ConfigMap and Secret keys to the environment of the program and its hooks.
//!
//! ```text
//! app-env                          all keys of ConfigMap app-env
//! secret/app-secret?               all keys of the optional Secret app-secret
//! DB_=app-db                       all keys of ConfigMap app-db, prefixed with DB_
//! PASSWORD=secret/app-db/password  key password of Secret app-db, as PASSWORD
//! ```
//!
//! Object names and keys cannot contain a slash, so a slash after the object name starts a key. A prefix must not end
//! with a letter or digit, so that an omitted key is an error.

use super::{ObjectKind, ObjectRef};
use crate::names::is_name;

/// The prefix of a reference to a Secret.
pub(super) const SECRET: &str = "secret/";

/// A reference to ConfigMap or Secret keys that become environment variables.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct EnvRef {
    /// The object kind.
    pub kind: ObjectKind,
    /// The object reference. If the object is optional, the key is also optional.
    pub object: ObjectRef,
    /// The keys to use.
    pub selection: Keys,
}

/// The mapping from keys to variable names.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Keys {
    /// All keys, each named after the key with a prefix.
    All {
        /// The prefix, which may be empty.
        prefix: String,
    },
    /// A single key.
    One {
        /// The key.
        key: String,
        /// The variable name.
        name: String,
    },
}

impl EnvRef {
    /// Parses a reference. The error suggests the correct syntax.
    pub fn parse(text: &str) -> Result<EnvRef, String> {
        let (text, optional) = match text.strip_suffix('?') {
            Some(text) => (text.trim_end(), true),
            None => (text, false),
        };
        let (before, source) = match text.split_once('=') {
            Some((before, source)) => (Some(before.trim()), source.trim()),
            None => (None, text),
        };
        let (kind, path) = match source.strip_prefix(SECRET) {
            Some(path) => (ObjectKind::Secret, path),
            None => (ObjectKind::ConfigMap, source),
        };
        let (name, key) = match path.split_once('/') {
            Some((name, key)) => (name, Some(key)),
            None => (path, None),
        };
        if !is_name(name) {
            return Err(format!(
                "invalid name {name:?}: expected CONFIGMAP or {SECRET}SECRET"
            ));
        }
        let selection = parse_keys(before, source, key)?;
        let object = ObjectRef {
            name: name.to_owned(),
            optional,
            directory: String::new(),
        };
        Ok(EnvRef {
            kind,
            object,
            selection,
        })
    }
}

fn parse_keys(before: Option<&str>, source: &str, key: Option<&str>) -> Result<Keys, String> {
    if let Some(key) = key.filter(|key| !is_key(key)) {
        return Err(format!(
            "invalid key {key:?}: expected NAME=CONFIGMAP/KEY or NAME=secret/SECRET/KEY"
        ));
    }
    if let Some(before) = before.filter(|before| !is_key(before)) {
        return Err(format!(
            "invalid variable name {before:?}: expected NAME={source}, where NAME consists of letters, digits and _"
        ));
    }
    match (before, key) {
        (Some(name), Some(key)) => Ok(Keys::One {
            key: key.to_owned(),
            name: name.to_owned(),
        }),
        (None, Some(key)) => Err(format!(
            "missing variable name; use {key}={source}, or another name before the ="
        )),
        (None, None) => Ok(Keys::All {
            prefix: String::new(),
        }),
        (Some(prefix), None) if prefix.ends_with(|end: char| end.is_ascii_alphanumeric()) => {
            Err(format!(
                "missing key; use {prefix}={source}/KEY for a single value, or {prefix}_={source} for all keys \
                 with the prefix {prefix}_"
            ))
        }
        (Some(prefix), None) => Ok(Keys::All {
            prefix: prefix.to_owned(),
        }),
    }
}

/// Returns whether `text` has only characters that are valid in a ConfigMap key. Explicit variable names follow the
/// same rule.
fn is_key(text: &str) -> bool {
    let is_invalid = |byte: u8| !byte.is_ascii_alphanumeric() && !b"-._".contains(&byte);
    !text.is_empty() && !text.bytes().any(is_invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_whole_objects_and_single_keys() {
        let all = |prefix: &str| Keys::All {
            prefix: prefix.to_owned(),
        };
        let one = |name: &str, key: &str| Keys::One {
            key: key.to_owned(),
            name: name.to_owned(),
        };
        for (text, kind, name, selection) in [
            ("app-env", ObjectKind::ConfigMap, "app-env", all("")),
            ("secret", ObjectKind::ConfigMap, "secret", all("")),
            ("secret/app?", ObjectKind::Secret, "app", all("")),
            ("DB_=app-db", ObjectKind::ConfigMap, "app-db", all("DB_")),
            ("db.=secret/db", ObjectKind::Secret, "db", all("db.")),
            (
                "LEVEL=app/log.level?",
                ObjectKind::ConfigMap,
                "app",
                one("LEVEL", "log.level"),
            ),
            ("A=secret/a/b", ObjectKind::Secret, "a", one("A", "b")),
        ] {
            let read = EnvRef::parse(text).expect(text);
            assert_eq!(
                (read.kind, &*read.object.name, &read.selection),
                (kind, name, &selection),
                "{text}"
            );
            assert_eq!(read.object.optional, text.ends_with('?'));
        }
        let spaced = EnvRef::parse("DB_ = app-db ?").expect("spaces");
        assert_eq!(Ok(spaced), EnvRef::parse("DB_=app-db?"));
    }

    #[test]
    fn errors_suggest_correct_syntax() {
        for (text, expected) in [
            (
                "PASSWORD=secret/db",
                "use PASSWORD=secret/db/KEY for a single value, or PASSWORD_=secret/db for all",
            ),
            // A key of a ConfigMap named `secret` is an error, and is not mistaken for the Secret `key`.
            ("X=secret/key", "missing key"),
            ("app/LEVEL", "use LEVEL=app/LEVEL"),
            ("secret/db/password", "use password=secret/db/password"),
            ("=app", "invalid variable name \"\": expected NAME=app"),
            ("A B=app/x", "invalid variable name \"A B\""),
            ("A=app/", "invalid key \"\""),
            ("A=app/b/c", "invalid key \"b/c\""),
            ("A=b=c/d", "invalid name \"b=c\""),
            ("App", "expected CONFIGMAP or secret/SECRET"),
            ("secret/", "invalid name \"\""),
            ("secrets/a/b", "invalid key \"a/b\""),
            ("?", "invalid name \"\""),
        ] {
            let error = EnvRef::parse(text).expect_err(text);
            assert!(error.contains(expected), "{text:?}: {error}");
        }
    }
}
