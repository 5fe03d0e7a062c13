//! Tests for stepping down and transferring leadership.

use super::*;

#[test]
fn who_leaves_hands_over_when_the_program_is_demoted() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    assert_eq!(test.election.order(), Order::Demote { term: 4 });
    test.to(1005 * S);
    let renewal = test.written();
    assert_eq!(
        renewal.purpose,
        Purpose::Renew,
        "held until the program is without it"
    );
    test.ok(&renewal, "12");
    test.demoted(4);
    let write = test.written();
    assert_eq!(
        (write.purpose, write.record.released),
        (Purpose::Release, Some(4))
    );
    assert!(test.election.is_involved());
    test.ok(&write, "13");
    assert!(!test.election.is_involved());
    test.to(test.now + 60 * S);
    assert_eq!(test.writes, [], "it does not stand again");
}

#[test]
fn a_program_that_stops_has_the_time_of_the_stop_while_the_lease_is_held() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    for second in (5..60).step_by(5) {
        test.to(1000 * S + S * second);
        let renewal = test.written();
        test.ok(&renewal, &format!("{}", 20 + second));
        assert_eq!(test.election.order(), Order::Demote { term: 4 });
    }
    test.to(test.now + 13 * S);
    assert_eq!(
        test.election.order(),
        Order::Kill { term: 4 },
        "not when it is lost"
    );
}

#[test]
fn another_pod_under_the_own_name_ends_the_lead_and_nothing_is_written() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Gone));
    assert_eq!(test.election.order(), Order::Demote { term: 4 });
    test.demoted(4);
    test.to(test.now + 60 * S);
    assert_eq!(test.writes, []);
}

#[test]
fn an_unexpected_end_of_the_program_and_half_a_minute_of_critical_health_give_the_lead_up() {
    let mut test = Test::leading();
    test.candidate(|candidate| (candidate.failures, candidate.down) = (1, true));
    assert_eq!(test.election.order(), Order::Demote { term: 4 });

    let mut test = Test::leading();
    test.candidate(|candidate| candidate.critical = true);
    for second in (5..30).step_by(5) {
        test.to(1000 * S + S * second);
        let renewal = test.written();
        test.ok(&renewal, &format!("{}", 20 + second));
    }
    test.until_just_before(1030 * S);
    assert!(test.election.leads());
    test.to(1030 * S);
    assert_eq!(test.election.order(), Order::Demote { term: 4 });
    test.to(1033 * S);
    assert_eq!(test.election.order(), Order::Kill { term: 4 }, "it is sick");
}

#[test]
fn a_transfer_gives_the_lead_up_and_lets_others_go_first() {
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
    assert_eq!(test.election.order(), Order::Demote { term: 4 });
    test.demoted(4);
    let release = test.written();
    assert_eq!(release.record.transfer, holding.transfer);
    test.ok(&release, "13");
    test.to(test.now + 14 * S);
    assert_eq!(test.writes, []);
    test.to(test.now + 4 * S);
    assert_eq!(test.written().purpose, Purpose::Acquire, "nobody else did");
}

#[test]
fn a_transfer_of_another_term_is_over() {
    let mut test = Test::leading();
    test.changed(Record {
        transfer: Some(Transfer {
            term: 3,
            to: String::new(),
        }),
        ..held(ME, 4, "12")
    });
    assert!(test.election.leads());
}

#[test]
fn the_pod_that_a_transfer_names_comes_first() {
    let asked = |to: &str| Record {
        transfer: Some(Transfer {
            term: 3,
            to: to.into(),
        }),
        ..released(3)
    };
    let mut test = Test::new(OnLost::Demote);
    test.see(asked("db-0"));
    assert_eq!(test.written().purpose, Purpose::Acquire);
    let mut test = Test::new(OnLost::Demote);
    test.see(asked("db-1"));
    test.until_just_before(test.now + 2 * S);
    assert_eq!(test.writes, []);
    test.to(test.now + ms(1));
    assert_eq!(test.written().purpose, Purpose::Acquire);
}

#[test]
fn a_lead_that_came_by_a_transfer_is_not_transferred_again_within_a_lease() {
    let asked = |term| {
        Some(Transfer {
            term,
            to: "db-2".into(),
        })
    };
    let mut test = Test::new(OnLost::Demote);
    test.see(Record {
        transfer: Some(Transfer {
            term: 3,
            to: "db-0".into(),
        }),
        ..released(3)
    });
    let write = test.written();
    test.ok(&write, "11");
    let held = Record {
        version: "11".into(),
        ..write.record
    };
    test.changed(held.clone());
    test.changed(Record {
        version: "12".into(),
        transfer: asked(4),
        ..held
    });
    assert!(test.election.leads(), "at most one transfer a lease");
    for second in [5, 10] {
        test.to(1000 * S + S * second);
        let renewal = test.written();
        test.ok(&renewal, &format!("{}", 20 + second));
    }
    test.until_just_before(1015 * S);
    assert!(test.election.leads());
    test.to(1015 * S);
    assert_eq!(
        test.election.order(),
        Order::Demote { term: 4 },
        "it was asked for all the time"
    );
}

#[test]
fn who_leaves_does_not_wait_for_a_release_that_was_refused() {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.leaving = Some(Leaving::Stopping));
    test.demoted(4);
    let release = test.written();
    assert!(test.election.is_involved());
    test.feed(Input::Written(release.id, WriteOutcome::Refused));
    assert!(!test.election.is_involved());
}

#[test]
fn a_lead_that_the_program_does_not_get_on_with_is_given_up_after_half_a_minute_and_others_go_first()
 {
    let mut test = Test::leading();
    test.candidate(|candidate| candidate.stuck = Some(3));
    test.candidate(|candidate| candidate.stuck = Some(4));
    let renewing = |test: &mut Test, seconds: std::ops::Range<u32>| {
        for second in seconds.step_by(5) {
            test.to(1000 * S + S * second);
            let renewal = test.written();
            test.ok(&renewal, &format!("{}", 20 + second));
        }
    };
    renewing(&mut test, 5..25);
    // Brief progress restarts the timeout.
    test.candidate(|candidate| candidate.stuck = None);
    test.candidate(|candidate| candidate.stuck = Some(4));
    let since = test.now;
    renewing(&mut test, 25..50);
    test.until_just_before(since + 30 * S);
    assert!(test.election.leads());
    test.to(since + 30 * S);
    assert_eq!(test.election.order(), Order::Demote { term: 4 });
    let renewal = test.written();
    test.ok(&renewal, "80");
    test.candidate(|candidate| (candidate.stuck, candidate.demoted) = (None, 4));
    let release = test.written();
    assert_eq!(release.purpose, Purpose::Release);
    test.ok(&release, "90");
    let given_up = test.now;
    test.until_just_before(given_up + 15 * S);
    assert_eq!(test.writes, []);
    test.to(given_up + 16 * S);
    assert_eq!(test.written().purpose, Purpose::Acquire, "nobody else did");
}
