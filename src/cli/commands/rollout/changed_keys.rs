//! Names the keys that differ between two revisions. It never shows a value.

use std::collections::BTreeSet;
use std::fmt;

use kubesup_render::package::document::{Format, parse};
use kubesup_rollout::{Blob, ConfigMapRevision};
use kubesup_settings::truncate;
use serde::Serialize;
use serde_json::{Map, Value};

/// Maximum number of names in a list. `kubesup rollout history --revision` shows the whole edit.
const MAX_NAMES: usize = 3;

/// The keys that an edit adds to one ConfigMap, changes or removes.
#[derive(Debug, Serialize)]
pub(super) struct ChangedKeys {
    pub(super) config_map: String,
    keys: Vec<String>,
    /// The keys as users see them. A document is followed by its own changed keys, as in `values.toml (greeting)`.
    #[serde(skip)]
    labels: Vec<String>,
}

impl ChangedKeys {
    fn describe(&self, max_names: usize) -> String {
        let keys = truncate::list(self.labels.iter().cloned(), max_names);
        let keys = if keys.is_empty() { keys } else { keys + " in " };
        format!("{keys}ConfigMap {}", self.config_map)
    }
}

impl fmt::Display for ChangedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(MAX_NAMES))
    }
}

/// Names the first keys of an edit, without their ConfigMaps.
pub(super) fn summary(changes: &[ChangedKeys]) -> String {
    let labels = changes.iter().flat_map(|it| it.labels.iter().cloned());
    truncate::list(labels, MAX_NAMES)
}

/// Names all keys of an edit, with their ConfigMaps.
pub(super) fn all(changes: &[ChangedKeys]) -> String {
    let parts: Vec<_> = changes.iter().map(|it| it.describe(usize::MAX)).collect();
    parts.join("; ")
}

/// Returns an entry for each ConfigMap that differs.
pub(super) fn between(before: &ConfigMapRevision, after: &ConfigMapRevision) -> Vec<ChangedKeys> {
    let mut changes = Vec::new();
    for name in before.changed_config_maps(after) {
        let sides = [before, after].map(|it| it.contents().get(name));
        let keys: BTreeSet<_> = sides
            .into_iter()
            .flatten()
            .flat_map(|it| it.keys())
            .collect();
        let differing = keys.into_iter().filter_map(|key| {
            let [old, new] = sides.map(|data| data?.get(key));
            (old != new).then(|| (key.clone(), describe(key, old, new)))
        });
        let (keys, labels) = differing.unzip();
        changes.push(ChangedKeys {
            config_map: name.clone(),
            keys,
            labels,
        });
    }
    changes
}

fn describe(key: &str, old: Option<&Blob>, new: Option<&Blob>) -> String {
    let document =
        |blob: Option<&Blob>| parse(Format::of(key)?, std::str::from_utf8(blob?).ok()?).ok();
    let paths = match (document(old), document(new)) {
        (Some(old), Some(new)) => changed_paths(&old, &new),
        _ => Vec::new(),
    };
    if paths.is_empty() {
        return key.to_owned();
    }
    format!("{key} ({})", truncate::list(paths.into_iter(), MAX_NAMES))
}

/// Returns the dotted paths of the values that differ. The parser has limited the depth of both tables.
fn changed_paths(old: &Map<String, Value>, new: &Map<String, Value>) -> Vec<String> {
    let mut paths = Vec::new();
    let all_keys: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    for key in all_keys {
        match (old.get(key), new.get(key)) {
            (Some(Value::Object(old)), Some(Value::Object(new))) => {
                let nested = changed_paths(old, new).into_iter();
                paths.extend(nested.map(|path| format!("{key}.{path}")));
            }
            (old, new) if old != new => paths.push(key.clone()),
            _ => {}
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn revision(keys: &[(&str, &str, &str)]) -> ConfigMapRevision {
        let mut contents = kubesup_rollout::Contents::new();
        for (name, key, value) in keys {
            let data = contents.entry((*name).to_owned()).or_default();
            data.insert((*key).to_owned(), (*value).into());
        }
        ConfigMapRevision::new(contents)
    }

    #[test]
    fn names_only_changed_keys() {
        let before = revision(&[
            ("config", "values.toml", "a = 1\n[db]\nhost = 'a'\nport = 1"),
            ("files", "a.conf", "same"),
            ("files", "b.conf", "removed"),
            ("files", "c.json", "{}"),
            ("other", "key", "same"),
        ]);
        let after = revision(&[
            ("config", "values.toml", "a = 1\nb = 2\n[db]\nhost = 'a'"),
            ("files", "a.conf", "same"),
            ("files", "c.json", "invalid"),
            ("other", "key", "same"),
        ]);
        let changes = between(&before, &after);
        assert_eq!(
            changes.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [
                "values.toml (b, db.port) in ConfigMap config",
                "b.conf, c.json in ConfigMap files"
            ]
        );
    }
}
