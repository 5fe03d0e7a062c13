use kubesup_lifecycle::decision::{
    DecisionCause, DecisionId, DecisionRecord, DecisionState, DecisionUpdate, LifecycleAction,
};
use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::status::TerminationReason;
use kubesup_lifecycle::{Command, Event, ExitCause, Notice, Now};
use kubesup_settings::Hook;

use super::*;
use crate::history::RenderRecord;

/// Records a decision with this ID.
fn decide(history: &mut History, id: u64, cause: DecisionCause, action: LifecycleAction) {
    let reason = (action == LifecycleAction::Restart).then_some(TerminationReason::RunHookFailed);
    let id = DecisionId(id);
    let decided = Command::Decided(DecisionRecord {
        id,
        cause,
        action,
        reason,
    });
    history.record_step(&Event::Tick, &[decided], Now::default());
}

fn conclude(history: &mut History, id: u64, state: DecisionState) {
    let id = DecisionId(id);
    let line = None;
    let concluded = Command::Concluded(DecisionUpdate {
        id,
        state,
        message: line,
    });
    history.record_step(&Event::Tick, &[concluded], Now::default());
}

fn unexpected_exit(notice: Notice) -> DecisionCause {
    let notice = Box::new(notice);
    let job = Hook::Run;
    DecisionCause::Ended { job, notice }
}

fn rejected(history: &mut History, error: &str) {
    history.record_render(
        RenderRecord {
            rejections: vec![error.to_owned()],
            ..RenderRecord::default()
        },
        Now::default(),
    );
}

#[test]
fn each_outcome_is_reported_once() {
    let (mut history, mut tracker) = (History::default(), EventTracker::default());
    rejected(&mut history, "ConfigMap shop/a, key b: no TOML");
    let events = tracker.events(&history);
    assert_eq!(
        events,
        [PodEvent {
            warning: true,
            reason: "ConfigurationRejected",
            text: "ConfigMap shop/a, key b: no TOML".into()
        }]
    );
    assert_eq!(tracker.events(&history), []);
    rejected(&mut history, "another");
    assert_eq!(tracker.events(&history).len(), 1);
}

#[test]
fn event_names_revision() {
    let mut tracker = EventTracker::default();
    let mut history = History::default();
    let mut reported = Vec::new();
    let attempt = |rejections| RenderRecord {
        cause: "cluster state changed".to_owned(),
        revision: Some("3f9ac0ffee12".to_owned()),
        files: vec!["config/a".to_owned()],
        rejections,
        ..RenderRecord::default()
    };
    history.record_render(attempt(vec!["no TOML".to_owned()]), Now::default());
    reported.extend(tracker.events(&history));
    for (id, action) in [
        (1, LifecycleAction::RenderOnly),
        (2, LifecycleAction::Reconfigure),
    ] {
        history.record_render(attempt(vec![]), Now::default());
        let change = history.pending_change();
        decide(
            &mut history,
            id,
            DecisionCause::Delivered { change },
            action,
        );
        conclude(&mut history, id, DecisionState::Done);
        reported.extend(tracker.events(&history));
    }
    let texts: Vec<_> = reported.iter().map(|event| event.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "revision 3f9ac0ffee12 rejected: no TOML",
            "wrote the files of revision 3f9ac0ffee12: cluster state changed",
            "revision 3f9ac0ffee12 applied: cluster state changed",
        ]
    );
}

#[test]
fn long_message_is_truncated_at_char_boundary() {
    let mut history = History::default();
    rejected(&mut history, &"ä".repeat(2000));
    let events = EventTracker::default().events(&history);
    assert!(events[0].text.len() <= 1024 && events[0].text.ends_with('…'));
}

#[test]
fn rate_limiter_allows_burst_then_one_per_period() {
    let mut limiter = RateLimiter::default();
    let at = Duration::from_secs;
    assert_eq!((0..100).filter(|_| limiter.take(at(1))).count(), 25);
    assert!(limiter.take(at(301)) && !limiter.take(at(302)));
    assert_eq!((0..100).filter(|_| limiter.take(at(100_000))).count(), 25);
}

#[test]
fn unexpected_exit_is_reported_once() {
    let mut history = History::default();
    let failed = unexpected_exit(Notice::Failed {
        job: Hook::Run,
        code: 137,
        cause: ExitCause::default(),
        output: vec![],
    });
    decide(&mut history, 1, failed, LifecycleAction::Restart);
    let mut tracker = EventTracker::default();
    let events = tracker.events(&history);
    assert_eq!(
        (events.len(), events[0].warning, events[0].reason),
        (1, true, "ProgramFailed")
    );
    assert!(events[0].text.contains("137"), "{events:?}");
    conclude(&mut history, 1, DecisionState::Done);
    let reasons =
        |events: Vec<PodEvent>| events.iter().map(|event| event.reason).collect::<Vec<_>>();
    assert_eq!(reasons(tracker.events(&history)), ["ProgramRestarted"]);
    assert_eq!(
        reasons(EventTracker::default().events(&history)),
        ["ProgramFailed", "ProgramRestarted"]
    );
}

#[test]
fn startup_failure_is_reported_once() {
    let mut history = History::default();
    let attempt = RenderRecord {
        cause: "initial configuration".to_owned(),
        files: vec!["hooks/run".to_owned()],
        ..RenderRecord::default()
    };
    history.record_render(attempt, Now::default());
    let change = history.pending_change();
    decide(
        &mut history,
        1,
        DecisionCause::Delivered { change },
        LifecycleAction::Start,
    );
    let failed = unexpected_exit(Notice::FailedToStart {
        code: 7,
        cause: ExitCause::default(),
        duration: Duration::from_millis(20),
        output: vec![],
    });
    let mut tracker = EventTracker::default();
    let mut events = tracker.events(&history);
    conclude(&mut history, 1, DecisionState::Failed);
    decide(&mut history, 2, failed, LifecycleAction::Restart);
    events.extend(tracker.events(&history));
    let reasons: Vec<_> = events.iter().map(|event| event.reason).collect();
    assert_eq!(reasons, ["ProgramFailed"], "{events:?}");
}

#[test]
fn leadership_change_is_reported_once_by_leader() {
    let mut history = History::default();
    let leadership = |event, reason: Option<&str>| LeadershipChange {
        event,
        term: 3,
        pod: "db-0".into(),
        reason: reason.map(str::to_owned),
    };
    let changes = [
        leadership(LeadershipEvent::Acquired, None),
        leadership(LeadershipEvent::Lost, Some("no renewal succeeded in time")),
        leadership(LeadershipEvent::SteppedDown, Some("leaving")),
        leadership(LeadershipEvent::NewLeader, None),
    ];
    let mut tracker = EventTracker::default();
    let mut events = Vec::new();
    for (id, leadership) in (1..).zip(changes) {
        let attempt = RenderRecord {
            leadership: Some(leadership),
            ..RenderRecord::default()
        };
        history.record_render(attempt, Now::default());
        events.extend(tracker.events(&history));
        // The action is a separate outcome of the same change.
        let change = history.pending_change();
        decide(
            &mut history,
            id,
            DecisionCause::Delivered { change },
            LifecycleAction::Reconfigure,
        );
        conclude(&mut history, id, DecisionState::Done);
        tracker.events(&history);
    }
    let reported: Vec<_> = events
        .iter()
        .map(|event| format!("{} {}: {}", event.warning, event.reason, event.text))
        .collect();
    assert_eq!(
        reported,
        [
            "false BecameLeader: became leader in term 3",
            "true LostLease: lost leadership in term 3: no renewal succeeded in time",
            "false SteppedDown: stepping down in term 3: leaving",
        ]
    );
}

#[test]
fn oom_kill_is_reported_with_limit() {
    let mut history = History::default();
    let failed = unexpected_exit(Notice::Failed {
        job: Hook::Run,
        code: 137,
        cause: ExitCause {
            signal: Some(9),
            out_of_memory: Some(OutOfMemory {
                kills: 1,
                limit: Some(64 << 20),
            }),
            ..ExitCause::default()
        },
        output: vec![],
    });
    decide(&mut history, 1, failed, LifecycleAction::Restart);
    let events = EventTracker::default().events(&history);
    let expected = "an external SIGKILL (status 137): out of memory (limit 64Mi)";
    assert!(events[0].text.contains(expected), "{events:?}");
}
