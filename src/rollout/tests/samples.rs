//! Tests that every field and variant of the stored formats keeps its meaning. See `tests/samples/README.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::{SETTINGS, config_maps};
use crate::id::Digest;
use crate::large::{Access, Era, Example, Overview, Permit, PlannerRole, Report, Wave};
use crate::*;

const SAMPLES: &str = include_str!("../../../tests/samples/0.1.0/variants.jsonl");

/// Each line has the annotations of a large group's state object, and the data of a shard.
const LARGE_SAMPLES: &str = include_str!("../../../tests/samples/fe092827/variants.jsonl");

/// Each line has a state with the results of starts, and the handover of a container that has fallen back.
const START_SAMPLES: &str = include_str!("../../../tests/samples/0.2.0/variants.jsonl");

/// A state and a report with the setting that caused a restart, and a failure because of old workers.
const RESTART_SAMPLE: &str = include_str!("../../../tests/samples/0.2.0/restart.json");

/// Returns the variant for a line of the samples.
fn pick<T: Clone>(line: usize, variants: &[T]) -> T {
    variants[line % variants.len()].clone()
}

fn row(line: usize) -> Row {
    use Load::{Loaded, Rejected, Unconfirmed};
    use Outcome::{Applied, Broken, Signaled};
    let revision = config_maps("web", "new").id();
    let secret = [("key".to_owned(), "value".into())].into();
    Row {
        revision,
        slot: pick(line, &[None, Some(Slot::Reload), Some(Slot::Restart)]),
        drain: None,
        outcome: pick(line, &[Outcome::Pending, Signaled, Applied, Broken]),
        is_unchanged: line == 1,
        check: CheckResult::Passed,
        secrets: SecretsId::of(&["tls".into()], [("uid", &secret)]),
        load: pick(
            line,
            &[Load::Pending, Loaded, Unconfirmed, Rejected(revision)],
        ),
        role: [Role::Follower, Role::VerifiedLeader, Role::FailedLeader]
            .get(line)
            .copied(),
        is_fallback: line == 2,
        disputes_failure: false,
        exit_fails: line == 3,
        restarts: None,
        template: Some(TemplateId::of("template")),
        template_hash: Some(TemplateHash::of("label")),
        settings: RolloutSettings {
            max_unavailable: pick(
                line,
                &[MaxUnavailable::Count(2), MaxUnavailable::Percent(25)],
            ),
            ..SETTINGS
        },
    }
}

fn state(line: usize, stage: Stage) -> RolloutState {
    use WorkloadKind::{DaemonSet, Deployment, StatefulSet};
    let pod = PodId::of("01234567-89ab");
    let rejection = Rejection {
        reason: "the check failed".into(),
        is_final: line == 4,
    };
    let mut group = Group {
        workload: Some(WorkloadRef {
            kind: pick(line, &[Deployment, StatefulSet, DaemonSet]),
            name: "web".into(),
        }),
        template: Some(TemplateId::of("template")),
        config_maps: vec!["web".into()],
        secrets: vec!["tls".into()],
        stable: config_maps("web", "old").id(),
        stable_template: Some(StableTemplate {
            hash: TemplateHash::of("old label"),
            id: TemplateId::of("old template"),
        }),
        stable_context: None,
        previous: None,
        stored_size: Some(10),
        starts: crate::Starts::default(),
        target: config_maps("web", "new").id(),
        stage,
        canary: Some(Canary {
            pod,
            was_down: line == 5,
        }),
        is_release: line == 6,
        released_revision: None,
        replaced: Vec::new(),
        secret_floor: Some(2),
        rejection: Some((pod, rejection)),
        warnings: vec!["a warning".into()],
        rows: [(pod, row(line))].into(),
        startup_change: None,
    };
    group.stable_context = group.context();
    group.previous = Some(config_maps("web", "older").id()).zip(group.context());
    RolloutState::new(Some(group))
}

#[test]
fn variants_in_samples_keep_their_meaning() {
    let stages = [
        Stage::Canary,
        Stage::Repairing,
        Stage::Proven,
        // The stage `unconfirmed`, which ends with another last window.
        Stage::Proven,
        Stage::Promoted,
    ];
    let failures = [Cause::Rejected, Cause::Reload, Cause::Exit, Cause::Health].map(|cause| {
        Stage::Failed(Failure {
            pod: "web-0".into(),
            reason: "a reason".into(),
            cause,
            old_workers: 0,
        })
    });
    for (line, stage) in stages.into_iter().chain(failures).enumerate() {
        let parsed = RolloutState::parse(SAMPLES.lines().nth(line));
        assert_eq!(parsed, Ok(state(line, stage)), "line {}", line + 1);
    }
}

#[test]
fn fields_of_later_version_are_ignored() {
    let expected = state(0, Stage::Canary);
    let mut document: Value = serde_json::from_str(&expected.to_json()).unwrap();
    document["group"]["later"] = json!(1);
    document["group"]["rows"][0]["row"]["later"] = json!(1);
    document["checksum"] = json!(Digest::of([document["group"].to_string()]));
    assert_eq!(
        RolloutState::parse(Some(&document.to_string())),
        Ok(expected)
    );
}

fn member() -> PodId {
    PodId::long("01234567-89ab-cdef-0123-456789abcdef")
}

fn permit(line: usize) -> Permit {
    use Access::{Alone, Reload, Repair, Restart};
    Permit {
        access: pick(line, &[Repair, Reload, Alone, Restart]),
        edit: (line > 0).then(|| config_maps("web", "new").id()),
    }
}

fn report(line: usize) -> Report {
    use CheckResult::{Failed, Passed, Pending};
    let row = Row {
        drain: (line == 1).then_some(Duration::from_secs(60)),
        check: pick(line, &[Passed, Pending, Failed]),
        disputes_failure: line == 2,
        ..row(line)
    };
    Report {
        era: Era::new(member(), "1"),
        round: 4,
        row,
        wants: vec![permit(line)],
        is_verified: line == 1,
        has_untested_secrets: line == 2,
        needs_peers: line == 3,
        rejection: (line == 3).then(|| Rejection {
            reason: "the check failed".into(),
            is_final: true,
        }),
        warnings: vec!["a warning".into()],
        secret_names: vec!["tls".into()],
        startup_change: None,
    }
}

fn large_state(line: usize) -> RolloutState {
    use RolloutPhase::{Complete, Failed, Progressing, Unconfirmed};
    let mut group = state(line, Stage::Canary).group.unwrap();
    group.released_revision = Some(group.target);
    group.canary.as_mut().unwrap().pod = member();
    group.rejection.as_mut().unwrap().0 = member();
    group.rows = [(member().short(), report(line).row)].into();
    let held = PlannerRole::Held {
        pod: member(),
        lease: Duration::from_secs(20),
        renewals: 6,
    };
    let updates = [
        Update::Progressing,
        Update::Paused,
        Update::OnDelete,
        Update::Partition,
    ];
    let workload = Workload {
        reference: group.workload.clone().unwrap(),
        template: TemplateId::of("template"),
        replicas: 300,
        min_ready: Duration::from_secs(7),
        updated_replicas: None,
        update: Some(pick(line, &updates)),
    };
    let waves = Waves {
        era: Era::new(member(), "1"),
        number: 2,
        term: 3,
        round: 4,
        audit: 5,
        planner: pick(line, &[PlannerRole::Vacant, PlannerRole::Wanted, held]),
        wave: (line > 0).then(|| Wave {
            first: member(),
            last: PodId::long("fedcba98-7654-3210"),
            size: 30,
            permit: permit(line),
        }),
        overview: Overview {
            workload,
            examples: vec![Example::of(&row(line))],
            is_harmed: line == 1,
            is_forbidden: line == 2,
            phase: pick(line, &[Progressing, Complete, Unconfirmed, Failed]),
            progress: Progress {
                desired: 300,
                available: 299,
                updated: 31,
            },
        },
    };
    RolloutState::with_waves(group, waves)
}

#[test]
fn variants_of_large_group_in_samples_keep_their_meaning() {
    assert_eq!(LARGE_SAMPLES.lines().count(), 4);
    for (line, text) in LARGE_SAMPLES.lines().enumerate() {
        let sample: BTreeMap<String, BTreeMap<_, _>> = serde_json::from_str(text).unwrap();
        let state = RolloutState::from_annotations(&sample["annotations"]);
        assert_eq!(state, Ok(large_state(line)), "line {}", line + 1);
        let shard = Shard::parse(ShardId::of(member()), "1".into(), &sample["shard"]);
        let stored = shard.entries()[&member()].report.as_deref();
        assert_eq!(stored, Some(&report(line)), "line {}", line + 1);
    }
}

fn state_with_starts(line: usize) -> RolloutState {
    use StartResult::{Failed, Lasted, LastedAfterRestart};
    let mut group = state(line, Stage::Canary).group.unwrap();
    let failed = Failed(Failure {
        pod: "web-0".into(),
        reason: "a reason".into(),
        cause: Cause::Health,
        old_workers: 0,
    });
    let result = pick(line, &[Lasted, LastedAfterRestart, failed.clone()]);
    let starts = &mut group.starts;
    starts.record_stable(config_maps("web", "older").id(), &result);
    starts.record_stable(group.stable, &failed);
    starts.record_edit(group.target, &result);
    starts.is_last_discarded = line == 0;
    starts.fallback_time = Some(Duration::from_millis(1500));
    group.replaced = vec![config_maps("web", "older").id(), group.stable];
    for row in group.rows.values_mut() {
        row.restarts = Some(3);
    }
    RolloutState::new(Some(group))
}

#[test]
fn variants_of_starts_in_samples_keep_their_meaning() {
    let expected = Handover {
        unproven_start: Some(config_maps("web", "older").id()),
        replayed: Some(config_maps("web", "old").id()),
        ..Handover::default()
    };
    assert_eq!(START_SAMPLES.lines().count(), 3);
    for (line, text) in START_SAMPLES.lines().enumerate() {
        let sample: Value = serde_json::from_str(text).unwrap();
        let state = RolloutState::parse(sample["state"].as_str());
        assert_eq!(state, Ok(state_with_starts(line)), "line {}", line + 1);
        let handover: Handover = serde_json::from_value(sample["handover"].clone()).unwrap();
        assert_eq!(handover, expected);
    }
}

#[test]
fn startup_change_and_old_workers_in_samples_keep_their_meaning() {
    let failure = Failure {
        pod: "web-0".into(),
        reason: "a reason".into(),
        cause: Cause::Exit,
        old_workers: 3,
    };
    let startup_change = Some("port in app.conf".to_owned());
    let group = Group {
        startup_change: startup_change.clone(),
        ..state(0, Stage::Failed(failure)).group.unwrap()
    };
    let expected = (
        RolloutState::new(Some(group)),
        Report {
            startup_change,
            ..report(0)
        },
    );

    let sample: Value = serde_json::from_str(RESTART_SAMPLE).unwrap();
    let state = RolloutState::parse(sample["state"].as_str()).unwrap();
    let report: Report = serde_json::from_value(sample["report"].clone()).unwrap();
    assert_eq!((state, report), expected);
}
