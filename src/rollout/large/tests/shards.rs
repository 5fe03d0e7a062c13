//! Tests the stored formats of a large group.

use std::collections::BTreeMap;

use serde_json::Value;

use super::fleet::{Fleet, era, stable_row};
use crate::large::{Report, ShardPatch};
use crate::{Patch, PodId, RolloutState, STATE_ANNOTATION, Shard, ShardId, WAVES_ANNOTATION};

fn member() -> PodId {
    PodId::long("3f2a9c0e-51b7-4d88-9c1d-0a1b2c3d4e5f")
}

/// Returns a shard with one report, and the value of its member's key.
fn written() -> (BTreeMap<String, String>, String) {
    let mut data = Shard::initial_data();
    let (patch, value) =
        ShardPatch::of_member(member(), None, Some(&Report::new(era(), stable_row())));
    assert!(patch.apply("1", &mut data));
    (data, value.unwrap())
}

fn has_report(data: &BTreeMap<String, String>) -> bool {
    let shard = Shard::parse(ShardId::of(member()), "1".into(), data);
    shard.entries()[&member()].report.is_some()
}

/// Returns the annotations that a patch sets. A `null` removes one.
fn annotations(previous: &RolloutState, next: RolloutState) -> BTreeMap<String, Value> {
    let patch = Patch::new("1", previous, next).to_json();
    serde_json::from_value(patch["metadata"]["annotations"].clone()).unwrap()
}

#[test]
fn key_and_shard_of_member_never_change() {
    assert_eq!(member().to_string(), "3f2a9c0e51b74d88");
    assert_eq!(member().short(), PodId::of("3f2a9c0e"));
    assert_eq!(ShardId::of(member()).name("state"), "state.12");
}

#[test]
fn damaged_report_counts_as_missing_and_is_replaced() {
    let (mut data, value) = written();
    assert!(has_report(&data));
    for text in data.values_mut() {
        *text = text.replace("applied", "signaled");
    }
    assert!(!has_report(&data));
    let report = Report::new(era(), stable_row());
    assert!(
        ShardPatch::of_member(member(), Some(&value), Some(&report))
            .0
            .apply("2", &mut data)
    );
    assert!(has_report(&data));
}

#[test]
fn late_write_fails_after_rewrite_of_same_report() {
    let (mut data, value) = written();
    let (late, _) = ShardPatch::of_member(member(), Some(&value), None);
    let report = Report::new(era(), stable_row());
    assert!(
        ShardPatch::of_member(member(), Some(&value), Some(&report))
            .0
            .apply("2", &mut data)
    );
    assert!(!late.apply("3", &mut data));
}

#[test]
fn waves_survive_round_trip() {
    let mut fleet = Fleet::new(300);
    fleet.edit("B");
    fleet.run_until(10, |it| it.waves().wave.is_some());
    let stored = annotations(&RolloutState::default(), fleet.state.clone());
    let stored = stored
        .into_iter()
        .map(|(key, it)| (key, it.as_str().unwrap().to_owned()));
    assert_eq!(
        RolloutState::from_annotations(&stored.collect()),
        Ok(fleet.state)
    );
}

#[test]
fn small_group_removes_unusable_waves_once() {
    let small = RolloutState::new(Fleet::new(1).state.group);
    let stored = [
        (STATE_ANNOTATION, small.to_json()),
        (WAVES_ANNOTATION, "{".to_owned()),
    ];
    let damaged =
        RolloutState::from_annotations(&stored.map(|(key, it)| (key.to_owned(), it)).into())
            .unwrap();
    assert!(!damaged.is_large());
    assert_eq!(
        annotations(&damaged, small.clone())[WAVES_ANNOTATION],
        Value::Null
    );
    assert!(!annotations(&small, small.clone()).contains_key(WAVES_ANNOTATION));
}
