//! Schedules the `check` hook, which validates rendered files before they are written, and interprets its result.
//!
//! A check never delays a demotion or shutdown.

use std::sync::Arc;
use std::time::Duration;

use super::{Asked, Purpose, Work};
use crate::{Clocks, Output, Service, Write};
use kubesup_common::Hook;
use kubesup_common::backoff::exponential;
use kubesup_common::printable;
use kubesup_lifecycle::{Command, Event};
use kubesup_render::package::taint::Secrets;
use kubesup_state::World;

/// The initial backoff before the `check` hook runs again for a rejected configuration. The backoff doubles after each
/// rejection.
///
/// Rationale: a check may depend on something that becomes available later, such as DNS or a certificate on a volume.
const RETRY: Duration = Duration::from_secs(5);

/// The maximum backoff before the `check` hook runs again for a rejected configuration.
///
/// Rationale: kubesup should notice soon when an external dependency is fixed.
/// At the limit: kubesup retries at this interval.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// The number of bytes of `check` hook output in a rejection message.
///
/// Rationale: enough for an error, its location and a summary on one line.
/// At the limit: earlier lines appear only in `logs/check.stdout.log` and `logs/check.stderr.log`.
const TOLD: usize = 700;

/// Success, or the reasons for a rejection.
type Verdict = Result<(), Vec<String>>;

/// The state of the `check` hook.
#[derive(Debug, Default)]
pub(super) struct Checks {
    run: Run,
    /// The last result, until it is consumed.
    found: Option<(Write, Verdict)>,
    /// The number of consecutive rejections.
    refusals: u32,
    /// The render that the hook is checking.
    asked: Option<Arc<Asked>>,
    /// Whether a newer render has preempted a check since the last completed check. If so, the next check runs to
    /// completion.
    gave_way: bool,
    /// Whether to use the result of the running check although a newer render exists.
    counts: bool,
}

#[derive(Debug, Default)]
enum Run {
    #[default]
    None,
    /// The hook is checking these files, with this deadline.
    Looks(Box<Write>, Duration),
    /// The hook timed out and was killed, but has not exited yet.
    Late(Box<Write>, Duration),
    /// The hook was killed, and its result is ignored.
    Dropped,
}

/// The next action for a render that needs a check.
#[derive(Debug, PartialEq, Eq)]
enum Ask {
    /// Start the hook.
    Start,
    /// Kill the hook, which is checking other files.
    Kill,
    /// Wait for the hook to exit.
    Wait,
    /// The result is already known.
    Known(Verdict),
}

impl Checks {
    /// Returns the next action for checking `wanted`.
    fn look_at(&mut self, wanted: &Write, now: Duration) -> Ask {
        if let Some((_, verdict)) = self
            .found
            .take()
            .filter(|(known, _)| is_same(known, wanted))
        {
            return Ask::Known(verdict);
        }
        match &self.run {
            Run::None => {
                let until = now + wanted.settings.check_timeout;
                self.run = Run::Looks(Box::new(wanted.clone()), until);
                Ask::Start
            }
            Run::Looks(known, _) if !is_same(known, wanted) && self.gave_way => {
                self.counts = true;
                Ask::Wait
            }
            Run::Looks(known, _) if !is_same(known, wanted) => {
                self.gave_way = true;
                self.run = Run::Dropped;
                Ask::Kill
            }
            Run::Late(known, _) if !is_same(known, wanted) => {
                self.run = Run::Dropped;
                Ask::Wait
            }
            Run::Looks(..) | Run::Late(..) | Run::Dropped => Ask::Wait,
        }
    }

    /// Returns when the hook times out.
    pub(super) fn late_at(&self) -> Option<Duration> {
        match self.run {
            Run::Looks(_, until) => Some(until),
            _ => None,
        }
    }

    /// Records that the hook timed out.
    fn late(&mut self) {
        if let Run::Looks(write, _) = std::mem::take(&mut self.run) {
            let time = write.settings.check_timeout;
            self.run = Run::Late(write, time);
        }
    }

    /// Discards the check. Returns whether the hook must be killed.
    fn forget(&mut self) -> bool {
        self.found = None;
        self.counts = false;
        let runs = matches!(self.run, Run::Looks(..));
        if !matches!(self.run, Run::None) {
            self.run = Run::Dropped;
        }
        runs
    }

    /// Records the hook's exit or a staging error. `known` contains the current Secrets, which the hook can also read.
    fn ended(&mut self, ended: Result<&Event, Vec<String>>, known: &Secrets) {
        let (write, late) = match std::mem::take(&mut self.run) {
            Run::None | Run::Dropped => return,
            Run::Looks(write, _) => (write, None),
            Run::Late(write, time) => (write, Some(time)),
        };
        let verdict = ended.and_then(|event| verdict(&write, event, late, known));
        self.refusals = match verdict {
            Ok(()) => 0,
            Err(_) => self.refusals + 1,
        };
        self.gave_way = false;
        self.found = Some((*write, verdict));
    }

    /// Returns an outdated render that passed its check. Otherwise, changes that arrive faster than the hook runs would
    /// never be written.
    fn passed_meanwhile(&mut self) -> Option<(Arc<Asked>, Write)> {
        if !std::mem::take(&mut self.counts) {
            return None;
        }
        let (write, verdict) = self.found.take()?;
        verdict.ok()?;
        Some((self.asked.take()?, write))
    }

    /// Takes a failed check of the same inputs as `latest`, with an older cluster state.
    /// Without this, an edit is never rejected if the cluster state changes faster than the hook runs.
    fn failed_meanwhile(&mut self, latest: &Asked) -> Option<Vec<String>> {
        let checked = self.asked.as_ref().filter(|_| self.counts)?;
        let is_same_edit = latest.purpose == Purpose::Change
            && checked.world.inputs.revision == latest.world.inputs.revision
            && checked.base == latest.base;
        let (_, verdict) = self
            .found
            .take_if(|(_, verdict)| is_same_edit && verdict.is_err())?;
        self.counts = false;
        verdict.err()
    }

    /// Resets the backoff after a render that needs no check.
    pub(super) fn nothing_refused(&mut self) {
        self.refusals = 0;
    }

    /// Returns the backoff after a rejection.
    fn pause(&self) -> Duration {
        exponential(RETRY, self.refusals.saturating_sub(1), LONGEST_RETRY)
    }
}

/// Returns whether both writes give the hook the same input.
fn is_same(a: &Write, b: &Write) -> bool {
    a.revision.files == b.revision.files
        && a.revision.staged == b.revision.staged
        && a.revision.environment == b.revision.environment
        && a.world.inputs.files == b.world.inputs.files
}

/// Interprets the hook's exit. `timeout` is set if the hook timed out.
fn verdict(write: &Write, ended: &Event, late: Option<Duration>, known: &Secrets) -> Verdict {
    let Event::Ended {
        code,
        output,
        cause,
        ..
    } = ended
    else {
        return Ok(());
    };
    let how = match late {
        Some(time) => format!("timed out after {time:?} and was killed"),
        None if *code == 0 => return Ok(()),
        None if cause.signal.is_some() => cause.with_code(*code),
        None => format!("exited with status {code}"),
    };
    let said = shown_output(write, output, known);
    let colon = if said.is_empty() { "" } else { ": " };
    Err(vec![format!("the check hook {how}{colon}{said}")])
}

/// Returns the tail of the hook's output as one line, with staging paths made relative to the service directory.
fn shown_output(write: &Write, output: &[String], known: &Secrets) -> String {
    let staged = format!("{}/", write.paths.staged().svc.display());
    let mut secrets = write.secrets();
    secrets.join(known);
    let lines = output.iter().rev().map(String::as_str);
    let lines = secrets.scrub(lines.filter(|line| !line.trim().is_empty()));
    let mut told = String::new();
    for line in lines {
        let line = line.replace(&staged, "");
        let line = printable::line(line.trim());
        if told.is_empty() {
            told = line.into_owned();
        } else if told.len() + line.len() > TOLD {
            break;
        } else {
            told = format!("{line} | {told}");
        }
    }
    told
}

impl Service {
    /// Returns whether a render needs a check. Demotions, rollbacks and unchanged files skip the check.
    pub(super) fn is_to_be_checked(&self, asked: &Asked, write: &Write) -> bool {
        let service = self.in_force.service();
        let is_there = *self.in_force.on_disk() == write.revision.files
            && service.is_some_and(|known| {
                known.world.inputs.files == write.world.inputs.files
                    && known.environment == write.revision.environment
            });
        matches!(asked.purpose, Purpose::Change | Purpose::Refresh)
            && write.revision.staged.is_some()
            && !is_there
    }

    /// Advances the render that is waiting for the hook.
    pub(super) fn check(&mut self, clocks: Clocks) {
        let Work::Checking(asked, write) = &self.rendering.work else {
            return;
        };
        if self.is_final_rendering_done() {
            return self.end_check(clocks);
        }
        let (asked, write) = (Arc::clone(asked), write.clone());
        let now = clocks.life.mono;
        let failed = self.rendering.checks.failed_meanwhile(&asked);
        if self.rendering.checks.found.is_some()
            && let Some((asked, write)) = self.rendering.checks.passed_meanwhile()
        {
            self.settle.changed(now);
            return self.bring(asked, write, clocks);
        }
        let next = match failed {
            Some(errors) => {
                self.settle.changed(now);
                Ask::Known(Err(errors))
            }
            None => self.rendering.checks.look_at(&write, now),
        };
        match next {
            Ask::Wait => {}
            Ask::Kill => self.outputs.push(Output::Run(Command::Kill(Hook::Check))),
            Ask::Start => {
                self.rendering.checks.asked = Some(asked);
                let started = [Command::Start {
                    job: Hook::Check,
                    decision: None,
                }];
                self.story
                    .stepped(&Event::Tick, &started, clocks.life, &mut self.outputs);
                self.outputs.push(Output::Check(write));
            }
            Ask::Known(Ok(())) => self.bring(asked, write, clocks),
            Ask::Known(Err(problems)) => {
                self.rendering.work = Work::None;
                self.rendering.retry_at = Some(now + self.rendering.checks.pause());
                self.refuse(&asked, problems, clocks);
            }
        }
    }

    /// Handles the hook's exit or a staging error.
    pub(crate) fn on_checked(&mut self, ended: Result<Event, Vec<String>>, clocks: Clocks) {
        if let Ok(event) = &ended {
            self.story
                .stepped(event, &[], clocks.life, &mut self.outputs);
        }
        let ended = ended.as_ref().map_err(Clone::clone);
        let known = self.secrets();
        self.rendering.checks.ended(ended, &known);
        self.check(clocks);
    }

    /// Kills the hook after its timeout.
    pub(crate) fn check_is_late(&mut self) {
        self.rendering.checks.late();
        self.outputs.push(Output::Run(Command::Kill(Hook::Check)));
    }

    /// Cancels the check and schedules another render.
    pub(crate) fn end_check(&mut self, clocks: Clocks) {
        if matches!(self.rendering.work, Work::Checking(..)) {
            self.rendering.work = Work::None;
            self.settle.changed(clocks.life.mono);
        }
        if self.rendering.checks.forget() {
            self.outputs.push(Output::Run(Command::Kill(Hook::Check)));
        }
    }
}

impl super::Rendering {
    /// Returns the cluster state being checked, unless the previous check failed.
    pub(crate) fn being_checked(&self) -> Option<&Arc<World>> {
        match &self.work {
            Work::Checking(_, write) if self.checks.refusals == 0 => Some(&write.world),
            Work::Checking(asked, write)
                if asked.purpose == Purpose::Refresh && self.refresh_errors().is_empty() =>
            {
                Some(&write.world)
            }
            _ => None,
        }
    }
}
