//! Tests the merging and eviction of history entries.

use kubesup_settings::Hook;

use super::*;

/// Returns a render in which a peer's endpoint and these files changed.
fn flip(peer: &str, files: &[&str]) -> RenderRecord {
    let key = Some(peer.to_owned());
    RenderRecord {
        differences: vec![Difference {
            object: "EndpointSlices".to_owned(),
            key,
            file: None,
            change: Kind::Changed,
            diff: Vec::new(),
            is_user_edit: false,
        }],
        ..edit(files)
    }
}

/// Records a render and the lifecycle's action for it.
fn record_change(history: &mut History, attempt: RenderRecord, id: u64, action: LifecycleAction) {
    history.record_render(attempt, at(id));
    let decided = decided(history, id, action);
    history.record_step(&rendered(), &[decided], at(id));
}

fn entries(history: &History) -> Vec<(ChangeAction, u64)> {
    let changes = history.changes();
    changes
        .map(|change| (change.action, change.count))
        .collect()
}

#[test]
fn flapping_peer_evicts_no_other_entries() {
    let mut history = running();
    for id in 2..100 {
        record_change(
            &mut history,
            edit(&["config/a"]),
            id,
            LifecycleAction::Reconfigure,
        );
    }
    let before = entries(&history);
    for id in 100..300 {
        record_change(
            &mut history,
            flip("demo-1", &[]),
            id,
            LifecycleAction::Nothing,
        );
    }
    assert_eq!(entries(&history).get(..before.len()), Some(&before[..]));
    let flips = last(&history);
    assert_eq!((flips.action, flips.count), (ChangeAction::None, 200));
    assert_eq!(
        (flips.first_seen_at, flips.last_seen_at),
        (at(100).wall, at(299).wall)
    );
    assert_eq!(flips.changed.len(), 1, "the same peer");
    assert_eq!(
        history.since(history.sequence() - 1).len(),
        1,
        "the update is published"
    );
}

#[test]
fn interleaved_render_only_flaps_evict_no_edits() {
    let mut history = running();
    for round in 1..=60 {
        record_change(
            &mut history,
            edit(&["config/a"]),
            3 * round,
            LifecycleAction::Reconfigure,
        );
        for (id, peer) in [(1, "demo-1"), (2, "demo-2")] {
            let attempt = flip(peer, &["config/peers"]);
            record_change(
                &mut history,
                attempt,
                3 * round + id,
                LifecycleAction::RenderOnly,
            );
        }
    }
    let all = entries(&history);
    let of = |decision| all.iter().filter(move |(other, _)| *other == decision);
    assert_eq!(of(ChangeAction::Start).count(), 1);
    assert_eq!(of(ChangeAction::Reconfigure).count(), 60);
    let quiet: Vec<_> = of(ChangeAction::RenderOnly).collect();
    // One slot is used by the entry in progress.
    assert!((19..=20).contains(&quiet.len()), "{quiet:?}");
    assert!(quiet.iter().all(|(_, count)| *count == 2), "{quiet:?}");
    assert_eq!(last(&history).changed.len(), 2, "both peers");
}

#[test]
fn render_only_edit_gets_separate_entry() {
    let mut history = running();
    for id in 2..5 {
        record_change(
            &mut history,
            edit(&["config/a"]),
            id,
            LifecycleAction::RenderOnly,
        );
    }
    assert_eq!(entries(&history)[1..], [(ChangeAction::RenderOnly, 1); 3]);
}

#[test]
fn repeated_failures_do_not_evict_earlier_edit() {
    let mut history = running();
    record_change(
        &mut history,
        edit(&["hooks/run"]),
        2,
        LifecycleAction::Restart,
    );
    for id in 3..1000 {
        let notice = Box::new(Notice::Failed {
            job: Hook::Run,
            code: 1,
            cause: ExitCause::default(),
            output: vec!["boom ".repeat(100); 20],
        });
        let cause = DecisionCause::Ended {
            job: Hook::Run,
            notice,
        };
        let restart = decided_for(id, cause, LifecycleAction::Restart, None);
        history.record_step(&ended(Hook::Run, 1), &[restart], at(id));
    }
    let edits = history
        .changes()
        .filter(|change| !change.changed.is_empty());
    let ids: Vec<_> = edits.map(|change| change.id).collect();
    assert_eq!(ids, [2]);
    assert_eq!(history.changes().len(), MAX_ENTRIES + 1);
}

#[test]
fn repeated_bad_edit_and_fix_are_merged() {
    let mut history = running();
    let before = entries(&history);
    for id in 0..50 {
        history.record_render(rejected("port is no integer"), at(10 * id));
        // The retry fails too.
        history.record_render(rejected("port is no integer"), at(10 * id + 1));
        record_change(
            &mut history,
            edit(&[]),
            10 * id + 2,
            LifecycleAction::Nothing,
        );
    }
    let all = entries(&history);
    assert_eq!(
        all[before.len()..],
        [
            (ChangeAction::None, 49),
            (ChangeAction::Reject, 50),
            (ChangeAction::None, 1)
        ]
    );
    let bad = history
        .changes()
        .nth(before.len() + 1)
        .expect("the bad edit");
    assert_eq!(
        (bad.first_seen_at, bad.last_seen_at),
        (at(0).wall, at(490).wall)
    );
}

#[test]
fn merged_entry_keeps_latest_field_manager() {
    let edited = |manager: &str, second: u64| Edited {
        object: "ConfigMap shop/demo".to_owned(),
        manager: manager.to_owned(),
        time: format!("2026-03-01T10:00:{second:02}Z"),
    };
    let mut history = running();
    for (id, manager) in [(2, "helm"), (3, "kubectl-edit")] {
        let attempt = RenderRecord {
            edits: vec![edited(manager, id)],
            ..edit(&[])
        };
        record_change(&mut history, attempt, id, LifecycleAction::Nothing);
    }
    let change = last(&history);
    assert_eq!(change.count, 2);
    assert_eq!(change.edits, [edited("kubectl-edit", 3)]);
}
