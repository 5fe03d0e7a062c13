//! Tests the stored formats, the commands and the summary.

use serde_json::json;

use super::{SETTINGS, snapshot};
use crate::*;

/// Returns a state in which Pod `a` is the canary for a new revision.
fn state() -> State {
    let (stable, target) = (snapshot("old").revision(), snapshot("new").revision());
    let row = |revision, state| Row {
        revision,
        state,
        settings: SETTINGS,
    };
    State::new(vec![Entry {
        variant: Variant::of(["image"]),
        template: None,
        config_maps: vec!["web".into()],
        stable,
        snapshot_size: Some(10),
        target,
        failure: None,
        promoted: false,
        awaits_replacement: false,
        rows: [
            (PodId::of("a"), row(target, RowState::Updating)),
            (PodId::of("b"), row(stable, RowState::Verified)),
            (PodId::of("c"), row(stable, RowState::Verified)),
        ]
        .into(),
    }])
}

#[test]
fn revision_hash_never_changes() {
    // Computed with Python's hashlib from the description of the format.
    assert_eq!(snapshot("old").revision().to_string(), "9c00307ec8ba");
}

#[test]
fn snapshot_round_trips_and_detects_damage() {
    let mut contents = snapshot("").contents().clone();
    contents.insert("empty".into(), [].into());
    contents.insert("binary".into(), [("k".into(), [0, 255].into())].into());
    let original = ConfigMapSnapshot::new(contents);
    let (bytes, revision) = (original.encode(), original.revision());
    assert_eq!(bytes.len(), original.size());
    let decoded = ConfigMapSnapshot::decode(&bytes, revision).unwrap();
    assert_eq!(decoded.contents(), original.contents());
    for index in 0..bytes.len() {
        assert!(ConfigMapSnapshot::decode(&bytes[..index], revision).is_err());
        let mut damaged = bytes.clone();
        damaged[index] ^= 0x40;
        assert!(ConfigMapSnapshot::decode(&damaged, revision).is_err());
    }
    let newer = ConfigMapSnapshot::decode(b"kubesup-snapshot 2\n", revision);
    assert_eq!(newer, Err(SnapshotError::UnknownFormat));
}

#[test]
fn state_round_trips_and_rejects_invalid_input() {
    let text = state().to_json();
    let parse = |text: &str| State::parse(Some(text));
    assert_eq!(parse(&text), Ok(state()));
    assert_eq!(parse(""), Ok(State::default()));
    assert_eq!(
        parse(&text.replace("false", "true")),
        Err(StateError::Edited)
    );
    assert_eq!(parse(r#"{"version":2}"#), Err(StateError::Newer(2)));
    for text in ["{", "[]", "{}", r#"{"version":"1"}"#] {
        assert!(matches!(parse(text), Err(StateError::Unreadable(_))));
    }
}

#[test]
fn retry_and_promote_clear_failure() {
    let mut failed = state();
    let target = failed.entries[0].target;
    assert_eq!(failed.retry(), Err(CommandError::NotFailed(target)));
    assert_eq!(State::default().promote(), Err(CommandError::NoMembers));
    failed.entries[0].failure = Some(Failure {
        pod: "web-a".into(),
        reason: "exited".into(),
    });
    assert_eq!(failed.entries[0].phase_of(target), Phase::Failed);
    assert_eq!(failed.retry(), Ok(state()));
    let promoted = failed.promote().unwrap();
    assert!(promoted.entries[0].promoted);
    assert_eq!(promoted.entries[0].goal(), target);
}

#[test]
fn patch_has_precondition_and_replaces_snapshot() {
    let (previous, mut next) = (state(), state());
    let annotations = json!({STATE_ANNOTATION: next.to_json(), PHASE_ANNOTATION: "Progressing"});
    assert_eq!(
        Patch::new("7", &previous, next.clone()).to_json(),
        json!({"metadata": {"resourceVersion": "7", "annotations": annotations}})
    );
    next.entries[0].stable = next.entries[0].target;
    let mut patch = Patch::new("7", &previous, next);
    patch.store = Some(snapshot("new"));
    let data = patch.to_json()["binaryData"].take();
    let key = |value| snapshot_key(snapshot(value).revision());
    assert_eq!(data.get(key("old")), Some(&json!(null)));
    assert!(data[key("new")].is_string());
}

#[test]
fn summary_names_blocking_pods() {
    let peers = ["a", "b", "c"].map(|id| Peer {
        name: format!("web-{id}"),
        id: PodId::of(id),
        serving: id != "c",
        terminating: false,
    });
    let waiting = |state: &State| Summary::new(state, &peers).waiting.unwrap().to_string();
    let mut state = state();
    assert_eq!(
        waiting(&state),
        "waiting for web-a to finish updating or restarting"
    );
    let canary = state.entries[0].rows.get_mut(&PodId::of("a")).unwrap();
    canary.state = RowState::Verified;
    assert_eq!(waiting(&state), "waiting for web-c to become available");
}
