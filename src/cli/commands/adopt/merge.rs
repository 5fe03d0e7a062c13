//! Applies a strategic merge patch to a workload, and compares the result with that of kustomize.

use serde_json::{Map, Value};

const DIRECTIVE: &str = "$patch";

/// Returns the field that identifies an item of a list, if a patch merges that list.
fn merge_key(list: &str) -> Option<&'static str> {
    match list {
        "containers" | "initContainers" | "volumes" | "env" => Some("name"),
        "volumeMounts" => Some("mountPath"),
        _ => None,
    }
}

/// Applies a patch. New items follow the existing ones.
pub(super) fn apply(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        return patch.clone_into(target);
    };
    if !target.is_object() || changes.get(DIRECTIVE).is_some_and(|it| it == "replace") {
        *target = Value::Object(Map::new());
    }
    let Value::Object(fields) = target else {
        return;
    };
    for (name, change) in changes.iter().filter(|(name, _)| *name != DIRECTIVE) {
        if change.is_null() {
            fields.shift_remove(name);
            continue;
        }
        let field = fields.entry(name).or_insert(Value::Null);
        match (merge_key(name), change) {
            (Some(key), Value::Array(changes)) => {
                let mut items = field.as_array().cloned().unwrap_or_default();
                for change in changes {
                    apply_item(&mut items, key, change);
                }
                *field = Value::Array(items);
            }
            _ => apply(field, change),
        }
    }
}

fn apply_item(items: &mut Vec<Value>, key: &str, change: &Value) {
    let is_same = |item: &Value| item.get(key) == change.get(key);
    if change.get(DIRECTIVE).is_some_and(|it| it == "delete") {
        items.retain(|it| !is_same(it));
    } else if let Some(item) = items.iter_mut().find(|it| is_same(it)) {
        apply(item, change);
    } else {
        let mut item = Value::Null;
        apply(&mut item, change);
        items.push(item);
    }
}

/// Returns the path of a field in which two objects differ. A missing field equals `null`, and kustomize can reorder a
/// list that it merges.
pub(super) fn difference(left: &Value, right: &Value) -> Option<String> {
    difference_in("", left, right).map(|path| path.trim_start_matches('.').to_owned())
}

fn difference_in(name: &str, left: &Value, right: &Value) -> Option<String> {
    match (left, right, merge_key(name)) {
        (Value::Object(one), Value::Object(other), _) => {
            one.keys().chain(other.keys()).find_map(|name| {
                let [left, right] = [one, other].map(|it| it.get(name).unwrap_or(&Value::Null));
                Some(format!(".{name}{}", difference_in(name, left, right)?))
            })
        }
        (Value::Array(one), Value::Array(other), Some(key)) => {
            one.iter().chain(other).find_map(|item| {
                let id = item.get(key);
                let [left, right] = [one, other].map(|it| {
                    it.iter()
                        .rfind(|it| it.get(key) == id)
                        .unwrap_or(&Value::Null)
                });
                let id = id.and_then(Value::as_str).unwrap_or_default();
                Some(format!("[{id}]{}", difference_in("", left, right)?))
            })
        }
        (Value::Array(one), Value::Array(other), None) if one.len() == other.len() => {
            let mut pairs = one.iter().zip(other).enumerate();
            pairs.find_map(|(index, (left, right))| {
                Some(format!("[{index}]{}", difference_in("", left, right)?))
            })
        }
        _ => (left != right).then(String::new),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn patch_merges_lists_by_key_and_follows_directives() {
        let mut target = json!({"containers": [
            {"name": "a", "args": ["x"], "probe": {"exec": 1, "period": 2}, "volumeMounts": [
                {"mountPath": "/one", "subPath": "f"}, {"mountPath": "/two", "name": "old", "subPath": "f"},
            ]},
            {"name": "b"},
        ]});
        let patch = json!({"containers": [
            {"name": "c", "gone": null},
            {"name": "a", "args": ["y"], "probe": {"$patch": "replace", "http": 1}, "volumeMounts": [
                {"mountPath": "/one", "$patch": "delete"}, {"mountPath": "/two", "name": "new", "subPath": null},
            ]},
        ]});
        apply(&mut target, &patch);
        let own = json!({"name": "a", "args": ["y"], "probe": {"http": 1}, "volumeMounts": [{"mountPath": "/two", "name": "new"}]});
        assert_eq!(
            target,
            json!({"containers": [own, {"name": "b"}, {"name": "c"}]})
        );
    }

    #[test]
    fn difference_ignores_only_order_of_merged_lists() {
        let pod = |first, second, args| json!({"spec": {"containers": [{"name": first, "args": args}, {"name": second, "args": args}]}});
        let base = pod("a", "b", ["x", "y"]);
        assert_eq!(difference(&base, &pod("b", "a", ["x", "y"])), None);
        let found = |other| difference(&base, &other).expect("a difference");
        assert_eq!(
            found(pod("a", "b", ["y", "x"])),
            "spec.containers[a].args[0]"
        );
        assert_eq!(found(pod("a", "c", ["x", "y"])), "spec.containers[b]");
    }
}
