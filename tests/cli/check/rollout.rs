//! Tests the findings of `kubesup check` about rollouts.

use super::{GOOD, ROLE, check, rules};
use crate::support::kubesup::{command, command_with_stdin};
use crate::support::repository;

const STATE: &str =
    "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: kubesup.demo.default.rollout}\n";

/// Returns a workload with three replicas, a complete package and additional annotations.
fn workload(annotations: &str) -> String {
    GOOD.replace(
        "  serviceName: demo\n",
        "  serviceName: demo\n  replicas: 3\n",
    )
    .replace(
        "demo-config}\n    spec",
        &format!("demo-config, {annotations}}}\n    spec"),
    )
    .replace(
        "image: demo\n",
        "image: demo\n          args: [run, --, sleep, infinity]\n",
    )
}

/// Returns the rules of the errors and warnings.
fn violated(manifests: &str) -> Vec<String> {
    let outcome = check(manifests, &["--format", "json"]);
    let document: serde_json::Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    let findings = document["findings"].as_array().expect("findings").iter();
    let violations = findings
        .zip(rules(&outcome))
        .filter(|(finding, _)| finding["severity"] != "ok");
    let mut violated: Vec<String> = violations.map(|(_, (rule, _))| rule).collect();
    violated.retain(|rule| rule != "cache");
    violated.sort();
    violated
}

/// Returns the manifests together with the output of `kubesup rbac`.
fn with_rbac(manifests: &str) -> String {
    let printed = command_with_stdin(&["rbac", "-f", "-"], &[], manifests);
    assert_eq!(printed.code, Some(0), "{printed:?}");
    format!("{manifests}---\n{}", printed.stdout)
}

#[test]
fn replicas_must_choose_rollout_strategy() {
    let unset = workload("") + ROLE;
    assert_eq!(violated(&unset), ["rollout-unset"]);
    assert_eq!(
        violated(&unset.replace("replicas: 3", "replicas: 1")),
        [""; 0]
    );
    // `parallel` needs no additional permission or object.
    assert_eq!(
        violated(&(workload("kubesup.dev/rollout: parallel") + ROLE)),
        [""; 0]
    );
}

#[test]
fn canary_needs_state_and_permissions() {
    let canary = workload("kubesup.dev/rollout: canary, kubesup.dev/health-check: 'tcp://:80'");
    assert_eq!(
        violated(&format!("{canary}{ROLE}")),
        [
            "permission-missing",
            "permission-missing",
            "permission-missing",
            "rollout-state-missing"
        ]
    );
    assert_eq!(violated(&with_rbac(&(canary + STATE))), [""; 0]);
}

#[test]
fn canary_needs_access_to_only_its_workload() {
    let canary = workload(
        "kubesup.dev/rollout: canary, kubesup.dev/service: demo, kubesup.dev/health-check: 'tcp://:80'",
    );
    let deployment = canary
        .replace("kind: StatefulSet", "kind: Deployment")
        .replace("  serviceName: demo\n", "");
    let daemon_set = deployment
        .replace("kind: Deployment", "kind: DaemonSet")
        .replace("  replicas: 3\n", "");
    for (manifests, resource) in [
        (canary, "statefulsets"),
        (deployment, "deployments"),
        (daemon_set, "daemonsets"),
    ] {
        let granted = with_rbac(&(manifests + STATE));
        let rule = format!("resources: [{resource}]\n    resourceNames: [\"demo\"]");
        assert!(granted.contains(&rule), "{granted}");
        assert_eq!(granted.matches("apiGroups: [\"apps\"]").count(), 1);
        let is_missing =
            |manifests: &str| violated(manifests).contains(&"permission-missing".into());
        assert!(!is_missing(&granted), "{granted}");
        assert!(is_missing(
            &granted.replace(&rule, &rule.replace("demo", "other"))
        ));
    }
}

#[test]
fn canary_warns_if_bad_edit_is_undetectable() {
    let blind = workload("kubesup.dev/rollout: canary, kubesup.dev/reconfigure: 'signal:HUP'");
    let blind = with_rbac(&(blind + STATE));
    // The canary of a larger group restarts.
    assert_eq!(violated(&blind), ["rollout-no-health-check"]);
    let blind = blind.replace("replicas: 3", "replicas: 1");
    assert_eq!(
        violated(&blind),
        ["rollout-no-health-check", "rollout-unchecked-reload"]
    );
    let probed = blind.replace(
        "{httpGet: {path: /readyz, port: 9631}}",
        "{exec: {command: [probe]}}",
    );
    assert_eq!(violated(&probed), ["rollout-unchecked-reload"]);
    let hooks = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: hooks}\ndata: {check: '#!/bin/sh', health-check: '#!/bin/sh'}\n";
    let hooked = workload(
        "kubesup.dev/rollout: canary, kubesup.dev/reconfigure: 'signal:HUP', kubesup.dev/hooks: hooks",
    )
    .replace("replicas: 3", "replicas: 1");
    assert_eq!(violated(&with_rbac(&(hooked + STATE + hooks))), [""; 0]);
}

#[test]
fn examples_with_replicas_roll_out_edits() {
    for example in ["demo", "nginx", "redis", "etcd"] {
        let path = repository()
            .join("examples")
            .join(example)
            .display()
            .to_string();
        let outcome = command(&["check", "-f", &path, "--package", &path], &[]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert!(
            outcome.stdout.contains(".default.rollout: found"),
            "{outcome:?}"
        );
        let about_rollout = |line: &&str| line.starts_with("warning") && line.contains("[rollout-");
        assert_eq!(outcome.stdout.lines().find(about_rollout), None);
    }
}
