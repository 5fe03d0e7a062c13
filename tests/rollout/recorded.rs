//! Gives a group without Pods a history, for the tests of the commands that only read it.

use base64::Engine as _;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::format;
use super::group::{ANNOTATION, Group};
use crate::support::block_on;

impl Group {
    /// Returns a group with these stable revisions, with the oldest first. Each has the sorted keys of each ConfigMap.
    /// The Pod template requires `first` and `second`, and can use `third`. The test creates the ConfigMaps.
    pub fn recorded(revisions: &[&Value]) -> Group {
        let mut group = Group::empty();
        group.annotations["kubesup.dev/config"] = json!("first");
        group.annotations["kubesup.dev/files"] = json!("second, third?");
        group.deploy(0);
        group.finish_update();

        let (mut data, mut entries) = (json!({}), Vec::new());
        for content in revisions {
            let id = format::revision_of(content);
            data[format!("stored-copy-{id}")] = json!(format::stored_copy_of(content));
            entries.insert(0, json!({"revision": id}));
        }
        let index = json!(entries).to_string();
        data["history"] = json!(base64::engine::general_purpose::STANDARD.encode(index));
        let stable = &entries[0]["revision"];
        let state = json!({
            "configMaps": ["first", "second", "third"], "secrets": [], "stable": stable, "target": stable,
            "stage": "proven", "isRelease": false, "rows": [],
        });
        let annotations = json!({ANNOTATION: format::annotation(&state)});
        group.merge(json!({"metadata": {"annotations": annotations}, "binaryData": data}));
        group
    }

    /// Like `recorded`, and creates the ConfigMaps of the last revision.
    pub fn recorded_and_applied(revisions: &[&Value]) -> Group {
        let group = Group::recorded(revisions);
        let last = revisions.last().and_then(|it| it.as_object());
        for (name, data) in last.expect("a revision") {
            group.namespace.config_map(name, data.clone());
        }
        group
    }

    /// Returns the ConfigMap with this name, if it exists.
    pub fn config_map(&self, name: &str) -> Option<ConfigMap> {
        block_on(self.namespace.api::<ConfigMap>().get_opt(name)).expect("a response")
    }

    /// Returns the current content of the ConfigMaps of `recorded`.
    pub fn content(&self) -> Value {
        let names = ["first", "second", "third"].into_iter();
        let existing = names.filter_map(|name| Some((name, json!(self.config_map(name)?.data))));
        existing.collect()
    }
}

/// Returns the content of a revision whose two required ConfigMaps have this text.
pub fn content(text: &str) -> Value {
    json!({"first": {"a.toml": format::config(text)}, "second": {"site.conf": format!("{text}\n")}})
}
