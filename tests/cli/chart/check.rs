//! Tests `kubesup check` with a chart.

use serde_json::{Value, json};

use super::{
    CHART, additions, annotate, assert_outcome, complete, edit, find, run, without_canary,
};

/// Returns the severity and the rule of each error and warning.
fn problems(manifests: &str) -> Vec<String> {
    let outcome = run(&["check", "--quiet", "--format=json"], manifests);
    let report: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    let findings = report["findings"].as_array().expect("findings").iter();
    findings
        .map(|found| format!("{} {}", found["severity"], found["rule"]).replace('"', ""))
        .collect()
}

/// Asserts that the check finds no problem, and selects only the server's container.
#[track_caller]
fn assert_only_server_passes(manifests: &str) {
    let outcome = run(&["check", "--strict"], manifests);
    let expected = "checked  Deployment default/web, container app\n\n0 errors, 0 warnings";
    assert_outcome(&outcome, 0, &[]);
    assert!(outcome.stdout.starts_with(expected), "{outcome:#?}");
}

#[test]
fn correct_chart_has_no_findings() {
    assert_only_server_passes(&complete());
    assert_only_server_passes(&without_canary());
}

#[test]
fn sidecar_with_run_argument_is_not_kubesup() {
    assert_only_server_passes(&edit(&complete(), "[--port", "[run, --port"));
}

#[test]
fn tasks_that_only_share_annotations_are_skipped() {
    let mut metadata = find(CHART, "Deployment")["spec"]["template"]["metadata"].take();
    metadata["name"] = json!("helper");
    metadata["annotations"]["helm.sh/hook"] = json!("test");
    let spec =
        json!({"restartPolicy": "Never", "containers": [{"name": "helper", "args": ["migrate"]}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "helper"},
        "spec": {"template": {"metadata": metadata, "spec": spec}},
    });
    for task in [pod, job] {
        let chart = format!("{}---\n{task}\n", complete());
        assert_only_server_passes(&chart);
        assert_eq!(additions(&chart), additions(CHART));
        for (old, new) in [
            (r#""migrate""#, r#""kubesup","run","--","migrate""#),
            (r#""migrate""#, r#""sh","-c","kubesup run -- migrate""#),
            (r#""helm.sh/hook":"test""#, r#""kubesup.dev/group":"own""#),
        ] {
            let outcome = run(&["check"], &edit(&chart, old, new));
            assert_outcome(&outcome, 0, &["default/helper, container helper"]);
        }
    }
}

#[test]
fn installation_without_command_warns() {
    let chart = edit(
        &complete(),
        "command: [/kubesup/kubesup, run, --, server]",
        "",
    );
    let chart = edit(&chart, "- {name: exporter", "#");
    assert_eq!(problems(&chart), ["warning not-entrypoint"]);
}

#[test]
fn checksum_next_to_reload_warns() {
    for chart in [complete(), without_canary()] {
        for name in [
            "checksum/config",
            "checksum/configmap",
            "checksum/luascripts",
            "example.com/configmap-checksum",
            "configHash",
        ] {
            let chart = annotate(&chart, &format!("{name}: a"));
            assert_eq!(problems(&chart), ["warning checksum"], "{name}");
            let strings = [name, "an empty directory", "keep the checksum"];
            assert_outcome(&run(&["check", "--strict"], &chart), 1, &strings);
        }
    }
}

#[test]
fn checksum_warns_for_each_reload_method() {
    let hooks = "{apiVersion: v1, kind: ConfigMap, metadata: {name: hooks}, data: {reconfigure: '#!/bin/sh'}}";
    let chart = annotate(&without_canary(), "checksum/config: a") + "---\n" + hooks;
    for method in [
        "reconfigure: signal:HUP",
        "reconfigure: none",
        "reconfigure: restart",
        "hooks: hooks",
    ] {
        let chart = edit(&chart, "reconfigure: http://:80/reload", method);
        assert_eq!(problems(&chart), ["warning checksum"], "{method}");
    }
}

#[test]
fn checksum_that_kubesup_does_not_replace_is_accepted() {
    for name in [
        "checksum/secret",
        "checksum/tls-secrets",
        "vault.hashicorp.com/agent-configmap",
    ] {
        assert_only_server_passes(&annotate(&complete(), &format!("{name}: a")));
    }
    let chart = annotate(&without_canary(), "checksum/config: a");
    assert_only_server_passes(&edit(&chart, "kubesup.dev/files", "unrelated"));
    let no_reload = edit(&chart, "kubesup.dev/reconfigure", "unrelated");
    assert_only_server_passes(&no_reload);
}

#[test]
fn mount_warns_unless_program_reads_written_file() {
    let reads_mount = edit(&complete(), "/kubesup/svc/server/files", "/etc/app");
    assert_eq!(problems(&reads_mount), ["warning also-mounted"]);
    assert_outcome(
        &run(&["check"], &reads_mount),
        0,
        &["/kubesup/svc/server/files"],
    );
    assert!(
        !run(&["check"], &reads_mount)
            .stdout
            .contains("kubesup.dev/watch")
    );
    let reads_default = edit(&reads_mount, "--config=/etc/app/nginx.conf", "");
    assert_eq!(problems(&reads_default), ["warning also-mounted"]);
    let variable = "server:1\n          env: [{name: CONFIG, value: /kubesup/svc/server/files}]";
    assert_only_server_passes(&edit(&reads_default, "server:1", variable));
    assert_only_server_passes(&annotate(
        &reads_default,
        "kubesup.dev/link: files/nginx.conf=/dev/shm/nginx.conf",
    ));
}

#[test]
fn mount_warns_if_file_or_setting_names_it() {
    for (old, new) in [
        ("workers 1", "include /etc/app/*.conf;"),
        ("test -d /", "test -d /etc/app"),
    ] {
        assert_eq!(
            problems(&edit(&complete(), old, new)),
            ["warning also-mounted"]
        );
    }
    assert_only_server_passes(&edit(&complete(), "workers 1", "/etc/apple /usr/etc/app"));
}

#[test]
fn each_mistake_has_one_finding() {
    let chart = complete();
    for (old, new, expected) in [
        ("rollout: canary", "rollout: canry", "error setting"),
        (
            "# more",
            "kubesup.dev/entrypoint: server #",
            "error setting",
        ),
        ("files: web", "files: other", "error dependency"),
        ("Token: true", "Token: false", "error no-token"),
        (
            "terminationGracePeriodSeconds: 5",
            "automountServiceAccountToken: false",
            "error no-token",
        ),
        (
            "http://:80/reload",
            "signal:HUP",
            "warning rollout-unconfirmed-reload",
        ),
        (
            "kubesup.dev/health-check",
            "unrelated",
            "warning rollout-no-health-check",
        ),
    ] {
        assert_eq!(problems(&edit(&chart, old, new)), [expected], "{new}");
    }
}
