//! Tests that the members of a group restart one after another to apply a change.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

use super::group::{Group, Member, TERM, Timing, name};
use super::journal::Entry;
use crate::support::namespace::{SERVICE, minimal_rules};
use crate::support::{wait_for, wait_until};

/// Creates a group whose program has the variable `LEVEL` and becomes healthy after `startup` seconds.
fn group(topology: &str, startup: u32) -> Group {
    let group = Group::with(
        Timing::Defaults,
        &json!({
            "kubesup.dev/topology": topology,
            "kubesup.dev/env": "env",
            "kubesup.dev/drain-delay": "500ms",
            "kubesup.dev/drain-timeout": "10s",
            "kubesup.dev/health-check-interval": "500ms",
        }),
    );
    group.namespace.config_map("env", json!({"LEVEL": "1"}));
    let up = "{{pkg.svc_var_path}}/up";
    let run = format!(
        "trap 'rm -f {up}; note stops; exit' TERM\nnote starts $(cat {{{{pkg.svc_config_path}}}}/role)\n\
         sleep {startup}\nnote serves $LEVEL\ntouch {up}\nsleep 1000 &\nwait\n"
    );
    group.hook("run", &run);
    group.hook("health-check", &format!("test -e {up} || exit 2\n"));
    group.hook("pre-stop", "note pre-stop $KUBESUP_STOP_REASON\n");
    group
}

fn read_config_maps() -> Value {
    json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]})
}

/// Acts as the kubelet's readiness probe and the EndpointSlice controller until all members serve with this level.
/// Returns the readiness of the members in each EndpointSlice update.
fn publish_until_serving(group: &Group, members: &[Member], level: u8) -> Vec<Vec<bool>> {
    let mut published: Vec<Vec<bool>> = Vec::new();
    wait_for("all members serve", Duration::from_secs(180), || {
        // Read the journal first, so that the readiness cannot belong to an earlier process.
        let journal = group.journal();
        let is_ready = |member: &Member| member.kubesup.get("/readyz").0 == 200;
        let ready: Vec<bool> = members.iter().map(is_ready).collect();
        if published.last() != Some(&ready) {
            let endpoint = |(number, ready): (u8, &bool)| {
                json!({
                    "addresses": [format!("10.1.0.{}", number + 1)],
                    "conditions": {"ready": ready, "serving": ready},
                    "targetRef": {"kind": "Pod", "name": name(number), "uid": group.uid(number)},
                })
            };
            let endpoints: Vec<Value> = (0..).zip(&ready).map(endpoint).collect();
            group.namespace.put::<EndpointSlice>(json!({
                "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": SERVICE}},
                "addressType": "IPv4", "endpoints": endpoints,
            }));
            published.push(ready.clone());
        }
        let serves = |entry: &&Entry| entry.message == format!("serves {level}");
        let is_done =
            journal.iter().filter(serves).count() == members.len() && !ready.contains(&false);
        is_done.then_some(()).ok_or(journal)
    });
    published
}

/// Changes the environment of a running group, and returns the resulting journal entries.
fn edit(group: &Group, members: &[Member]) -> Vec<String> {
    publish_until_serving(group, members, 1);
    for member in members {
        wait_until(
            "the member sees that all members serve",
            || member.kubesup.get("/v1/members").1,
            |body| body.matches(r#""ready":true"#).count() == members.len(),
        );
    }
    let before = group.journal().len();
    group.namespace.config_map("env", json!({"LEVEL": "2"}));
    let published = publish_until_serving(group, members, 2);
    let journal = group.journal().into_iter().skip(before);
    let journal: Vec<String> = journal
        .map(|entry| format!("{} {}", entry.pod, entry.message))
        .collect();
    let unready = |ready: &Vec<bool>| ready.iter().filter(|ready| !**ready).count();
    assert_eq!(
        published.iter().map(unready).max(),
        Some(1),
        "{published:?} {journal:#?}"
    );
    for member in members {
        let log = member.kubesup.log();
        let drained = log.find("this Pod's endpoints were removed");
        assert!(
            drained.is_some() && drained < log.find("stopping the main process"),
            "{log}"
        );
    }
    journal
}

/// Returns the journal entries of one restart.
fn restart_of(pod: &str) -> [String; 4] {
    ["pre-stop restart", "stops", "starts follows", "serves 2"]
        .map(|event| format!("{pod} {event}"))
}

#[test]
#[ignore = "needs an API server: run make test"]
fn members_restart_one_at_a_time_without_write_permission() {
    // The interval between waves is shorter than a restart, so the members must also wait for each other.
    let group = group("standalone", 18);
    group.namespace.role(minimal_rules(&[read_config_maps()]));
    let members = group.more(0..3);
    assert_eq!(
        edit(&group, &members),
        ["demo-0", "demo-1", "demo-2"].map(restart_of).concat()
    );
    let status: Value =
        serde_json::from_str(&members[0].kubesup.get("/v1/status").1).expect("JSON");
    assert_eq!(status["restart_count"], 1);

    group.namespace.delete_gracefully::<Pod>("demo-2", 30);
    wait_until(
        "the deletion is observed",
        || members[2].kubesup.log(),
        |log| log.contains("this Pod is terminating"),
    );
    group.namespace.delete::<EndpointSlice>("demo-1");
    members[2].kubesup.signal(TERM);
    group.wait(&members[2], "stops");
    let entries = group.entries(&members[2]);
    assert_eq!(entries[entries.len() - 2].message, "pre-stop deletion");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn leader_restarts_last_and_steps_down_first() {
    let group = group("leader", 1);
    let mut rules = super::group::rules();
    rules
        .as_array_mut()
        .expect("a list")
        .push(read_config_maps());
    group.namespace.role(rules);
    // `Group::members` waits for the latest entry, but `serves` follows after one second.
    let members = [(0, "starts leads 1"), (1, "starts follows")].map(|(number, message)| {
        group.pod(number);
        let member = group.start(number);
        group.wait_any(&member, message, |entry| entry.message == message);
        member
    });
    let mut journal = edit(&group, &members);
    // The promotion is concurrent with the drain.
    let promotion = journal
        .iter()
        .position(|entry| entry == "demo-1 reconfigures leads 2");
    assert!(promotion > Some(4), "{journal:#?}");
    journal.retain(|entry| entry != "demo-1 reconfigures leads 2");
    let demotion = ["demo-0 reconfigures follows".to_owned()];
    assert_eq!(
        journal,
        [&restart_of("demo-1")[..], &demotion, &restart_of("demo-0")].concat()
    );
    group.assert_terms();
}
