//! Tests the changes that the policy makes to a Pod.

use serde_json::{Value, json};

use super::{
    Admission, COMMAND, ENTRYPOINT, LABEL, MOUNTS, OWNERS, PROBE, WATCH, canary, command,
    container, injection, owner, pod,
};
use crate::support::kubesup::binary;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

pub fn assert_all(admission: &Admission) {
    wraps_only_selected_container(admission);
    label_selects_container(admission);
    config_map_directories_are_managed(admission);
    owner_names_workload(admission);
    listed_mount_stays_with_kubelet(admission);
    canary_changes_no_probe(admission);
    container_that_switches_users_gets_kill(&Admission(Namespace::new(admission.0.server)));
    large_pods_are_admitted(admission);
    system_namespaces_are_skipped(admission);
    copy_without_metadata_runs(admission);
}

fn description(pod: &Value) -> Value {
    json!(injection(pod).expect("an injected Pod"))
}

fn wraps_only_selected_container(admission: &Admission) {
    let (injected, warnings) = admission.admit(&pod(&[]));
    assert_eq!(warnings, "");
    assert_eq!(
        command(&injected, 0).join(" "),
        "/kubesup-image/bin/kubesup run --injected=/kubesup-inject --root=/kubesup -- nginx"
    );
    assert_eq!(
        description(&injected)["watch"],
        json!(["/etc/tls", "/etc/ca"])
    );
    assert_eq!(description(&injected)["terminationGracePeriodSeconds"], 600);
    let (plain, warnings) = admission.admit(&pod(&[(LABEL, json!("false"))]));
    assert_eq!((command(&plain, 0), &*warnings), (vec!["nginx".into()], ""));
    let mut restored = injected["spec"].clone();
    let added = restored["volumes"]
        .as_array_mut()
        .expect("volumes")
        .split_off(6);
    assert_eq!(
        added[0],
        json!({"name": "kubesup", "emptyDir": {"medium": "Memory"}})
    );
    let web = &mut restored["containers"][0];
    web["command"] = json!(["nginx"]);
    web["volumeMounts"][0] = json!({"name": "config", "mountPath": "/etc/web"});
    web["volumeMounts"]
        .as_array_mut()
        .expect("mounts")
        .truncate(6);
    web.as_object_mut().expect("a container").remove("env");
    assert_eq!(restored, plain["spec"]);
    let (again, warnings) = admission.admit(&injected);
    assert_eq!((&again["spec"], &*warnings), (&injected["spec"], ""));
}

fn label_selects_container(admission: &Admission) {
    let default = "/metadata/annotations kubectl.kubernetes.io/default-container";
    for (selector, index) in [
        ((LABEL, json!("proxy")), 1),
        ((default, json!("proxy")), 1),
        (("/spec containers", json!([container("proxy")])), 0),
    ] {
        let (injected, _) = admission.admit(&pod(&[
            (LABEL, json!("true")),
            (ENTRYPOINT, json!("envoy")),
            (MOUNTS, Value::Null),
            ("/spec volumes", Value::Null),
            selector,
        ]));
        let end = ["--entrypoint=envoy", "--"].map(String::from);
        assert!(command(&injected, index).ends_with(&end), "{injected}");
    }
}

fn config_map_directories_are_managed(admission: &Admission) {
    let source = json!({
        "name": "123", "optional": true, "defaultMode": 0,
        "items": [{"key": "no", "path": "a \"b\"/é: # $$ \\$(HOME)", "mode": 256}],
    });
    let mounts = json!([
        {"name": "config", "mountPath": "/one.conf", "subPath": "one.conf"},
        {"name": "config", "mountPath": "/outer/", "readOnly": true, "recursiveReadOnly": "Enabled"},
        {"name": "bundle", "mountPath": "/outer/inner"},
        {"name": "config", "mountPath": "/scripts/"},
        {"name": "config", "mountPath": "/out"},
        {"name": "config", "mountPath": "relative"},
        {"name": "config", "mountPath": "/two.conf", "subPathExpr": "$(NAME)"},
        {"name": "tls", "mountPath": "/a,b"},
    ]);
    let hook = json!({"postStart": {"exec": {"command": ["sh", "-c", "cd /scripts; ./start"]}}});
    let (injected, warnings) = admission.admit(&pod(&[
        ("/spec/volumes/0 configMap", source.clone()),
        ("/spec/volumes/2 projected", json!({})),
        ("/spec/containers/0 lifecycle", hook),
        ("/spec/containers/0 tty", json!(true)),
        (MOUNTS, mounts),
    ]));
    assert!(warnings.contains("\"/one.conf\" and 1 more"), "{warnings}");
    let described = description(&injected);
    let managed = ["/outer/", "/out"].map(|path| json!({"mountPath": path, "configMap": source}));
    assert_eq!(described["mounts"], json!(managed));
    assert_eq!(described["watch"], json!(["/outer/inner", "/scripts/"]));
    assert_eq!(described["tty"], true);
    let mounts = &injected["spec"]["containers"][0]["volumeMounts"];
    assert_eq!(
        mounts[1],
        json!({"name": "kubesup", "subPath": "mount-0", "mountPath": "/outer/"})
    );
    assert_eq!(
        mounts[4],
        json!({"name": "kubesup", "subPath": "mount-1", "mountPath": "/out", "readOnly": true})
    );
    assert_eq!(
        injected["spec"]["volumes"][10],
        json!({"name": "kubesup-source-1", "configMap": {"name": "123", "optional": true, "defaultMode": 420}})
    );
}

fn owner_names_workload(admission: &Admission) {
    for (owners, workload) in [
        (owner("ReplicaSet", "a-b-5d8f"), json!("a-b")),
        (owner("ReplicaSet", "a-b"), Value::Null),
        (owner("StatefulSet", "a-5d8f"), json!("a-5d8f")),
        (owner("DaemonSet", "a"), json!("a")),
        (Value::Null, Value::Null),
    ] {
        let (injected, warnings) = admission.admit(&canary(&[(OWNERS, owners)]));
        assert_eq!(description(&injected)["workload"], workload);
        assert_eq!(
            warnings.contains("as its owner"),
            workload.is_null(),
            "{warnings}"
        );
    }
}

fn listed_mount_stays_with_kubelet(admission: &Admission) {
    let mounts = json!([
        {"name": "config", "mountPath": "/etc/ca/"},
        {"name": "config", "mountPath": "/etc/web"},
        {"name": "tls", "mountPath": "/etc/tls"},
    ]);
    for (watch, expected) in [
        ("/other, /etc/ca", json!(["/etc/ca/", "/etc/tls"])),
        ("/etc/web/,", json!(["/etc/web", "/etc/tls"])),
        ("/etc", json!(["/etc/tls"])),
        // kubesup ignores an invalid setting.
        ("/etc/ca, relative", json!(["/etc/tls"])),
        ("/etc/ca, /kubesup/a", json!(["/etc/tls"])),
    ] {
        let changes = [(MOUNTS, mounts.clone()), (WATCH, json!(watch))];
        let (injected, _) = admission.admit(&pod(&changes));
        assert_eq!(description(&injected)["watch"], expected, "{watch}");
        let first = &injected["spec"]["containers"][0]["volumeMounts"][0];
        assert_eq!(first["name"] == "config", expected[0] == "/etc/ca/");
    }
}

fn canary_changes_no_probe(admission: &Admission) {
    let probe = json!({"tcpSocket": {"port": 1}, "initialDelaySeconds": 11});
    for readiness in [probe.clone(), Value::Null] {
        let probes = |label: &str| {
            let (admitted, _) = admission.admit(&canary(&[
                (LABEL, json!(label)),
                (PROBE, readiness.clone()),
                ("/spec/containers/0 livenessProbe", probe.clone()),
                ("/spec/containers/0 startupProbe", probe.clone()),
            ]));
            assert_eq!(injection(&admitted).is_some(), label == "web");
            let web = &admitted["spec"]["containers"][0];
            ["readinessProbe", "livenessProbe", "startupProbe"].map(|name| web[name].clone())
        };
        assert_eq!(probes("web"), probes("false"));
    }
}

fn container_that_switches_users_gets_kill(admission: &Admission) {
    for (add, expected) in [
        (json!(["SETUID"]), json!(["SETUID", "KILL"])),
        (json!(["KILL", "SETUID"]), json!(["KILL", "SETUID"])),
        (json!(["CHOWN"]), json!(["CHOWN"])),
    ] {
        let context = json!({"capabilities": {"drop": ["ALL"], "add": add}});
        let (injected, _) =
            admission.admit(&pod(&[("/spec/containers/0 securityContext", context)]));
        assert!(injection(&injected).is_some());
        assert_eq!(
            injected["spec"]["containers"][0]["securityContext"]["capabilities"]["add"],
            expected
        );
    }
}

fn large_pods_are_admitted(admission: &Admission) {
    for (count, managed) in [(600, Some(600)), (1500, None)] {
        let names = (0..count).map(|number| format!("v{number}"));
        let volume = |name| json!({"name": name, "configMap": {"name": "web"}});
        let mount = |name| json!({"name": name, "mountPath": format!("/{name}")});
        let (admitted, warnings) = admission.admit(&pod(&[
            ("/spec volumes", names.clone().map(volume).collect()),
            (MOUNTS, names.map(mount).collect()),
        ]));
        assert_eq!(injection(&admitted).map(|it| it.mounts.len()), managed);
        assert_eq!(
            warnings.contains("too large"),
            managed.is_none(),
            "{warnings}"
        );
    }
}

fn system_namespaces_are_skipped(admission: &Admission) {
    for namespace in ["kube-system", "kube-public", "kube-node-lease"] {
        let (admitted, _) = admission.admit_in(namespace, &pod(&[]));
        assert_eq!(command(&admitted, 0), ["nginx"], "{namespace}");
    }
}

/// `kubectl debug --copy-to` copies a Pod without its labels and annotations.
#[expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]
fn copy_without_metadata_runs(admission: &Admission) {
    let entrypoint = r#"/bin/sh -c 'printf "[%s]" "$@" $KUBESUP_INJECTION; [ $$ -gt 0 ] && exit 7' sh "a b" c\ d"#;
    let (injected, _) = admission.admit(&pod(&[
        (COMMAND, Value::Null),
        (ENTRYPOINT, json!(entrypoint)),
        (
            "/spec/volumes/0/configMap items",
            json!([{"key": "web.conf", "path": "$$.conf"}]),
        ),
    ]));
    let variable = &injected["spec"]["containers"][0]["env"][0];
    let [name, value] = ["name", "value"].map(|field| variable[field].as_str().expect("a string"));
    let dir = TestDir::new();
    dir.write("kubesup-inject/pod/name", "web")
        .write("kubesup-inject/pod/namespace", "default")
        .write("kubesup-inject/pod/uid", "1")
        .write("kubesup-inject/pod/labels", "")
        .write("kubesup-inject/pod/annotations", "")
        .write("kubesup-inject/source-0/web.conf", "text");
    // The kubelet removes the escapes and appends `args`.
    let arguments = command(&injected, 0).into_iter().skip(1);
    let moved = format!("={}/kubesup", dir.path().display());
    let output = std::process::Command::new(binary())
        .args(arguments.map(|word| word.replace("$$", "$").replace("=/kubesup", &moved)))
        .args(["-g", "daemon off;"])
        .env_clear()
        .env(name, value.replace("$$", "$"))
        .output()
        .expect("kubesup");
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    assert_eq!(output.stdout, b"[a b][c d][-g][daemon off;]");
    let file = std::fs::read(dir.path().join("kubesup/mount-0/$$.conf"));
    assert_eq!(file.expect("the managed file"), b"text");
}
