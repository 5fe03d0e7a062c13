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
