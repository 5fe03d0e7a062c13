//! Tests the choice of the container, and its command and probes.

use serde_json::json;

use super::{Workload, assert_contains, assert_refused, bash, find, succeeds};
use crate::support::image_tool::install;

const SUPERVISOR: [&str; 3] = ["/kubesup/kubesup", "run", "--"];

#[test]
#[ignore = "needs kubectl: run make test"]
fn command_equals_that_of_kubernetes() {
    for (fields, entrypoint, args) in [
        (
            json!({}),
            vec!["/docker-entrypoint.sh"],
            json!(["nginx", "-g", "daemon off;"]),
        ),
        (
            json!({"args": ["nginx", "$(FLAG)"]}),
            vec!["/docker-entrypoint.sh"],
            json!(["nginx", "$(FLAG)"]),
        ),
        (json!({"command": ["nginx"]}), vec!["nginx"], json!(null)),
        (
            json!({"command": ["sh", "-c"], "args": ["nginx -g 'daemon off;'"]}),
            vec!["sh", "-c"],
            json!(["exec nginx -g 'daemon off;'"]),
        ),
    ] {
        let adopted = Workload::new().container(fields).adopt("");
        assert_eq!(
            adopted.container()["command"],
            json!([&SUPERVISOR[..], &entrypoint].concat())
        );
        assert_eq!(adopted.container()["args"], args);
        assert_eq!(adopted.setting("stop-signal"), "QUIT");
    }
    let script = json!({"command": ["sh", "-c", "sleep 1; nginx -g 'daemon off;'"]});
    Workload::new()
        .container(script)
        .assert_refused("", &["shell script", "exec"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn unreadable_image_needs_command_and_user() {
    let dir = Workload::new().write();
    install(&dir, "crane", "echo denied >&2; exit 1");
    assert_refused(
        &dir,
        "kubesup adopt -k deploy",
        &["its entrypoint is unknown", "crane: denied", "after --"],
    );
    assert_refused(
        &dir,
        "kubesup adopt -k deploy -- nginx",
        &["the image's user is unknown", "--user"],
    );
    let run = succeeds(
        &dir,
        "kubesup adopt -k deploy --user 0 -- nginx; kubesup check --strict -k deploy",
    );
    assert_contains(
        &run.stdout,
        &["Set kubesup.dev/stop-signal to the image's STOPSIGNAL"],
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn several_candidates_need_choice() {
    let second = json!({"name": "second", "image": "nginx", "ports": [{"containerPort": 81}], "volumeMounts": [{"name": "b", "mountPath": "/etc/nginx/conf.d"}]});
    let workload = Workload::new()
        .config_map("b", json!({"b.conf": ""}))
        .push("volumes", json!({"name": "b", "configMap": {"name": "b"}}))
        .push("containers", second);
    workload.assert_refused("", &["the containers nginx and second", "--container"]);
    workload.assert_refused("--container third", &["it has no container third"]);
    let adopted = workload.adopt("--container second");
    assert_eq!(
        adopted.container(),
        &workload.objects[0]["spec"]["template"]["spec"]["containers"][0]
    );
    assert_eq!(adopted.setting("health-check"), "tcp://pod-ip:81");

    let dir = workload.write();
    let built = succeeds(
        &dir,
        "kubesup adopt -k deploy --container second >/dev/null; kubectl kustomize deploy",
    );
    let built = super::parse(&built.stdout);
    assert_eq!(
        &find(&built, "Deployment", "web")["spec"]["template"]["spec"]["containers"][0],
        adopted.container()
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn image_without_recipe_needs_flags() {
    let workload = Workload::new().container(json!({"image": "app"}));
    workload.assert_refused("", &["no recipe has the image app", "--recipe"]);
    assert_eq!(
        workload
            .adopt("--recipe nginx")
            .setting("reconfigure-confirm"),
        "workers"
    );
    let file = "--file /etc/nginx/conf.d";
    workload.assert_refused(file, &["--reconfigure with", "--restart-if-changed with"]);
    let adopted = workload.adopt(&format!(
        "{file} --reconfigure signal:USR1 --reconfigure-confirm line:^ok --restart-if-changed none"
    ));
    assert_eq!(
        (adopted.setting("reconfigure"), adopted.setting("check")),
        ("signal:USR1", "")
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn refusal_of_one_workload_changes_no_other() {
    let mut workload = Workload::new().config_map("fixed", json!({})).object(
        "v1",
        "ConfigMap",
        "fixed",
        json!({"immutable": true}),
    );
    let mut other = workload.objects[0]
        .to_string()
        .replace("\"web\"", "\"other\"");
    other = other.replace(
        r#""configMap":{"name":"conf"}"#,
        r#""configMap":{"name":"fixed"}"#,
    );
    workload
        .objects
        .push(serde_json::from_str(&other).expect("JSON"));
    workload.assert_refused(
        "",
        &["cannot adopt Deployment other", "as in deployment/web"],
    );
    workload.assert_refused("sts/web", &["cannot find statefulset/web"]);
    let adopted = workload.adopt("deploy/web");
    assert_eq!(
        find(&adopted.objects, "Deployment", "other"),
        &workload.objects[3]
    );

    let dir = workload.config_map("fixed", json!({})).write();
    let run = bash(
        &dir,
        "kubesup adopt -k deploy --health-check tcp://pod-ip:1",
    );
    assert_eq!(run.status, 64, "{}", run.stderr);
    succeeds(
        &dir,
        "kubesup adopt -k deploy deploy/web; kubesup adopt -k deploy; kubesup check --strict -k deploy; test -d deploy/kubesup-2",
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn readiness_probe_becomes_health_check() {
    let variables = json!([{"name": "WORD", "value": "a b"}]);
    for (probe, check) in [
        (
            json!({"httpGet": {"path": "ok?a=1", "port": "http", "scheme": "HTTPS"}}),
            "https://pod-ip:80/ok?a=1",
        ),
        (
            json!({"tcpSocket": {"port": 81, "host": "127.0.0.1"}}),
            "tcp://127.0.0.1:81",
        ),
        (
            json!({"exec": {"command": ["test", "$(WORD)"]}}),
            "exec:test 'a b'",
        ),
    ] {
        let adopted = Workload::new()
            .container(json!({"readinessProbe": probe, "env": variables}))
            .adopt("");
        assert_eq!(adopted.setting("health-check"), check);
        let readiness = json!({"httpGet": {"path": "/readyz", "port": 9631}, "periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 1});
        assert_eq!(adopted.container()["readinessProbe"], readiness);
    }
    for probe in [
        json!({"grpc": {"port": 80}}),
        json!({"httpGet": {"port": 80, "httpHeaders": [{"name": "Host", "value": "a"}]}}),
    ] {
        let workload = Workload::new().container(json!({"readinessProbe": probe}));
        workload.assert_refused("", &["cannot express the readinessProbe", "--health-check"]);
        assert_eq!(
            workload
                .adopt("--health-check exec:true")
                .setting("health-check"),
            "exec:true"
        );
    }
    Workload::new()
        .container(json!({"ports": []}))
        .assert_refused("", &["no probe and no port"]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn probes_keep_their_tolerance() {
    let request = json!({"path": "/", "port": 80});
    let adopted = Workload::new()
        .container(json!({
            "readinessProbe": {"httpGet": request, "timeoutSeconds": 9, "failureThreshold": 6, "initialDelaySeconds": 7},
            "livenessProbe": {"httpGet": request, "timeoutSeconds": 2, "periodSeconds": 20},
            "startupProbe": {"httpGet": request, "failureThreshold": 60},
        }))
        .adopt("");
    let settings = [
        "health-check-timeout",
        "health-check-threshold",
        "rollout-timeout",
    ]
    .map(|it| adopted.setting(it));
    assert_eq!(settings, ["9s", "6", "661s"]);
    assert_eq!(
        adopted.container()["readinessProbe"]["initialDelaySeconds"],
        7
    );
    let command = [
        "/kubesup/kubesup",
        "probe",
        "--timeout",
        "2s",
        "http://pod-ip:80/",
    ];
    assert_eq!(
        adopted.container()["livenessProbe"],
        json!({"exec": {"command": command}, "timeoutSeconds": 6, "periodSeconds": 20})
    );

    // Three more failures cover the grace period of 30 seconds.
    let adopted = Workload::new()
        .container(json!({"livenessProbe": {"grpc": {"port": 80}}}))
        .adopt("");
    assert_eq!(
        adopted.container()["livenessProbe"],
        json!({"grpc": {"port": 80}, "failureThreshold": 6})
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn supervisor_avoids_node_network_and_taken_port() {
    let listen = |value: &str| json!([{"name": "KUBESUP_LISTEN_HTTP", "value": value}]);
    let adopted = Workload::new().pod(json!({"hostNetwork": true})).adopt("");
    assert_eq!(adopted.container()["env"], listen("127.0.0.1:9631"));
    assert_eq!(
        adopted.container()["readinessProbe"]["exec"]["command"][2],
        "/readyz"
    );
    let adopted = Workload::new()
        .push("containers/0/ports", json!({"containerPort": 9631}))
        .adopt("");
    assert_eq!(adopted.container()["env"], listen(":9632"));
    assert_eq!(
        adopted.container()["readinessProbe"]["httpGet"]["port"],
        9632
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn summary_states_interruption_and_recovery() {
    let wait = "kubesup rollout status deployment/web --wait";
    let summary = Workload::new().adopt("").summary;
    assert_contains(
        &summary,
        &[
            "Make the image kubesup:",
            "Replace kubectl rollout status",
            wait,
        ],
    );
    assert!(!summary.contains("stuck"), "{summary}");
    let summary = Workload::new()
        .set("/spec", json!({"strategy": {"type": "Recreate"}}))
        .adopt("")
        .summary;
    assert_contains(
        &summary,
        &[
            "is down until the new Pods are ready",
            "apply the previous manifests",
        ],
    );
    let summary = Workload::new()
        .set("", json!({"kind": "StatefulSet"}))
        .adopt("")
        .summary;
    assert_contains(
        &summary,
        &["stops each Pod before", "kubectl delete pod web-1"],
    );
}
