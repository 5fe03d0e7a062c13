//! Evaluates the configuration values that a package exports to other members, as Habitat does.

use std::collections::BTreeMap;

use serde_json::Value;

use super::document::as_table;

/// Returns the exported values by name. Omits exports that are missing from the configuration.
pub fn evaluate(exports: &BTreeMap<String, String>, cfg: &Value) -> BTreeMap<String, Value> {
    exports
        .iter()
        .filter_map(|(name, path)| Some((name.clone(), find(cfg, path)?.1.clone())))
        .collect()
}

/// Returns the keys of each exported value, or the keys as written if the value is missing.
pub fn paths(exports: &BTreeMap<String, String>, cfg: &Value) -> Vec<Vec<String>> {
    let keys = |path: &String| {
        let keys = find(cfg, path).map_or_else(|| path.split('.').collect(), |(keys, _)| keys);
        keys.into_iter().map(str::to_owned).collect()
    };
    exports.values().map(keys).collect()
}

/// Returns the keys and the value of a dotted path. As in Habitat, missing segments are skipped and only the last must
/// exist.
///
/// For example, `a.b` finds a top-level `b` if `a` does not exist.
fn find<'a>(cfg: &'a Value, path: &'a str) -> Option<(Vec<&'a str>, &'a Value)> {
    let mut keys = Vec::new();
    let mut current = cfg;
    let mut found = false;
    for part in path.split('.') {
        let child = as_table(current).and_then(|table| table.get(part));
        found = child.is_some();
        if let Some(child) = child {
            keys.push(part);
            current = child;
        }
    }
    found.then_some((keys, current))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn exports_any_type_and_omits_missing_values() {
        let cfg = json!({"server": {"port": 80, "tls": {"on": true}}, "hosts": ["a"], "b": 1});
        let exports = [
            ("port", "server.port"),
            ("tls", "server.tls"),
            ("hosts", "hosts"),
            ("missing", "server.host"),
            ("below-a-value", "b.c"),
            ("oddity", "a.b"),
        ]
        .map(|(name, path)| (name.to_owned(), path.to_owned()))
        .into();
        assert_eq!(
            serde_json::to_value(evaluate(&exports, &cfg)).unwrap(),
            json!({"hosts": ["a"], "oddity": 1, "port": 80, "tls": {"on": true}})
        );
    }
}
