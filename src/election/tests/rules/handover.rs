//! Tests for stepping down and transferring leadership.

use super::*;

#[test]
fn stopping_leader_releases_after_demotion() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    assert_eq!(
        renewal.purpose,
        Purpose::Renew,
        "the Lease is renewed until the program is demoted"
    );
    test.ok(&renewal, "12");
    test.demoted(4);
    let write = test.take_write();
    assert_eq!(
        (write.purpose, write.record.released),
        (Purpose::Release, Some(4))
    );
    assert!(test.election.is_involved());
    test.ok(&write, "13");
    assert!(!test.election.is_involved());
    test.advance_to(test.now + 60 * S);
    assert_eq!(
        test.writes,
        [],
        "a stopping member does not reacquire the Lease"
    );
}

#[test]
fn shutdown_has_no_demotion_timeout_while_renewing() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    for second in (5..60).step_by(5) {
        test.advance_to(1000 * S + S * second);
        let renewal = test.take_write();
        test.ok(&renewal, &format!("{}", 20 + second));
        assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    }
    test.advance_to(test.now + 13 * S);
    assert_eq!(
        test.election.directive(),
        Directive::Kill { term: 4 },
        "the timeout applies after the Lease is lost"
    );
}

#[test]
fn planned_stop_suspends_demotion_timeout() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.restarting = Some(4));
    test.candidate(|candidate| candidate.is_stopping = true);
    for second in (5..60).step_by(5) {
        test.advance_to(1000 * S + S * second);
        let renewal = test.take_write();
        test.ok(&renewal, &format!("{}", 20 + second));
    }
    test.candidate(|candidate| candidate.is_stopping = false);
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.advance_to(test.now + 3 * S);
    assert_eq!(test.election.directive(), Directive::Kill { term: 4 });
}

#[test]
fn demotion_timeout_limits_reload_and_unhealthy_stop() {
    for (is_stopping, health) in [
        (false, crate::ProgramHealth::Passing),
        (true, crate::tests::UNHEALTHY),
    ] {
        let mut test = Test::leading();
        test.candidate(|candidate| (candidate.restarting, candidate.health) = (Some(4), health));
        test.candidate(|candidate| candidate.is_stopping = is_stopping);
        test.advance_to(1003 * S);
        assert_eq!(test.election.directive(), Directive::Kill { term: 4 });
    }
}

#[test]
fn replaced_pod_demotes_without_writing() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Gone));
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.demoted(4);
    test.advance_to(test.now + 60 * S);
    assert_eq!(test.writes, []);
}

#[test]
fn steps_down_on_failure_or_bad_health() {
    let mut test = Test::leading();
    test.candidate(|candidate| (candidate.failures, candidate.down) = (1, true));
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });

    for (is_starting, timeout) in [(false, 15), (true, 90)] {
        let mut test = Test::leading();
        test.candidate(|candidate| {
            candidate.health = crate::ProgramHealth::Failing {
                is_starting,
                is_at_threshold: true,
            }
        });
        for second in (5..timeout).step_by(5) {
            test.advance_to(1000 * S + S * second);
            let renewal = test.take_write();
            test.ok(&renewal, &format!("{}", 20 + second));
        }
        test.advance_to_just_before((1000 + timeout) * S);
        assert!(test.election.is_leader());
        test.advance_to((1000 + timeout) * S);
        assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
        test.advance_to((1003 + timeout) * S);
        assert_eq!(
            test.election.directive(),
            Directive::Kill { term: 4 },
            "the demotion timeout applies to an unhealthy leader"
        );
    }
}

#[test]
fn transfer_steps_down_and_delays_reacquisition() {
    let mut test = Test::leading();
    let held = test.held.clone();
    let holding = Record {
        version: "12".into(),
        transfer: Some(Transfer {
            term: 4,
            to: "db-2".into(),
        }),
        ..held
    };
    test.changed(holding.clone());
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.demoted(4);
    let release = test.take_write();
    assert_eq!(release.record.transfer, holding.transfer);
    test.ok(&release, "13");
    test.advance_to(test.now + 14 * S);
    assert_eq!(test.writes, []);
    test.advance_to(test.now + 4 * S);
    assert_eq!(
        test.take_write().purpose,
        Purpose::Acquire,
        "no other member acquired the Lease"
    );
}

#[test]
fn ignores_transfer_for_another_term() {
    let mut test = Test::leading();
    test.changed(Record {
        transfer: Some(Transfer {
            term: 3,
            to: String::new(),
        }),
        ..held(ME, 4, "12")
    });
    assert!(test.election.is_leader());
}

#[test]
fn transfer_target_acquires_first() {
    let requested = |to: &str| Record {
        transfer: Some(Transfer {
            term: 3,
            to: to.into(),
        }),
        ..released(3)
    };
    let mut test = Test::new();
    test.listed(requested("db-0"));
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
    let mut test = Test::new();
    test.listed(requested("db-1"));
    test.advance_to_just_before(test.now + 2 * S);
    assert_eq!(test.writes, []);
    test.advance_to(test.now + ms(1));
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
}

#[test]
fn second_transfer_waits_one_lease_duration() {
    let requested = |term| {
        Some(Transfer {
            term,
            to: "db-2".into(),
        })
    };
    let mut test = Test::new();
    test.listed(Record {
        transfer: Some(Transfer {
            term: 3,
            to: "db-0".into(),
        }),
        ..released(3)
    });
    let write = test.take_write();
    test.ok(&write, "11");
    let held = Record {
        version: "11".into(),
        ..write.record
    };
    test.changed(held.clone());
    test.changed(Record {
        version: "12".into(),
        transfer: requested(4),
        ..held
    });
    assert!(
        test.election.is_leader(),
        "at most one transfer in each lease duration"
    );
    for second in [5, 10] {
        test.advance_to(1000 * S + S * second);
        let renewal = test.take_write();
        test.ok(&renewal, &format!("{}", 20 + second));
    }
    test.advance_to_just_before(1015 * S);
    assert!(test.election.is_leader());
    test.advance_to(1015 * S);
    assert_eq!(
        test.election.directive(),
        Directive::Demote { term: 4 },
        "the request was still pending"
    );
}

#[test]
fn shutdown_does_not_wait_for_forbidden_release() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    test.demoted(4);
    let release = test.take_write();
    assert!(test.election.is_involved());
    test.feed(Input::Written(release.id, WriteOutcome::Forbidden));
    assert!(!test.election.is_involved());
}

#[test]
fn stuck_promotion_steps_down_after_30s() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.stuck = Some(3));
    test.candidate(|candidate| candidate.stuck = Some(4));
    let renewing = |test: &mut Test, seconds: std::ops::Range<u32>| {
        for second in seconds.step_by(5) {
            test.advance_to(1000 * S + S * second);
            let renewal = test.take_write();
            test.ok(&renewal, &format!("{}", 20 + second));
        }
    };
    renewing(&mut test, 5..25);
    // Brief progress restarts the timeout.
    test.candidate(|candidate| candidate.stuck = None);
    test.candidate(|candidate| candidate.stuck = Some(4));
    let since = test.now;
    renewing(&mut test, 25..50);
    test.advance_to_just_before(since + 30 * S);
    assert!(test.election.is_leader());
    test.advance_to(since + 30 * S);
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    let renewal = test.take_write();
    test.ok(&renewal, "80");
    test.candidate(|candidate| (candidate.stuck, candidate.demoted) = (None, 4));
    let release = test.take_write();
    assert_eq!(release.purpose, Purpose::Release);
    test.ok(&release, "90");
    let stepped_down_at = test.now;
    test.advance_to_just_before(stepped_down_at + 15 * S);
    assert_eq!(test.writes, []);
    test.advance_to(stepped_down_at + 16 * S);
    assert_eq!(
        test.take_write().purpose,
        Purpose::Acquire,
        "no other member acquired the Lease"
    );
}
