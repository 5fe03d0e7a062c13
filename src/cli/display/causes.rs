//! Lists the reasons of a supervisor's failing checks. Each cause appears once, and before its symptoms.

use std::collections::HashSet;
use std::fmt;

use kubesup_lifecycle::status::Phase;
use kubesup_service::status_body::{CheckBody, CheckName};
use kubesup_state::RevisionId;

use super::{PodStatus, Status, changes, pod_name};
use crate::commands::rollout::program_error::program_error;

/// The number of lines of a program's error in a cause. The very last line is often only a summary, as with `nginx -t`.
///
/// At the limit, the earlier lines appear only in `kubesup history`.
const MAX_PROGRAM_LINES: usize = 3;

/// One reason why a check or the query of a Pod fails.
#[derive(Debug, PartialEq)]
pub(super) struct Cause<'a> {
    /// The check, or `None` if the Pod could not be queried.
    pub(super) check: Option<&'a CheckBody>,
    error: String,
    /// The failed rollout or the rollback that the error has caused.
    effect: Option<&'a str>,
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(check) = self.check {
            write!(f, "{}: ", check.name)?;
        }
        f.write_str(&self.error)?;
        match self.effect {
            Some(effect) => write!(f, " ({effect})"),
            None => Ok(()),
        }
    }
}

impl Cause<'_> {
    /// Returns whether `other` reports the same error, possibly with more details.
    fn repeats(&self, other: &Cause<'_>) -> bool {
        self.error == other.error
            || (self.effect.is_some() && abbreviates(&self.error, &other.error))
    }
}

/// Returns the distinct causes, in order of decreasing importance.
pub(super) fn of(status: &Status) -> Vec<Cause<'_>> {
    let mut checks: Vec<_> = status.checks.iter().filter(|check| !check.ok).collect();
    checks.sort_by_key(|check| match check.name.known() {
        // Another check explains why the program has not started.
        Some(CheckName::Running | CheckName::Healthy) if status.phase == Phase::Waiting => 3,
        // The program is restarting or stopping, which its health can explain.
        Some(CheckName::Running) if status.pid.is_some() => 1,
        _ if check.required => 0,
        _ => 2,
    });
    let (mut causes, mut reported) = (Vec::new(), HashSet::new());
    for check in checks {
        let reasons = check.reasons.iter();
        let reasons = reasons.filter(|reason| reported.insert(root_cause(status, reason)));
        causes.extend(reasons.map(|reason| cause(status, check, reason)));
    }
    let direct = causes.iter().filter(|it| it.effect.is_none());
    let direct = direct.map(|it| &*it.error).collect::<Vec<_>>().join("; ");
    causes.retain(|it| it.effect.is_none() || !abbreviates(&it.error, &direct));
    causes
}

/// Returns the distinct causes of several Pods, each in its most detailed form and with the names of its Pods.
pub(super) fn shared(all: &[PodStatus]) -> Vec<(Cause<'_>, Vec<&str>)> {
    let mut shared: Vec<(Cause<'_>, Vec<&str>)> = Vec::new();
    for status in all {
        let (pod, causes) = match status {
            Ok(status) => (pod_name(status), of(status)),
            Err(error) => {
                let cause = Cause {
                    check: None,
                    error: error.message.clone(),
                    effect: None,
                };
                (error.pod.as_str(), vec![cause])
            }
        };
        for cause in causes {
            let mut known = shared.iter_mut();
            match known.find(|(it, _)| cause.repeats(it) || it.repeats(&cause)) {
                Some((known, pods)) => {
                    if !cause.repeats(known) {
                        *known = cause;
                    }
                    pods.push(pod);
                    pods.dedup();
                }
                None => shared.push((cause, vec![pod])),
            }
        }
    }
    shared
}

/// Returns the watch error that a reason quotes, or the whole reason. Several checks can report the same cause.
fn root_cause<'a>(status: &'a Status, reason: &'a str) -> &'a str {
    let mut errors = status.watches.iter().filter_map(|it| it.error.as_deref());
    errors
        .find(|error| reason.ends_with(error))
        .unwrap_or(reason)
}

fn cause<'a>(status: &Status, check: &'a CheckBody, reason: &'a str) -> Cause<'a> {
    let mut failures = status.configuration.failures.iter();
    let failure = failures.find(|it| it.message == reason);
    let in_rollout = status.rollout.as_ref().and_then(|it| it.failure.as_deref());
    let (effect, error) = match reason.split_once(": ") {
        Some((effect, error)) if failure.is_some() || in_rollout == Some(reason) => {
            (Some(effect), error)
        }
        _ => (None, reason),
    };
    let error = failure.and_then(|it| it.reason.as_deref()).unwrap_or(error);
    let is_own =
        failure.is_some_and(|it| it.pod.as_deref().is_none_or(|pod| pod == pod_name(status)));
    let complete = if is_own {
        complete_error(status, error)
    } else {
        None
    };
    Cause {
        check: Some(check),
        error: complete.unwrap_or_else(|| error.to_owned()),
        effect,
    }
}

/// Adds the program's last lines to the error of the latest revision. Only the history of the failed Pod has them.
fn complete_error(status: &Status, summary: &str) -> Option<String> {
    let config_maps = RevisionId::config_maps_of(&status.revisions.latest.as_ref()?.id);
    let revision = serde_json::from_value(config_maps.into()).ok()?;
    let history: Vec<_> = status.last_changes.iter().map(changes::parse).collect();
    let lines = program_error(&history, revision, summary);
    let line = lines.rchunks(MAX_PROGRAM_LINES).next()?.join(" | ");
    if abbreviates(summary, &line) {
        return Some(line);
    }
    (!summary.contains(&line)).then(|| format!("{summary}: {line}"))
}

/// Returns whether `text` has the words of `summary` in the same order. The rollout state omits the private text of an
/// error, and can truncate its last word.
fn abbreviates(summary: &str, text: &str) -> bool {
    const SEPARATORS: [char; 3] = [' ', ':', ';'];
    let mut words = text.split(SEPARATORS);
    let mut wanted = summary.split(SEPARATORS).filter(|word| !word.is_empty());
    let last = wanted.next_back().unwrap_or_default();
    wanted.all(|word| words.any(|it| it == word)) && words.any(|it| it.starts_with(last))
}
