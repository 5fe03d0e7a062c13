//! Models the service and its program in one container, according to the contract in the crate documentation.

use std::time::Duration;

use super::program::{Edit, Reload};
use crate::tests::{SETTINGS, secs};
use crate::{Cause, Health, Permission, Progress};

const STARTUP: Duration = secs(2);
const DRAIN: Duration = secs(5);
const PASSING_CHECK: Duration = secs(1);
/// Three consecutive health checks must fail.
const FAILING_CHECKS: Duration = secs(6);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Program {
    /// The program has no files, or exits whenever it starts with them.
    Stopped,
    Starting(Edit, Duration),
    /// The program has loaded the edit at this time.
    Running(Edit, Duration),
}

/// An action of the service that can disturb a running program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disruption {
    Reload,
    Restart,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Service {
    reload: Reload,
    is_crashing: bool,
    /// The attempt, its edit and its progress.
    pub attempt: Option<(u64, Edit, Progress)>,
    needs_proof: bool,
    /// The edit on disk.
    pub files: Option<Edit>,
    /// The edit for which the program was last started or reloaded.
    announced: Option<Edit>,
    program: Program,
    pub health: Health,
    pub has_been_healthy: bool,
    pub has_been_verified: bool,
    /// Whether a changed Secret needs a restart.
    pub has_new_secret: bool,
    drained_at: Option<Duration>,
    /// When the health checks reach a new result, and whether the program is then healthy.
    check: Option<(Duration, bool)>,
    verified_at: Option<Duration>,
    timeout_at: Option<Duration>,
}

impl Service {
    pub fn new(reload: Reload, is_crashing: bool) -> Service {
        Service {
            reload,
            is_crashing,
            attempt: None,
            needs_proof: false,
            files: None,
            announced: None,
            program: Program::Stopped,
            health: Health::Starting,
            has_been_healthy: false,
            has_been_verified: false,
            has_new_secret: false,
            drained_at: None,
            check: None,
            verified_at: None,
            timeout_at: None,
        }
    }

    /// Returns the edit that the program has loaded, and when it did.
    pub fn loaded(&self) -> Option<(Edit, Duration)> {
        match self.program {
            Program::Running(edit, since) => Some((edit, since)),
            _ => None,
        }
    }

    pub fn is_draining(&self) -> bool {
        self.drained_at.is_some()
    }

    pub fn wants_restart(&self) -> bool {
        let is_outdated = self.files != self.announced && self.applies_by_restart();
        self.is_draining() || (self.loaded().is_some() && (self.has_new_secret || is_outdated))
    }

    fn applies_by_restart(&self) -> bool {
        self.reload == Reload::Restart || (self.reload == Reload::Signal && self.needs_proof)
    }

    /// Begins an attempt.
    pub fn select(&mut self, permission: &Permission, now: Duration) {
        let edit = Edit::of(permission.config_maps.revision());
        self.attempt = Some((permission.attempt, edit, Progress::Applying));
        self.needs_proof = permission.needs_proof;
        self.verified_at = None;
        self.timeout_at = self.timeout_at.map(|_| now + SETTINGS.timeout);
        if edit == Edit::Rejected {
            self.report(Progress::Failed(Cause::Rejected, "rejected".into()));
            if self.files.is_none() {
                self.health = Health::Failing;
            }
            return;
        }
        self.write_files(edit, now);
    }

    pub fn write_files(&mut self, edit: Edit, now: Duration) {
        self.files = Some(edit);
        if self.program == Program::Stopped {
            self.start(now);
        }
    }

    fn start(&mut self, now: Duration) {
        self.program = Program::Starting(self.files.unwrap(), now + STARTUP);
        (self.announced, self.has_new_secret) = (self.files, false);
        (self.drained_at, self.check, self.verified_at) = (None, None, None);
        self.timeout_at.get_or_insert(now + SETTINGS.timeout);
        if self.health == Health::Healthy {
            self.health = Health::Starting;
        }
    }

    /// Reloads the program, or begins a restart, if that is necessary and permitted.
    pub fn apply(&mut self, may_restart: bool, now: Duration) -> Option<Disruption> {
        if self.loaded().is_none() || self.is_draining() {
            return None;
        }
        if self.wants_restart() && may_restart {
            let is_ready = self.health == Health::Healthy;
            self.drained_at = Some(if is_ready { now + DRAIN } else { now });
            return Some(Disruption::Restart);
        }
        if self.files == self.announced || self.applies_by_restart() {
            return None;
        }
        (self.announced, self.check) = (self.files, None);
        match (self.files?, self.reload) {
            (Edit::Typo, Reload::Signal) => {}
            (Edit::Typo, _) => self.report(Progress::Failed(Cause::Reload, "refused".into())),
            (edit, _) => self.program = Program::Running(edit, now),
        }
        Some(Disruption::Reload)
    }

    /// Schedules the health check that observes whether the program works.
    pub fn observe(&mut self, works: bool, now: Duration) {
        let is_known = match (works, self.health) {
            _ if self.loaded().is_none() => true,
            // A program may take until the timeout to start.
            (false, Health::Starting) => true,
            (true, Health::Healthy) | (false, Health::Failing) => !self.awaits_check(works),
            _ => false,
        };
        let delay = if works { PASSING_CHECK } else { FAILING_CHECKS };
        self.check = match self.check {
            _ if is_known => None,
            Some((at, result)) if result == works => Some((at, result)),
            _ => Some((now + delay, works)),
        };
    }

    fn awaits_check(&self, works: bool) -> bool {
        self.progress() == Some(&Progress::Applying) && (works || self.timeout_at.is_none())
    }

    /// Returns the progress, if the program has been started or reloaded for the attempt.
    fn progress(&self) -> Option<&Progress> {
        let (_, edit, progress) = self.attempt.as_ref()?;
        (Some(*edit) == self.announced).then_some(progress)
    }

    fn report(&mut self, progress: Progress) {
        if let Some(attempt) = &mut self.attempt {
            attempt.2 = progress;
        }
    }

    fn fail(&mut self, cause: Cause) {
        (self.health, self.verified_at, self.timeout_at) = (Health::Failing, None, None);
        if !matches!(
            self.progress(),
            None | Some(Progress::Failed(Cause::Reload, _))
        ) {
            self.report(Progress::Failed(cause, format!("{cause:?}")));
        }
    }

    /// Restarts a program that has exited.
    pub fn exit(&mut self, now: Duration) {
        if self.loaded().is_some() {
            self.fail(Cause::Exit);
            self.start(now);
        }
    }

    pub fn next_deadline(&self) -> Option<Duration> {
        let started_at = match self.program {
            Program::Starting(_, at) => Some(at),
            _ => None,
        };
        let check = self.check.map(|(at, _)| at);
        let own = [self.drained_at, self.verified_at, self.timeout_at];
        own.into_iter().chain([started_at, check]).flatten().min()
    }

    /// Handles the timers that have expired.
    pub fn tick(&mut self, now: Duration) {
        let is_due = |at: &mut Duration| *at <= now;
        if self.drained_at.take_if(is_due).is_some() {
            self.start(now);
        }
        match self.program {
            Program::Starting(edit, at)
                if at <= now && (edit == Edit::Typo || self.is_crashing) =>
            {
                self.fail(Cause::Exit);
                self.program = Program::Stopped;
                if self.files != self.announced {
                    self.start(now);
                }
            }
            Program::Starting(edit, at) if at <= now => self.program = Program::Running(edit, now),
            _ => {}
        }
        match self.check.take_if(|(at, _)| *at <= now) {
            Some((_, true)) => self.pass_check(now),
            Some((_, false)) => self.fail(Cause::Health),
            None => {}
        }
        if self.timeout_at.take_if(is_due).is_some() {
            self.fail(Cause::Health);
        }
        if self.verified_at.take_if(is_due).is_some() {
            self.has_been_verified = true;
            self.report(Progress::Verified);
        }
    }

    fn pass_check(&mut self, now: Duration) {
        (self.health, self.has_been_healthy, self.timeout_at) = (Health::Healthy, true, None);
        match self.progress() {
            None | Some(Progress::Verified | Progress::Failed(Cause::Reload, _)) => {}
            Some(_) => {
                self.report(Progress::Healthy);
                self.verified_at = Some(now + SETTINGS.stability_window);
            }
        }
    }
}
