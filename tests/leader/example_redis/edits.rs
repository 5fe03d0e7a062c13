//! Tests that the example rejects an edit, reloads it or restarts for it, and never ignores it.

use serde_json::{Value, json};

use super::client::Redis;
use super::group::{Group, MEMBERS};
use super::{FAILOVER, assert_all_have, run_serially};
use crate::support::{SETUP_TIMEOUT, wait_for};

/// Calls `edit`. Asserts that `expected` members have restarted Redis, and that the data survives.
fn assert_restarts(group: &Group, expected: usize, edit: impl FnOnce()) {
    group.wait_verified();
    let leader = group.wait_stable(FAILOVER);
    assert_eq!(
        Redis::once(leader, &["SET", "1", "kept"]).as_deref(),
        Ok("OK")
    );
    let pids: Vec<_> = (0..MEMBERS)
        .map(|number| (number, group.pid(number)))
        .collect();
    edit();
    group.wait_stable(FAILOVER);
    assert_all_have(group, &[1]);
    let restarted: Vec<_> = pids
        .into_iter()
        .filter(|(number, pid)| group.pid(*number) != *pid)
        .collect();
    assert_eq!(
        restarted.len(),
        expected,
        "{:?}",
        group.logs(&format!("redis-{leader} led; restarted: {restarted:?}"))
    );
}

/// Makes an edit that must fail, after `restarts` members have restarted.
fn fail(group: &Group, data: Value, restarts: usize) {
    assert_restarts(group, restarts, || {
        group.namespace.config_map("redis-config", data);
        group.wait_for_phase("Failed");
    });
}

/// Makes an edit that must complete and change a setting of Redis, after `restarts` members have restarted.
fn complete(group: &Group, data: Value, setting: &str, value: &str, restarts: usize) {
    assert_restarts(group, restarts, || {
        group.namespace.config_map("redis-config", data);
        for number in 0..MEMBERS {
            wait_for("Redis has the edit", SETUP_TIMEOUT, || {
                match Redis::once(number, &["CONFIG", "GET", setting]) {
                    Ok(reply) if reply == format!("{setting} {value}") => Ok(()),
                    reply => Err(group.logs(&format!("redis-{number}: {reply:?}"))),
                }
            });
        }
        group.wait_for_phase("Complete");
    });
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn invalid_edits_stop_at_canary() {
    run_serially(
        "leader::example_redis::edits::invalid_edits_stop_at_canary",
        || {
            let mut group = Group::start_for_edits(&[]);
            // Only a start can detect that the Pod does not have this address.
            fail(&group, json!({"bind": "192.0.2.1"}), 1);
            let [replica, _] = Group::others(group.wait_stable(FAILOVER));
            group.kill(replica);
            group.replace_pod(replica);
            group.start_member(replica);

            let valid = json!({"maxmemory": "100000000"});
            complete(&group, valid, "maxmemory", "100000000", 0);
            fail(&group, json!({"maxmemory": "much"}), 0);
            let has_parser_error = |number| {
                let (_, history) = group.kubesup(number).get("/v1/history");
                history.contains("FATAL CONFIG FILE ERROR")
            };
            assert!(
                (0..MEMBERS).any(has_parser_error),
                "{:?}",
                group.logs("no check")
            );
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn added_or_removed_line_restarts_redis() {
    run_serially(
        "leader::example_redis::edits::added_or_removed_line_restarts_redis",
        || {
            let template = concat!(
                include_str!("../../../examples/redis/config/redis.conf"),
                "{{#if cfg.line}}{{cfg.line}}{{/if}}\n"
            );
            let group = Group::start_for_edits(&[("config/redis.conf", template)]);
            complete(&group, json!({"line": "databases 4"}), "databases", "4", 3);
            complete(&group, json!({}), "databases", "16", 3);
        },
    );
}
