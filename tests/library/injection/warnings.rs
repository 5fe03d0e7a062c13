//! Tests the warnings for labeled Pods and workloads.

use kubesup_settings::Reconfigure;
use serde_json::{Value, json};

use super::{
    Admission, CHECKSUM, COMMAND, ENTRYPOINT, LABEL, LISTEN, MOUNTS, PROBE, RECONFIGURE, REMOVE,
    ROLLOUT, WORKLOADS, canary, command, injection, pod, template, workload,
};

pub fn assert_all(admission: &Admission) {
    skipped_pods_warn(admission);
    skipped_workloads_warn(admission);
    simultaneous_mistakes_all_warn(admission);
    correct_canary_is_silent(admission);
    reconfigure_warning_agrees_with_parser(admission);
}

/// Asserts that the object causes exactly these warnings.
fn assert_warns(admission: &Admission, object: &Value, expected: &[&str]) -> Value {
    let (admitted, warnings) = admission.admit(object);
    let lines = warnings.lines().filter(|line| line.contains("kubesup"));
    assert_eq!(lines.count(), expected.len(), "{expected:?}: {warnings}");
    for warning in expected {
        assert!(warnings.contains(warning), "{warning}: {warnings}");
    }
    admitted
}

fn skipped_pods_warn(admission: &Admission) {
    let mount = |path: &str| vec![(MOUNTS, json!([{"name": "tmp", "mountPath": path}]))];
    let device = vec![
        (
            "/spec volumes",
            json!([{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}]),
        ),
        (
            "/spec/containers/0 volumeDevices",
            json!([{"name": "disk", "devicePath": "/kubesup"}]),
        ),
        (MOUNTS, Value::Null),
    ];
    for (changes, warning) in [
        (vec![(COMMAND, Value::Null)], "container web has no command"),
        (
            vec![(COMMAND, Value::Null), (ENTRYPOINT, json!("sh -c 'a"))],
            "matching quotes",
        ),
        (vec![(LABEL, json!("wbe"))], "no container is named wbe"),
        (vec![(LABEL, json!("true"))], "several containers"),
        (vec![(LABEL, json!(""))], "no value for the label"),
        (
            vec![("/spec nodeSelector", json!({"kubernetes.io/os": "windows"}))],
            "only on Linux",
        ),
        (
            vec![("/spec/containers/0 restartPolicy", json!("Never"))],
            "not Always",
        ),
        (mount("/kubesup/"), "named /kubesup;"),
        (mount("/kubesup-inject/pod"), "named /kubesup-inject/pod;"),
        (device, "named /kubesup;"),
        (
            vec![
                (MOUNTS, Value::Null),
                ("/spec/volumes/0 name", json!("kubesup-source-0")),
            ],
            "named kubesup-source-0;",
        ),
        (
            vec![("/metadata/annotations a", json!("é".repeat(131_000)))],
            "too large",
        ),
        (
            vec![(PROBE, json!({"exec": {"command": ["\u{1b}"]}}))],
            "control character",
        ),
    ] {
        let pod = pod(&changes);
        let admitted = assert_warns(admission, &pod, &[warning]);
        assert_eq!(
            (injection(&admitted), command(&admitted, 0)),
            (None, command(&pod, 0))
        );
        assert_warns(admission, &workload("Deployment", &pod), &[warning]);
    }
}

fn skipped_workloads_warn(admission: &Admission) {
    let task = pod(&[("/spec restartPolicy", json!("OnFailure"))]);
    assert_eq!(injection(&admission.admit(&task).0), None);
    let job = json!({"template": template(&task)});
    let cron_job = json!({"schedule": "@daily", "jobTemplate": {"spec": job}});
    for (kind, spec) in [("Job", job), ("CronJob", cron_job)] {
        let object = json!({"apiVersion": "batch/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec});
        assert_warns(admission, &object, &["not Always"]);
    }
    let mut misplaced = workload("Deployment", &pod(&[(LABEL, Value::Null)]));
    misplaced["metadata"]["labels"] = json!({"kubesup.dev/inject": "true"});
    assert_warns(admission, &misplaced, &["in the Pod template"]);
}

fn simultaneous_mistakes_all_warn(admission: &Admission) {
    let parallel = pod(&[
        (ROLLOUT, json!("Canary")),
        (RECONFIGURE, json!("restart")),
        (REMOVE, json!("checksum/cnofig")),
        (CHECKSUM, json!("1")),
    ]);
    let expected = [
        "rollout is invalid",
        "restart every replica",
        "a bad edit reaches every replica",
        "annotation checksum/config; the old Pods now load the edit too",
    ];
    assert_warns(admission, &workload("StatefulSet", &parallel), &expected);

    let broken = canary(&[
        (RECONFIGURE, Value::Null),
        (
            MOUNTS,
            json!([{"name": "config", "mountPath": "/a", "subPath": "a"}]),
        ),
        (
            "/metadata/annotations kubesup.dev/watch",
            json!("/a, relative"),
        ),
        ("/spec automountServiceAccountToken", json!(false)),
        (PROBE, json!({"grpc": {"port": 1}})),
        ("/spec hostNetwork", json!(true)),
        ("/spec/containers/1 ports", json!([{"containerPort": 9631}])),
    ]);
    let expected = [
        "reconfigure is missing",
        "no files to manage or watch",
        "subPath mount \"/a\"",
        "must be absolute",
        "set automountServiceAccountToken",
        "cannot drain",
        "no health check",
        "with hostNetwork",
        "both use port 9631",
    ];
    assert_warns(admission, &workload("DaemonSet", &broken), &expected);
    let no_probe = workload("Deployment", &canary(&[(PROBE, Value::Null)]));
    assert_warns(admission, &no_probe, &["no health check"]);
}

fn correct_canary_is_silent(admission: &Admission) {
    assert_warns(admission, &canary(&[]), &[]);
    let fixed = canary(&[
        (RECONFIGURE, json!("restart")),
        (PROBE, Value::Null),
        (
            "/metadata/annotations kubesup.dev/health-check",
            json!("tcp://:80"),
        ),
        ("/spec hostNetwork", json!(true)),
        ("/spec/containers/1 ports", json!([{"containerPort": 9631}])),
        (LISTEN, json!("9632")),
    ]);
    for kind in WORKLOADS {
        assert_warns(admission, &workload(kind, &fixed), &[]);
    }
}

fn reconfigure_warning_agrees_with_parser(admission: &Admission) {
    for value in [
        "none",
        "SIGHUP",
        "signal: sigusr2",
        "signal:HUPP",
        "signal:KILL",
        "signal:19",
        "signal:RTMIN+3",
        "http://:9090/-/reload",
        "https://[::1]",
        "http://web:80/",
        "http://:70000/",
        "http://300.0.0.1/",
        "tcp://:80",
        "exec:",
        "exec: a 'b\nc'",
        "exec:a \"b",
        r#"exec:["a", "b"]"#,
        "exec:[a]",
    ] {
        let (_, warnings) = admission.admit(&pod(&[(RECONFIGURE, json!(value))]));
        let is_invalid = Reconfigure::parse(value).is_err();
        assert_eq!(
            warnings.contains("reconfigure is invalid"),
            is_invalid,
            "{value}: {warnings}"
        );
    }
}
