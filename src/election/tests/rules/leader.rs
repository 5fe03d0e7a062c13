//! Tests for renewing the Lease and losing leadership.

use super::*;

#[test]
fn renews_every_5s_and_retries_after_2s() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let first = test.take_write();
    assert_eq!((first.purpose, test.now), (Purpose::Renew, 1005 * S));
    test.feed(Input::Written(first.id, WriteOutcome::Unknown));
    test.advance_to_just_before(1007 * S);
    assert_eq!(test.writes, []);
    test.advance_to(1007 * S);
    let second = test.take_write();
    assert!(second.record.renewed > first.record.renewed);
    test.now = 1008 * S;
    test.ok(&second, "13");
    assert!(
        matches!(test.election.directive(), Directive::Lead { until, .. } if until == 1017 * S)
    );
}

#[test]
fn watch_confirms_renewal_without_response() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let write = test.take_write();
    test.now = 1007 * S;
    test.feed(Input::Written(write.id, WriteOutcome::Unknown));
    test.changed(Record {
        version: "12".into(),
        ..write.record
    });
    assert!(
        matches!(test.election.directive(), Directive::Lead { until, .. } if until == 1015 * S)
    );
}

#[test]
fn demotes_at_deadline_and_kills_3s_later() {
    let mut test = Test::leading();
    test.advance_to_just_before(1010 * S);
    assert!(test.election.is_leader());
    test.advance_to(1010 * S);
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    assert_eq!(test.election.holder(), None);
    test.advance_to_just_before(1013 * S);
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.advance_to(1013 * S);
    assert_eq!(test.election.directive(), Directive::Kill { term: 4 });
    test.writes.clear();
    test.feed(Input::Written(99, WriteOutcome::Unknown));
    test.demoted(4);
    assert_eq!(test.election.directive(), Directive::Follow);
}

#[test]
fn paused_leader_demotes_without_extra_time() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let write = test.take_write();
    test.now = 1012 * S;
    // The response to the renewal arrived during the pause.
    test.ok(&write, "12");
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.advance_to(1013 * S);
    assert_eq!(test.election.directive(), Directive::Kill { term: 4 });
}

#[test]
fn new_holder_ends_leadership_immediately() {
    let mut test = Test::leading();
    test.changed(held("db-1/db/u-1/x", 5, "12"));
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.demoted(4);
    assert_eq!(test.writes, [], "another member's Lease is not released");
    assert_eq!(test.election.holder(), Some(("db-1/db/u-1/x", 5)));
}

#[test]
fn reacquires_cleared_or_deleted_lease_in_new_term() {
    let emptied = Record {
        holder: String::new(),
        ..held("", 4, "12")
    };
    for lease in [Lease::Present(emptied), Lease::Absent] {
        let mut test = Test::leading();
        test.feed(Input::Observed(lease, ObservedBy::Changed));
        let write = test.take_write();
        assert_eq!((write.purpose, write.record.term), (Purpose::Acquire, 5));
        assert!(matches!(
            test.election.directive(),
            Directive::Lead { term: 4, .. }
        ));
        test.ok(&write, "13");
        assert!(matches!(
            test.election.directive(),
            Directive::Lead { term: 5, .. }
        ));
    }
}

#[test]
fn ignores_watch_events_older_than_own_write() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    test.ok(&renewal, "13");
    test.changed(Record {
        version: "12".into(),
        ..released(3)
    });
    assert!(
        test.election.is_leader(),
        "an event from before the renewal"
    );
    test.changed(Record {
        version: "13".into(),
        ..renewal.record
    });
    test.changed(held("b", 5, "14"));
    assert!(
        !test.election.is_leader(),
        "an event from after the renewal"
    );
}

#[test]
fn conflict_waits_for_watch_event() {
    let mut test = Test::new();
    test.listed(released(3));
    let write = test.take_write();
    test.feed(Input::Written(write.id, WriteOutcome::Conflict));
    test.advance_to_just_before(test.now + 2 * S);
    assert_eq!((test.writes.len(), test.reads.len()), (0, 0));
    test.changed(held("b", 4, "11"));
    test.advance_to(test.now + S);
    assert!(test.reads.is_empty(), "the watch works");
    test.advance_to(test.now + 13 * S);
    assert_eq!(test.writes, []);
}

#[test]
fn reads_lease_if_watch_is_silent_after_conflict() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    test.feed(Input::Written(renewal.id, WriteOutcome::Conflict));
    test.advance_to(1007 * S);
    assert_eq!(
        (test.writes.as_slice(), test.reads.as_slice()),
        (&[][..], &[1][..])
    );
    // The read fails and is retried.
    test.feed(Input::Read(1, None));
    test.advance_to(1009 * S);
    assert_eq!(test.reads, [1, 2]);
    // etcd was restored, so the version is lower.
    let older = held(ME, 4, "5");
    test.feed(Input::Read(2, Some(Lease::Present(older))));
    let renewal = test.take_write();
    assert_eq!(renewal.record.version, "5");
    test.ok(&renewal, "6");
    assert!(
        matches!(test.election.directive(), Directive::Lead { until, .. } if until == 1019 * S)
    );
}

#[test]
fn lagging_watch_after_read_keeps_leadership() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    test.feed(Input::Written(renewal.id, WriteOutcome::Conflict));
    test.advance_to(1007 * S);
    test.feed(Input::Read(1, Some(Lease::Present(held(ME, 4, "15")))));
    test.changed(released(3));
    assert!(test.election.is_leader());
    test.changed(held(ME, 4, "15"));
    test.changed(held("b", 5, "16"));
    assert!(!test.election.is_leader(), "an event from after the read");
}

#[test]
fn watch_event_supersedes_read_in_flight() {
    let mut test = Test::new();
    test.listed(released(3));
    let write = test.take_write();
    test.feed(Input::Written(write.id, WriteOutcome::Conflict));
    test.advance_to(test.now + 2 * S);
    test.changed(held("b", 4, "11"));
    test.feed(Input::Read(1, Some(Lease::Present(released(3)))));
    test.advance_to(test.now + 10 * S);
    assert_eq!(test.writes, []);
    assert_eq!(test.election.holder(), Some(("b", 4)));
}

#[test]
fn create_conflict_triggers_read() {
    let mut test = Test::new();
    test.feed(Input::Observed(Lease::Absent, ObservedBy::Listed));
    test.advance_to(test.now + 15 * S);
    let write = test.take_write();
    test.feed(Input::Written(write.id, WriteOutcome::Conflict));
    test.advance_to(test.now + 2 * S);
    test.feed(Input::Read(1, Some(Lease::Present(released(7)))));
    assert_eq!(test.take_write().record.term, 8);
}

/// Returns a new leader whose watch has not delivered the acquiring write yet.
fn just_acquired() -> (Test, Record) {
    let mut test = Test::new();
    test.listed(released(3));
    let write = test.take_write();
    test.ok(&write, "11");
    let own = Record {
        version: "11".into(),
        ..write.record
    };
    (test, own)
}

#[test]
fn stale_list_after_acquisition_keeps_leadership() {
    let (mut test, own) = just_acquired();
    test.listed(released(3));
    assert!(test.election.is_leader());
    assert_eq!(test.reads, [1], "the Lease is read immediately");
    test.feed(Input::Read(1, Some(Lease::Present(own.clone()))));
    assert!(test.election.is_leader());
    // The watch resumes from the stale list.
    test.changed(Record {
        bids: "4 7@db-1/db/u-1/x".parse().expect("infallible"),
        ..released(3)
    });
    assert!(
        test.election.is_leader(),
        "an event from before the acquisition"
    );
    test.changed(own);
    test.changed(held("b", 5, "12"));
    assert!(
        !test.election.is_leader(),
        "an event from after the acquisition"
    );
}

#[test]
fn newer_list_ends_leadership_after_read() {
    let (mut test, _) = just_acquired();
    let another = held("db-1/db/u-1/x", 5, "12");
    test.listed(another.clone());
    test.feed(Input::Read(1, Some(Lease::Present(another))));
    assert_eq!(test.election.directive(), Directive::Demote { term: 4 });
    test.demoted(4);
    // The watch resumes from the list.
    test.changed(held("db-2/db/u-2/x", 6, "13"));
    assert_eq!(test.election.holder(), Some(("db-2/db/u-2/x", 6)));
}

#[test]
fn successful_renewal_supersedes_stale_list() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    test.ok(&renewal, "12");
    test.advance_to(1010 * S);
    let second = test.take_write();
    test.listed(released(3));
    test.ok(&second, "13");
    assert!(test.election.is_leader());
    test.feed(Input::Read(1, Some(Lease::Present(held(ME, 4, "12")))));
    test.advance_to(1015 * S);
    assert_eq!(
        test.take_write().record.version,
        "13",
        "the read predates the renewal"
    );
}

#[test]
fn releases_renewal_confirmed_after_outage() {
    let mut test = Test::leading();
    test.advance_to(1005 * S);
    let renewal = test.take_write();
    test.feed(Input::Written(renewal.id, WriteOutcome::Unknown));
    for second in 1006..1040 {
        test.advance_to(second * S);
        for write in std::mem::take(&mut test.writes) {
            test.feed(Input::Written(write.id, WriteOutcome::Unknown));
        }
        if second == 1011 {
            test.demoted(4);
        }
    }
    test.writes.clear();
    test.changed(Record {
        version: "12".into(),
        ..renewal.record
    });
    test.advance_to(test.now + 3 * S);
    assert_eq!(test.take_write().purpose, Purpose::Release);
}

#[test]
fn recognizes_acquisition_delivered_twice() {
    let mut test = Test::new();
    test.listed(released(3));
    let write = test.take_write();
    test.feed(Input::Written(write.id, WriteOutcome::Conflict));
    test.changed(Record {
        version: "11".into(),
        ..write.record
    });
    assert!(test.election.is_leader());
}

#[test]
fn stale_list_does_not_block_renewal() {
    let (mut test, own) = just_acquired();
    test.listed(released(3));
    test.changed(own);
    test.feed(Input::Read(1, None));
    test.advance_to(1005 * S);
    assert_eq!(test.take_write().purpose, Purpose::Renew);
}

#[test]
fn replays_skipped_watch_events_after_read() {
    let (mut test, _) = just_acquired();
    let another = held("db-1/db/u-1/x", 5, "12");
    test.listed(another.clone());
    test.changed(Record {
        version: "13".into(),
        ..released(5)
    });
    test.feed(Input::Read(1, Some(Lease::Present(another))));
    test.demoted(4);
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
}
