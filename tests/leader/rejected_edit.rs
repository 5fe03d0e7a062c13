//! Leader failover while an edit is rejected.

use serde_json::json;

use super::group::{Group, Timing, rules};

#[test]
#[ignore = "needs an API server: run make test"]
fn group_fails_over_while_edit_is_rejected() {
    let group = Group::with(Timing::Short, &json!({"kubesup.dev/config": "settings"}));
    let mut rules = rules().as_array().expect("rules").clone();
    rules.push(json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}));
    group.namespace.role(rules.into());
    let edit = |text: &str| {
        let data = json!({"config.toml": text});
        group.namespace.config_map("settings", data);
    };
    edit("size = 1");
    let mut members = group.members(2);
    edit("size = [");
    for member in &members {
        member.kubesup.wait_readyz("key config.toml");
    }

    members.remove(0).crash();
    group.wait_any(&members[0], "is promoted", |entry| {
        entry.leader_term() == Some(2)
    });
    let (_, report) = members[0].kubesup.get("/readyz?verbose");
    assert!(report.contains("key config.toml"), "{report}");
    group.assert_terms();

    edit("size = 2");
    members[0].kubesup.wait_readyz("[+]config ok");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revision_that_fails_in_another_role_is_rejected() {
    let annotations = json!({"kubesup.dev/templates": "more", "kubesup.dev/strict": "true"});
    let group = Group::with(Timing::Short, &annotations);
    let mut rules = rules().as_array().expect("rules").clone();
    rules.push(json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}));
    group.namespace.role(rules.into());
    let edit = |text: &str| {
        group.namespace.config_map("more", json!({"more": text}));
    };
    edit("{{#if svc.me.leader}}{{cfg.typo}}{{/if}}");
    group.pod(0);
    let first = group.start(0);
    first
        .kubesup
        .wait_readyz("[-]rendered failed: as the leader, cannot render");

    // No EndpointSlice provides a peer or a port yet.
    edit("a{{#if svc.leader}}{{#if svc.me.follower}}{{svc.leader.cfg.port}}{{/if}}{{/if}}");
    group.wait(&first, "starts leads 1");
    let second = group.more(1..2).remove(0);

    edit("{{kube.leader.term}}");
    for member in [&first, &second] {
        member
            .kubesup
            .wait_readyz("without a leader, cannot render");
        assert_eq!(member.kubesup.read("config/more"), "a");
    }
    first.crash();
    group.wait_any(&second, "is promoted", |entry| {
        entry.leader_term() == Some(2)
    });
}
