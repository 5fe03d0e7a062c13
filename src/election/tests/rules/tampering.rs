//! Tests that the elector stays safe and limits its writes when another client modifies the Lease.

use super::*;

/// The highest term that a Lease can store.
const LAST: u64 = 2_147_483_647;

#[test]
fn does_not_acquire_after_maximum_term() {
    let mut test = Test::new();
    test.listed(released(LAST));
    test.advance_to(test.now + 60 * S);
    assert_eq!(test.writes, []);
    let mut test = Test::new();
    test.listed(released(LAST - 1));
    assert_eq!(
        test.take_write().record.term,
        LAST,
        "the maximum term can be acquired"
    );
}

#[test]
fn does_not_release_forged_own_identity() {
    for name in [ME, "db-0/db/u-0/before"] {
        let mut test = Test::new();
        test.listed(held("db-1/db/u-1/x", 4, "11"));
        test.changed(held(name, 5, "12"));
        test.advance_to_just_before(1015 * S);
        assert_eq!(
            test.writes,
            [],
            "the previous holder may still be the leader"
        );
        test.advance_to(1015 * S);
        let write = test.take_write();
        assert_eq!((write.purpose, write.record.term), (Purpose::Acquire, 6));
    }
}

#[test]
fn relist_with_new_version_restarts_expiry() {
    let mut test = Test::new();
    test.listed(held("", 4, "11"));
    test.advance_to(1014 * S);
    test.listed(held("", 4, "19"));
    test.advance_to_just_before(1029 * S);
    assert_eq!(
        test.writes,
        [],
        "another member may have held the Lease during the gap"
    );
    test.advance_to(1029 * S);
    assert_eq!(test.take_write().purpose, Purpose::Acquire);
}

#[test]
fn limits_write_rate_under_repeated_tampering() {
    for term in [0, 3, 1_000_000, LAST] {
        let mut test = Test::leading();
        let mut version = 100;
        let mut writes = 0;
        // Tamper ten times per second for a minute.
        for tick in 0..600 {
            test.advance_to(1000 * S + ms(100) * tick);
            test.changed(Record {
                version: format!("{version}"),
                ..held(ME, term, "")
            });
            version += 1;
            for write in std::mem::take(&mut test.writes) {
                writes += 1;
                test.ok(&write, &format!("{version}"));
                let record = Record {
                    version: format!("{version}"),
                    ..write.record
                };
                test.changed(record);
                version += 1;
            }
        }
        assert!(writes <= 80, "{writes} writes in a minute over term {term}");
    }
}

#[test]
fn recreating_lease_resets_exhausted_terms() {
    let of = |uid: &str, record: Record| Record {
        uid: uid.into(),
        ..record
    };
    let mut test = Test::new();
    test.listed(of("l", released(LAST - 1)));
    let write = test.take_write();
    test.ok(&write, "11");
    assert!(test.election.is_leader());
    assert_eq!(test.election.last_term(), Some(LAST));
    test.changed(of(
        "l",
        Record {
            version: "11".into(),
            ..write.record
        },
    ));
    // Another client clears the Lease. No higher term is available, so leadership is lost.
    test.changed(of(
        "l",
        Record {
            released: None,
            ..released(LAST)
        },
    ));
    assert_eq!(test.election.directive(), Directive::Demote { term: LAST });
    test.demoted(LAST);
    test.advance_to(test.now + 60 * S);
    assert_eq!(test.writes, []);

    test.changed(of(
        "m",
        Record {
            version: "20".into(),
            ..Record::default()
        },
    ));
    assert_eq!((test.election.last_term(), test.election.era()), (None, 1));
    test.advance_to(test.now + 15 * S);
    let write = test.take_write();
    assert_eq!(write.record.term, 1);
    test.ok(&write, "21");
    test.changed(of(
        "m",
        Record {
            version: "21".into(),
            ..write.record
        },
    ));
    // The demotion from the previous era must not confirm this demotion.
    test.changed(of("m", held("b", 2, "22")));
    assert_eq!(test.election.directive(), Directive::Demote { term: 1 });
    test.candidate(|candidate| (candidate.demoted, candidate.era) = (1, 1));
    assert_eq!(test.election.directive(), Directive::Follow);
}
