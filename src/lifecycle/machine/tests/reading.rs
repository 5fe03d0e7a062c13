//! Tests writes that overlap with a process reading the files, which may see either version.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::machine::delivery::READ_WINDOW;

const CONFIG_3: (&str, &str) = ("config/a", "3");
const INIT: (&str, &str) = ("hooks/init", "");

#[test]
fn revert_during_reconfigure_reruns_hook() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, CONFIG_1, RECONFIGURE]);
    life.after(60 * S);
    assert_eq!(
        life.delivered(&[RUN, CONFIG_2, RECONFIGURE]),
        ["start reconfigure"]
    );
    life.delivered(&[RUN, CONFIG_3, RECONFIGURE]);
    life.delivered(&[RUN, CONFIG_2, RECONFIGURE]);
    assert_eq!(life.ended(Hook::Reconfigure, 0), ["start reconfigure"]);
    assert_eq!(life.ended(Hook::Reconfigure, 0), [""; 0]);
    assert_eq!(life.machine.next_deadline(), None);
}

#[test]
fn revert_during_init_is_applied_after_startup() {
    for (hook, expected) in [
        (Some(RECONFIGURE), ["start run", "start reconfigure"]),
        (None, ["start run", "signal run 15"]),
    ] {
        let mut life = Harness::new(policy());
        let with = |config| {
            [RUN, config, INIT]
                .into_iter()
                .chain(hook)
                .collect::<Vec<_>>()
        };
        life.delivered(&with(CONFIG_1));
        life.delivered(&with(CONFIG_2));
        life.delivered(&with(CONFIG_1));
        assert_eq!(life.ended(Hook::Init, 0), expected);
    }
}

#[test]
fn revert_soon_after_startup_still_restarts() {
    let mut life = Harness::new(policy());
    life.group(&[RUN, CONFIG_1], 3);
    life.after(S);
    assert_eq!(life.group(&[RUN, CONFIG_2], 3), [""; 0]);
    assert_eq!(life.group(&[RUN, CONFIG_1], 3), [""; 0]);
    assert_eq!(life.permit(), ["signal run 15"]);
}

#[test]
fn post_run_is_skipped_while_restart_is_pending() {
    let mut life = Harness::new(policy());
    let post_run = |text| [RUN, ("hooks/post-run", text)];
    life.group(&post_run("1"), 9);
    life.ended(Hook::PostRun, 1);
    life.group(&post_run("2"), 9);
    assert_eq!(life.after(60 * S), [""; 0]);
    assert_eq!(life.permit(), ["signal run 15"]);
}

#[derive(Debug, Clone)]
enum Move {
    Write(&'static str, usize),
    End(Hook, i32),
    Wait(u64),
}

fn a_move() -> impl Strategy<Value = Move> {
    let text = prop_oneof![Just("1"), Just("2"), Just("3")];
    let job = prop_oneof![Just(Hook::Init), Just(Hook::Run), Just(Hook::Reconfigure)];
    prop_oneof![
        5 => (text, 1..5_usize).prop_map(|(text, members)| Move::Write(text, members)),
        3 => (job, 0..2).prop_map(|(job, code)| Move::End(job, code)),
        3 => (0..40_000_u64).prop_map(Move::Wait),
    ]
}

/// Tracks the versions that each process may have read.
#[derive(Default)]
struct Reading {
    disk: &'static str,
    up: Vec<Hook>,
    /// The versions that `init` may have read.
    init: BTreeSet<&'static str>,
    /// The versions that the `reconfigure` hook may have read.
    hook: BTreeSet<&'static str>,
    hook_is_killed: bool,
    /// Whether the hook belongs to a program that has exited.
    is_left_over: bool,
    /// The versions that the program may run with.
    program: BTreeSet<&'static str>,
    started: Duration,
}

impl Reading {
    fn observe(&mut self, commands: Vec<String>, now: Duration) {
        for command in commands {
            match command.as_str() {
                "start init" => {
                    self.up.push(Hook::Init);
                    self.init = [self.disk].into();
                }
                "start run" => {
                    self.up.push(Hook::Run);
                    self.program = std::mem::take(&mut self.init);
                    self.program.insert(self.disk);
                    self.started = now;
                }
                "start reconfigure" => {
                    self.up.push(Hook::Reconfigure);
                    self.hook = [self.disk].into();
                    self.hook_is_killed = false;
                    self.is_left_over = false;
                }
                "kill reconfigure" => self.hook_is_killed = true,
                _ => {}
            }
        }
    }

    fn written(&mut self, text: &'static str, now: Duration) {
        self.disk = text;
        if self.up.contains(&Hook::Init) {
            self.init.insert(text);
        }
        if self.up.contains(&Hook::Reconfigure) {
            self.hook.insert(text);
        }
        if self.up.contains(&Hook::Run) && now < self.started + READ_WINDOW {
            self.program.insert(text);
        }
    }

    /// Returns the exit status, which is 137 for a killed hook.
    fn code(&self, job: Hook, code: i32) -> i32 {
        if job == Hook::Reconfigure && self.hook_is_killed {
            137
        } else {
            code
        }
    }

    fn ended(&mut self, job: Hook, code: i32) {
        self.up.retain(|other| *other != job);
        self.is_left_over |= job == Hook::Run;
        if job == Hook::Reconfigure && self.up.contains(&Hook::Run) && !self.is_left_over {
            if code == 0 {
                self.program.clone_from(&self.hook);
            } else {
                self.program.extend(&self.hook);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]
    #[test]
    fn program_converges_on_files_on_disk(
        reconfigures in any::<bool>(),
        has_init in any::<bool>(),
        moves in proptest::collection::vec(a_move(), 1..40),
    ) {
        let mut life = Harness::new(policy().with(|settings| settings.restart_budget = None));
        let mut reading = Reading { disk: "1", ..Reading::default() };
        let files = |text: &'static str| {
            let init = has_init.then_some(INIT);
            let hook = reconfigures.then_some(RECONFIGURE);
            [RUN, ("config/a", text)].into_iter().chain(init).chain(hook).collect::<Vec<_>>()
        };
        let commands = life.delivered(&files("1"));
        reading.observe(commands, life.now);
        let wait = |life: &mut Harness, reading: &mut Reading, until: Duration| {
            for _ in 0..1000 {
                let Some(due) = life.machine.next_deadline().filter(|at| *at <= until) else { break };
                life.now = due.max(life.now);
                let commands = life.feed(Event::Tick);
                reading.observe(commands, life.now);
            }
            life.now = until;
            let commands = life.feed(Event::Tick);
            reading.observe(commands, life.now);
        };
        for a_move in moves {
            match a_move {
                Move::Write(text, members) => {
                    reading.written(text, life.now);
                    let commands = life.group(&files(text), members);
                    reading.observe(commands, life.now);
                }
                Move::End(job, code) if reading.up.contains(&job) => {
                    let code = reading.code(job, code);
                    reading.ended(job, code);
                    let commands = life.ended(job, code);
                    reading.observe(commands, life.now);
                }
                Move::End(..) => {}
                Move::Wait(millis) => {
                    let until = life.now + Duration::from_millis(millis);
                    wait(&mut life, &mut reading, until);
                }
            }
        }
        // Restarts are permitted, running hooks succeed, and a signaled process exits.
        life.members = 1;
        for _ in 0..60 {
            let until = life.now + 20 * S;
            wait(&mut life, &mut reading, until);
            let stopping = life.machine.status().phase == Phase::Stopping;
            let over = reading.up.iter().copied().find(|job| *job != Hook::Run || stopping);
            let Some(job) = over else { continue };
            let code = reading.code(job, 0);
            reading.ended(job, code);
            let commands = life.ended(job, code);
            reading.observe(commands, life.now);
        }
        prop_assert_eq!(life.machine.status().phase, Phase::Running);
        prop_assert_eq!(&reading.up, &[Hook::Run]);
        prop_assert_eq!(reading.program, BTreeSet::from([reading.disk]));
    }
}
