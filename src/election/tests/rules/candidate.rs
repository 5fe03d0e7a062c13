//! Tests for when a follower waits and when it acquires the Lease.

use super::*;

#[test]
fn acquires_released_lease_within_rank_delay() {
    let mut test = Test::with_step(ms(150));
    test.listed(released(3));
    test.advance_to(test.now + ms(150));
    let write = test.take_write();
    assert_eq!(write.record.holder, ME);
    assert_eq!(
        (write.record.term, write.record.version.as_str()),
        (4, "10")
    );
    assert_eq!(
        test.election.directive(),
        Directive::Follow,
        "not the leader until the write succeeds"
    );
    test.ok(&write, "11");
    let Directive::Lead {
        term,
        acquire_version,
        until,
    } = test.election.directive()
    else {
        panic!("{:?}", test.election.directive());
    };
    assert_eq!((term, acquire_version.as_str()), (4, "11"));
    assert!(
        until <= 1010 * S + ms(150),
        "the deadline is 10 s after the write was sent: {until:?}"
    );
    assert_eq!(test.election.progress(test.moment()), Progress::Finished);
}

#[test]
fn follower_does_not_write_while_holder_renews() {
    let mut test = Test::new();
    test.listed(held("a", 3, "10"));
    for renewal in 1..100 {
        test.advance_to(test.now + 5 * S);
        test.changed(Record {
            renewed: 1 + renewal,
            ..held("a", 3, &format!("{}", 10 + renewal))
        });
    }
    assert_eq!(test.writes, []);
    assert_eq!(test.election.holder(), Some(("a", 3)));
    assert_eq!(test.election.progress(test.moment()), Progress::Finished);
}

#[test]
fn acquires_after_lease_expires() {
    let mut test = Test::new();
    test.listed(held("a", 3, "10"));
    test.advance_to_just_before(test.now + 15 * S);
    assert_eq!(test.writes, []);
    test.advance_to(test.now + ms(1));
    assert_eq!(test.take_write().record.term, 4);
    assert_eq!(test.election.progress(test.moment()), Progress::InProgress);
    test.feed(Input::WatchFailing(true));
    assert_eq!(test.election.progress(test.moment()), Progress::NoQuorum);
    assert_eq!(
        test.election.holder(),
        Some(("a", 3)),
        "the last holder is reported until a successor is known"
    );
}

#[test]
fn cleared_or_missing_lease_must_expire() {
    let mut test = Test::new();
    test.listed(Record {
        version: "5".into(),
        ..Record::default()
    });
    test.advance_to_just_before(test.now + 15 * S);
    assert_eq!(test.writes, []);
    test.feed(Input::Observed(Lease::Absent, ObservedBy::Changed));
    test.advance_to_just_before(test.now + 15 * S);
    assert_eq!(test.writes, []);
    test.advance_to(test.now + ms(1));
    let write = test.take_write();
    assert_eq!((write.record.term, write.record.version.as_str()), (1, ""));
}

#[test]
fn ineligible_candidate_does_not_acquire() {
    let ineligible: [fn(&mut Candidate); 3] = [
        |candidate| candidate.rendered = false,
        |candidate| candidate.down = true,
        |candidate| candidate.leaving = Some(Leaving::Stopping),
    ];
    for change in ineligible {
        let mut test = Test::new();
        test.candidate(change);
        test.listed(released(3));
        test.advance_to(test.now + 60 * S);
        assert_eq!(test.writes, []);
    }
}

#[test]
fn unhealthy_member_without_data_waits_one_lease_duration() {
    let mut test = Test::new();
    test.candidate(|candidate| candidate.health = crate::tests::UNHEALTHY);
    test.listed(released(3));
    test.advance_to(test.now + 14 * S);
    assert_eq!(test.writes, []);
    test.advance_to(test.now + 3 * S);
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
}

#[test]
fn restart_releases_previous_lease_then_acquires() {
    let mut test = Test::new();
    test.listed(held("db-0/db/u-0/before", 3, "10"));
    let write = test.take_write();
    assert_eq!(write.purpose, Purpose::Release);
    assert_eq!(
        (write.record.holder.as_str(), write.record.released),
        ("", Some(3))
    );
    assert_eq!(test.election.directive(), Directive::Follow);
    test.ok(&write, "11");
    let write = test.take_write();
    assert_eq!((write.purpose, write.record.term), (Purpose::Acquire, 4));
}

#[test]
fn late_acquisition_does_not_start_leadership() {
    let mut test = Test::new();
    test.listed(released(3));
    let write = test.take_write();
    test.feed(Input::Written(write.id, WriteOutcome::Unknown));
    test.now += 11 * S;
    test.writes.clear();
    test.changed(Record {
        version: "11".into(),
        ..write.record
    });
    assert_eq!(test.election.directive(), Directive::Follow);
}

#[test]
fn expired_deadline_fires_immediately_and_once() {
    let mut test = Test::with_step(ms(150));
    test.listed(released(3));
    assert_eq!(test.writes, [], "the candidate waits for its delay");
    // The deadline expires before the caller starts to sleep.
    test.now += S;
    let due = test.election.next_deadline();
    assert!(due.is_some_and(|at| at <= test.now), "{due:?}");
    test.feed(Input::Tick);
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
    assert_eq!(test.election.next_deadline(), None, "no busy loop");
}
