//! Models the service and its program in one container, according to the contract in the crate documentation.

use std::time::Duration;

use super::Setup;
use super::program::{Edit, Reload};
use crate::tests::{SETTINGS, secs};
use crate::{Cause, Health, Permission, Progress, Secrets};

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
    /// A reload for a Secret alone.
    Secret,
    Restart,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent facts"
)]
pub struct Service {
    reload: Reload,
    is_labeled: bool,
    is_crashing: bool,
    /// The attempt, its edit and its progress.
    pub attempt: Option<(u64, Edit, Progress)>,
    prefers_restart: bool,
    /// The edit on disk.
    pub files: Option<Edit>,
    /// The edit for which the program was last started or reloaded.
    announced: Option<Edit>,
    started_with: Option<Edit>,
    program: Program,
    pub health: Health,
    pub has_been_healthy: bool,
    pub has_been_verified: bool,
    /// The last edit with which the program started, or whose reload it confirmed.
    pub confirmed: Option<Edit>,
    /// Whether the program of a labeled Pod has exited, which ends the container.
    pub has_exited: bool,
    pub secrets: Secrets,
    pub secret_changes: u64,
    /// Whether the Secret is harmful: the latest one, the one on disk, and the one that the program has loaded.
    bad_secret: [bool; 3],
    /// Whether the program has yet to load the Secret on disk.
    has_new_secret: bool,
    drained_at: Option<Duration>,
    /// When the health checks reach a new result, and whether the program is then healthy.
    check: Option<(Duration, bool)>,
    verified_at: Option<Duration>,
    timeout_at: Option<Duration>,
}

impl Service {
    pub fn new(setup: Setup, is_crashing: bool, has_bad_secret: bool) -> Service {
        Service {
            reload: setup.reload,
            is_labeled: setup.is_labeled,
            confirmed: None,
            has_exited: false,
            secrets: Secrets::Settled,
            secret_changes: 0,
            bad_secret: [has_bad_secret; 3],
            is_crashing,
            attempt: None,
            prefers_restart: false,
            files: None,
            announced: None,
            started_with: None,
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

    pub fn has_bad_secret(&self) -> bool {
        self.bad_secret[2]
    }

    pub fn change_secret(&mut self, is_bad: bool) {
        (self.bad_secret[0], self.secrets) = (is_bad, Secrets::Waiting);
        self.secret_changes += 1;
    }

    /// Writes the latest Secret.
    pub fn load_secret(&mut self) {
        self.bad_secret[1] = self.bad_secret[0];
        (self.has_new_secret, self.secrets) = (true, Secrets::Loading);
    }

    pub fn is_draining(&self) -> bool {
        self.drained_at.is_some()
    }

    pub fn wants_restart(&self) -> bool {
        let is_outdated = self.files != self.announced && self.applies_by_restart();
        self.is_draining()
            || (self.loaded().is_some()
                && ((self.has_new_secret && !self.is_labeled) || is_outdated))
    }

    fn applies_by_restart(&self) -> bool {
        self.reload == Reload::Restart || (self.reload == Reload::Signal && self.prefers_restart)
    }

    /// Begins an attempt.
    pub fn select(&mut self, permission: &Permission, now: Duration) {
        let edit = Edit::of(permission.config_maps.revision());
        self.attempt = Some((permission.attempt, edit, Progress::Applying));
        self.prefers_restart = permission.prefers_restart;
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
        (self.started_with, self.bad_secret[2]) = (self.files, self.bad_secret[1]);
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
        let has_edit = self.files != self.announced && !self.applies_by_restart();
        let has_secret = self.has_new_secret && self.is_labeled;
        if !has_edit && !has_secret {
            return None;
        }
        (self.announced, self.check) = (self.files, None);
        self.has_new_secret &= !self.is_labeled;
        if self.reload == Reload::None {
            return None;
        }
        if has_secret {
            self.bad_secret[2] = self.bad_secret[1];
        }
        let edit = self.files?;
        let is_refused =
            matches!(edit, Edit::Typo | Edit::StartOnly) && self.started_with != Some(edit);
        match (is_refused, self.reload) {
            _ if !has_edit => {}
            (true, Reload::Signal) => {}
            (true, _) => self.report(Progress::Failed(Cause::Reload, "refused".into())),
            (false, Reload::Signal) => self.program = Program::Running(edit, now),
            (false, _) => {
                (self.program, self.confirmed) = (Program::Running(edit, now), Some(edit));
            }
        }
        Some(if has_edit {
            Disruption::Reload
        } else {
            Disruption::Secret
        })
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
        let awaits_secret = works && self.secrets == Secrets::Loading && !self.has_new_secret;
        awaits_secret
            || (self.progress() == Some(&Progress::Applying)
                && (works || self.timeout_at.is_none()))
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
        if self.is_labeled {
            self.has_exited = true;
        } else if self.loaded().is_some() {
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
                self.program = Program::Stopped;
                if self.is_labeled {
                    self.has_exited = true;
                    return;
                }
                self.fail(Cause::Exit);
                if self.files != self.announced {
                    self.start(now);
                }
            }
            Program::Starting(edit, at) if at <= now => {
                (self.program, self.confirmed) = (Program::Running(edit, now), Some(edit));
            }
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
        if self.secrets == Secrets::Loading && !self.has_new_secret {
            self.secrets = Secrets::Settled;
        }
        match self.progress() {
            None | Some(Progress::Verified | Progress::Failed(Cause::Reload, _)) => {}
            Some(Progress::Healthy) if self.verified_at.is_some() => {}
            Some(_) => {
                self.report(Progress::Healthy);
                self.verified_at = Some(now + SETTINGS.stability_window);
            }
        }
    }
}
