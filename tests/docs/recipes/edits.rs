//! Applies an edit to a running program, and compares the result with the expected outcome.

use serde_json::Value;

use super::request;
use super::workload::Workload;
use crate::support::recipes::{Edit, Outcome};
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

/// The final state of an edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Stable,
    Rejected,
    Failed,
}

/// An edit that was written to the ConfigMap.
pub struct Attempt<'a> {
    workload: &'a Workload<'a>,
    edit: &'a Edit,
    /// The latest revision before the edit.
    previous: Value,
    /// The main process before the edit.
    pid: i64,
    /// The lengths of stdout and stderr before the edit.
    printed: [usize; 2],
}

/// The observations at the end of an edit.
#[derive(Debug)]
struct Observed {
    verdict: Verdict,
    /// Whether kubesup reported at any time that the program had loaded the edit.
    was_applied: bool,
    has_restarted: bool,
}

impl<'a> Attempt<'a> {
    /// Waits for a stable revision to roll back to, and writes the edit.
    pub fn begin(workload: &'a Workload<'a>, edit: &'a Edit) -> Attempt<'a> {
        let revisions = || workload.status()["revisions"].take();
        let revisions = wait_until("a revision is stable", revisions, |it| {
            it["stable"].is_object()
        });
        let attempt = Attempt {
            workload,
            edit,
            previous: revisions["latest"]["id"].clone(),
            pid: workload.kubesup().main_pid(),
            printed: workload.streams().map(|text| text.len()),
        };
        workload.write(edit);
        attempt
    }

    fn observe(&self) -> Observed {
        let mut was_applied = false;
        wait_for("the edit is stable or has failed", WAIT_TIMEOUT, || {
            let status = self.workload.status();
            let (revisions, latest) = (&status["revisions"], &status["revisions"]["latest"]["id"]);
            let has_state =
                |state: &str| *latest != self.previous && revisions[state]["id"] == *latest;
            was_applied |= has_state("applied");
            // Until kubesup has rendered a new revision, the status shows it in the state of its predecessor.
            let has_action = |action: &str| {
                let mut changes = self.workload.history().into_iter();
                changes.any(|it| it["revision"] == *latest && it["action"] == action)
            };
            let verdict = if has_state("failed") && has_action("roll_back") {
                Verdict::Failed
            } else if has_state("rejected") && has_action("reject") {
                Verdict::Rejected
            } else if has_state("stable") {
                Verdict::Stable
            } else {
                return Err(format!("{revisions} {}", status["configuration"]));
            };
            Ok(Observed {
                verdict,
                was_applied,
                has_restarted: status["pid"] != self.pid,
            })
        })
    }

    /// Asserts that the edit has its expected outcome.
    pub fn finish(self) {
        let (observed, expected) = (self.observe(), self.edit.expect);
        let is_expected = match (expected, observed.verdict) {
            (Outcome::Reload, Verdict::Stable) => !observed.has_restarted && observed.was_applied,
            (Outcome::Restart, Verdict::Stable) => observed.has_restarted,
            (Outcome::Rejected, Verdict::Rejected) | (Outcome::Refused, Verdict::Failed) => {
                !observed.has_restarted && !observed.was_applied
            }
            (Outcome::Failed, Verdict::Failed) => true,
            _ => false,
        };
        assert!(
            is_expected,
            "{}: expected {expected:?}, but {observed:?}",
            self.edit.name
        );

        let Some(message) = &self.edit.message else {
            let needs_none = expected == Outcome::Reload || !self.workload.chart.reloads();
            return assert!(needs_none, "{} has no message", self.edit.name);
        };
        match expected {
            Outcome::Reload => panic!("{} cannot have a message", self.edit.name),
            Outcome::Restart => self.wait_reported("/startup_change", message),
            Outcome::Rejected => self.wait_reported("/result/errors/0", message),
            Outcome::Refused => self.wait_reload_error(message),
            Outcome::Failed => self.wait_printed(message),
        }
    }

    /// Asserts that an edit fails with this message, although the recipe's check is missing.
    pub fn finish_without_check(self, message: &str) {
        let observed = self.observe();
        // A restart counts as applied until the program exits.
        let has_failed = observed.verdict == Verdict::Failed
            && (observed.has_restarted || !observed.was_applied);
        assert!(has_failed, "expected a failure, but {observed:?}");
        if observed.has_restarted {
            self.wait_printed(message);
        } else {
            self.wait_reload_error(message);
        }
    }

    /// Without a pattern, kubesup cannot tell which line of the program's output is the error.
    fn wait_reload_error(&self, message: &str) {
        match self.workload.chart.get("reconfigure-error") {
            Some(_) => self.wait_reported("/result/rollback_reason", message),
            None => self.wait_printed(message),
        }
    }

    /// Waits until this field of an entry in the history contains the text.
    fn wait_reported(&self, pointer: &str, text: &str) {
        let text = self.workload.expand(text);
        let observe = || -> Vec<String> {
            let field = |change: &Value| Some(change.pointer(pointer)?.as_str()?.to_owned());
            self.workload.history().iter().filter_map(field).collect()
        };
        let description = format!("{pointer} in the history has {text:?}");
        wait_until(&description, observe, |all| {
            all.iter().any(|it| it.contains(&text))
        });
    }

    fn wait_printed(&self, text: &str) {
        let text = self.workload.expand(text);
        let observe = || printed_since(self.workload, self.printed);
        wait_until(&format!("the output has {text:?}"), observe, |it| {
            it.contains(&text)
        });
    }
}

/// Returns what stdout and stderr have received since they had these lengths.
pub fn printed_since(workload: &Workload<'_>, lengths: [usize; 2]) -> String {
    let [stdout, stderr] = workload.streams();
    format!("{}\n{}", &stdout[lengths[0]..], &stderr[lengths[1]..])
}

/// Returns the results of the edit's probe and of the request for the settings.
pub fn results(workload: &Workload<'_>, edit: &Edit) -> Result<String, String> {
    let data = &workload.case.data;
    let mut results = request::send(workload, edit.probe.as_ref().unwrap_or(&data.probe))?;
    if let Some(settings) = &data.settings {
        results = format!("{results}\n{}", request::send(workload, settings)?);
    }
    Ok(results)
}

/// Waits until the program gives the expected results. On timeout, shows the lines that differ.
pub fn wait_results(description: &str, workload: &Workload<'_>, edit: &Edit, expected: &str) {
    wait_for(description, WAIT_TIMEOUT, || {
        let actual = results(workload, edit)?;
        if actual == expected {
            return Ok(());
        }
        let only_in = |one: &str, other: &str| {
            let lines = one
                .lines()
                .filter(|line| !other.lines().any(|it| it == *line));
            lines.collect::<Vec<_>>().join(" | ")
        };
        Err(format!(
            "{} instead of {}",
            only_in(&actual, expected),
            only_in(expected, &actual)
        ))
    });
}
