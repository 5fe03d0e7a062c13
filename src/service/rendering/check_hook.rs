//! Schedules the `check` hook, which validates rendered files before they are written, and interprets its result.
//!
//! A check never delays a demotion or shutdown.

use std::sync::Arc;
use std::time::Duration;

use kubesup_common::Hook;
use kubesup_common::backoff::exponential;
use kubesup_common::printable;
use kubesup_lifecycle::{Command, Event};
use kubesup_render::package::redaction::Secrets;
use kubesup_state::ClusterState;

use super::{PendingRender, Purpose, Work};
use crate::{Clocks, Output, Service, Write};

/// The initial backoff before the `check` hook runs again for a rejected configuration. The backoff doubles after each
/// rejection.
///
/// Rationale: a check may depend on something that becomes available later, such as DNS or a certificate on a volume.
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);

/// The maximum backoff before the `check` hook runs again for a rejected configuration.
///
/// Rationale: kubesup should notice soon when an external dependency is fixed.
/// At the limit: kubesup retries at this interval.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The number of bytes of `check` hook output in a rejection message.
///
/// Rationale: enough for an error, its location and a summary on one line.
/// At the limit: earlier lines appear only in `logs/check.stdout.log` and `logs/check.stderr.log`.
const MAX_OUTPUT_BYTES: usize = 700;

/// Success, or the reasons for a rejection.
type Verdict = Result<(), Vec<String>>;

/// The state of the `check` hook.
#[derive(Debug, Default)]
pub(super) struct Checks {
    run: Run,
    /// The last result, until it is consumed.
    last_result: Option<(Write, Verdict)>,
    /// The number of consecutive rejections.
    rejections: u32,
    /// The render that the hook is checking.
    pending: Option<Arc<PendingRender>>,
    /// Whether a newer render has preempted a check since the last completed check. If so, the next check runs to
    /// completion.
    was_preempted: bool,
    /// Whether to use the result of the running check although a newer render exists.
    use_outdated: bool,
}

#[derive(Debug, Default)]
enum Run {
    #[default]
    None,
    /// The hook is checking these files, with this deadline.
    Running(Box<Write>, Duration),
    /// The hook timed out and was killed, but has not exited yet.
    TimedOut(Box<Write>, Duration),
    /// The hook was killed, and its result is ignored.
    Dropped,
}

/// The next action for a render that needs a check.
#[derive(Debug, PartialEq, Eq)]
enum CheckAction {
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
    fn next_action(&mut self, wanted: &Write, now: Duration) -> CheckAction {
        if let Some((_, verdict)) = self
            .last_result
            .take()
            .filter(|(known, _)| is_same(known, wanted))
        {
            return CheckAction::Known(verdict);
        }
        match &self.run {
            Run::None => {
                let until = now + wanted.settings.check_timeout;
                self.run = Run::Running(Box::new(wanted.clone()), until);
                CheckAction::Start
            }
            Run::Running(known, _) if !is_same(known, wanted) && self.was_preempted => {
                self.use_outdated = true;
                CheckAction::Wait
            }
            Run::Running(known, _) if !is_same(known, wanted) => {
                self.was_preempted = true;
                self.run = Run::Dropped;
                CheckAction::Kill
            }
            Run::TimedOut(known, _) if !is_same(known, wanted) => {
                self.run = Run::Dropped;
                CheckAction::Wait
            }
            Run::Running(..) | Run::TimedOut(..) | Run::Dropped => CheckAction::Wait,
        }
    }

    /// Returns when the hook times out.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.run {
            Run::Running(_, until) => Some(until),
            _ => None,
        }
    }

    /// Records that the hook timed out.
    fn timeout(&mut self) {
        if let Run::Running(write, _) = std::mem::take(&mut self.run) {
            let time = write.settings.check_timeout;
            self.run = Run::TimedOut(write, time);
        }
    }

    /// Discards the check. Returns whether the hook must be killed.
    fn forget(&mut self) -> bool {
        self.last_result = None;
        self.use_outdated = false;
        let runs = matches!(self.run, Run::Running(..));
        if !matches!(self.run, Run::None) {
            self.run = Run::Dropped;
        }
        runs
    }

    /// Records the hook's exit or a staging error. `known` contains the current Secrets, which the hook can also read.
    fn ended(&mut self, ended: Result<&Event, Vec<String>>, known: &Secrets) {
        let (write, timeout) = match std::mem::take(&mut self.run) {
            Run::None | Run::Dropped => return,
            Run::Running(write, _) => (write, None),
            Run::TimedOut(write, time) => (write, Some(time)),
        };
        let verdict = ended.and_then(|event| verdict(&write, event, timeout, known));
        self.rejections = match verdict {
            Ok(()) => 0,
            Err(_) => self.rejections + 1,
        };
        self.was_preempted = false;
        self.last_result = Some((*write, verdict));
    }

    /// Returns an outdated render that passed its check. Otherwise, changes that arrive faster than the hook runs would
    /// never be written.
    fn take_outdated_success(&mut self) -> Option<(Arc<PendingRender>, Write)> {
        if !std::mem::take(&mut self.use_outdated) {
            return None;
        }
        let (write, verdict) = self.last_result.take()?;
        verdict.ok()?;
        Some((self.pending.take()?, write))
    }

    /// Takes a failed check of the same inputs as `latest`, with an older cluster state.
    /// Without this, an edit is never rejected if the cluster state changes faster than the hook runs.
    fn failed_meanwhile(&mut self, latest: &PendingRender) -> Option<Vec<String>> {
        let checked = self.pending.as_ref().filter(|_| self.use_outdated)?;
        let is_same_edit = latest.purpose == Purpose::Change
            && checked.cluster_state.inputs.revision == latest.cluster_state.inputs.revision
            && checked.base == latest.base;
        let (_, verdict) = self
            .last_result
            .take_if(|(_, verdict)| is_same_edit && verdict.is_err())?;
        self.use_outdated = false;
        verdict.err()
    }

    /// Resets the backoff after a render that needs no check.
    pub(super) fn reset_backoff(&mut self) {
        self.rejections = 0;
    }

    /// Returns the backoff after a rejection.
    fn backoff(&self) -> Duration {
        exponential(
            INITIAL_BACKOFF,
            self.rejections.saturating_sub(1),
            MAX_BACKOFF,
        )
    }
}

/// Returns whether both writes give the hook the same input.
fn is_same(a: &Write, b: &Write) -> bool {
    a.revision.files == b.revision.files
        && a.revision.staged == b.revision.staged
        && a.revision.environment == b.revision.environment
        && a.cluster_state.inputs.files == b.cluster_state.inputs.files
}

/// Interprets the hook's exit. `timeout` is set if the hook timed out.
fn verdict(write: &Write, ended: &Event, timeout: Option<Duration>, known: &Secrets) -> Verdict {
    let Event::Ended {
        code,
        output,
        cause,
        ..
    } = ended
    else {
        return Ok(());
    };
    let outcome = match timeout {
        Some(time) => format!("timed out after {time:?} and was killed"),
        None if *code == 0 => return Ok(()),
        None if cause.signal.is_some() => cause.with_code(*code),
        None => format!("exited with status {code}"),
    };
    let hook_output = shown_output(write, output, known);
    let colon = if hook_output.is_empty() { "" } else { ": " };
    Err(vec![format!(
        "the check hook {outcome}{colon}{hook_output}"
    )])
}

/// Returns the tail of the hook's output as one line, with staging paths made relative to the service directory.
fn shown_output(write: &Write, output: &[String], known: &Secrets) -> String {
    let staged = format!("{}/", write.paths.staged().svc.display());
    let mut secrets = write.secrets();
    secrets.join(known);
    let lines = output.iter().rev().map(String::as_str);
    let lines = secrets.scrub(lines.filter(|line| !line.trim().is_empty()));
    let mut message = String::new();
    for line in lines {
        let line = line.replace(&staged, "");
        let line = printable::line(line.trim());
        if message.is_empty() {
            message = line.into_owned();
        } else if message.len() + line.len() > MAX_OUTPUT_BYTES {
            break;
        } else {
            message = format!("{line} | {message}");
        }
    }
    message
}

impl Service {
    /// Returns whether a render needs a check. Demotions, rollbacks and unchanged files skip the check.
    pub(super) fn needs_check(&self, pending: &PendingRender, write: &Write) -> bool {
        let service = self.current.service();
        let is_unchanged = *self.current.on_disk() == write.revision.tracked
            && service.is_some_and(|known| {
                known.cluster_state.inputs.files == write.cluster_state.inputs.files
                    && known.environment == write.revision.environment
            });
        matches!(pending.purpose, Purpose::Change | Purpose::Refresh)
            && write.revision.staged.is_some()
            && !is_unchanged
    }

    /// Advances the render that is waiting for the hook.
    pub(super) fn check(&mut self, clocks: Clocks) {
        let Work::Checking(pending, write) = &self.rendering.work else {
            return;
        };
        if self.is_final_rendering_done() {
            return self.cancel_check(clocks);
        }
        let (pending, write) = (Arc::clone(pending), write.clone());
        let now = clocks.lifecycle.mono;
        let failed = self.rendering.checks.failed_meanwhile(&pending);
        if self.rendering.checks.last_result.is_some()
            && let Some((pending, write)) = self.rendering.checks.take_outdated_success()
        {
            self.debouncer.changed(now);
            return self.start_write(pending, write, clocks);
        }
        let next = match failed {
            Some(errors) => {
                self.debouncer.changed(now);
                CheckAction::Known(Err(errors))
            }
            None => self.rendering.checks.next_action(&write, now),
        };
        match next {
            CheckAction::Wait => {}
            CheckAction::Kill => self.outputs.push(Output::Run(Command::Kill(Hook::Check))),
            CheckAction::Start => {
                self.rendering.checks.pending = Some(pending);
                let started = [Command::Start {
                    job: Hook::Check,
                    decision: None,
                }];
                self.recorder.record_step(
                    &Event::Tick,
                    &started,
                    clocks.lifecycle,
                    &mut self.outputs,
                );
                self.outputs.push(Output::Check(write));
            }
            CheckAction::Known(Ok(())) => self.start_write(pending, write, clocks),
            CheckAction::Known(Err(errors)) => {
                self.rendering.work = Work::None;
                self.rendering.retry_at = Some(now + self.rendering.checks.backoff());
                self.reject_invalid(&pending, errors, clocks);
            }
        }
    }

    /// Handles the hook's exit or a staging error.
    pub(crate) fn on_checked(&mut self, ended: Result<Event, Vec<String>>, clocks: Clocks) {
        if let Ok(event) = &ended {
            self.recorder
                .record_step(event, &[], clocks.lifecycle, &mut self.outputs);
        }
        let ended = ended.as_ref().map_err(Clone::clone);
        let known = self.secrets();
        self.rendering.checks.ended(ended, &known);
        self.check(clocks);
    }

    /// Kills the hook after its timeout.
    pub(crate) fn on_check_timeout(&mut self) {
        self.rendering.checks.timeout();
        self.outputs.push(Output::Run(Command::Kill(Hook::Check)));
    }

    /// Cancels the check and schedules another render.
    pub(crate) fn cancel_check(&mut self, clocks: Clocks) {
        if matches!(self.rendering.work, Work::Checking(..)) {
            self.rendering.work = Work::None;
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        if self.rendering.checks.forget() {
            self.outputs.push(Output::Run(Command::Kill(Hook::Check)));
        }
    }
}

impl super::Rendering {
    /// Returns the cluster state being checked, unless the previous check failed.
    pub(crate) fn being_checked(&self) -> Option<&Arc<ClusterState>> {
        match &self.work {
            Work::Checking(_, write) if self.checks.rejections == 0 => Some(&write.cluster_state),
            Work::Checking(pending, write)
                if pending.purpose == Purpose::Refresh && self.refresh_errors().is_empty() =>
            {
                Some(&write.cluster_state)
            }
            _ => None,
        }
    }
}
