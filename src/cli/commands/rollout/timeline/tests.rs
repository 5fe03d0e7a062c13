use kubesup_rollout::stored_copy_key;
use serde_json::json;

use super::*;

fn revision(text: &str) -> ConfigMapRevision {
    let data = [("key".to_owned(), text.into())].into();
    ConfigMapRevision::new([("files".to_owned(), data)].into())
}

/// Returns the timeline for these entries, with the oldest first. `superseded` never became stable, and `lost` has no copy.
fn timeline(entries: &[&str], stable: &str, latest: &str, verdict: &Verdict) -> Timeline {
    let entry = |text: &&str| json!({"revision": revision(text).id(), "isSuperseded": *text == "superseded"});
    let index: Vec<_> = entries.iter().rev().map(entry).collect();
    let copies = entries
        .iter()
        .filter(|it| **it != "lost")
        .map(|it| revision(it));
    let mut data: StoredData = copies
        .map(|it| (stored_copy_key(it.id()), it.encode()))
        .collect();
    data.insert("history".to_owned(), json!(index).to_string().into_bytes());
    let latest = (&revision(latest), Origin::default());
    Timeline::new(revision(stable).id(), &data, latest, verdict)
}

fn undone(timeline: &Timeline, latest: &str) -> Result<ConfigMapRevisionId, SelectError> {
    timeline.before(revision(latest).id()).map(|it| it.item.id)
}

#[test]
fn undo_of_stable_revision_skips_superseded_edit() {
    let timeline = timeline(&["a", "superseded", "b"], "b", "b", &Verdict::Complete);
    assert_eq!(undone(&timeline, "b"), Ok(revision("a").id()));
}

#[test]
fn undo_of_unfinished_edit_restores_stable_revision() {
    for (verdict, state) in [
        (Verdict::Failed, State::Failed),
        (Verdict::Held, State::Held),
        (Verdict::Progressing, State::Progressing),
    ] {
        let timeline = timeline(&["a", "b"], "b", "c", &verdict);
        let states: Vec<_> = timeline.steps().map(|(_, it)| it.state).collect();
        assert_eq!(states, [State::Replaced, State::Stable, state]);
        assert_eq!(undone(&timeline, "c"), Ok(revision("b").id()));
    }
}

#[test]
fn undo_never_skips_revision_without_copy() {
    let timeline = timeline(&["a", "lost", "b"], "b", "b", &Verdict::Complete);
    let available = ["a", "b"].map(|it| revision(it).id().to_string()).to_vec();
    let id = revision("lost").id();
    assert_eq!(
        undone(&timeline, "b"),
        Err(SelectError::NotStored { id, available })
    );
}

#[test]
fn stable_revision_without_entry_is_listed() {
    let timeline = timeline(&[], "a", "a", &Verdict::Complete);
    let id = revision("a").id();
    assert_eq!(timeline.content(id), Some(&revision("a")));
    assert_eq!(undone(&timeline, "a"), Err(SelectError::NoPrevious(id)));
}

#[test]
fn restored_revision_is_compared_with_its_last_predecessor() {
    let timeline = timeline(&["a", "b", "a"], "a", "a", &Verdict::Complete);
    let selected = timeline
        .find(&revision("a").id().to_string())
        .expect("a revision");
    assert_eq!(selected.previous.map(|it| it.id), Some(revision("b").id()));
}
