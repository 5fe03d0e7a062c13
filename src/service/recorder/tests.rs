//! Tests that the history and the metrics agree with each other and with the lifecycle.

use kubesup_lifecycle::{CheckKind, Delivery, DeliveryKind, ExitCause, Lifecycle, Policy};
use proptest::prelude::*;

use super::*;
use crate::history::{ChangeAction, ChangeState};

const S: Duration = Duration::from_secs(1);
const RUN: (&str, &str) = ("hooks/run", "1");
const EDIT: &str = "an edit";

/// A lifecycle whose jobs start immediately, with a recorder.
struct Harness {
    machine: Lifecycle,
    recorder: Recorder,
    measures: Vec<MetricUpdate>,
    now: Duration,
    pid: i32,
    files: Arc<Files>,
    up: Vec<Hook>,
    over: bool,
}

impl Harness {
    fn new(policy: Policy) -> Self {
        Harness {
            machine: Lifecycle::new(policy),
            recorder: Recorder::default(),
            measures: Vec::new(),
            now: Duration::ZERO,
            pid: 1,
            files: Arc::default(),
            up: Vec::new(),
            over: false,
        }
    }

    fn feed(&mut self, event: Event) {
        let now = Now {
            mono: self.now,
            wall: self.now.as_secs(),
        };
        // Mirrors the service.
        if self.machine.has_loaded() {
            self.machine.step(Event::DemotionEnded, now);
        }
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            if let Event::Ended { job, .. } = &event {
                self.up.retain(|other| other != job);
            }
            let commands = self.machine.step(event.clone(), now);
            let mut outputs = Vec::new();
            self.recorder
                .record_step(&event, &commands, now, &mut outputs);
            self.measures
                .extend(outputs.into_iter().filter_map(|output| match output {
                    Output::Metric(measure) => Some(measure),
                    _ => None,
                }));
            for command in commands {
                match command {
                    Command::Start { job, .. } => {
                        self.pid += 1;
                        self.up.push(job);
                        events.push(Event::Started { job, pid: self.pid });
                    }
                    Command::Cleanup { .. } => events.push(Event::CleanedUp),
                    Command::Finish { .. } => self.over = true,
                    _ => {}
                }
            }
            if events.is_empty() && self.machine.wants_restart() {
                events.push(Event::RestartPermitted(
                    kubesup_lifecycle::RestartPermit::Immediate,
                ));
            }
        }
    }

    /// Records a render in the history before the lifecycle receives it, as the service does.
    fn deliver(&mut self, kind: DeliveryKind, files: &[(&str, &str)]) {
        let files = files.iter();
        let files: Files = files
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned()))
            .collect();
        let files = Arc::new(files);
        let attempt = RenderRecord {
            cause: EDIT.to_owned(),
            files: of_files(&self.files, &files),
            ..RenderRecord::default()
        };
        self.files = Arc::clone(&files);
        let now = Now {
            mono: self.now,
            wall: self.now.as_secs(),
        };
        self.recorder.history.record_render(attempt, now);
        let delivery = Delivery {
            kind,
            files,
            ..Delivery::default()
        };
        let change = self.recorder.pending_change();
        self.feed(Event::Delivered { delivery, change });
    }

    fn rendered(&mut self, files: &[(&str, &str)]) {
        self.deliver(DeliveryKind::Change, files);
    }

    fn ended(&mut self, job: Hook, code: i32) {
        let output = Vec::new();
        let cause = ExitCause::default();
        self.feed(Event::Ended {
            job,
            code,
            output,
            cause,
        });
    }

    fn next(&mut self) -> bool {
        let Some(due) = self.machine.next_deadline() else {
            return false;
        };
        self.now = due.max(self.now);
        self.feed(Event::Tick);
        true
    }

    /// Returns the cause, action, state and error count of each history entry.
    fn recorded(&self) -> Vec<(String, ChangeAction, ChangeState, usize)> {
        let changes = self.recorder.history.changes();
        changes
            .map(|change| {
                let result = &change.result;
                (
                    change.cause.clone(),
                    change.action,
                    result.state,
                    result.errors.len(),
                )
            })
            .collect()
    }

    fn counted(&self, measure: MetricUpdate) -> usize {
        self.measures
            .iter()
            .filter(|known| **known == measure)
            .count()
    }
}

fn recorded(
    cause: &str,
    decision: ChangeAction,
    state: ChangeState,
    errors: usize,
) -> (String, ChangeAction, ChangeState, usize) {
    (cause.to_owned(), decision, state, errors)
}

const FAILED: &str = "the program exited with status 1";

#[test]
fn edit_during_backoff_is_render_only() {
    let mut life = Harness::new(Policy::default());
    life.rendered(&[RUN]);
    life.now += 10 * S;
    life.ended(Hook::Run, 1);
    life.rendered(&[RUN, ("config/a", "2")]);
    let before = |state| {
        [
            recorded(EDIT, ChangeAction::Start, ChangeState::Applied, 0),
            recorded(FAILED, ChangeAction::Restart, state, 0),
            recorded(EDIT, ChangeAction::RenderOnly, ChangeState::Applied, 0),
        ]
    };
    assert_eq!(life.recorded(), before(ChangeState::Pending));
    life.next();
    assert_eq!(life.recorded(), before(ChangeState::Applied));
    assert_eq!(life.counted(MetricUpdate::Restarted("run_hook_failed")), 1);
}

#[test]
fn failure_message_is_recorded_on_failed_entry() {
    let mut life = Harness::new(Policy::default());
    let init = ("hooks/init", "");
    life.rendered(&[RUN]);
    life.now += 10 * S;
    life.ended(Hook::Run, 1);
    life.rendered(&[RUN, init]);
    life.next();
    life.ended(Hook::Init, 4);
    assert_eq!(
        life.recorded(),
        [
            recorded(EDIT, ChangeAction::Start, ChangeState::Applied, 0),
            recorded(FAILED, ChangeAction::Restart, ChangeState::Failed, 1),
            recorded(EDIT, ChangeAction::RenderOnly, ChangeState::Applied, 0),
            recorded(
                "the init hook exited with status 4",
                ChangeAction::Restart,
                ChangeState::Pending,
                0
            ),
        ]
    );
}

#[test]
fn health_check_timeout_is_not_recorded() {
    let mut life = Harness::new(Policy {
        check: CheckKind::Setting,
        ..Policy::default()
    });
    life.rendered(&[RUN]);
    life.now += 60 * S;
    life.feed(Event::Tick);
    life.now += 60 * S;
    life.feed(Event::Tick);
    life.ended(Hook::HealthCheck, 137);
    assert_eq!(
        life.recorded(),
        [recorded(EDIT, ChangeAction::Start, ChangeState::Applied, 0)]
    );
}

#[test]
fn skipped_reconfigure_is_superseded() {
    let mut life = Harness::new(Policy::default());
    let hook = ("hooks/reconfigure", "");
    life.rendered(&[RUN, hook, ("config/a", "1")]);
    life.now += 60 * S;
    life.rendered(&[RUN, hook, ("config/a", "2")]);
    life.rendered(&[RUN, hook, ("config/a", "3")]);
    life.rendered(&[RUN, hook, ("config/a", "4")]);
    life.ended(Hook::Reconfigure, 0);
    life.ended(Hook::Reconfigure, 0);
    let states: Vec<_> = life
        .recorded()
        .into_iter()
        .map(|(_, _, state, _)| state)
        .collect();
    assert_eq!(
        states,
        [
            ChangeState::Applied,
            ChangeState::Applied,
            ChangeState::Superseded,
            ChangeState::Applied
        ]
    );
}

#[derive(Debug, Clone)]
enum Move {
    Edit(u8),
    Reject,
    Demote(u8),
    KillProgram,
    End(Hook, i32),
    Next,
    Wait(u64),
    ChangeFiles(u8),
    Delete,
    Stop(i32),
}

fn a_move() -> impl Strategy<Value = Move> {
    let job = prop_oneof![
        Just(Hook::Install),
        Just(Hook::Init),
        Just(Hook::Run),
        Just(Hook::PostRun),
        Just(Hook::HealthCheck),
        Just(Hook::Reconfigure),
        Just(Hook::FileUpdated),
        Just(Hook::PostStop)
    ];
    prop_oneof![
        6 => any::<u8>().prop_map(Move::Edit),
        1 => Just(Move::Reject),
        1 => any::<u8>().prop_map(Move::Demote),
        1 => Just(Move::KillProgram),
        6 => (job, 0..3).prop_map(|(job, code)| Move::End(job, code)),
        4 => Just(Move::Next),
        2 => (0..40_000_u64).prop_map(Move::Wait),
        1 => any::<u8>().prop_map(Move::ChangeFiles),
        1 => Just(Move::Delete),
        1 => prop_oneof![Just(15), Just(2)].prop_map(Move::Stop),
    ]
}

/// Returns a set of files. Each bit of `which` adds a file or changes its content.
fn some_files(which: u8) -> Vec<(&'static str, &'static str)> {
    let mut all = vec![
        ("hooks/run", if which & 1 == 0 { "1" } else { "2" }),
        ("config/a", if which & 2 == 0 { "1" } else { "2" }),
    ];
    for (bit, name) in [
        (4, "hooks/init"),
        (8, "hooks/reconfigure"),
        (16, "hooks/post-stop"),
        (32, "hooks/health-check"),
        (64, "hooks/post-run"),
        (128, "hooks/install"),
    ] {
        if which & bit != 0 {
            all.push((name, "x"));
        }
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]
    #[test]
    fn metrics_match_history_and_no_entry_stays_pending(
        exits in any::<bool>(),
        moves in proptest::collection::vec(a_move(), 1..40),
    ) {
        let mut life = Harness::new(Policy::default().with(|settings| { settings.on_exit = if exits { kubesup_settings::OnExit::Exit } else { kubesup_settings::OnExit::Restart }; settings.on_health_failure = kubesup_settings::OnHealthFailure::Restart; }));
        for a_move in moves {
            match a_move {
                _ if life.over => break,
                Move::Edit(which) => life.rendered(&some_files(which)),
                Move::Reject => {
                    let rejections = vec!["no".to_owned()];
                    let attempt = RenderRecord { cause: "rejected".to_owned(), rejections, ..RenderRecord::default() };
                    life.recorder.history.record_render(attempt, Now::default());
                }
                Move::Demote(which) => life.deliver(DeliveryKind::Demotion, &some_files(which)),
                Move::KillProgram => life.feed(Event::KillProgram),
                Move::End(job, code) if life.up.contains(&job) => life.ended(job, code),
                Move::End(..) => {}
                Move::Next => drop(life.next()),
                Move::Wait(millis) => {
                    life.now += Duration::from_millis(millis);
                    life.feed(Event::Tick);
                }
                Move::ChangeFiles(which) => {
                    let digest = if which & 64 == 0 { "1" } else { "2" };
                    let hook = (which & 128 == 0).then_some(("hooks/file-updated", "x"));
                    let more = [("files/a", digest)].into_iter().chain(hook);
                    life.rendered(&some_files(which).into_iter().chain(more).collect::<Vec<_>>());
                }
                Move::Delete => life.feed(Event::Deleted { grace: 30 * S }),
                Move::Stop(signal) => life.feed(Event::Stop { signal }),
            }
        }
        for _ in 0..100 {
            if life.over { break }
            if !life.machine.is_stopping() {
                life.feed(Event::Stop { signal: 15 });
            } else if let Some(job) = life.up.first().copied() {
                life.ended(job, 0);
            } else if !life.next() {
                break;
            }
        }
        prop_assert!(life.over);
        let history = life.recorder.history.clone();
        let changes: Vec<_> = history.changes().collect();
        for change in &changes {
            prop_assert_ne!(change.result.state, ChangeState::Pending, "{:?}", change);
        }
        let edits = |decisions: &[ChangeAction]| {
            let edits = changes.iter().filter(|change| change.cause == EDIT);
            edits.filter(|change| decisions.contains(&change.action)).count()
        };
        for (word, decisions) in [
            ("none", &[ChangeAction::None, ChangeAction::RenderOnly] as &[ChangeAction]),
            ("start", &[ChangeAction::Start]),
            ("reconfigure", &[ChangeAction::Reconfigure]),
            ("restart", &[ChangeAction::Restart]),
        ] {
            prop_assert_eq!(life.counted(MetricUpdate::Action(word)), edits(decisions), "{}: {:#?}", word, changes);
        }
        for reason in [
            TerminationReason::InitHookFailed,
            TerminationReason::RunHookFailed,
            TerminationReason::AppConfigUpdated,
            TerminationReason::InitHookUpdated,
            TerminationReason::RunHookUpdated,
            TerminationReason::PostRunHookUpdated,
        ] {
            let done = changes.iter().filter(|change| {
                // The entry of a completed restart becomes failed if the new process exits within a second.
                let runs = change.hooks.iter().filter(|run| run.hook == Hook::Run && run.pid.is_some());
                // The first run in the entry for an exit is the previous process.
                let has_started = runs.count() > usize::from(change.cause.starts_with("the program"));
                change.action == ChangeAction::Restart
                    && (change.result.state == ChangeState::Applied || (change.result.state == ChangeState::Failed && has_started))
                    && change.reason == Some(reason)
            });
            let restarted = MetricUpdate::Restarted(reason.as_str());
            prop_assert_eq!(life.counted(restarted), done.count(), "{:?}: {:#?}", reason, changes);
        }
    }
}
