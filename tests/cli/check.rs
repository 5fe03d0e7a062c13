//! Tests `kubesup check`: the effective settings, the findings and the suggested fixes.

mod endpoints;
mod formats;
mod links;
mod package;
mod protection;
mod secrets;
mod size;
mod values;
mod workloads;

use serde_json::Value;

use crate::support::kubesup::{Outcome, command};
use crate::support::package::TestDir;

/// The security context of the Pod in [`GOOD`].
const NON_ROOT: &str = "securityContext: {runAsNonRoot: true}";

const GOOD: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: demo}
spec:
  serviceName: demo
  selector: {matchLabels: {app.kubernetes.io/name: demo}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: demo}
      annotations: {kubesup.dev/config: demo-config}
    spec:
      serviceAccountName: demo
      securityContext: {runAsNonRoot: true}
      containers:
        - name: demo
          image: demo
---
apiVersion: v1
kind: Service
metadata: {name: demo}
spec: {clusterIP: None}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: demo-config}
";

/// Runs `kubesup check` on a single file, `all.yaml`.
fn check(manifests: &str, extra_args: &[&str]) -> Outcome {
    let dir = TestDir::new();
    dir.write("all.yaml", manifests);
    check_in(&dir, extra_args)
}

fn check_in(dir: &TestDir, extra_args: &[&str]) -> Outcome {
    let path = dir.path().display().to_string();
    command(&[&["check", "-f", &path], extra_args].concat(), &[])
}

/// Returns the valid manifests with one replacement.
fn valid_with(from: &str, to: &str) -> String {
    assert!(GOOD.contains(from), "{from}");
    GOOD.replace(from, to)
}

/// Returns the valid manifests with more annotations on the Pod template.
fn annotated(annotations: &str) -> String {
    let config = "kubesup.dev/config: demo-config";
    valid_with(config, &format!("{config}, {annotations}"))
}

/// Mounts a volume in memory at kubesup's root, which a Pod needs to render a Secret.
fn with_memory(manifests: &str) -> String {
    let volumes = "volumes: [{name: kubesup, emptyDir: {medium: Memory}}]\n      containers:";
    let mounts = "volumeMounts: [{name: kubesup, mountPath: /kubesup}]";
    with_field(&manifests.replace("containers:", volumes), mounts)
}

/// Adds a field to the container.
fn with_field(manifests: &str, field: &str) -> String {
    manifests.replace(
        "image: demo\n",
        &format!("image: demo\n          {field}\n"),
    )
}

/// Returns each error and warning as `RULE: FILE, OBJECT, KEY, LINE`, without the parts that it lacks.
fn findings_in(dir: &TestDir) -> Vec<String> {
    let outcome = check_in(dir, &["-q", "--format", "json"]);
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    assert_eq!(outcome.code, Some(i32::from(document["errors"] != 0)));
    let root = format!("{}/", dir.path().display());
    let describe = |finding: &Value| {
        let parts = ["file", "object", "key", "line"].into_iter();
        let parts = parts.filter_map(|name| finding.get(name));
        let parts: Vec<String> = parts.map(Value::to_string).collect();
        let text = format!("{}: {}", finding["rule"], parts.join(", "));
        text.replace('"', "").replace(&root, "")
    };
    let findings = document["findings"].as_array().expect("findings");
    findings.iter().map(describe).collect()
}

fn findings(manifests: &str) -> Vec<String> {
    let dir = TestDir::new();
    dir.write("all.yaml", manifests);
    findings_in(&dir)
}

/// Asserts the rule and the key of each error and warning. All of them must be about the StatefulSet.
#[track_caller]
fn assert_findings(manifests: &str, expected: &[(&str, &str)]) {
    let describe =
        |(rule, key): &(&str, &str)| format!("{rule}: all.yaml, StatefulSet default/demo, {key}");
    let expected: Vec<String> = expected.iter().map(describe).collect();
    assert_eq!(findings(manifests), expected, "{manifests}");
}

#[test]
fn valid_manifests_pass_and_show_setting_sources() {
    let dir = TestDir::new();
    dir.write("all.yaml", GOOD);
    let outcome = check_in(&dir, &["--group", "blue", "--show-settings"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let text = outcome
        .stdout
        .replace(&dir.path().display().to_string(), "DIR");
    insta::assert_snapshot!(text);
}

#[test]
fn invalid_manifests_report_all_findings() {
    let broken =
        annotated("kubesup.dev/confg: x, kubesup.dev/hooks: gone, dmo.kubesup.dev/group: x")
            .replace("serviceName: demo", "serviceName: demos");
    let broken = with_field(
        &broken,
        "env: [{name: KUBESUP_GRUOP, value: x}, {name: KUBESUP_SERVICE_HOST, value: x}]",
    );
    assert_findings(
        &with_field(
            &broken,
            "livenessProbe: {httpGet: {path: /readyz, port: 9631}}",
        ),
        &[
            ("setting", "KUBESUP_GRUOP"),
            ("setting", "kubesup.dev/confg"),
            ("misplaced-annotation", "dmo.kubesup.dev/group"),
            ("dependency", "kubesup.dev/service"),
            ("dependency", "kubesup.dev/hooks"),
            ("probe-deadlock", "containers[demo].livenessProbe"),
        ],
    );
}

#[test]
fn invalid_setting_names_its_source() {
    for (manifests, key) in [
        (
            annotated("kubesup.dev/on-exit: never"),
            "kubesup.dev/on-exit",
        ),
        (
            with_field(GOOD, "env: [{name: KUBESUP_ORG, value: a.b}]"),
            "KUBESUP_ORG",
        ),
        (
            with_field(GOOD, "args: [run, --on-exit, never, --, demo]"),
            "containers[demo].args",
        ),
        (
            with_field(GOOD, "command: [kubesup, run, --gruop, blue, --, demo]"),
            "containers[demo].command",
        ),
        (
            with_field(GOOD, "args: [run, --gruop, blue, --, demo]"),
            "containers[demo].args",
        ),
    ] {
        assert_findings(&manifests, &[("setting", key)]);
    }
}

#[test]
fn unreadable_object_is_not_also_reported_as_missing() {
    assert_eq!(
        findings(&format!("{GOOD}data: {{port: 80}}\n")),
        ["manifest: all.yaml, ConfigMap demo-config, data.port"]
    );
}

#[test]
fn optional_object_may_be_missing() {
    assert_findings(&annotated("kubesup.dev/hooks: 'gone?'"), &[]);
}

#[test]
fn bound_service_must_exist_but_needs_no_endpoints() {
    assert_findings(&annotated("kubesup.dev/bind: 'db:demo'"), &[]);
    let missing = annotated("kubesup.dev/bind: 'db:postgres'");
    assert_findings(&missing, &[("bind", "kubesup.dev/bind")]);
}

#[test]
fn check_without_manifests_is_usage_error() {
    for (arguments, message) in [
        (&["check"][..], "pass -f or -k"),
        (&["check", "--pod", "shop/demo-0"], "pass -f or -k"),
        (&["check", "--kubeconfig", "a"], "unknown flag --kubeconfig"),
        (&["check", "--context", "a"], "unknown flag --context"),
    ] {
        let outcome = command(arguments, &[]);
        assert_eq!(outcome.code, Some(64), "{outcome:?}");
        assert!(outcome.log.contains(message), "{outcome:?}");
    }
}
