//! Table-driven tests that cover every cause of one decision.

use kubesup_render::error::{ConfigErrorKind, ConfigErrors};

use super::*;

/// The name and the setup of a test case.
type Case = (&'static str, fn(&mut Simulator));

#[test]
fn failed_demotion_kills_program_or_keeps_lease() {
    let cases: [Case; 4] = [
        ("renewals fail", |simulator| {
            simulator.acks_lease_writes = false;
            simulator.advance(10 * S);
        }),
        ("another holds the Lease", |simulator| {
            let Some(LeaseRequest::Write { write, .. }) = simulator.lease.last().cloned() else {
                panic!("expected a Lease write");
            };
            // The watch delivers this member's write, then the other member's write.
            for (version, mut record) in [("11", write.record), ("12", held("db-1/db/u-1/x", 5))] {
                record.version = version.into();
                simulator.send(Input::Lease(LeaseEvent::Seen(LeaseSnapshot {
                    lease: election::Lease::Present(record),
                    fencing_token: None,
                    observed_by: election::ObservedBy::Changed,
                })));
            }
        }),
        ("a stop", |simulator| {
            simulator.send(Input::Signal(Signal::Stop(15)));
        }),
        ("the Pod is gone", |simulator| simulator.see_pods(&[])),
    ];
    for (case, trigger) in cases {
        for obeys in [true, false] {
            let mut simulator = leader();
            trigger(&mut simulator);
            assert_eq!(simulator.disk["config/app.conf"], "a leads=false", "{case}");
            assert_eq!(simulator.started, [Hook::Run, Hook::Reconfigure], "{case}");
            if obeys {
                simulator.end(Hook::Reconfigure, 0);
            }
            simulator.advance(4 * S);
            // A member that shuts down keeps the Lease while its program may act as the leader.
            let leaves = case == "a stop";
            assert_eq!(
                simulator.killed.contains(&Hook::Run),
                !obeys && !leaves,
                "{case}"
            );
            let is_release = |request: &LeaseRequest| matches!(request, LeaseRequest::Write { write, .. } if write.purpose == Purpose::Release);
            if leaves {
                assert_eq!(simulator.lease.iter().any(is_release), obeys, "{case}");
            }
        }
    }
}

#[test]
fn rejection_changes_no_files_and_counts_no_action() {
    let cases: [Case; 4] = [
        ("a.toml", |simulator| simulator.see_config_with("b", "= =")),
        ("the disk is full", |simulator| {
            simulator.fails_writes = true;
        }),
        ("timed out", |simulator| simulator.holds_renders = true),
        ("unreadable", |simulator| {
            simulator.see_config("a");
            simulator.send(Input::Package(Err(ConfigErrors::of(
                ConfigErrorKind::Package,
                ["unreadable"],
            ))));
        }),
    ];
    for (expected, trigger) in cases {
        let mut simulator = Simulator::running(&[]);
        simulator.actions.clear();
        simulator.see_config("b");
        trigger(&mut simulator);
        simulator.advance(11 * S);
        let rejections = simulator.service.snapshot().config_errors.concat();
        assert!(rejections.contains(expected), "{expected}: {rejections}");
        assert_eq!(
            simulator.disk["config/app.conf"], "a leads=false",
            "{expected}"
        );
        assert_eq!(simulator.started, [Hook::Run], "{expected}");
        assert_eq!(simulator.actions, [""; 0], "{expected}");
    }
}

#[test]
fn reconfigure_is_counted_once_per_change() {
    let cases: [(&[&str], &[i32], usize); 4] = [
        (&["b"], &[0], 1),
        (&["b", "c"], &[0], 1),
        (&["b"], &[1, 0], 1),
        (&["b", "a"], &[], 0),
    ];
    for (edits, codes, counted) in cases {
        let mut simulator = Simulator::running(&[]);
        for greeting in edits {
            simulator.see_config(greeting);
        }
        simulator.advance(S);
        for code in codes {
            simulator.end(Hook::Reconfigure, *code);
            simulator.advance(5 * S);
        }
        simulator.actions.retain(|action| *action == "reconfigure");
        assert_eq!(simulator.actions.len(), counted, "{edits:?} {codes:?}");
    }
}

#[test]
fn leader_depends_on_lease_and_elapsed_time() {
    let other = || held("db-1/db/u-1/x", 3);
    for (lease, seconds, own_and_term) in [
        (released(3), 1, Some((true, 4))),
        (other(), 14, Some((false, 3))),
        (other(), 20, Some((true, 4))),
        // The holder was cleared manually, and the previous holder may not know.
        (held("", 3), 14, None),
        (held("", 3), 20, Some((true, 4))),
        (released(2_147_483_647), 60, None),
    ] {
        let mut simulator = group();
        simulator.see_lease(lease.clone());
        simulator.advance(seconds * S);
        let leader = simulator
            .service
            .leadership
            .election(clocks(simulator.now))
            .leader;
        let leader = leader.map(|leader| (leader.is_self, leader.term));
        assert_eq!(leader, own_and_term, "{lease:?} after {seconds} s");
    }
}
