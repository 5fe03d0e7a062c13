//! Tests that a follower runs the `check` hook with the leader's files.

use kubesup_render::package::Source;
use kubesup_settings::{Hook, Key};
use serde_json::json;

use super::S;
use crate::LeaseRequest;
use crate::test_support::simulator::{Simulator, held, package, released};

const APP: &str = "config/app.conf";
const LEADER_ONLY: &str = "{{#if svc.me.leader}}{{cfg.greeting}}{{/if}}";
const REJECTION: &str = "with the leader's files, the check hook exited with status 1: a typo";
/// A link defers a failed first check.
const LINK: (Key, &str) = (Key::Link, "config/app.conf=/etc/app.conf");

/// Runs for some seconds, with a hook that rejects the text `typo`.
fn run(simulator: &mut Simulator, seconds: u32) {
    for _ in 0..seconds {
        while let Some(check) = simulator.checks.pop() {
            if check.config.staged[0].files[APP].contains("typo") {
                simulator.end_check(1, &["a typo"]);
            } else {
                simulator.end_check(0, &[]);
            }
        }
        simulator.advance(S);
    }
}

fn member(template: &str, greeting: &str, given: &[(Key, &str)]) -> Simulator {
    let source = |text: &str| Source {
        origin: "a test".into(),
        text: text.into(),
    };
    let mut package = package();
    package.hooks.insert(Hook::Check, source("#!/bin/sh\n"));
    package.config.insert("app.conf".into(), source(template));
    let group = [(Key::Topology, "leader"), (Key::Service, "db")];
    let mut simulator = Simulator::of(package, &[&group, given].concat());
    simulator.see_pod(json!({}));
    simulator.see_config(greeting);
    simulator
}

fn follower(template: &str, greeting: &str, given: &[(Key, &str)]) -> Simulator {
    let mut simulator = member(template, greeting, given);
    simulator.see_lease(held("db-1/main/other/0", 3));
    run(&mut simulator, 4);
    simulator
}

#[test]
fn new_follower_with_invalid_leader_files_neither_starts_nor_leads() {
    for given in [&[][..], &[LINK]] {
        let mut simulator = follower(LEADER_ONLY, "typo", given);
        assert_eq!(simulator.service.snapshot().config_errors, [REJECTION]);
        simulator.see_lease(released(3));
        run(&mut simulator, 120);
        assert_eq!(simulator.started, []);
        let is_write = |it: &LeaseRequest| matches!(it, LeaseRequest::Write { .. });
        assert!(!simulator.lease.iter().any(is_write), "{given:?}");

        simulator.see_config("fixed");
        run(&mut simulator, 5);
        assert_eq!(simulator.disk[APP], "fixed");
        assert_eq!(simulator.started.first(), Some(&Hook::Run));
    }
}

#[test]
fn follower_rejects_edit_that_changes_only_leader_files() {
    let mut simulator = follower(LEADER_ONLY, "good", &[]);
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.disk[APP], "");
    simulator.see_config("typo");
    run(&mut simulator, 3);
    assert_eq!(simulator.service.snapshot().config_errors, [REJECTION]);
    simulator.see_lease(released(3));
    run(&mut simulator, 3);
    assert_eq!(simulator.disk[APP], "good");
}

#[test]
fn follower_also_checks_own_files() {
    let template = "{{#unless svc.me.leader}}{{cfg.greeting}}{{/unless}}";
    let simulator = follower(template, "typo", &[]);
    assert_eq!(
        simulator.service.snapshot().config_errors,
        ["the check hook exited with status 1: a typo"]
    );
    assert_eq!(simulator.started, []);
}

#[test]
fn deferred_check_that_passes_without_leader_lets_member_lead() {
    let mut simulator = member(LEADER_ONLY, "typo", &[LINK]);
    simulator.see_lease(released(3));
    run(&mut simulator, 4);
    assert_eq!(simulator.service.snapshot().first_check_errors, [REJECTION]);
    simulator.acks_lease_writes = false;
    run(&mut simulator, 20);
    simulator.acks_lease_writes = true;
    simulator.edit_lease(released(4));
    // The cause was temporary, such as a host name that did not resolve.
    for _ in 0..70 {
        while simulator.checks.pop().is_some() {
            simulator.end_check(0, &[]);
        }
        simulator.advance(S);
    }
    assert_eq!(simulator.started.first(), Some(&Hook::Run));
    assert_eq!(simulator.service.snapshot().first_check_errors, [""; 0]);
}
