//! Finds settings in locations that kubesup does not read: on a workload instead of its Pod template, in labels, under
//! another prefix, or on a Service.

use kubesup_manifests::Document;
use kubesup_settings::Key;
use kubesup_settings::keys::{ANNOTATION_PREFIX, KeyScope, hint};
use kubesup_settings::names::EXPORT_PREFIX;
use serde_json::Value;

use crate::finding::Finding;
use crate::manifests::Manifests;
use crate::rule::Rule;

/// Returns the JSON pointer to the object's Pod template, or `None` if the object is not a Pod or workload.
pub(crate) fn template(object: &Document) -> Option<&'static str> {
    match object.kind() {
        "Pod" => Some(""),
        "CronJob" => Some("/spec/jobTemplate/spec/template"),
        "StatefulSet"
        | "Deployment"
        | "DaemonSet"
        | "ReplicaSet"
        | "ReplicationController"
        | "Job" => Some("/spec/template"),
        _ => object
            .value
            .pointer("/spec/template/spec/containers")
            .map(|_| "/spec/template"),
    }
}

/// Reports settings in locations that kubesup does not read.
pub fn misplaced_settings(manifests: &Manifests) -> Vec<Finding> {
    let check_object = |(name, object): (&String, &Document)| {
        let found = match object.kind() {
            "Service" => check_service(object),
            _ => {
                template(object).map_or_else(Vec::new, |template| check_workload(object, template))
            }
        };
        let found = found.into_iter().map(|finding| finding.with_object(name));
        found.collect::<Vec<_>>()
    };
    manifests.objects().flat_map(check_object).collect()
}

/// Returns whether the object's top-level metadata has a kubesup setting annotation.
pub(crate) fn has_setting_annotation(object: &Document) -> bool {
    let mut annotations = entries(object, "/metadata/annotations");
    annotations.any(|(name, _)| setting(name).is_some())
}

fn check_workload(object: &Document, template: &str) -> Vec<Finding> {
    let mut found = Vec::new();
    let expected_field = format!("{template}/metadata/annotations");
    let pod_metadata = format!("{template}/metadata");
    // kubesup also ignores the metadata of a `CronJob`'s Job template.
    let mut metadata_fields = vec!["/metadata", "/spec/jobTemplate/metadata"];
    metadata_fields.retain(|place| *place != pod_metadata);
    metadata_fields.push(&pod_metadata);
    for metadata in metadata_fields {
        let field = format!("{metadata}/annotations");
        let names = entries(object, &field);
        let is_on_pod = field == expected_field;
        found.extend(names.filter_map(|(name, value)| {
            let (prefix, setting) = setting(name)?;
            if is_on_pod && is_kubesup_prefix(prefix) {
                return None;
            }
            let text = if is_kubesup_prefix(prefix) {
                let kind = object.kind();
                format!(
                    "annotation {name}: set on the {kind}, but kubesup reads only Pod annotations"
                )
            } else {
                format!("annotation {name}: ignored because the prefix is not {ANNOTATION_PREFIX}")
            };
            Some(misplaced(text, &expected_field, setting, value).with_key(name))
        }));
        let labels = format!("{metadata}/labels");
        found.extend(entries(object, &labels).filter_map(|(name, value)| {
            let (_, setting) = setting(name)?;
            let text = format!("label {name}: this setting must be an annotation");
            Some(misplaced(text, &expected_field, setting, value).with_key(name))
        }));
    }
    found
}

fn check_service(object: &Document) -> Vec<Finding> {
    let field = "/metadata/annotations";
    let names = entries(object, field).filter(|(name, _)| {
        let ours = name.starts_with(ANNOTATION_PREFIX);
        ours && name.strip_prefix(EXPORT_PREFIX).is_none_or(str::is_empty)
    });
    names
        .map(|(name, _)| {
            let text = format!(
                "annotation {name}: kubesup reads only {EXPORT_PREFIX}KEY annotations on a Service"
            );
            Finding::new(Rule::MisplacedAnnotation, text).with_key(name)
        })
        .collect()
}

fn entries<'a>(object: &'a Document, field: &str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let map = object.value.pointer(field).and_then(Value::as_object);
    let entries = map.into_iter().flatten();
    entries.map(|(name, value)| (name.as_str(), value))
}

fn misplaced(text: String, expected_field: &str, setting: &str, value: &Value) -> Finding {
    let mut lines: Vec<String> = Vec::new();
    for part in expected_field.split('/').filter(|part| !part.is_empty()) {
        lines.push(format!("{}{part}:", "  ".repeat(lines.len())));
    }
    let indent = "  ".repeat(lines.len());
    lines.push(format!("{indent}{ANNOTATION_PREFIX}{setting}: {value}"));
    Finding::new(Rule::MisplacedAnnotation, text).with_suggestion(&lines)
}

fn is_kubesup_prefix(prefix: &str) -> bool {
    let ours = ANNOTATION_PREFIX.trim_end_matches('/');
    prefix == ours || prefix.ends_with(&format!(".{ours}"))
}

/// Splits a kubesup annotation name, or a likely misspelling, into its prefix and setting.
pub(crate) fn setting(name: &str) -> Option<(&str, &str)> {
    let (prefix, setting) = name.split_once('/')?;
    let ours = ANNOTATION_PREFIX.trim_end_matches('/');
    let names = || {
        let keys = Key::ALL.iter().filter(|key| key.scope() != KeyScope::Local);
        keys.map(|key| key.name())
    };
    let is_setting = names().any(|key| key == setting) || !hint(setting, names()).is_empty();
    // A similar prefix may belong to another tool, so the name must also resemble a setting.
    let is_near = prefix.contains("kubesup") || strsim::damerau_levenshtein(prefix, ours) <= 2;
    (is_setting && is_near).then_some((prefix, setting))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn found(object: Value) -> Vec<(String, Vec<String>)> {
        let object = Document {
            file: String::new(),
            value: object,
        };
        let manifests = Manifests::new([object], "shop");
        let findings = misplaced_settings(&manifests).into_iter();
        findings
            .map(|found| (found.message, found.suggestion))
            .collect()
    }

    #[test]
    fn workload_annotation_suggests_pod_template() {
        let set = |metadata: Value, pods: Value| {
            found(
                json!({"kind": "StatefulSet", "metadata": metadata, "spec": {"template": {"metadata": pods}}}),
            )
        };
        let expected_field =
            json!({"annotations": {"kubesup.dev/config": "a", "web.kubesup.dev/group": "b"}});
        assert_eq!(set(json!({}), expected_field.clone()), []);
        let on_workload = set(expected_field.clone(), json!({}));
        assert_eq!(on_workload.len(), 2);
        let (text, suggestion) = &on_workload[0];
        assert!(text.contains("set on the StatefulSet"), "{text}");
        let yaml: Value = serde_yaml::from_str(&suggestion.join("\n")).expect("YAML");
        assert_eq!(
            yaml["spec"]["template"]["metadata"]["annotations"]["kubesup.dev/config"],
            "a"
        );
        let cron = json!({"kind": "CronJob", "metadata": {}, "spec": {"jobTemplate": {"metadata": expected_field, "spec": {"template": {}}}}});
        assert_eq!(found(cron).len(), 2);
    }

    #[test]
    fn reports_similar_prefixes_and_labels_only() {
        let pod = |metadata: Value| found(json!({"kind": "Pod", "metadata": metadata}));
        for name in [
            "kubesup.io/config",
            "kubsup.dev/config",
            "kubesup/config",
            "web.kubesup.com/groups",
        ] {
            let found = pod(json!({"annotations": {name: "x"}}));
            assert!(
                found.len() == 1 && found[0].0.contains("the prefix is not kubesup.dev/"),
                "{name}: {found:?}"
            );
        }
        assert_eq!(
            pod(json!({"labels": {"kubesup.dev/service": "x"}})).len(),
            1
        );
        let fine = json!({
            "annotations": {"example.com/config": "x", "kubesup.example.com/team": "x", "kubesup.dev/config": "x", "note": "kubesup"},
            "labels": {"kubesup.dev/role": "leader", "kubesup.dev/supervised": "true", "app.kubernetes.io/name": "x"},
        });
        assert_eq!(pod(fine), []);
    }

    #[test]
    fn service_accepts_only_export_annotations() {
        let service = |name: &str| {
            let metadata = json!({"annotations": {name: "x"}});
            found(json!({"kind": "Service", "metadata": metadata})).len()
        };
        assert_eq!(service("kubesup.dev/export.user"), 0);
        assert_eq!(service("kubesup.dev/exports.user"), 1);
        assert_eq!(service("kubesup.dev/config"), 1);
        assert_eq!(service("example.com/x"), 0);
    }
}
