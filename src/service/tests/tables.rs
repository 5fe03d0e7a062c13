//! Table-driven tests that cover every cause of one decision.

use super::*;

/// The name and the setup of a test case.
type Case = (&'static str, fn(&mut Shell));

#[test]
fn failed_demotion_kills_program_or_keeps_lease()
{
    let cases: [Case; 4] = [
        ("renewals fail", |shell| {
            shell.answers_writes = false;
            shell.pass(10 * S);
        }),
        ("another holds the Lease", |shell| {
            let Some(LeaseRequest::Write { write, .. }) = shell.lease.last().cloned() else {
                panic!("expected a Lease write");
            };
            // The watch delivers this member's write, then the other member's write.
            for (version, mut record) in [("11", write.record), ("12", held("db-1/db/u-1/x", 5))] {
                record.version = version.into();
                shell.tell(Input::Lease(LeaseNews::Seen(Sight {
                    lease: election::Lease::Present(record),
                    fence: None,
                    sighting: election::Sighting::Changed,
                })));
            }
        }),
        ("a stop", |shell| {
            shell.tell(Input::Signal(Signal::Stop(15)));
        }),
        ("the Pod is gone", |shell| shell.see_pods(&[])),
    ];
    for (case, happens) in cases {
        for obeys in [true, false] {
            let mut shell = leader();
            happens(&mut shell);
            assert_eq!(shell.disk["config/app.conf"], "a leads=false", "{case}");
            assert_eq!(shell.started, [Hook::Run, Hook::Reconfigure], "{case}");
            if obeys {
                shell.end(Hook::Reconfigure, 0);
            }
            shell.pass(4 * S);
            // A member that shuts down keeps the Lease while its program may act as the leader.
            let leaves = case == "a stop";
            assert_eq!(
                shell.killed.contains(&Hook::Run),
                !obeys && !leaves,
                "{case}"
            );
            let is_release = |request: &LeaseRequest| matches!(request, LeaseRequest::Write { write, .. } if write.purpose == Purpose::Release);
            if leaves {
                assert_eq!(shell.lease.iter().any(is_release), obeys, "{case}");
            }
        }
    }
}

#[test]
fn rejection_changes_no_files_and_counts_no_action() {
    let cases: [Case; 4] = [
        ("a.toml", |shell| shell.see_config_with("b", "= =")),
        ("the disk is full", |shell| shell.refuses_writes = true),
        ("timed out", |shell| shell.holds_renderings = true),
        ("unreadable", |shell| {
            shell.tell(Input::Package(Err(vec!["unreadable".into()])));
        }),
    ];
    for (why, happens) in cases {
        let mut shell = Shell::running(&[]);
        shell.reactions.clear();
        shell.see_config("b");
        happens(&mut shell);
        shell.pass(11 * S);
        let rejections = shell.service.snapshot().rejections.concat();
        assert!(rejections.contains(why), "{why}: {rejections}");
        assert_eq!(shell.disk["config/app.conf"], "a leads=false", "{why}");
        assert_eq!(shell.started, [Hook::Run], "{why}");
        assert_eq!(shell.reactions, [""; 0], "{why}");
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
        let mut shell = Shell::running(&[]);
        for greeting in edits {
            shell.see_config(greeting);
        }
        shell.pass(S);
        for code in codes {
            shell.end(Hook::Reconfigure, *code);
            shell.pass(5 * S);
        }
        shell.reactions.retain(|word| *word == "reconfigure");
        assert_eq!(shell.reactions.len(), counted, "{edits:?} {codes:?}");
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
        let mut shell = group();
        shell.see_lease(lease.clone());
        shell.pass(seconds * S);
        let leader = shell.service.leadership.election(clocks(shell.now)).leader;
        let leader = leader.map(|leader| (leader.is_me, leader.term));
        assert_eq!(leader, own_and_term, "{lease:?} after {seconds} s");
    }
}
