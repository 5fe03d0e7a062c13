//! Measures the writes, network traffic and duration of one canary rollout, with a real supervisor for each member.
//! Also measures how quickly the members learn that a second edit has failed.

use std::fs;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};

use super::measure::{Budget, Row};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::package::TestDir;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{block_on, wait_for};

const STATE: &str = "kubesup.demo.default.rollout";
/// The group sizes, unless `KUBESUP_MEMBERS` lists others.
const SIZES: &str = "3,10,50,200";
/// Long enough for the largest group on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(900);

/// The hook fails if the edit is the Pod's name.
const RECONFIGURE: &str =
    "#!/bin/sh\nread -r edit <{{pkg.svc_config_path}}/edit\n[ \"$edit\" != {{kube.pod.name}} ]\n";
/// The time within which every member must learn of a failure, in seconds.
const FAILURE_SECONDS: f64 = 5.0;
/// The traffic of one rollout, in kB. The reads of 200 members cause more traffic on a slower machine, but their watches
/// would cause 360 MB on any machine.
const TRAFFIC_KB: f64 = 100_000.0;

pub fn measure() -> Vec<Row> {
    // Each member needs several pipes and sockets in this process.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let all = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, all).expect("the soft limit can be raised to the hard limit");
    let sizes = std::env::var("KUBESUP_MEMBERS").unwrap_or_else(|_| SIZES.to_owned());
    let sizes = sizes.split(',').map(str::parse);
    sizes
        .flat_map(|size| roll_out(size.expect("KUBESUP_MEMBERS is a list such as 3,10")))
        .collect()
}

#[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
fn roll_out(size: u8) -> [Row; 5] {
    let namespace = Namespace::new(ApiServer::shared());
    let proxy = TcpProxy::to(namespace.server);
    let package = TestDir::new();
    package
        .write("config/edit", "{{cfg.edit}}")
        .write("hooks/check", "#!/bin/sh\n")
        .write("hooks/run", "#!/bin/sh\nexec sleep 100000\n")
        .write("hooks/reconfigure", RECONFIGURE);
    create_group(&namespace, size);
    let start = |number| {
        let builder = namespace.kubesup_via(&proxy).package(package.path());
        builder
            .env("POD_NAME", &format!("{SERVICE}-{number}"))
            .start()
    };
    let members: Vec<Kubesup> = (0..size).map(start).collect();
    let first = wait_for_completion(&namespace, size, &Value::Null);

    let (bytes_before, writes_before) = (proxy.bytes(), writes(&namespace));
    let started = Instant::now();
    namespace.config_map("demo-config", json!({"edit": "second"}));
    wait_for_completion(&namespace, size, &first);
    let duration = started.elapsed();
    assert!(members.iter().all(|it| it.read("config/edit") == "second"));
    // Include the delivery of the last write to all members.
    let mut bytes = 0;
    while bytes != proxy.bytes() {
        bytes = proxy.bytes();
        std::thread::sleep(Duration::from_millis(500));
    }
    let writes = writes(&namespace).split_off(writes_before.len());
    let count = |code| writes.iter().filter(|it| **it == code).count() as f64;

    let failure = spread_failure(&namespace, &members);

    let row = |label: String, measured, unit, budget| Row {
        label: label.leak(),
        measured,
        unit,
        compared: None,
        budget,
    };
    [
        row(
            format!("rollout to {size} members: duration"),
            duration.as_secs_f64(),
            "s",
            Budget::None,
        ),
        row(
            "… successful writes".to_owned(),
            count(200),
            "",
            Budget::None,
        ),
        row("… write conflicts".to_owned(), count(409), "", Budget::None),
        row(
            "… API server traffic".to_owned(),
            (bytes - bytes_before) as f64 / 1000.0,
            "kB",
            Budget::AtMost(TRAFFIC_KB),
        ),
        row(
            "… a failure reaches the last member".to_owned(),
            failure.as_secs_f64(),
            "s",
            Budget::AtMost(FAILURE_SECONDS),
        ),
    ]
}

/// Makes an edit that fails halfway through its rollout. Returns the time from the first member's report of the failure
/// until the last member's.
///
/// A member that has applied the edit logs the failure only after its own rollback, so only the other members count.
/// They observe the state in the same way.
fn spread_failure(namespace: &Namespace<'_>, members: &[Kubesup]) -> Duration {
    // The members take turns in the order of their names.
    let mut names: Vec<_> = (0..members.len())
        .map(|it| format!("{SERVICE}-{it}"))
        .collect();
    names.sort();
    let edit = &names[names.len() / 2];
    namespace.config_map("demo-config", json!({"edit": edit}));
    let has_reported = |member: &Kubesup| member.log().contains(" failed on Pod ");
    let started = Instant::now();
    let pause = || {
        assert!(
            started.elapsed() < TIMEOUT,
            "a member has not reported the failure"
        );
        std::thread::sleep(Duration::from_millis(50));
    };
    while !members.iter().any(has_reported) {
        pause();
    }
    let first = Instant::now();
    while !members
        .iter()
        .all(|it| has_reported(it) || it.read("config/edit") == *edit)
    {
        pause();
    }
    first.elapsed()
}

/// Creates the Role, the ConfigMaps, the Pods and an EndpointSlice in which all Pods are ready.
fn create_group(namespace: &Namespace<'_>, size: u8) {
    let rule = |name: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [name], "verbs": verbs});
    namespace.role(minimal_rules(&[
        rule("demo-config", &["list", "watch"]),
        rule(STATE, &["list", "watch", "patch"]),
    ]));
    namespace.config_map("demo-config", json!({"edit": "first"}));
    namespace.put::<ConfigMap>(json!({"metadata": {"name": STATE}}));
    namespace.endpoints(&[]);
    let annotations = json!({
        "kubesup.dev/config": "demo-config",
        "kubesup.dev/rollout": "canary",
        "kubesup.dev/stability-window": "1s",
        "kubesup.dev/events": "false",
        // No EndpointSlice controller is running.
        "kubesup.dev/drain-timeout": "0s",
    });
    let endpoint = |number: u8| {
        let pod = namespace.member(number, annotations.clone());
        json!({
            "addresses": [pod.status.and_then(|status| status.pod_ip)],
            "conditions": {"ready": true, "serving": true},
            "targetRef": {"kind": "Pod", "name": pod.metadata.name, "uid": pod.metadata.uid},
        })
    };
    let endpoints: Vec<Value> = (0..size).map(endpoint).collect();
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
        "addressType": "IPv4", "endpoints": endpoints,
    }));
}

/// Waits until all members run a stable revision other than `previous`, and returns that revision.
fn wait_for_completion(namespace: &Namespace<'_>, size: u8, previous: &Value) -> Value {
    wait_for("the rollout is complete", TIMEOUT, || {
        let object = block_on(namespace.api::<ConfigMap>().get(STATE)).expect("the state");
        let annotations = object.metadata.annotations.unwrap_or_default();
        let text = annotations.get("kubesup.dev/rollout-state");
        let state: Value = serde_json::from_str(text.map_or("null", String::as_str)).expect("JSON");
        let group = &state["group"];
        assert!(
            group["stage"]["failed"].is_null(),
            "the rollout cannot complete: {group}"
        );
        let rows = group["rows"].as_array().into_iter().flatten();
        let updated: usize = rows
            .filter(|it| it["row"]["slot"].is_null() && it["row"]["revision"] == group["stable"])
            .filter_map(|it| Some(it["pods"].as_array()?.len()))
            .sum();
        if updated == usize::from(size) && group["stable"] != *previous {
            Ok(group["stable"].clone())
        } else {
            Err(state)
        }
    })
}

/// Returns the status codes of the members' writes to the state, in order, from the API server's audit log.
fn writes(namespace: &Namespace<'_>) -> Vec<u64> {
    let log = fs::read_to_string(namespace.server.audit_log()).expect("the audit log");
    let events = log.lines().flat_map(serde_json::from_str::<Value>);
    events
        .filter(|it| it["verb"] == "patch" && it["objectRef"]["name"] == STATE)
        .filter(|it| it["objectRef"]["namespace"] == *namespace.name)
        .filter_map(|it| it["responseStatus"]["code"].as_u64())
        .collect()
}
