//! Owns what is noted of an end: for the status, the history, the termination log. Never decides what follows.

use std::sync::Arc;
use std::time::Duration;

use super::super::ending::Code;
use super::super::status::{Ended, LastProcess, TerminationReason};
use super::super::{Death, Hook, Now};
use super::{Lifecycle, Running};

/// What ends sooner than this after its start has not started at all.
///
/// Limit: a wrong path or address shows within it.
/// At it: a sooner end counts as a failed start.
pub(super) const STARTED: Duration = Duration::from_secs(1);

/// How something ended.
pub(super) struct End {
    pub(super) code: i32,
    /// Its last lines.
    pub(super) output: Vec<String>,
    pub(super) cause: Death,
}

impl End {
    /// The words for the end of something that could not be started at all.
    pub(super) fn why_not_started(&self, ended: &Running) -> Option<String> {
        let is_none = ended.never_started(self.code);
        is_none.then(|| self.output.first().cloned().unwrap_or_default())
    }

    /// What was wrong with something that was no process, or that could not become one.
    pub(super) fn why_without_process(&self, ended: &Running, now: Now) -> Option<String> {
        match ended.pid {
            Some(_) => None,
            None if ended.killed => {
                let ran = now.mono.saturating_sub(ended.since);
                Some(format!("no answer within {ran:.1?}"))
            }
            None => self.output.first().cloned(),
        }
    }

    /// The account of a health check that has found something: its first words, and how it ended.
    pub(super) fn of_check(&self, ended: &Running, now: Now) -> String {
        let ran = now.mono.saturating_sub(ended.since);
        let mut lines = self.output.iter().map(|line| line.trim());
        let words = lines.find(|line| !line.is_empty());
        let end = match (ended.killed, ended.pid, self.cause) {
            (true, ..) => format!(
                "the check took longer than {ran:.1?} and was killed; let it do less, or set health-check-timeout"
            ),
            // No process, or none that could be started: the words say why.
            (_, None, _) if words.is_some() => return words.unwrap_or_default().to_owned(),
            (_, _, cause) if cause != Death::default() => {
                format!("the check {} after {ran:.1?}", cause.of(self.code))
            }
            _ => format!(
                "the check ended with code {} after {ran:.1?}",
                Code(self.code)
            ),
        };
        match words {
            Some(words) => format!("{words} ({end})"),
            None => end,
        }
    }
}

/// Whether an end was asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Yes,
    No,
}

impl Lifecycle {
    pub(super) fn note_end(
        &mut self,
        job: Hook,
        ended: &Running,
        end: End,
        reason: TerminationReason,
        wanted: Wanted,
        now: Now,
    ) {
        self.last_process = Some(LastProcess {
            pid: ended.pid.filter(|_| job == Hook::Run),
            reason,
            terminated_at: now.wall,
        });
        self.note_last_end(job, ended, end, wanted, now);
    }

    /// The same for what is no process of the service's in Habitat's eyes.
    pub(super) fn note_last_end(
        &mut self,
        job: Hook,
        ended: &Running,
        end: End,
        wanted: Wanted,
        now: Now,
    ) {
        let ran = now.mono.saturating_sub(ended.since);
        let not_started = end.why_not_started(ended);
        self.last_end = Some(Arc::new(Ended {
            job,
            code: end.code,
            ran,
            failed_to_start: job == Hook::Run
                && wanted == Wanted::No
                && end.code != 0
                && ran < STARTED,
            wanted: wanted == Wanted::Yes,
            killed: ended.killed,
            cause: end.cause,
            hint: not_started.map(|why| format!("could not be started: {why}")),
            output: end.output,
            at: now.wall,
        }));
    }

    /// What else is to be said about the last end.
    pub(super) fn hint(&mut self, hint: String) {
        if let Some(ended) = &mut self.last_end {
            Arc::make_mut(ended).hint = Some(hint);
        }
    }
}
