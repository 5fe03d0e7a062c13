use super::*;
use crate::history::Attempt;
use kubesup_common::Hook;
use kubesup_lifecycle::decision::{Asked, Cause, Concluded, Decided, DecisionId, How};
use kubesup_lifecycle::ending::OutOfMemory;
use kubesup_lifecycle::status::{Status, TerminationReason};
use kubesup_lifecycle::{Command, Death, Event, Notice, Now};

fn snapshot(pid: Option<i32>, health: Health) -> Snapshot {
    Snapshot {
        status: Status {
            pid,
            health,
            ..Status::default()
        },
        ..Snapshot::default()
    }
}

#[test]
fn condition_is_true_only_while_running_and_healthy() {
    let of = |pid, health| condition(&snapshot(pid, health));
    assert_eq!(of(None, Health::Ok), STARTING);
    assert!(of(Some(1), Health::Ok).healthy && of(Some(1), Health::Warning).healthy);
    assert_eq!(of(Some(1), Health::Critical).reason, "HealthCritical");
    assert!(!of(Some(1), Health::Unknown).healthy);
    let mut stopping = snapshot(Some(1), Health::Ok);
    stopping.status.stopping = true;
    assert_eq!(condition(&stopping).reason, "Stopping");
}

/// Records a decision with this ID.
fn decide(history: &mut History, id: u64, cause: Cause, asked: Asked) {
    let reason = (asked == Asked::Restart).then_some(TerminationReason::RunHookFailed);
    let id = DecisionId(id);
    let decided = Command::Decided(Decided {
        id,
        cause,
        asked,
        reason,
    });
    history.stepped(&Event::Tick, &[decided], Now::default());
}

fn conclude(history: &mut History, id: u64, how: How) {
    let id = DecisionId(id);
    let line = None;
    let concluded = Command::Concluded(Concluded { id, how, line });
    history.stepped(&Event::Tick, &[concluded], Now::default());
}

fn ended_by_itself(notice: Notice) -> Cause {
    let notice = Box::new(notice);
    let job = Hook::Run;
    Cause::Ended { job, notice }
}

fn rejected(history: &mut History, problem: &str) {
    history.tried(
        Attempt {
            rejections: vec![problem.to_owned()],
            ..Attempt::default()
        },
        Now::default(),
    );
}

#[test]
fn each_outcome_is_reported_once() {
    let (mut history, mut teller) = (History::default(), Teller::default());
    rejected(&mut history, "ConfigMap shop/a, key b: no TOML");
    let notes = teller.notes(&history);
    assert_eq!(
        notes,
        [Note {
            warning: true,
            reason: "ConfigurationRejected",
            text: "ConfigMap shop/a, key b: no TOML".into()
        }]
    );
    assert_eq!(teller.notes(&history), []);
    rejected(&mut history, "another");
    assert_eq!(teller.notes(&history).len(), 1);
}

#[test]
fn event_names_revision() {
    let mut teller = Teller::default();
    let mut history = History::default();
    let mut told = Vec::new();
    let attempt = |rejections| Attempt {
        cause: "cluster state changed".to_owned(),
        configuration: Some("3f9ac0ffee12".to_owned()),
        files: vec!["config/a".to_owned()],
        rejections,
        ..Attempt::default()
    };
    history.tried(attempt(vec!["no TOML".to_owned()]), Now::default());
    told.extend(teller.notes(&history));
    for (id, asked) in [(1, Asked::RenderOnly), (2, Asked::Reconfigure)] {
        history.tried(attempt(vec![]), Now::default());
        let change = history.untold();
        decide(&mut history, id, Cause::Rendered { change }, asked);
        conclude(&mut history, id, How::Done);
        told.extend(teller.notes(&history));
    }
    let texts: Vec<_> = told.iter().map(|note| note.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "revision 3f9ac0ffee12 rejected: no TOML",
            "revision 3f9ac0ffee12 accepted: cluster state changed",
            "revision 3f9ac0ffee12 applied: cluster state changed",
        ]
    );
}

#[test]
fn long_message_is_truncated_at_char_boundary() {
    let mut history = History::default();
    rejected(&mut history, &"ä".repeat(2000));
    let notes = Teller::default().notes(&history);
    assert!(notes[0].text.len() <= 1024 && notes[0].text.ends_with('…'));
}

#[test]
fn rate_limiter_allows_burst_then_one_per_period() {
    let mut allowance = Allowance::default();
    let at = Duration::from_secs;
    assert_eq!((0..100).filter(|_| allowance.take(at(1))).count(), 25);
    assert!(allowance.take(at(301)) && !allowance.take(at(302)));
    assert_eq!((0..100).filter(|_| allowance.take(at(100_000))).count(), 25);
}

#[test]
fn unexpected_exit_is_reported_once() {
    let mut history = History::default();
    let failed = ended_by_itself(Notice::Failed {
        job: Hook::Run,
        code: 137,
        cause: Death::default(),
        output: vec![],
    });
    decide(&mut history, 1, failed, Asked::Restart);
    let mut teller = Teller::default();
    let notes = teller.notes(&history);
    assert_eq!(
        (notes.len(), notes[0].warning, notes[0].reason),
        (1, true, "Failed")
    );
    assert!(notes[0].text.contains("137"), "{notes:?}");
    conclude(&mut history, 1, How::Done);
    let reasons = |notes: Vec<Note>| notes.iter().map(|note| note.reason).collect::<Vec<_>>();
    assert_eq!(reasons(teller.notes(&history)), ["Restarted"]);
    assert_eq!(
        reasons(Teller::default().notes(&history)),
        ["Failed", "Restarted"]
    );
}

#[test]
fn startup_failure_is_reported_once() {
    let mut history = History::default();
    let attempt = Attempt {
        cause: "initial configuration".to_owned(),
        files: vec!["hooks/run".to_owned()],
        ..Attempt::default()
    };
    history.tried(attempt, Now::default());
    let change = history.untold();
    decide(&mut history, 1, Cause::Rendered { change }, Asked::Start);
    let failed = ended_by_itself(Notice::FailedToStart {
        code: 7,
        cause: Death::default(),
        ran: Duration::from_millis(20),
        output: vec![],
    });
    let mut teller = Teller::default();
    let mut notes = teller.notes(&history);
    conclude(&mut history, 1, How::Failed);
    decide(&mut history, 2, failed, Asked::Restart);
    notes.extend(teller.notes(&history));
    let reasons: Vec<_> = notes.iter().map(|note| note.reason).collect();
    assert_eq!(reasons, ["Failed"], "{notes:?}");
}

#[test]
fn leadership_change_is_reported_once_by_leader() {
    let mut history = History::default();
    let lead = |what, why: Option<&str>| LeadChange {
        what,
        term: 3,
        pod: "db-0".into(),
        why: why.map(str::to_owned),
    };
    let changes = [
        lead(What::Gained, None),
        lead(What::Lost, Some("no renewal succeeded in time")),
        lead(What::GivenUp, Some("leaving")),
        lead(What::Other, None),
    ];
    let mut teller = Teller::default();
    let mut notes = Vec::new();
    for (id, lead) in (1..).zip(changes) {
        let attempt = Attempt {
            lead: Some(lead),
            ..Attempt::default()
        };
        history.tried(attempt, Now::default());
        notes.extend(teller.notes(&history));
        // The action is a separate outcome of the same change.
        let change = history.untold();
        decide(
            &mut history,
            id,
            Cause::Rendered { change },
            Asked::Reconfigure,
        );
        conclude(&mut history, id, How::Done);
        teller.notes(&history);
    }
    let told: Vec<_> = notes
        .iter()
        .map(|note| format!("{} {}: {}", note.warning, note.reason, note.text))
        .collect();
    assert_eq!(
        told,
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
    let failed = ended_by_itself(Notice::Failed {
        job: Hook::Run,
        code: 137,
        cause: Death {
            signal: Some(9),
            out_of_memory: Some(OutOfMemory {
                kills: 1,
                limit: Some(64 << 20),
            }),
        },
        output: vec![],
    });
    decide(&mut history, 1, failed, Asked::Restart);
    let notes = Teller::default().notes(&history);
    let words = "not by kubesup: out of memory (limit 64Mi)";
    assert!(notes[0].text.contains(words), "{notes:?}");
}
