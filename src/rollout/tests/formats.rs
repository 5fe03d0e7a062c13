//! Tests the stored formats, the commands and the summary.

use serde_json::json;

use super::SETTINGS;
use crate::*;

fn snapshot(value: &str) -> ConfigMapSnapshot {
    super::snapshot("web", value)
}

/// Returns a group in which Pod `a` is the canary for a new revision.
fn group() -> Group {
    let (stable, target) = (snapshot("old").revision(), snapshot("new").revision());
    let row = |revision, slot| Row {
        revision,
        slot,
        outcome: Outcome::Confirmed,
        template_hash: None,
        is_own_copy: revision == stable,
        exit_fails: revision == target,
        template: Some(TemplateId::of("template")),
        settings: SETTINGS,
    };
    Group {
        workload: None,
        template: Some(TemplateId::of("template")),
        config_maps: vec!["web".into()],
        stable,
        stable_template: None,
        secret_floor: None,
        snapshot_size: Some(10),
        target,
        stage: Stage::Canary,
        canary: Some(Canary {
            pod: PodId::of("a"),
            was_down: false,
        }),
        is_release: false,
        rows: [
            (PodId::of("a"), row(target, Some(Slot::Reload))),
            (PodId::of("b"), row(stable, None)),
            (PodId::of("c"), row(stable, None)),
        ]
        .into(),
    }
}

fn state() -> State {
    State::new(Some(group()))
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
    contents.insert("binary".into(), [("k".into(), vec![0, 255].into())].into());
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
    assert_eq!(parse(r#"{"version":1}"#), Ok(State::default()));
    assert_eq!(parse(r#"{"version":4}"#), Err(StateError::Newer(4)));
    for text in ["{", "[]", "{}", r#"{"version":"1"}"#] {
        assert!(matches!(parse(text), Err(StateError::Unreadable(_))));
    }
}

#[test]
fn retry_and_promote_clear_failure() {
    let mut group = group();
    assert_eq!(state().retry(), Err(CommandError::NotFailed(group.target)));
    assert_eq!(State::default().promote(), Err(CommandError::NoMembers));
    group.stage = Stage::Failed(Failure {
        pod: "web-a".into(),
        reason: "exited".into(),
        cause: Cause::Exit,
    });
    assert_eq!(group.phase(), Phase::Failed);
    let failed = State::new(Some(group));
    let stage = |state: State| state.group.map(|group| (group.stage, group.canary));
    assert_eq!(stage(failed.retry().unwrap()), Some((Stage::Canary, None)));
    assert_eq!(
        stage(failed.promote().unwrap()),
        Some((Stage::Promoted, None))
    );
}

#[test]
fn patch_has_precondition_and_replaces_snapshot() {
    let (previous, mut next) = (state(), state());
    let annotations = json!({STATE_ANNOTATION: next.to_json(), PHASE_ANNOTATION: "Progressing"});
    assert_eq!(
        Patch::new("7", &previous, next.clone()).to_json(),
        json!({"metadata": {"resourceVersion": "7", "annotations": annotations}})
    );
    next.group.as_mut().unwrap().stable = group().target;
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
    let waiting = |group: &Group| {
        let summary = Summary::new(&State::new(Some(group.clone())), &peers, None);
        summary.waiting.unwrap().to_string()
    };
    let mut group = group();
    assert_eq!(
        waiting(&group),
        "waiting for web-a to finish updating or restarting"
    );
    group.rows.get_mut(&PodId::of("a")).unwrap().slot = None;
    assert_eq!(
        waiting(&group),
        "waiting for the canary web-a to pass the stability window, which each edit restarts"
    );
    (group.stage, group.canary) = (Stage::Proven, None);
    assert_eq!(
        waiting(&group),
        "waiting for web-c to become available; if this lasts, check the log, and fix or delete the Pod"
    );
}
