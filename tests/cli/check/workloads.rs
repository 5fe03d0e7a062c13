//! Tests which workloads `kubesup check` selects, and how it reads them.

use super::{GOOD, assert_findings, check, findings, valid_with, with_field};
use crate::support::kubesup::{command, command_with_stdin};
use crate::support::package::TestDir;

#[test]
fn fields_of_newest_kubernetes_are_known() {
    // These fields are from Kubernetes 1.34 and later.
    let pod = "hostnameOverride: demo\n      volumes: [{name: a, emptyDir: {mode: 0700}}]\n      containers:";
    let container = "restartPolicy: Never
          restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
          env: [{name: A, valueFrom: {fileKeyRef: {volumeName: a, path: env, key: A}}}]";
    let manifests = with_field(&valid_with("containers:", pod), container);
    assert_eq!(findings(&manifests), [""; 0]);
    let typo = findings(&manifests.replace("hostnameOverride", "hostnameOveride"));
    assert!(
        typo.len() == 1 && typo[0].starts_with("unknown-field"),
        "{typo:?}"
    );
}

#[test]
fn checks_only_workloads_that_use_kubesup() {
    let other = "---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {a: b}}
  template:
    metadata: {labels: {a: b}}
    spec: {containers: [{name: web, image: nginx}]}
---
apiVersion: v1
kind: Pod
metadata: {name: own, annotations: {kubesup.dev/service: gone}}
spec:
  serviceAccountName: demo
  containers: [{name: own, image: x, readinessProbe: {httpGet: {path: /readyz, port: 9631}}}]
";
    assert_eq!(
        findings(&format!("{GOOD}{other}")),
        ["dependency: all.yaml, Pod default/own, kubesup.dev/service"]
    );
    let neither = GOOD.replace("annotations: {kubesup.dev/config: demo-config}", "");
    let web = other.split("---\n").nth(1).expect("the Deployment");
    let outcome = check(&format!("{neither}---\n{web}"), &[]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome
            .stdout
            .contains("none of the 2 Pods uses kubesup: default/web, default/demo-0 [no-pod]")
            || outcome
                .stdout
                .contains("none of the 2 Pods uses kubesup: default/demo-0, default/web [no-pod]"),
        "{outcome:?}"
    );
}

#[test]
fn missing_pod_error_lists_found_objects() {
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";
    for (manifests, found) in [
        (map, "1 ConfigMap"),
        (
            "apiVersion: v1\nkind: pod\nmetadata: {name: a}\n",
            "unknown kind pod in v1; did you mean Pod?",
        ),
        ("", "no objects"),
    ] {
        let outcome = check(manifests, &[]);
        assert_eq!(outcome.code, Some(1), "{outcome:?}");
        assert!(
            outcome.stdout.contains("[no-pod]") && outcome.stdout.contains(found),
            "{outcome:?}"
        );
    }
    let dir = TestDir::new();
    dir.write("a.yaml", map);
    let outcome = command(&["rbac", "-f", &dir.path().display().to_string()], &[]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(1), ""));
    assert!(outcome.log.contains("1 ConfigMap"), "{outcome:?}");
}

#[test]
fn piped_input_is_read_once() {
    let broken = GOOD.replace("kubesup.dev/config", "kubesup.dev/confg");
    for path in ["-", "/dev/stdin"] {
        let outcome = command_with_stdin(&["check", "-f", path], &[], &broken);
        assert_eq!(outcome.code, Some(1), "{path}: {outcome:?}");
        assert!(outcome.stdout.contains("[setting]"), "{outcome:?}");
        let outcome = command_with_stdin(&["rbac", "-f", path], &[], GOOD);
        assert_eq!(outcome.code, Some(0), "{path}: {outcome:?}");
        assert!(outcome.stdout.contains("demo-config"), "{outcome:?}");
    }
}

#[test]
fn deprecated_service_account_field_is_supported() {
    let old = GOOD.replace("serviceAccountName: demo", "serviceAccount: robot");
    let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &old);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains("name: \"robot\""), "{outcome:?}");
}

#[test]
fn container_must_be_identifiable() {
    let two = valid_with(
        "containers:\n",
        "containers:\n        - {name: other, image: other}\n",
    );
    assert_findings(&two, &[("no-pod", "containers")]);
}

#[test]
fn container_args_are_parsed_like_command_line() {
    let manifests = with_field(GOOD, "args: [run, --package, /demo, --group, blue]");
    assert_findings(&manifests, &[]);
    let shown = check(&manifests, &["--show-settings"]).stdout;
    assert!(
        shown.lines().any(|line| line.starts_with("group ")
            && line.contains("blue")
            && line.ends_with("flag, container demo")),
        "{shown}"
    );
}

#[test]
fn unknown_fields_are_warnings() {
    let misspelled = format!("{GOOD}datas: {{a: b}}\n");
    assert_eq!(
        findings(&misspelled),
        ["unknown-field: all.yaml, ConfigMap demo-config, datas"]
    );
    assert_eq!(check(&misspelled, &[]).code, Some(0));
}

#[test]
fn custom_workload_provides_pod() {
    let rollout = valid_with(
        "apiVersion: apps/v1\nkind: StatefulSet",
        "apiVersion: argoproj.io/v1alpha1\nkind: Rollout",
    );
    assert_findings(&rollout, &[]);
    let misspelled = rollout.replace("kubesup.dev/config", "kubesup.dev/confg");
    assert_eq!(
        findings(&misspelled),
        ["setting: all.yaml, Rollout default/demo, kubesup.dev/confg"]
    );
    let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &rollout);
    assert!(outcome.stdout.contains("[demo-config]"), "{outcome:?}");
}

#[test]
fn canary_needs_access_to_only_its_workload() {
    let canary = valid_with(
        "kubesup.dev/config: demo-config",
        "kubesup.dev/rollout: canary, kubesup.dev/service: demo",
    );
    for kind in ["StatefulSet", "Deployment", "DaemonSet"] {
        let manifests = canary.replace("StatefulSet", kind);
        let granted = command_with_stdin(&["rbac", "-f", "-"], &[], &manifests).stdout;
        let resource = kind.to_lowercase();
        let rule = format!("resources: [{resource}s]\n    resourceNames: [\"demo\"]");
        assert!(granted.contains(&rule), "{granted}");
        assert_eq!(granted.matches("apiGroups: [\"apps\"]").count(), 1);
    }
}
