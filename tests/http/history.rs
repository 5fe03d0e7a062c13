//! Tests `/v1/status`, `/v1/history`, `/v1/watch` and `/metrics`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

/// Writes manifests for a Pod and its ConfigMap `demo-config`.
pub(super) fn configure(dir: &TestDir, greeting: &str) {
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata: {{app.toml: 'greeting = \"{greeting}\"'}}\n\
             ---\napiVersion: v1\nkind: Pod\nmetadata: {{name: demo-0, annotations: {{kubesup.dev/config: demo-config}}}}\n\
             spec: {{containers: [{{name: demo}}]}}\n"
        ),
    );
}

pub(super) fn local(dir: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

pub(super) fn json_of(kubesup: &Kubesup, path: &str) -> Value {
    let (status, body) = kubesup.get(path);
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).expect("JSON")
}

/// Waits until the latest change satisfies the predicate, and returns that change.
pub(super) fn wait_latest_change(
    kubesup: &Kubesup,
    description: &str,
    predicate: impl Fn(&Value) -> bool,
) -> Value {
    wait_until(
        description,
        || json_of(kubesup, "/v1/history")["changes"][0].clone(),
        predicate,
    )
}

#[test]
fn edit_records_object_key_action_hook_and_result() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    configure(&dir, "hello");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let start = wait_latest_change(&kubesup, "the start is recorded", |change| {
        change["action"] == "start"
    });
    assert_eq!(start["cause"], "initial configuration");
    assert_eq!(start["hooks"][0]["hook"], "run");
    assert_eq!(start["hooks"][0]["exit_code"], Value::Null);

    configure(&dir, "geheim");
    let edit = wait_latest_change(&kubesup, "the edit is applied", |change| {
        change["action"] == "reconfigure" && change["result"]["state"] == "applied"
    });
    assert_eq!(edit["changed"][0]["key"], "app.toml");
    assert!(
        edit["changed"][0]["object"]
            .as_str()
            .is_some_and(|object| object.ends_with("demo-config")),
        "{edit}"
    );
    assert_eq!(edit["files"], json!(["config/app.conf"]));
    assert_eq!(edit["hooks"][0]["hook"], "reconfigure");
    assert_eq!(edit["hooks"][0]["exit_code"], 0);
    assert!(edit["hooks"][0]["duration_ms"].is_u64());
    assert_eq!(
        edit["changed"][0]["diff"],
        json!(["-1: greeting = \"hello\"", "+1: greeting = \"geheim\""])
    );

    configure(&dir, "bad\\q");
    let rejected = wait_latest_change(&kubesup, "the edit is rejected", |change| {
        change["action"] == "reject"
    });
    assert_eq!(rejected["result"]["state"], "rejected");
    assert_ne!(rejected["result"]["errors"], json!([]));
    let status = json_of(&kubesup, "/v1/status");
    assert_eq!(status["configuration"]["generation"], 2);
    assert_eq!(
        status["configuration"]["rejections"],
        rejected["result"]["errors"]
    );
    assert_eq!(status["ready"], true);
}

#[test]
fn failed_start_records_last_output_lines() {
    let dir = demo_package();
    dir.write(
        "hooks/run",
        "#!/bin/sh\nfor i in $(seq 1 100); do echo line $i; done\necho it is broken >&2\nexit 7\n",
    );
    let kubesup = local(&dir)
        .flag("--service-min-backoff-period", "100s")
        .flag("--service-max-backoff-period", "100s")
        .start();
    let failure = wait_latest_change(&kubesup, "the failure is recorded", |change| {
        change["reason"] == "run_hook_failed"
    });
    let cause = failure["cause"].as_str().expect("a cause");
    assert!(
        cause.starts_with("the program exited with status 7 after ")
            && cause.contains("failed to start"),
        "{cause}"
    );
    assert_eq!(failure["action"], "restart");
    let output = failure["hooks"][0]["output"].as_array().expect("lines");
    assert_eq!(output.len(), 21);
    assert_eq!(output[20], "it is broken");
    assert_eq!(output[19], "line 100");
    assert_eq!(output[0], "…");
}

#[test]
fn history_survives_container_restart() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    configure(&dir, "hello");
    let mut first = local(&dir).start();
    first.wait_ready();
    configure(&dir, "hey");
    wait_latest_change(&first, "the edit is applied", |change| {
        change["action"] == "reconfigure" && change["result"]["state"] == "applied"
    });
    first.signal(15);
    assert_eq!(first.wait_exit(), 0);
    let root = first.into_root();
    let second = local(&dir).root(root).start();
    second.wait_ready();
    let history = json_of(&second, "/v1/history");
    let history: Vec<_> = history["changes"]
        .as_array()
        .expect("changes")
        .iter()
        .collect();
    let shown: Vec<_> = history
        .iter()
        .map(|change| {
            (
                change["action"].as_str(),
                change["previous_container"].as_bool(),
            )
        })
        .collect();
    let expected = [
        (Some("start"), Some(false)),
        (Some("stop"), Some(true)),
        (Some("reconfigure"), Some(true)),
        (Some("start"), Some(true)),
    ];
    assert_eq!(shown, expected);
    let ids = history.iter().map(|change| change["id"].as_u64());
    assert!(
        ids.is_sorted_by(|newer, older| newer > older),
        "{history:#?}"
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn change_records_config_map_field_manager() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.config_map("demo-config", json!({"app.toml": "greeting = \"hello\""}));
    namespace.endpoints(&[("10.1.0.2", json!({"ready": true}))]);
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let patch = r#"--patch={"data": {"app.toml": "greeting = \"hey\""}}"#;
    let args = [
        "patch",
        "configmap",
        "demo-config",
        patch,
        "--field-manager=somebody",
    ];
    in_namespace(&namespace, &args, "").expect("it is patched");
    let edit = wait_latest_change(&kubesup, "the edit is recorded", |change| {
        change["edits"][0]["manager"] == "somebody"
    });
    assert_eq!(edit["edits"][0]["object"], edit["changed"][0]["object"]);
    let time = edit["edits"][0]["time"].as_str().expect("a time");
    assert!(time.starts_with("20") && time.ends_with('Z'), "{time}");
}

/// A client generated from the `OpenAPI` document can parse the responses of a running supervisor.
#[test]
fn responses_match_openapi_schemas() {
    let dir = demo_package();
    configure(&dir, "hello");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let document = json_of(&kubesup, "/openapi.json");
    let paths = document["paths"].as_object().expect("paths");
    let mut checked = 0;
    for (route, item) in paths {
        let json = &item["get"]["responses"]["200"]["content"]["application/json"]["schema"];
        if !json.is_object() || route.contains("{org}") {
            continue;
        }
        let path = route.replace("{svc}", "demo").replace("{group}", "default");
        let mut schema = json.clone();
        schema["components"] = document["components"].clone();
        let validator = jsonschema::validator_for(&schema).expect("a schema");
        let response = json_of(&kubesup, &path);
        let problems: Vec<_> = validator
            .iter_errors(&response)
            .map(|error| format!("{}: {error}", error.instance_path()))
            .collect();
        assert!(problems.is_empty(), "{path}: {problems:#?}");
        checked += 1;
    }
    assert!(checked >= 8, "{checked}");
}

#[test]
fn watch_stream_sends_changes() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    configure(&dir, "hello");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    let mut stream = TcpStream::connect(kubesup.address()).expect("a connection");
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .expect("a timeout");
    write!(stream, "GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("sent");
    let mut lines = BufReader::new(stream)
        .lines()
        .map(|line| line.expect("a line before the timeout"));
    assert_eq!(lines.next().as_deref(), Some("HTTP/1.1 200 OK"));
    assert!(
        lines.any(|line| line.is_empty()),
        "the response headers end"
    );
    configure(&dir, "hey");
    let data = lines
        .filter_map(|line| line.strip_prefix("data: ").map(str::to_owned))
        .map(|data| serde_json::from_str::<Value>(&data).expect("JSON"))
        .find(|change| change["result"]["state"] == "applied" && change["action"] == "reconfigure")
        .expect("the change");
    assert_eq!(data["changed"][0]["key"], "app.toml");
}

#[test]
fn metrics_count_hooks_actions_and_restarts() {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE);
    configure(&dir, "hello");
    let kubesup = local(&dir).start();
    kubesup.wait_ready();
    configure(&dir, "hey");
    let has = |line: &'static str| {
        wait_until(
            line,
            || kubesup.get("/metrics").1,
            |text| text.lines().any(|other| other == line),
        )
    };
    has("kubesup_hook_exits_total{hook=\"reconfigure\",result=\"ok\"} 1");
    has("hab_sup_hook_duration_seconds_count{hook=\"reconfigure\"} 1");
    has("kubesup_actions_total{action=\"start\"} 1");
    has("kubesup_actions_total{action=\"reconfigure\"} 1");
    has("kubesup_configuration_generation 2");
    has("kubesup_main_process_up 1");
    configure(&dir, "bad\\q");
    has("kubesup_renders_total{result=\"rejected\"} 1");
    has("kubesup_configuration_rejected 1");
    let pid = i32::try_from(kubesup.main_pid()).expect("a pid");
    let pid = rustix::process::Pid::from_raw(pid).expect("a pid");
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("the process exists");
    has("kubesup_restarts_total{reason=\"run_hook_failed\"} 1");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_lists_watches_with_selector_and_age() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.config_map("demo-config", json!({"app.toml": "greeting = \"hello\""}));
    namespace.endpoints(&[("10.1.0.2", json!({"ready": true}))]);
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let status = json_of(&kubesup, "/v1/status");
    let watches = status["watches"].as_array().expect("watches");
    let shown: Vec<_> = watches
        .iter()
        .map(|watch| (watch["resource"].as_str(), watch["selector"].as_str()))
        .collect();
    for expected in [
        (Some("pods"), Some("metadata.name=demo-0")),
        (
            Some("endpointslices.discovery.k8s.io"),
            Some("kubernetes.io/service-name=demo"),
        ),
        (Some("configmaps"), Some("metadata.name=demo-config")),
    ] {
        assert!(shown.contains(&expected), "{expected:?}: {shown:?}");
    }
    for watch in watches {
        let age = watch["age_seconds"].as_f64().expect("an age");
        assert!((0.0..60.0).contains(&age), "{watch}");
        assert_eq!(
            (&watch["errors"], &watch["error"]),
            (&json!(0), &Value::Null)
        );
    }
    let metrics = kubesup.get("/metrics").1;
    assert!(
        metrics.contains("kubesup_watch_age_seconds{watch=\"ConfigMap demo-config\"} "),
        "{metrics}"
    );
}
