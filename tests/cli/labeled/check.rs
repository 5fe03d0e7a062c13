//! Tests `kubesup check` with a labeled workload.

use serde_json::Value;

use super::{CHART, annotate, assert_outcome, canary, edit, run, unlabeled};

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

/// Returns the chart with the canary and a checksum.
fn with_checksum() -> String {
    annotate(&canary(), "checksum/config: a")
}

fn without_reload(chart: &str) -> String {
    edit(chart, "kubesup.dev/reconfigure", "unrelated")
}

fn with_signal(chart: &str) -> String {
    edit(chart, "http://:80/reload", "signal:HUP")
}

fn with_sub_path(chart: &str) -> String {
    edit(chart, "/etc/app}", "/etc/app, subPath: conf}")
}

#[test]
fn correct_chart_has_no_findings() {
    let rolling_update = without_reload(&with_checksum());
    for chart in [
        edit(CHART, "Token: true", "Token: false"),
        with_sub_path(&rolling_update),
        rolling_update,
        with_signal(&with_checksum()),
        canary(),
        unlabeled(),
    ] {
        let outcome = run(&["check", "--strict"], &with_rbac(&chart));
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
fn missing_canary_objects_are_notes() {
    let outcome = run(&["check", "--strict"], &with_checksum());
    let notes = ["the manifests lack Service web-kubesup"];
    assert_outcome(&outcome, 0, &notes);
}

#[test]
fn unknown_owner_has_one_finding() {
    let chart = edit(
        &with_checksum(),
        "apps/v1\nkind: Deployment",
        "argoproj.io/v1alpha1\nkind: Rollout",
    );
    assert_eq!(problems(&chart), ["error setting"]);
    let cause = "the canary is off: the Pod needs a Deployment, StatefulSet or DaemonSet";
    assert_outcome(&run(&["check"], &chart), 1, &[cause]);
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
            edit(&unlabeled(), "workload: web", "owner: web"),
            "error not-injected",
        ),
        (
            edit(&complete, "Token: true", "Token: false"),
            "error no-token",
        ),
        (without_reload(CHART), "warning files-not-reloaded"),
        (
            edit(&with_checksum(), "http://:80/reload", "restart"),
            "warning files-not-reloaded",
        ),
        (with_sub_path(CHART), "warning mount-not-updated"),
        (annotate(CHART, "checksum/config: a"), "warning checksum"),
        (
            edit(CHART, "inject: app", "inject: ap"),
            "error not-injected",
        ),
        (with_signal(&canary()), "warning rollout-unconfirmed-reload"),
        (
            edit(&canary(), "readinessProbe", "startupProbe"),
            "warning no-readiness-probe",
        ),
    ] {
        assert_eq!(problems(&chart), [expected]);
    }
}
