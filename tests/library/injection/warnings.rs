//! Tests the warnings for labeled Pods and workloads.

use kubesup_settings::Reconfigure;
use serde_json::{Value, json};

use super::{
    Admission, CHECKSUM, COMMAND, ENTRYPOINT, LABEL, LISTEN, MOUNTS, PROBE, RECONFIGURE, ROLLOUT,
    WATCH, WORKLOADS, assert_warns, canary, command, injection, pod, template, workload,
};
use crate::support::kubectl::in_namespace;
use crate::support::namespace::Namespace;
use crate::support::wait_until;

pub fn assert_all(admission: &Admission) {
    skipped_pods_warn(admission);
    skipped_workloads_warn(admission);
    simultaneous_mistakes_all_warn(admission);
    canary_with_checksum_is_silent(admission);
    canary_with_reload_is_silent(admission);
    unknown_owner_warns_once(admission);
    // The `restricted` standard forbids root and privilege escalation.
    lost_file_capability_warns(&Admission(Namespace::new(admission.0.server)));
    reconfigure_warning_agrees_with_parser(admission);
}

fn skipped_pods_warn(admission: &Admission) {
    let mount = |path: &str| vec![(MOUNTS, json!([{"name": "tmp", "mountPath": path}]))];
    let config_at = |name: &str| {
        let mount = json!({"name": "config", "mountPath": format!("/{name}")});
        vec![(MOUNTS, json!([mount]))]
    };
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
        (config_at(&"é".repeat(51_000)), "too large"),
        (config_at("\u{1b}"), "control character"),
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

fn sub_path() -> (&'static str, Value) {
    let mount = json!({"name": "config", "mountPath": "/a", "subPath": "a"});
    (MOUNTS, json!([mount]))
}

fn simultaneous_mistakes_all_warn(admission: &Admission) {
    let checksum = (CHECKSUM, json!("1"));
    let parallel = pod(&[(ROLLOUT, json!("Canary")), checksum.clone()]);
    let expected = [
        "rollout is invalid",
        "the old Pods load an edit even if it stalls the rolling update that checksum/config starts",
    ];
    assert_warns(admission, &workload("StatefulSet", &parallel), &expected);

    let broken = canary(&[
        sub_path(),
        (WATCH, json!("/a, relative")),
        ("/spec automountServiceAccountToken", json!(false)),
        (PROBE, Value::Null),
        ("/spec hostNetwork", json!(true)),
    ]);
    let expected = [
        "no files to manage or watch",
        "subPath mount \"/a\"",
        "must be absolute",
        "set automountServiceAccountToken",
        "no readiness probe",
        "port 9631, which hostNetwork puts on the node",
    ];
    assert_warns(admission, &workload("DaemonSet", &broken), &expected);

    for (pod, warning) in [
        (
            canary(&[(RECONFIGURE, Value::Null), (PROBE, Value::Null)]),
            "no readiness probe",
        ),
        (
            pod(&[(RECONFIGURE, Value::Null), (CHECKSUM, json!("1"))]),
            "neither protects nor",
        ),
        (
            canary(&[(RECONFIGURE, json!("restart")), checksum]),
            "keep the checksum",
        ),
        (
            canary(&[("/spec/containers/1 ports", json!([{"containerPort": 9631}]))]),
            "port 9631, which a container also uses",
        ),
    ] {
        assert_warns(admission, &workload("Deployment", &pod), &[warning]);
    }
}

fn canary_with_checksum_is_silent(admission: &Admission) {
    let hook = json!({"postStart": {"exec": {"command": ["/etc/web/start"]}}});
    for change in [
        sub_path(),
        (MOUNTS, Value::Null),
        (PROBE, json!({"grpc": {"port": 1}})),
        ("/spec/containers/0 lifecycle", hook),
        (RECONFIGURE, json!("signal:HUP")),
    ] {
        let pod = canary(&[(RECONFIGURE, Value::Null), (CHECKSUM, json!("1")), change]);
        assert_warns(admission, &pod, &[]);
        assert_warns(admission, &workload("Deployment", &pod), &[]);
    }
}

fn canary_with_reload_is_silent(admission: &Admission) {
    let fixed = canary(&[
        ("/spec hostNetwork", json!(true)),
        ("/spec/containers/1 ports", json!([{"containerPort": 9631}])),
        (LISTEN, json!("9632")),
    ]);
    for kind in WORKLOADS {
        assert_warns(admission, &workload(kind, &fixed), &[]);
    }
}

fn unknown_owner_warns_once(admission: &Admission) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "rollouts.argoproj.io"},
        "spec": {
            "group": "argoproj.io", "scope": "Namespaced", "names": {"kind": "Rollout", "plural": "rollouts"},
            "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}],
        },
    });
    in_namespace(&admission.0, &["apply", "-f", "-"], &definition.to_string()).expect("a CRD");
    wait_until(
        "the API server serves the kind",
        || in_namespace(&admission.0, &["get", "rollouts"], "").err(),
        Option::is_none,
    );
    let pod = canary(&[(CHECKSUM, json!("1"))]);
    let mut rollout = workload("Rollout", &pod);
    rollout["apiVersion"] = json!("argoproj.io/v1alpha1");
    let warning = "the canary is off: the Pod needs a Deployment, StatefulSet or DaemonSet";
    let admitted = assert_warns(admission, &rollout, &[warning]);
    assert_eq!(admitted["spec"], rollout["spec"]);
}

fn lost_file_capability_warns(admission: &Admission) {
    let capabilities = "/spec/containers/0/securityContext capabilities";
    let user = "/spec/securityContext runAsUser";
    let sysctl = json!([{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]);
    let dns = [
        ("/spec/containers/0/ports/0 containerPort", json!(53)),
        (
            capabilities,
            json!({"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}),
        ),
    ];
    for (changes, warns) in [
        (vec![], true),
        (vec![(capabilities, Value::Null), (user, json!(1))], true),
        (vec![(capabilities, Value::Null)], false),
        (
            vec![(capabilities, json!({"drop": ["ALL"]})), (user, json!(1))],
            false,
        ),
        (vec![(user, json!(0))], false),
        (vec![("/spec/securityContext sysctls", sysctl)], false),
        (vec![(dns[0].0, json!(1024))], false),
        (
            vec![(
                "/spec/containers/0/securityContext allowPrivilegeEscalation",
                Value::Null,
            )],
            false,
        ),
    ] {
        let pod = pod(&[&dns[..], &changes].concat());
        let warning = warns.then_some("ip_unprivileged_port_start to 0");
        assert_warns(admission, &workload("Deployment", &pod), warning.as_slice());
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
