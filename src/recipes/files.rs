//! Decides where a file belongs in the container, from the `files` of a recipe.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};

use kubesup_settings::glob;

/// The pattern that matches every file.
const ANY: &str = "*";

/// Patterns for the names of the user's files, each with a path in the container. The first entry is the main file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Files(Vec<(String, String)>);

/// The place of a file in the container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The absolute path of the file.
    pub path: String,
    /// Whether the first entry matched.
    pub is_main: bool,
    /// Whether only the pattern `*` matched, so that the recipe does not know the file's purpose.
    pub is_fallback: bool,
}

impl Files {
    /// Returns each pattern with its path, in order. A path that ends in a slash is a directory.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, path)| (&**name, &**path))
    }

    /// Returns the usual name and the path of the main file, unless the first entry is a directory.
    pub fn main(&self) -> Option<(&str, &str)> {
        let (pattern, path) = self.entries().next()?;
        let (_, name) = path.rsplit_once('/').filter(|it| !it.1.is_empty())?;
        Some((if pattern.contains('*') { name } else { pattern }, path))
    }

    /// Returns whether a path is in a directory whose files the main file includes, such as `conf.d`.
    pub fn is_included(&self, path: &str) -> bool {
        let Some((_, main)) = self.main() else {
            return false;
        };
        self.entries().any(|(pattern, target)| {
            let is_directory = pattern != ANY && target.ends_with('/');
            is_directory && path.starts_with(target) && !main.starts_with(target)
        })
    }

    /// Returns the place of the file with this relative path, from the first entry that applies.
    pub fn place(&self, file: &str) -> Option<Place> {
        let mut entries = self.entries().enumerate();
        entries.find_map(|(index, (pattern, target))| {
            Some(Place {
                path: path(pattern, target, file)?,
                is_main: index == 0,
                is_fallback: index > 0 && pattern == ANY,
            })
        })
    }
}

fn path(pattern: &str, target: &str, file: &str) -> Option<String> {
    let (parent, name) = file.rsplit_once('/').unwrap_or(("", file));
    let names_directory = pattern.contains('/');
    if !glob::matches(pattern, if names_directory { file } else { name }) {
        return None;
    }
    if !target.ends_with('/') {
        Some(target.to_owned())
    } else if parent.is_empty() || names_directory || target.ends_with(&format!("/{parent}/")) {
        Some(format!("{target}{name}"))
    } else if pattern == ANY {
        Some(format!("{target}{file}"))
    } else {
        // `snippets/tls.conf` does not belong in `conf.d`, although it matches `*.conf`.
        None
    }
}

impl<'de> Deserialize<'de> for Files {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Files, D::Error> {
        deserializer.deserialize_map(InOrder)
    }
}

struct InOrder;

impl<'de> Visitor<'de> for InOrder {
    type Value = Files;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map such as {app.conf: /etc/app/app.conf}")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Files, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(Files(entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_applicable_entry_wins() {
        let entries = "{z.conf: /app/z.conf, '*.conf': /app/conf.d/, 'tls/*': /app/keys/";
        let strict: Files = serde_yaml::from_str(&format!("{entries}}}")).expect("a map");
        let any: Files = serde_yaml::from_str(&format!("{entries}, '*': /app/}}")).expect("a map");
        assert_eq!(any.main(), Some(("z.conf", "/app/z.conf")));
        for (file, path, is_fallback) in [
            ("z.conf", "/app/z.conf", false),
            ("etc/z.conf", "/app/z.conf", false),
            ("a.conf", "/app/conf.d/a.conf", false),
            ("conf.d/a.conf", "/app/conf.d/a.conf", false),
            ("tls/a.pem", "/app/keys/a.pem", false),
            ("snippets/a.conf", "/app/snippets/a.conf", true),
            ("acl", "/app/acl", true),
        ] {
            let place = any.place(file).expect(file);
            assert_eq!((&*place.path, place.is_fallback), (path, is_fallback));
            assert_eq!(place.is_main, file.ends_with("z.conf"));
            assert_eq!(strict.place(file).is_none(), is_fallback, "{file}");
        }
    }
}
