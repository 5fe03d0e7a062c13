//! Tests the Events on the Pod.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::events::v1::Event;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::support::block_on;
use crate::support::namespace::{Namespace, POD};
use crate::support::package::demo_package;
use crate::support::pair::released_lease;
use crate::support::wait_until;

const CONFIG: &str = "demo-config";
const LEASE: &str = "kubesup.demo.default";

fn namespace(more: &[Value]) -> Namespace<'static> {
    let config = json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": [CONFIG], "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[&[config], more].concat());
    namespace.config_map(CONFIG, json!({"greeting": "hallo"}));
    namespace
}

pub(super) fn events_rule() -> Value {
    json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]})
}

/// Returns each Event as `TYPE REASON: NOTE`, with its count.
pub(super) fn events(namespace: &Namespace<'_>) -> Vec<(String, i32)> {
    let events = block_on(namespace.api::<Event>().list(&ListParams::default())).expect("events");
    let text = |event: Event| {
        assert_eq!(event.regarding.expect("a Pod").name.as_deref(), Some(POD));
        // kubectl sorts Events by the older fields.
        let created = event.event_time.expect("a time").0;
        let series = event.series.map(|it| (it.count, it.last_observed_time.0));
        let (count, observed) = series.unwrap_or((1, created));
        let older = [
            event.deprecated_first_timestamp,
            event.deprecated_last_timestamp,
        ];
        assert_eq!(
            older.map(|time| time.map(|time| time.0.as_second())),
            [created, observed].map(|time| Some(time.as_second()))
        );
        assert_eq!(event.deprecated_count, Some(count));
        let (type_, reason) = (
            event.type_.expect("a type"),
            event.reason.expect("a reason"),
        );
        let note = event.note.unwrap_or_default();
        (format!("{type_} {reason}: {note}"), count)
    };
    events.items.into_iter().map(text).collect()
}

#[test]
#[ignore = "needs an API server: run make test"]
fn lifecycle_changes_are_recorded_as_events() {
    let namespace = namespace(&[events_rule()]);
    namespace.pod(json!({"kubesup.dev/config": CONFIG}));
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let wait_for_event = |start: &'static str| {
        wait_until(
            start,
            || events(&namespace),
            |events| events.iter().any(|(text, _)| text.starts_with(start)),
        )
    };
    wait_for_event("Normal ProgramStarted: ");
    namespace.config_map(CONFIG, json!({"greeting": "servus"}));
    wait_for_event("Normal Reconfigured: ");
    namespace.config_map(CONFIG, json!({"a.toml": "= broken"}));
    let events = wait_for_event("Warning ConfigurationRejected: ");
    let rejected = events
        .iter()
        .find(|(text, _)| text.contains("ConfigurationRejected"))
        .expect("an Event");
    assert!(
        rejected.0.contains(CONFIG) && rejected.0.contains("a.toml"),
        "{events:#?}"
    );
    let pid = i32::try_from(kubesup.main_pid()).expect("a pid");
    let pid = rustix::process::Pid::from_raw(pid).expect("a pid");
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("killed");
    let events = wait_for_event("Warning ProgramFailed: ");
    assert!(
        events.iter().any(|(text, _)| text.contains("137")),
        "{events:#?}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn blocked_startup_is_reported_in_log_and_event() {
    let namespace = namespace(&[events_rule()]);
    namespace.delete::<ConfigMap>(CONFIG);
    namespace.pod(json!({"kubesup.dev/config": CONFIG}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    let missing = format!(
        "ConfigMap {}/{CONFIG} does not exist; create it",
        namespace.name()
    );
    wait_until(
        "the log contains the reason",
        || kubesup.log(),
        |log| log.contains(&format!("WARN cannot start yet: {missing}")),
    );
    wait_until(
        "an Event contains the reason",
        || events(&namespace),
        |events| {
            let event = format!("Warning WaitingForDependency: {missing}");
            events
                .iter()
                .filter(|(text, _)| text.starts_with(&event))
                .count()
                == 1
        },
    );
    namespace.config_map(CONFIG, json!({"greeting": "hallo"}));
    kubesup.wait_ready();
    let log = kubesup.log();
    assert!(log.contains("INFO resolved after "), "{log}");
    assert_eq!(log.matches("cannot start yet").count(), 1, "{log}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn missing_event_permission_is_logged_once() {
    let namespace = namespace(&[]);
    namespace.pod(json!({"kubesup.dev/config": CONFIG}));
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let count = || {
        let log = kubesup.log();
        log.matches("cannot write Events for this Pod").count()
    };
    wait_until("the missing permission is logged", count, |count| {
        *count == 1
    });
    namespace.config_map(CONFIG, json!({"greeting": "servus"}));
    wait_until(
        "the edit is rendered",
        || kubesup.read("config/app.conf"),
        |text| text.contains("greeting=servus"),
    );
    assert_eq!(count(), 1, "{}", kubesup.log());
    assert_eq!(events(&namespace), []);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn no_events_are_written_when_disabled() {
    let namespace = namespace(&[events_rule()]);
    namespace.delete::<ConfigMap>(CONFIG);
    namespace.pod(json!({"kubesup.dev/config": CONFIG, "kubesup.dev/events": "false"}));
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\necho reconfigured\n");
    let kubesup = namespace.kubesup().package(package.path()).start();
    let is_blocked = |log: &String| log.contains("cannot start yet");
    wait_until("startup is blocked", || kubesup.log(), is_blocked);
    namespace.config_map(CONFIG, json!({"greeting": "hallo"}));
    kubesup.wait_ready();
    namespace.config_map(CONFIG, json!({"greeting": "servus"}));
    let has_run = |output: &String| output.contains("reconfigured");
    wait_until("the edit is applied", || kubesup.output(), has_run);
    assert_eq!(events(&namespace), []);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leadership_changes_are_recorded_as_events() {
    let rule = json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list", "watch", "update"]});
    let namespace = namespace(&[events_rule(), rule]);
    released_lease(&namespace);
    namespace.pod(json!({"kubesup.dev/topology": "leader"}));
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    let wait_for_event = |wanted: &'static str| {
        wait_until(
            wanted,
            || (events(&namespace), kubesup.log()),
            |(events, _)| events.iter().any(|(text, _)| text == wanted),
        )
    };
    wait_for_event("Normal BecameLeader: became leader in term 1");

    // Assign the Lease to another holder that never renews it.
    let leases = namespace.api::<Lease>();
    let patch = Patch::Merge(
        json!({"spec": {"holderIdentity": "other/demo/u/n", "leaseTransitions": 7, "leaseDurationSeconds": 1}}),
    );
    block_on(leases.patch(LEASE, &PatchParams::default(), &patch)).expect("a Lease");
    wait_for_event(
        "Warning LostLease: lost leadership in term 1: this member no longer holds the Lease",
    );
    wait_for_event("Normal BecameLeader: became leader in term 8");

    let history: Value = serde_json::from_str(&kubesup.get("/v1/history").1).expect("JSON");
    let changes = history["changes"].as_array().expect("changes").iter();
    let mut transitions: Vec<_> = changes
        .filter(|change| !change["leadership"].is_null())
        .map(|change| {
            (
                change["leadership"]["event"].clone(),
                change["leadership"]["term"].clone(),
            )
        })
        .collect();
    transitions.reverse();
    assert_eq!(
        json!(transitions),
        json!([
            ["acquired", 1],
            ["lost", 1],
            ["new_leader", 7],
            ["acquired", 8]
        ])
    );
    let metrics = wait_until(
        "the program is promoted",
        || kubesup.get("/metrics").1,
        |metrics| metrics.contains("\nkubesup_leader 1\n"),
    );
    for line in [
        "kubesup_leader_term 8",
        "kubesup_leader_changes_total{change=\"acquired\"} 2",
        "kubesup_leader_changes_total{change=\"lost\"} 1",
    ] {
        assert!(
            metrics.lines().any(|other| other == line),
            "{line}:\n{metrics}"
        );
    }
}
