//! Tests `kubesup check` with a labeled workload.

use serde_json::Value;

use super::{CHART, annotate, assert_outcome, canary, edit, patched, run};

/// Returns the severity and the rule of each error and warning.
fn problems(manifests: &str) -> Vec<String> {
    let outcome = run(&["check", "--quiet", "--format=json"], manifests);
    let report: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    let findings = report["findings"].as_array().expect("findings").iter();
    findings
        .map(|found| format!("{} {}", found["severity"], found["rule"]).replace('"', ""))
        .collect()
}

fn with_rbac(chart: &str) -> String {
    format!("{chart}---\n{}", run(&["rbac"], chart).stdout)
}

#[test]
fn correct_chart_has_no_findings() {
    let checksum = annotate(&canary(), "checksum/config: a");
    let removed = annotate(
        &checksum,
        "kubesup.dev/remove-annotations: other, checksum/config",
    );
    for chart in [
        edit(CHART, "Token: true", "Token: false"),
        with_rbac(&removed),
        with_rbac(&patched()),
    ] {
        let outcome = run(&["check", "--strict"], &chart);
        assert_outcome(
            &outcome,
            0,
            &["checked  Deployment default/web, container app\n\n0 errors, 0 warnings"],
        );
    }
}

#[test]
fn mounted_config_map_may_be_missing() {
    let chart = edit(CHART, "configMap: {name: web", "configMap: {name: external");
    let note = "ConfigMap default/external is mounted, but is not in the manifests [not-checked]";
    assert_outcome(&run(&["check", "--strict"], &chart), 0, &[note]);
}

#[test]
fn skipped_injection_is_error_with_reason() {
    for (old, new, reason) in [
        ("inject: app", "inject: ap", "no container is named \"ap\""),
        ("inject: app", "inject: 'true'", "several containers"),
        (", kubesup.dev/inject: app", "", "has no label"),
        ("kubesup.dev/entrypoint", "unrelated", "has no command"),
        ("/etc/tls", "/kubesup", "already uses"),
        (
            "serviceAccountName: web",
            "os: {name: windows}",
            "only on Linux",
        ),
        ("image: server:1", "restartPolicy: Never", "not Always"),
    ] {
        let outcome = run(&["check", "--pod=web"], &edit(CHART, old, new));
        assert_outcome(&outcome, 1, &["[not-injected]", reason]);
    }
}

#[test]
fn each_mistake_has_one_finding() {
    let complete = with_rbac(&canary());
    for (chart, expected) in [
        (
            annotate(CHART, "kubesup.dev/rollout: canry"),
            "error setting",
        ),
        (
            annotate(CHART, "kubesup.dev/rolout: canary"),
            "error setting",
        ),
        (
            edit(CHART, "key: server", "key: missing"),
            "error configuration",
        ),
        (
            edit(&patched(), "workload: web", "owner: web"),
            "error not-injected",
        ),
        (
            edit(&complete, "Token: true", "Token: false"),
            "error no-token",
        ),
        (
            edit(CHART, "kubesup.dev/reconfigure", "unrelated"),
            "warning files-not-reloaded",
        ),
        (
            edit(CHART, "/etc/app}", "/etc/app, subPath: conf}"),
            "warning mount-not-updated",
        ),
        (annotate(CHART, "checksum/config: a"), "warning checksum"),
        (
            annotate(CHART, "kubesup.dev/remove-annotations: a"),
            "warning checksum",
        ),
        (
            edit(CHART, "inject: app", "inject: ap"),
            "error not-injected",
        ),
        (canary(), "warning canary-objects"),
        (
            annotate(&complete, "kubesup.dev/listen-http: none"),
            "warning canary-no-drain",
        ),
    ] {
        assert_eq!(problems(&chart), [expected]);
    }
}
