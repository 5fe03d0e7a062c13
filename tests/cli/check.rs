//! Tests `kubesup check`: the effective settings, the findings and the suggested fixes.

mod formats;
mod package;
mod rollout;
mod workloads;

use serde_json::Value;

use crate::support::kubesup::{Outcome, command};
use crate::support::package::TestDir;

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
      containers:
        - name: demo
          image: demo
          readinessProbe: {httpGet: {path: /readyz, port: 9631}}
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

/// A Role and `RoleBinding` that grant all required permissions.
const ROLE: &str = "---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: demo}
rules:
  - {apiGroups: [''], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [''], resources: [configmaps], resourceNames: [demo-config], verbs: [list, watch]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: demo}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: demo}
subjects: [{kind: ServiceAccount, name: demo}]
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

/// Returns the rule and the line of each finding.
fn rules(outcome: &Outcome) -> Vec<(String, u64)> {
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    let findings = document["findings"].as_array().expect("findings").iter();
    findings
        .map(|finding| {
            let rule = finding["rule"].as_str().expect("a rule").to_owned();
            (rule, finding["line"].as_u64().unwrap_or_default())
        })
        .collect()
}

/// Asserts the rules and lines of the errors and warnings for these manifests.
#[track_caller]
fn assert_findings(manifests: &str, expected: &[(&str, u64)]) {
    let outcome = check(manifests, &["-q", "--format", "json"]);
    let expected: Vec<_> = expected
        .iter()
        .map(|(rule, line)| ((*rule).to_owned(), *line))
        .collect();
    assert_eq!(rules(&outcome), expected, "{}", outcome.stdout);
}

#[test]
fn valid_manifests_pass_and_show_setting_sources() {
    let outcome = check(
        &format!("{GOOD}{ROLE}"),
        &["--group", "blue", "--show-settings"],
    );
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    insta::assert_snapshot!(outcome.stdout);
}

#[test]
fn default_output_has_only_findings() {
    let outcome = check(&format!("{GOOD}{ROLE}"), &[]);
    assert!(outcome.stdout.starts_with("ok "), "{outcome:?}");
}

#[test]
fn invalid_manifests_report_all_findings_with_suggestions() {
    let broken = GOOD
        .replace(
            "{kubesup.dev/config: demo-config}",
            "{kubesup.dev/confg: x, kubesup.dev/hooks: gone}",
        )
        .replace(
            "readinessProbe: {httpGet: {path: /readyz",
            "livenessProbe: {httpGet: {path: /readyz",
        )
        .replace("serviceName: demo", "serviceName: demos")
        .replace(
            "      serviceAccountName: demo",
            "      terminationGracePeriodSeconds: 5\n      serviceAccountName: demo",
        );
    let dir = TestDir::new();
    dir.write("all.yaml", &format!("{broken}{ROLE}"));
    let path = dir.path().display().to_string();
    let outcome = command(
        &["check", "-f", &path, "-q", "--format", "json"],
        &[("KUBESUP_GRUOP", "x"), ("KUBESUP_SERVICE_HOST", "10.0.0.1")],
    );
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let found = rules(&outcome);
    let found: Vec<(&str, u64)> = found
        .iter()
        .map(|(rule, line)| (rule.as_str(), *line))
        .collect();
    assert_eq!(
        found,
        [
            ("unknown-variable", 7),
            ("unknown-annotation", 10),
            ("probe-deadlock", 17),
            ("permission-missing", 13),
            ("object-missing", 10),
            ("service-missing", 10),
            ("no-readiness-probe", 15),
            ("short-drain", 12),
        ],
        "{}",
        outcome.stdout
    );
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    for finding in document["findings"].as_array().expect("findings") {
        let has_inline_suggestion = ["unknown-variable", "unknown-annotation"]
            .iter()
            .any(|rule| finding["rule"] == *rule);
        assert!(
            has_inline_suggestion || finding["suggestion"].is_array(),
            "{finding}"
        );
    }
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
