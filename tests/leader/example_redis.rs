//! Tests `examples/redis` with real Redis servers: killing a member never loses an acknowledged, replicated write.

mod client;
mod edits;
mod group;

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use client::{Redis, Writer};
use group::{Group, MEMBERS, address};
use serde_json::json;

use crate::config::edit_safety::{BadEdit, HANG};
use crate::support::network::in_own_network_with_the_api_server;
use crate::support::{wait_for, wait_until};

/// Long enough for a Lease expiry, an election, a startup and a full synchronization on a loaded machine.
const FAILOVER: Duration = Duration::from_secs(48);

/// The number of sorts that keep a replica busy for about 500 ms.
const SORT_COUNT: usize = 70;

/// How a killed leader recovers.
#[derive(Debug, Clone, Copy)]
enum Recovery {
    /// The container restarts immediately with the data of its last snapshot.
    Restarted,
    /// The Pod returns with its data after another member has become the leader.
    Late,
    /// A new Pod with an empty volume starts immediately.
    Empty,
    /// Only Redis is killed. kubesup steps down and restarts Redis.
    Redis,
}

/// Runs the test in its own network namespace, one test at a time. The hooks of a group poll every 500 ms and can time
/// out if three groups run concurrently.
fn run_serially(test: &str, body: impl FnOnce()) {
    static SERIAL: Mutex<()> = Mutex::new(());
    // A failed test poisons the lock.
    let _guard = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    in_own_network_with_the_api_server(test, body);
}

/// Asserts that every member has all of these keys.
fn assert_all_have(group: &Group, keys: &[u64]) {
    let leader = group.leader().expect("a leader");
    for number in 0..MEMBERS {
        let mut redis = Redis::connect(number).expect("a member");
        if number != leader {
            Group::wait_caught_up(number, leader);
        }
        let missing: Vec<_> = keys
            .iter()
            .filter(|key| redis.command(&["EXISTS", &key.to_string()]).as_deref() != Ok("1"))
            .collect();
        assert!(
            missing.is_empty(),
            "redis-{number} lacks {} of {}: {missing:?}",
            missing.len(),
            keys.len()
        );
    }
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn replicated_writes_survive_killed_leaders() {
    run_serially(
        "leader::example_redis::replicated_writes_survive_killed_leaders",
        || {
            let rounds = if std::env::var_os("TEST_SOAK").is_some() {
                10
            } else {
                3
            };
            let mut group = Group::start();
            let writer = Writer::start(&group);
            writer.wait_for_more(50, FAILOVER);
            for round in 0..rounds {
                let recovery = [
                    Recovery::Restarted,
                    Recovery::Late,
                    Recovery::Empty,
                    Recovery::Redis,
                ][round % 4];
                let killed = group.wait_stable(FAILOVER);
                // Retry, because any change that the replica's kubesup observes reconnects the replica to the leader.
                let lagging = loop {
                    let lagging = Group::cut_off(killed);
                    writer.wait_for_more(50, FAILOVER);
                    if Group::is_cut_off(lagging) {
                        break lagging;
                    }
                };

                if let Recovery::Redis = recovery {
                    group.kill_redis(killed);
                } else {
                    group.kill(killed);
                    match recovery {
                        Recovery::Late => group.wait_for_new_leader(killed, FAILOVER),
                        Recovery::Empty => group.replace_pod(killed),
                        Recovery::Restarted | Recovery::Redis => {}
                    }
                    group.start_member(killed);
                }
                group.wait_for_new_leader(killed, FAILOVER);
                let new_leader = group.wait_stable(FAILOVER);
                writer.wait_for_more(50, FAILOVER);
                assert_ne!(
                    new_leader, lagging,
                    "{:?}",
                    group.logs(&format!("round {round}, redis-{killed} was killed ({recovery:?}): the lagging redis-{new_leader} became the leader"))
                );
            }
            let written = writer.stop();
            group.wait_stable(FAILOVER);
            assert_all_have(&group, &written.replicated);
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn unreplicated_writes_do_not_replace_newer_data() {
    run_serially(
        "leader::example_redis::unreplicated_writes_do_not_replace_newer_data",
        || {
            let mut group = Group::start();
            let isolated = group.wait_stable(FAILOVER);
            let [second, third] = Group::others(isolated);
            // Write more than the group will, so that this member's snapshot has the highest offset.
            for number in [second, third] {
                Group::cut_off_from_all(number);
            }
            let mut redis = Redis::connect(isolated).expect("the leader");
            for number in 0..500 {
                let key = format!("alone-{number}");
                assert_eq!(
                    redis.command(&["SET", &key, &"x".repeat(1000)]).as_deref(),
                    Ok("OK")
                );
            }
            // `SAVE` fails while a snapshot for a replica is in progress.
            let save = || match redis.command(&["SAVE"]) {
                Ok(reply) if reply == "OK" => Ok(()),
                reply => Err(reply),
            };
            wait_for("the snapshot contains all keys", FAILOVER, save);
            group.kill(isolated);
            group.wait_for_new_leader(isolated, FAILOVER);
            let writer = Writer::start(&group);
            writer.wait_for_more(50, FAILOVER);
            let written = writer.stop();

            let previous = group.leader().expect("a leader");
            let [successor] = *Group::others(previous)
                .into_iter()
                .filter(|number| *number != isolated)
                .collect::<Vec<_>>()
            else {
                panic!("three members");
            };
            group.kill(previous);
            group.start_member(isolated);

            group.wait_for_leader(successor, FAILOVER);
            group.start_member(previous);
            assert_eq!(group.wait_stable(FAILOVER), successor);
            assert_all_have(&group, &written.replicated);
            for number in 0..MEMBERS {
                let exists = Redis::once(number, &["EXISTS", "alone-0"]);
                assert_eq!(
                    exists.as_deref(),
                    Ok("0"),
                    "redis-{number} has an unreplicated key"
                );
            }
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn loading_replica_does_not_become_leader() {
    run_serially(
        "leader::example_redis::loading_replica_does_not_become_leader",
        || {
            let mut group = Group::start();
            let killed = group.wait_stable(FAILOVER);
            let [loading, next] = Group::others(killed);
            let mut leader = Redis::connect(killed).expect("the leader");
            for number in 0..1000 {
                let (key, value) = (number.to_string(), "x".repeat(100));
                assert_eq!(leader.command(&["SET", &key, &value]).as_deref(), Ok("OK"));
            }
            assert_eq!(leader.command(&["WAIT", "2", "5000"]).as_deref(), Ok("2"));
            // Slow down loading to 40 s and keep Redis responsive meanwhile. A local write forces a full
            // synchronization.
            for arguments in [
                &["CONFIG", "SET", "key-load-delay", "40000"][..],
                &[
                    "CONFIG",
                    "SET",
                    "loading-process-events-interval-bytes",
                    "1024",
                ],
                &["REPLICAOF", "NO", "ONE"],
                &["SET", "own", "1"],
                &["REPLICAOF", &address(killed), "6379"],
            ] {
                assert_eq!(
                    Redis::once(loading, arguments).as_deref(),
                    Ok("OK"),
                    "{arguments:?}"
                );
            }
            let ping = || Redis::once(loading, &["PING"]);
            let is_loading = |reply: &Result<_, String>| matches!(reply, Err(error) if error.contains("LOADING"));
            let _loading = wait_until("the replica is loading", ping, is_loading);
            wait_for(
                "the replica's health is CRITICAL",
                FAILOVER,
                || match group.health(loading) {
                    health if health == "CRITICAL" => Ok(()),
                    health => Err(health),
                },
            );

            group.kill(killed);
            group.wait_for_missing_majority(next, FAILOVER);

            assert!(is_loading(&ping()), "the replica must still be loading");
            assert_eq!(
                Redis::once(loading, &["CONFIG", "SET", "key-load-delay", "0"]).as_deref(),
                Ok("OK")
            );
            group.wait_for_leader(next, FAILOVER);
            group.start_member(killed);
            assert_eq!(group.wait_stable(FAILOVER), next);
            let keys: Vec<_> = (0..1000).collect();
            assert_all_have(&group, &keys);
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn empty_member_that_starts_first_does_not_replace_data() {
    run_serially(
        "leader::example_redis::empty_member_that_starts_first_does_not_replace_data",
        || {
            let mut group = Group::start();
            let empty = group.wait_stable(FAILOVER);
            let writer = Writer::start(&group);
            writer.wait_for_more(50, FAILOVER);
            let written = writer.stop();
            for number in Group::others(empty).into_iter().chain([empty]) {
                group.mark_terminating(number);
                assert_eq!(group.stop(number, || ()), 0);
            }
            group.replace_pod(empty);
            group.start_member(empty);
            group.wait_for_missing_majority(empty, FAILOVER);
            for number in Group::others(empty) {
                group.start_member(number);
            }
            assert_ne!(group.wait_stable(FAILOVER), empty);
            assert_all_have(&group, &written.replicated);
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn graceful_stop_keeps_writes_and_edit_avoids_restart() {
    run_serially(
        "leader::example_redis::graceful_stop_keeps_writes_and_edit_avoids_restart",
        || {
            let mut group = Group::start();
            let leader = group.wait_stable(FAILOVER);
            let pids: Vec<_> = (0..MEMBERS).map(|number| group.pid(number)).collect();
            group
                .namespace
                .config_map("redis-config", json!({"maxmemory": "256mb"}));
            for number in 0..MEMBERS {
                let _changed = wait_until(
                    "the new maxmemory",
                    || Redis::once(number, &["CONFIG", "GET", "maxmemory"]),
                    |reply| *reply == Ok("maxmemory 268435456".to_owned()),
                );
            }

            let writer = Writer::start(&group);
            writer.wait_for_more(50, FAILOVER);
            // Kill one replica and slow down the other, so that the last acknowledged write queues behind expensive
            // commands.
            let [gone, successor] = Group::others(leader);
            group.kill(gone);
            let slow = group.pause(successor);
            let mut redis = Redis::connect(leader).expect("the leader");
            let numbers: Vec<_> = (0..20_000)
                .map(|number| (number * 7919 % 20_000).to_string())
                .collect();
            let list = ["RPUSH", "list"]
                .into_iter()
                .chain(numbers.iter().map(String::as_str));
            redis.command(&list.collect::<Vec<_>>()).expect("a list");
            for _ in 0..SORT_COUNT {
                redis
                    .command(&["SORT", "list", "STORE", "sorted"])
                    .expect("sorted");
            }
            let newest = 1_000_000;
            assert_eq!(
                redis
                    .command(&["SET", &newest.to_string(), "last"])
                    .as_deref(),
                Ok("OK")
            );
            let no_more_writes = || {
                wait_until(
                    "the leader stops accepting writes",
                    || Redis::accepts_writes(leader),
                    |writes| !writes,
                );
                slow.resume();
            };
            group.mark_terminating(leader);
            assert_eq!(group.stop(leader, no_more_writes), 0, "graceful shutdown");
            // A promotion needs a majority. This member does not have the last writes.
            group.start_member(gone);
            group.wait_for_new_leader(leader, FAILOVER);
            group.start_member(leader);
            writer.wait_for_more(50, FAILOVER);
            let new_leader = group.wait_stable(FAILOVER);

            let written = writer.stop();
            assert_all_have(&group, &written.acknowledged);
            assert_all_have(&group, &[newest]);
            assert_eq!(new_leader, successor);
            let pid = pids[usize::from(new_leader)];
            assert_eq!(
                group.pid(new_leader),
                pid,
                "promoted, reconfigured, never restarted"
            );
            assert_eq!(
                wait_for("maxmemory", FAILOVER, || Redis::once(
                    leader,
                    &["CONFIG", "GET", "maxmemory"]
                )),
                "maxmemory 268435456",
                "{} must load the value from its configuration file",
                address(leader)
            );
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
#[expect(
    clippy::disallowed_methods,
    reason = "the failover is measured in real time"
)]
fn pending_edit_does_not_delay_failover() {
    run_serially(
        "leader::example_redis::pending_edit_does_not_delay_failover",
        || {
            let mut group =
                Group::start_with_short_lease(&[("hooks/check", &format!("#!/bin/sh\n{HANG}"))]);
            let mut fail_over = |edit: Option<BadEdit>| {
                let killed = group.wait_stable(FAILOVER);
                if let Some(edit) = edit {
                    let mut data = edit.data();
                    // The hook runs only if a rendered file changes.
                    data["maxmemory"] = json!("128mb");
                    group.namespace.config_map("redis-config", data);
                    (0..MEMBERS).for_each(|number| edit.wait_pending(group.kubesup(number)));
                }
                group.kill(killed);
                let began = Instant::now();
                group.wait_for_new_leader(killed, FAILOVER);
                let leader = group.leader().expect("a leader");
                for replica in Group::others(leader) {
                    if replica != killed {
                        Group::wait_caught_up(replica, leader);
                    }
                }
                let took = began.elapsed();
                let valid = json!({"maxmemory": "64mb"});
                group.namespace.config_map("redis-config", valid);
                group.start_member(killed);
                took
            };
            let normal = fail_over(None);
            for edit in BadEdit::ALL {
                let took = fail_over(Some(edit));
                assert!(
                    took.div_duration_f64(normal) < 1.5,
                    "{edit:?}: {took:?}, but {normal:?} without an edit"
                );
            }
        },
    );
}
