//! Tests the manifests that `adopt -f` prints.

use std::fs;

use serde_json::json;

use super::{assert_contains, assert_refused, find, fixture, parse, succeeds};
use crate::support::package::TestDir;

fn adopt(dir: &TestDir, text: &str) -> String {
    dir.write("input.yaml", text);
    succeeds(dir, "kubesup adopt -f - <input.yaml").stdout
}

fn original(dir: &TestDir) -> String {
    fs::read_to_string(dir.path().join("deploy/dns.yaml")).expect("a file")
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn other_objects_and_comments_stay() {
    let dir = fixture("coredns");
    let text = original(&dir).replace(
        "image: coredns/coredns",
        "image: coredns/coredns  # Pinned in production.",
    );
    let result = adopt(&dir, &text);
    let (before, _) = text.split_once("kind: DaemonSet").expect("a workload");
    assert!(result.starts_with(before), "{result}");
    assert_contains(
        &result,
        &[
            "image: coredns/coredns  # Pinned in production.",
            "args: [-conf, /etc/coredns/Corefile]",
        ],
    );
    assert_eq!(adopt(&dir, &result), result);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn other_forms_give_same_result() {
    let dir = fixture("coredns");
    let text = original(&dir);
    let clean = adopt(&dir, &text);
    assert_eq!(
        adopt(&dir, &format!("\u{feff}{}", text.replace('\n', "\r\n"))),
        clean
    );

    let expected = parse(&clean);
    let anchored = text
        .replace("matchLabels:", "matchLabels: &labels")
        .replace(
            "      labels:\n        app.kubernetes.io/instance: dns",
            "      labels: *labels",
        );
    assert_ne!(anchored, text);
    assert_eq!(parse(&adopt(&dir, &anchored)), expected);

    let list = json!({"apiVersion": "v1", "kind": "List", "items": parse(&text)});
    for list in [super::yaml(&list), format!("{list:#}")] {
        let mut objects = parse(&adopt(&dir, &list));
        let items = objects.remove(0)["items"].take();
        assert_eq!(
            [items.as_array().expect("items").clone(), objects].concat(),
            expected
        );
    }

    for (index, document) in text.split("---\n").enumerate() {
        dir.write(&format!("parts/{index}.yaml"), document.trim_end());
    }
    dir.write("parts/values.yaml", "replicas: 1");
    assert_eq!(succeeds(&dir, "kubesup adopt -f parts").stdout, clean);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn alias_of_changed_field_keeps_its_value() {
    let dir = fixture("coredns");
    let sidecar =
        "        - {name: exporter, image: exporter, readinessProbe: *probe}\n      volumes:";
    let text = original(&dir)
        .replace("readinessProbe:", "readinessProbe: &probe")
        .replace("      volumes:", sidecar);
    let result = parse(&adopt(&dir, &text));
    let containers = &find(&result, "DaemonSet", "dns")["spec"]["template"]["spec"]["containers"];
    let paths = [0, 1].map(|it| &containers[it]["readinessProbe"]["httpGet"]["path"]);
    assert_eq!(paths, ["/readyz", "/ready"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn invalid_input_prints_no_manifest() {
    let dir = fixture("nginx");
    dir.write("broken.yaml", "kind: [");
    assert_refused(&dir, "kubesup adopt -f broken.yaml", &["broken.yaml"]);
    assert_refused(
        &dir,
        "kubesup adopt -f deploy/service.yaml",
        &["cannot find a Deployment"],
    );
    assert_refused(
        &dir,
        "kubectl kustomize deploy | kubesup adopt -f -",
        &["hashed name", "disableNameSuffixHash"],
    );
}
