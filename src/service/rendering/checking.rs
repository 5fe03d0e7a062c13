//! Owns what the `check` hook looks at before it comes to disk: when it runs, until when, and what its end means. Never starts or
//! kills it, and never holds up a demotion or a stop.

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

/// What was refused is looked at again after this time, and after twice as long each time that it is refused again.
///
/// Limit: what a check asks for beside the files, such as a name server or a certificate on a volume, may come.
/// At it: it is tried again.
const RETRY: Duration = Duration::from_secs(5);

/// The longest such pause.
///
/// Limit: whoever has mended what is beside the files does not wait longer.
/// At it: it is tried again.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// Of the last lines of a check that refuses something so many characters are told.
///
/// Limit: a reason with its place, and the line that says that there is one; a rejection is one line for people.
/// At it: the lines before are in `logs/check.stdout.log` and `logs/check.stderr.log` only.
const TOLD: usize = 700;

/// Nothing, or why a revision is refused.
type Verdict = Result<(), Vec<String>>;

/// The hook and what it has found.
#[derive(Debug, Default)]
pub(super) struct Checks {
    run: Run,
    /// What was found last, until somebody asks for it.
    found: Option<(Write, Verdict)>,
    /// How many in a row were refused.
    refusals: u32,
    /// Whose revision the hook looks at.
    asked: Option<Arc<Asked>>,
    /// Something newer has ended a check since one came to its end: the next one does, whatever is newer.
    gave_way: bool,
    /// What the hook looks at is not the newest any more, and counts.
    counts: bool,
}

#[derive(Debug, Default)]
enum Run {
    #[default]
    None,
    /// It looks at this, at most until then.
    Looks(Box<Write>, Duration),
    /// It took too long and was killed; its end is waited for.
    Late(Box<Write>, Duration),
    /// It was killed, and nobody asks what it has found.
    Dropped,
}

/// What is to be done for a revision that is to be looked at.
#[derive(Debug, PartialEq, Eq)]
enum Ask {
    /// The hook is to be started with it.
    Start,
    /// It looks at something else and is to be killed first.
    Kill,
    /// Its end is waited for.
    Wait,
    /// It has been looked at.
    Known(Verdict),
}

impl Checks {
    /// This is the revision that is wanted; a hook that is started now has this time.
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

    /// When the hook has taken too long.
    pub(super) fn late_at(&self) -> Option<Duration> {
        match self.run {
            Run::Looks(_, until) => Some(until),
            _ => None,
        }
    }

    /// It has taken too long.
    fn late(&mut self) {
        if let Run::Looks(write, _) = std::mem::take(&mut self.run) {
            let time = write.settings.check_timeout;
            self.run = Run::Late(write, time);
        }
    }

    /// Nobody asks any more. Whether the hook is to be killed.
    fn forget(&mut self) -> bool {
        self.found = None;
        self.counts = false;
        let runs = matches!(self.run, Run::Looks(..));
        if !matches!(self.run, Run::None) {
            self.run = Run::Dropped;
        }
        runs
    }

    /// The hook has ended, or could not be given the files. It can read those in force too, whose Secrets are `known`.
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

    /// What has passed though something newer waits: with changes that come faster than the hook is, nothing else ever would.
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

    /// What is in force is wanted again, and needs no check.
    pub(super) fn nothing_refused(&mut self) {
        self.refusals = 0;
    }

    /// How long what was refused waits.
    fn pause(&self) -> Duration {
        exponential(RETRY, self.refusals.saturating_sub(1), LONGEST_RETRY)
    }
}

/// Whether the hook would find the same.
fn is_same(a: &Write, b: &Write) -> bool {
    a.revision.files == b.revision.files
        && a.revision.staged == b.revision.staged
        && a.revision.environment == b.revision.environment
        && a.world.inputs.files == b.world.inputs.files
}

/// What the end of the hook means; `late`: it was killed after this time.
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
        Some(time) => format!("took longer than {time:?} and was killed"),
        None if *code == 0 => return Ok(()),
        None if cause.signal.is_some() => cause.with_code(*code),
        None => format!("ended with code {code}"),
    };
    let said = shown_output(write, output, known);
    let colon = if said.is_empty() { "" } else { ": " };
    Err(vec![format!("the check hook {how}{colon}{said}")])
}

/// The end of what it has said, as one line. Files have the names that they are to have in the service's directory.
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
    /// Whether a revision has to pass the hook. A demotion waits for nobody, and what is on disk is in force already.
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

    /// Goes on with the revision that waits for the hook.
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

    /// The hook has ended, or could not be given the files: why, one line each.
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

    /// The hook has taken too long.
    pub(crate) fn check_is_late(&mut self) {
        self.rendering.checks.late();
        self.outputs.push(Output::Run(Command::Kill(Hook::Check)));
    }

    /// Something else matters more than what the hook looks at: that is rendered again when there is time for it.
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
    /// What the hook looks at, unless what it looked at before was refused.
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
