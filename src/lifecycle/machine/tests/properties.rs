//! Property tests for invariants that hold for any sequence of events.

use proptest::prelude::*;

use super::super::super::control::ControlRequest;
use super::*;

#[derive(Debug, Clone)]
enum Move {
    Drained(bool),
    CleanedUp,
    Stop(i32),
    Render(u8),
    /// A render in a group, where a restart waits for a permit.
    GroupRender(u8),
    Permit(RestartPermit),
    End(Hook, i32),
    Wait(u64),
    ChangeFiles,
    Delete(u32),
    Control(ControlRequest),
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
        Just(Hook::PreStop),
        Just(Hook::PostStop)
    ];
    prop_oneof![
        4 => any::<u8>().prop_map(Move::Render),
        3 => any::<u8>().prop_map(Move::GroupRender),
        3 => prop_oneof![Just(RestartPermit::Immediate), Just(RestartPermit::AfterDrain)].prop_map(Move::Permit),
        6 => (job, 0..4i32).prop_map(|(job, code)| Move::End(job, code)),
        4 => (0..40_000u64).prop_map(Move::Wait),
        2 => Just(Move::ChangeFiles),
        1 => prop_oneof![Just(30), Just(5), Just(0)].prop_map(Move::Delete),
        1 => any::<bool>().prop_map(Move::Drained),
        2 => Just(Move::CleanedUp),
        1 => prop_oneof![Just(15), Just(2)].prop_map(Move::Stop),
        2 => prop_oneof![Just(ControlRequest::Restart), Just(ControlRequest::Reconfigure)].prop_map(Move::Control),
    ]
}

/// Returns a set of files. Each bit of `which` adds a file or changes its content.
fn some_files(which: u8) -> Vec<(&'static str, &'static str)> {
    let mut all = vec![
        ("hooks/run", if which & 1 == 0 { "1" } else { "2" }),
        ("config/a", if which & 2 == 0 { "1" } else { "2" }),
    ];
    for (bit, name) in [
        (128, "hooks/install"),
        (4, "hooks/init"),
        (8, "hooks/reconfigure"),
        (16, "hooks/post-stop"),
        (64, "hooks/pre-stop"),
        (32, "hooks/health-check"),
        (64, "hooks/file-updated"),
    ] {
        if which & bit != 0 {
            all.push((name, "x"));
        }
    }
    all
}

/// Generates policies that differ in the options that affect shutdown.
fn a_policy() -> impl Strategy<Value = Policy> {
    let either = any::<bool>;
    let reconfigure = prop_oneof![
    3 => Just(ReconfigureKind::Hook),
    1 => Just(ReconfigureKind::HabitatHook),
    1 => Just(ReconfigureKind::Setting),
    1 => Just(ReconfigureKind::Signal),
    1 => Just(ReconfigureKind::Restart),
    1 => Just(ReconfigureKind::None),
    ];
    (either(), either(), either(), either(), reconfigure).prop_map(
        |(drains, exits, checks, backs_off, reconfigure)| {
            Policy {
                drain: drains.then_some(Drain {
                    linger: 3 * S,
                    max: 10 * S,
                    probe_delay: Duration::ZERO,
                }),
                check: if checks {
                    CheckKind::Setting
                } else {
                    CheckKind::Hook
                },
                reconfigure,
                ..policy()
            }
            .with(|settings| {
                settings.on_exit = if exits { OnExit::Exit } else { OnExit::Restart };
                settings.health_check_threshold = 2;
                settings.on_health_failure = OnHealthFailure::Restart;
                settings.service_min_backoff_period = if backs_off { S } else { Duration::ZERO };
                settings.service_max_backoff_period =
                    if backs_off { 30 * S } else { Duration::ZERO };
            })
        },
    )
}

/// Observes the commands and checks the invariants.
#[derive(Default)]
struct Witness {
    up: Vec<Hook>,
    signaled_at: Option<Duration>,
    /// The signals that the process received.
    signals: Vec<String>,
    /// Counts the deletions and stop signals that shorten the grace period.
    hurry: u32,
    ran_pre_stop: bool,
    over: bool,
}

const JOBS: [Hook; 9] = [
    Hook::Install,
    Hook::Init,
    Hook::Run,
    Hook::PostRun,
    Hook::HealthCheck,
    Hook::Reconfigure,
    Hook::FileUpdated,
    Hook::PreStop,
    Hook::PostStop,
];

impl Witness {
    fn observe(&mut self, commands: Vec<String>, now: Duration) -> Result<(), TestCaseError> {
        for command in commands {
            prop_assert!(!self.over, "{command} after finish");
            let (verb, rest) = command.split_once(' ').unwrap_or((&command, ""));
            let job = JOBS
                .into_iter()
                .find(|job| rest.split(' ').next() == Some(job.name()));
            match (verb, job) {
                ("start", Some(job)) => {
                    prop_assert!(!self.up.contains(&job), "two of {job:?}");
                    prop_assert!(
                        job != Hook::Init || !self.up.contains(&Hook::Run),
                        "init runs concurrently with the main process"
                    );
                    self.up.push(job);
                    self.ran_pre_stop |= job == Hook::PreStop;
                    if matches!(job, Hook::Run | Hook::Init) {
                        self.signaled_at = None;
                        self.signals.clear();
                    }
                }
                ("signal", Some(Hook::Run | Hook::Init)) => {
                    prop_assert!(
                        !self.signals.contains(&command),
                        "signaled twice: {command}"
                    );
                    self.signals.push(command.clone());
                    self.signaled_at.get_or_insert(now);
                }
                ("kill", Some(Hook::Run | Hook::Init)) => {
                    let Some(signaled_at) = self.signaled_at else {
                        return Err(TestCaseError::fail("killed without a stop signal"));
                    };
                    // 30 s minus the margin, the share for `post-stop` and the drain timeout.
                    let least = if self.hurry > 1 {
                        Duration::ZERO
                    } else if self.ran_pre_stop {
                        // The hook can take half of that time.
                        7 * S
                    } else {
                        14 * S
                    };
                    prop_assert!(
                        now > signaled_at + least,
                        "killed before the end of the grace period"
                    );
                }
                ("finish", None) => {
                    prop_assert!(
                        !self.up.contains(&Hook::Run) && !self.up.contains(&Hook::Init),
                        "finished while a process is running"
                    );
                    self.over = true;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// A general move or a demotion event. Waits are short, so that events also arrive during a backoff.
#[derive(Debug, Clone)]
enum Step {
    Any(Move),
    BeginDemotion,
    Demote(u8),
    KillProgram,
    HoldStop,
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => a_move().prop_map(Step::Any),
        4 => (0..2_000u64).prop_map(|millis| Step::Any(Move::Wait(millis))),
        2 => Just(Step::Any(Move::End(Hook::Install, 1))),
        1 => Just(Step::Any(Move::Delete(30))),
        1 => Just(Step::BeginDemotion),
        1 => any::<u8>().prop_map(Step::Demote),
        1 => Just(Step::KillProgram),
        1 => Just(Step::HoldStop),
    ]
}

impl Harness {
    fn take(&mut self, step: Step) -> Result<(), TestCaseError> {
        let event = match step {
            Step::Any(Move::Wait(millis)) => return self.sleep(Duration::from_millis(millis)),
            Step::Any(Move::End(job, code)) => {
                if self.machine.jobs.contains_key(&job) {
                    self.ended(job, code);
                }
                return Ok(());
            }
            Step::Any(Move::Render(which)) => {
                self.delivered(&some_files(which));
                return Ok(());
            }
            Step::Any(Move::ChangeFiles) => {
                self.change_service_file();
                return Ok(());
            }
            Step::Any(Move::GroupRender(which)) => {
                self.group(&some_files(which), 3);
                return Ok(());
            }
            Step::Any(Move::Permit(permit)) => Event::RestartPermitted(permit),
            Step::Any(Move::Delete(grace)) => Event::Deleted { grace: grace * S },
            Step::Any(Move::Drained(true)) => Event::Drained(Drained::Gone),
            Step::Any(Move::Drained(false)) => Event::Drained(Drained::InNoService),
            Step::Any(Move::CleanedUp) => Event::CleanedUp,
            Step::Any(Move::Stop(signal)) => Event::Stop { signal },
            Step::Any(Move::Control(order)) => Event::Control(order),
            Step::BeginDemotion => Event::DemotionBegun,
            Step::Demote(which) => {
                self.deliver(DeliveryKind::Demotion, &some_files(which));
                return Ok(());
            }
            Step::KillProgram => Event::KillProgram,
            Step::HoldStop => Event::StopHeld,
        };
        self.feed(event);
        Ok(())
    }

    /// Advances through each deadline as the supervisor does. A deadline that does not move would spin.
    fn sleep(&mut self, time: Duration) -> Result<(), TestCaseError> {
        let until = self.now + time;
        while let Some(due) = self.machine.next_deadline().filter(|at| *at <= until) {
            self.now = due.max(self.now);
            let commands = self.feed(Event::Tick);
            let next = self.machine.next_deadline();
            prop_assert!(
                !commands.is_empty() || next.is_none_or(|next| next > self.now),
                "timer is due again immediately: {:?}",
                self.machine
            );
        }
        self.now = until;
        self.feed(Event::Tick);
        Ok(())
    }
}

/// Returns the number of test cases, which `TEST_SOAK` increases.
fn case_count() -> u32 {
    if std::env::var_os("TEST_SOAK").is_some() {
        50_000
    } else {
        1_000
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(case_count()))]
    #[test]
    fn main_process_is_unique_and_shutdown_terminates(
        policy in a_policy(),
        leaves_something in any::<bool>(),
        moves in proptest::collection::vec(a_move(), 0..60),
    ) {
        let mut life = Harness { has_remaining: leaves_something, ..Harness::new(policy) };
        let mut witness = Witness::default();
        for a_move in moves {
            let commands = match a_move {
                Move::Render(which) => life.delivered(&some_files(which)),
                Move::GroupRender(which) => life.group(&some_files(which), 3),
                Move::Permit(permit) => life.feed(Event::RestartPermitted(permit)),
                Move::End(job, code) => {
                    if !witness.up.contains(&job) { continue; }
                    witness.up.retain(|other| *other != job);
                    life.ended(job, code)
                }
                Move::Wait(millis) => {
                    let until = life.now + Duration::from_millis(millis);
                    // Advance through each deadline as the supervisor does.
                    for _ in 0..1000 {
                        let Some(due) = life.machine.next_deadline().filter(|at| *at <= until) else { break };
                        life.now = due.max(life.now);
                        let commands = life.feed(Event::Tick);
                        witness.observe(commands, life.now)?;
                    }
                    life.now = until;
                    life.feed(Event::Tick)
                }
                Move::ChangeFiles => life.change_service_file(),
                Move::Delete(grace) => {
                    witness.hurry += 2;
                    life.feed(Event::Deleted { grace: grace * S })
                }
                Move::Drained(gone) => life.feed(Event::Drained(if gone { Drained::Gone } else { Drained::InNoService })),
                Move::CleanedUp => life.feed(Event::CleanedUp),
                Move::Stop(signal) => {
                    witness.hurry += 1;
                    life.feed(Event::Stop { signal })
                }
                Move::Control(order) => life.feed(Event::Control(order)),
            };
            witness.observe(commands, life.now)?;
        }
        witness.hurry += 1;
        let stop = life.stop();
        witness.observe(stop, life.now)?;
        // Only killed jobs exit.
        for _ in 0..60 {
            let doomed = witness.up.iter().copied().find(|job| life.machine.jobs.get(job).is_some_and(|job| job.killed));
            let commands = if let Some(job) = doomed {
                witness.up.retain(|other| *other != job);
                life.ended(job, 137)
            } else if let Some(deadline) = life.machine.next_deadline() {
                life.now = deadline.max(life.now);
                life.feed(Event::Tick)
            } else {
                break;
            };
            witness.observe(commands, life.now)?;
        }
        prop_assert_eq!(life.machine.status().phase, Phase::Finished);
    }

    #[test]
    fn due_timer_acts_or_advances(
        policy in a_policy(),
        leaves_something in any::<bool>(),
        steps in proptest::collection::vec(any_step(), 0..60),
    ) {
        let mut life = Harness { has_remaining: leaves_something, ..Harness::new(policy) };
        for step in steps {
            life.take(step)?;
        }
        life.sleep(100 * S)?;
    }
}
