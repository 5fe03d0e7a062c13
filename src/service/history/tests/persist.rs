//! Tests loading the history of a previous container.

use kubesup_settings::Hook;
use proptest::prelude::*;

use super::*;

fn restored(record: &[u8]) -> History {
    let mut history = History::default();
    history.restore(record);
    history
}

#[test]
fn restored_entries_are_marked_as_previous_container() {
    let mut previous = running();
    previous.record_render(rejected("port is no integer"), at(10));
    previous.record_render(edit(&["config/app.conf"]), at(11));
    let mut history = restored(&previous.record());
    let shown = |history: &History| -> Vec<_> {
        let changes = history.changes();
        changes
            .map(|change| (change.id, change.previous_container, change.result.state))
            .collect()
    };
    assert_eq!(
        shown(&history),
        [
            (1, true, ChangeState::Applied),
            (2, true, ChangeState::Rejected),
            (3, true, ChangeState::Superseded),
        ],
        "a pending entry becomes superseded"
    );
    let hooks = &history.changes().next().expect("the startup entry").hooks;
    assert_eq!(
        (hooks[0].hook.name(), hooks[0].exit_code),
        ("init", Some(0))
    );
    // A client receives new entries even if it saw sequence numbers that were never persisted.
    let seen = previous.sequence() + 5;
    history.record_render(rejected("port is no integer"), at(20));
    assert_eq!(history.since(seen).len(), 1);
    assert_eq!(
        (last(&history).id, last(&history).previous_container),
        (4, false)
    );
    history.record_step(&ended(Hook::Run, 1), &[], at(21));
    let run = &history.changes().next().expect("the startup entry").hooks[1];
    assert_eq!(run.exit_code, None, "the exit belongs to a different run");
    history.restore(&previous.record());
    assert_eq!(
        history.changes().len(),
        4,
        "only an empty history is restored"
    );
}

#[test]
fn restored_edit_keeps_its_retention_class() {
    let mut previous = running();
    previous.record_render(edit(&["config/app.conf"]), at(10));
    let history = restored(&previous.record());
    assert!(last(&history).is_user_edit());
}

#[test]
fn invalid_lines_are_skipped() {
    let good = running().record();
    let mut record = b"\xff\xfe\0\n{\"id\":1}\n[]\n".to_vec();
    record.extend(&good);
    record.extend(&good);
    record.extend(&good[..good.len() / 2]);
    assert_eq!(restored(&record).changes().len(), 1);
    let text = String::from_utf8(good).expect("text");
    for (old, new) in [
        ("\"id\":1,", format!("\"id\":{},", u64::MAX)),
        ("\"sequence\":", "\"sequence\":99999999999999999".to_owned()),
        ("\"hook\":\"init\"", "\"hook\":\"of-my-own\"".to_owned()),
    ] {
        let foreign = text.replacen(old, &new, 1);
        assert_ne!(foreign, text);
        assert_eq!(
            restored(foreign.as_bytes()),
            History::default(),
            "{foreign}"
        );
    }
}

#[test]
fn restored_history_obeys_limits() {
    let mut record = Vec::new();
    for id in 1..2000 {
        let line = String::from_utf8(running().record()).expect("text");
        record.extend(
            line.replacen("\"id\":1,", &format!("\"id\":{id},"), 1)
                .bytes(),
        );
    }
    assert_eq!(restored(&record).changes().len(), MAX_ENTRIES);
}

proptest! {
    #[test]
    fn arbitrary_bytes_do_not_panic(noise in proptest::collection::vec(any::<u8>(), 0..200), at in 0_usize..500) {
        let mut record = running().record();
        let at = at.min(record.len());
        record.splice(at..at, noise);
        let mut history = restored(&record);
        history.record_render(edit(&["config/app.conf"]), super::at(5));
        prop_assert!(!history.record().is_empty());
    }
}
