//! Tests the stored formats, the commands and the summary.

use serde_json::json;

use super::SETTINGS;
use crate::*;

fn config_maps(value: &str) -> ConfigMapRevision {
    super::config_maps("web", value)
}

/// Returns a group in which Pod `a` is the canary for a new revision.
pub(super) fn group() -> Group {
    let (stable, target) = (config_maps("old").id(), config_maps("new").id());
    let row = |revision, slot| Row {
        revision,
        slot,
        drain: None,
        outcome: Outcome::Applied,
        secrets: crate::SecretsId::default(),
        load: crate::Load::Loaded,
        role: None,
        template_hash: None,
        is_fallback: revision == stable,
        disputes_failure: false,
        exit_fails: revision == target,
        restarts: None,
        is_unchanged: false,
        check: crate::CheckResult::Passed,
        template: Some(TemplateId::of("template")),
        settings: SETTINGS,
    };
    Group {
        workload: None,
        template: Some(TemplateId::of("template")),
        config_maps: vec!["web".into()],
        stable,
        stable_template: None,
        stable_context: None,
        previous: None,
        secrets: Vec::new(),
        rejection: None,
        secret_floor: None,
        warnings: Vec::new(),
        stored_size: Some(10),
        starts: crate::Starts::default(),
        target,
        stage: Stage::Canary,
        canary: Some(Canary {
            pod: PodId::of("a"),
            was_down: false,
        }),
        is_release: false,
        released_revision: None,
        replaced: Vec::new(),
        rows: [
            (PodId::of("a"), row(target, Some(Slot::Reload))),
            (PodId::of("b"), row(stable, None)),
            (PodId::of("c"), row(stable, None)),
        ]
        .into(),
        startup_change: None,
    }
}

fn state() -> RolloutState {
    RolloutState::new(Some(group()))
}

#[test]
fn only_target_has_target_state() {
    let group = group();
    let state = |value, outcome| {
        group.revision_state(Row {
            revision: config_maps(value).id(),
            outcome,
            slot: None,
            ..group.rows[&PodId::of("a")]
        })
    };
    assert_eq!(state("new", Outcome::Pending), Some("target"));
    assert_eq!(state("new", Outcome::Signaled), Some("signaled"));
    assert_eq!(state("new", Outcome::Applied), Some("applied"));
    assert_eq!(state("old", Outcome::Applied), Some("stable"));
    assert_eq!(state("superseded", Outcome::Pending), None);
}

#[test]
fn revision_hash_never_changes() {
    // Computed with Python's hashlib from the description of the format.
    assert_eq!(config_maps("old").id().to_string(), "9c00307ec8ba");
}

#[test]
fn stored_copy_round_trips_and_detects_damage() {
    let mut contents = config_maps("").contents().clone();
    contents.insert("empty".into(), [].into());
    contents.insert("binary".into(), [("k".into(), vec![0, 255].into())].into());
    let original = ConfigMapRevision::new(contents);
    let (bytes, revision) = (original.encode(), original.id());
    assert_eq!(bytes.len(), original.size());
    let decoded = ConfigMapRevision::decode(&bytes, revision).unwrap();
    assert_eq!(decoded.contents(), original.contents());
    for index in 0..bytes.len() {
        assert!(ConfigMapRevision::decode(&bytes[..index], revision).is_err());
        let mut damaged = bytes.clone();
        damaged[index] ^= 0x40;
        assert!(ConfigMapRevision::decode(&damaged, revision).is_err());
    }
    let newer = ConfigMapRevision::decode(b"kubesup-stored-copy 2\n", revision);
    assert_eq!(newer, Err(StoredCopyError::UnknownFormat));
}

#[test]
fn state_round_trips_and_rejects_invalid_input() {
    let text = state().to_json();
    let parse = |text: &str| RolloutState::parse(Some(text));
    assert_eq!(parse(&text), Ok(state()));
    assert_eq!(parse(""), Ok(RolloutState::default()));
    assert_eq!(
        parse(&text.replace("false", "true")),
        Err(StateError::Edited)
    );
    assert_eq!(parse(r#"{"version":6}"#), Err(StateError::Newer(6)));
    for text in ["{", "[]", "{}", r#"{"version":"1"}"#, r#"{"version":3}"#] {
        assert!(matches!(parse(text), Err(StateError::Unreadable(_))));
    }
}

#[test]
fn retry_and_promote_clear_failure() {
    let mut group = group();
    assert_eq!(state().retry(), Err(CommandError::NotFailed(group.target)));
    assert_eq!(
        RolloutState::default().promote(),
        Err(CommandError::NoMembers)
    );
    group.stage = Stage::Failed(Failure {
        pod: "web-a".into(),
        reason: "exited".into(),
        cause: Cause::Exit,
        old_workers: 0,
    });
    assert_eq!(group.phase(), RolloutPhase::Failed);
    let failed = RolloutState::new(Some(group));
    let stage = |state: RolloutState| state.group.map(|group| (group.stage, group.canary));
    assert_eq!(stage(failed.retry().unwrap()), Some((Stage::Canary, None)));
    assert_eq!(
        stage(failed.promote().unwrap()),
        Some((Stage::Promoted, None))
    );
}

#[test]
fn patch_has_precondition_and_replaces_stored_copy() {
    let (previous, mut next) = (state(), state());
    let annotations = json!({STATE_ANNOTATION: next.to_json(), PHASE_ANNOTATION: "Progressing"});
    assert_eq!(
        Patch::new("7", &previous, next.clone()).to_json(),
        json!({"metadata": {"resourceVersion": "7", "annotations": annotations}})
    );
    next.group.as_mut().unwrap().stable = group().target;
    let key = |value| stored_copy_key(config_maps(value).id());
    let stored = [(key("old"), config_maps("old").encode())].into();
    let patch = Patch::storing("7", &previous, next, Some(config_maps("new")));
    let data = patch
        .with_data(&stored, history::Origin::default())
        .to_json()["binaryData"]
        .take();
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
        restarts: None,
    });
    let waiting = |group: &Group| {
        let summary = Summary::new(&RolloutState::new(Some(group.clone())), &peers, None, None);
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
        "waiting for the canary web-a to pass the stability window"
    );
    (group.stage, group.canary) = (Stage::Proven, None);
    assert_eq!(waiting(&group), "waiting for web-c to become available");
}

#[test]
fn rows_that_differ_only_in_restarts_are_stored_once() {
    let mut group = group();
    let row = group.rows[&PodId::of("a")];
    let counts = [("a", Some(0)), ("b", Some(7)), ("c", Some(2)), ("d", None)];
    group.rows = counts
        .map(|(id, restarts)| (PodId::of(id), Row { restarts, ..row }))
        .into();
    let state = RolloutState::new(Some(group));
    let text = state.to_json();
    assert_eq!(text.matches("\"row\"").count(), 2, "{text}");
    assert_eq!(RolloutState::parse(Some(&text)), Ok(state));
}
