//! Tests a leader whose configuration is slow to render.
#![expect(
    clippy::disallowed_methods,
    reason = "the test measures the duration of the load in real time"
)]

use std::time::Instant;

use serde_json::json;

use super::group::{Group, Timing, rules};
use crate::config::slow_rendering::{SLOW, loop_values};

#[test]
#[ignore = "needs an API server: run make test"]
fn slow_render_blocks_neither_renewal_nor_demotion() {
    let group = Group::with(Timing::Tight, &json!({"kubesup.dev/templates": "slow"}));
    group.package.write("default.toml", &loop_values());
    let mut role_rules = rules().as_array().expect("rules").clone();
    role_rules
        .push(json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}));
    group.namespace.role(role_rules.into());
    let template = |text: &str| {
        let data = json!({"slow.conf": text});
        group.namespace.config_map("slow", data);
    };
    template("quick");
    group.pod(0);
    let first = group.start(0);
    group.wait(&first, "starts leads 1");

    // For twice the lease duration, renewals must continue while each render runs until it exceeds a limit.
    let (started, mut edit) = (Instant::now(), 0);
    while started.elapsed() < Timing::Tight.lease() * 2 {
        assert_eq!(first.kubesup.get("/livez").0, 200);
        edit += 1;
        template(&format!("{SLOW}{edit}"));
        // Edits arrive faster than kubesup can render them.
        std::thread::sleep(std::time::Duration::from_millis(30));
    }
    assert_eq!(group.holder().1, 1, "{}", first.kubesup.log());

    let taken = json!({"spec": {"holderIdentity": "demo-9/demo/u-9/n", "leaseTransitions": 2}});
    group.edit(&taken);
    group.wait_entry(&first, "the program continues as a follower", |last| {
        last.message.ends_with(" follows")
    });
}
