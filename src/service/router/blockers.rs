//! Finds the conditions that prevent the service from starting or from applying the latest revision.

use kubesup_lifecycle::status::Phase;
use kubesup_render::package::binds;
use kubesup_settings::truncate;
use kubesup_state::{Problem, WatchKey};

use super::Service;
use crate::blocker_log::{Blocker, BlockerLog, Reporting};
use crate::{Output, StartGate};

const START: &str = "cannot start yet";
const NO_STATE: &str = "no cluster state received yet";

impl Service {
    /// Logs changes to the blockers. Shutdown clears all blockers.
    pub(super) fn log_blockers(&mut self) {
        // If the Pod is missing before the first start, the Pod name or namespace is misconfigured, so keep logging.
        let is_terminating = self.observer.termination().is_some() && self.current().is_some();
        if self.is_stopping() || is_terminating {
            self.blocker_log = BlockerLog::default();
            return;
        }
        let failure = self.rollout.failure().map(|it| it.message);
        let own_failure = self.rollout.own_failure();
        let (errors, is_retrying) = (self.error_lines(), self.rollout.is_retrying());
        let lines = self
            .rejection_log
            .update(failure, own_failure, errors, is_retrying);
        self.outputs.extend(lines.into_iter().map(Output::Log));
        let blockers = self.blockers();
        let lines = self
            .blocker_log
            .update(blockers, self.clocks.lifecycle.mono);
        self.outputs.extend(lines.into_iter().map(Output::Log));
    }

    pub(super) fn blockers(&self) -> Vec<Blocker> {
        let mut reasons = self.missing_inputs();
        for text in self.config_errors() {
            reasons.push(Blocker::new(
                "configuration rejected",
                text,
                Reporting::Elsewhere,
            ));
        }
        for text in self.configuration.new_pod_errors(&self.facts()) {
            reasons.push(Blocker::new("unusable bind", text, Reporting::Here));
        }
        match self.configuration.gate() {
            StartGate::WaitsForBinds => {
                let errors = self
                    .configuration
                    .binds()
                    .iter()
                    .flat_map(binds::Status::problems);
                let errors = truncate::lines(errors);
                reasons.extend(
                    errors
                        .into_iter()
                        .map(|text| Blocker::new(START, text, Reporting::InLog)),
                );
            }
            StartGate::WaitsForLeader => {
                reasons.push(self.missing_leader());
            }
            StartGate::WaitsForState | StartGate::Open => {}
        }
        reasons.extend(self.rollout.blockers(START));
        reasons.extend(self.configuration.missing_members().map(|text| Blocker {
            name: "min-members".to_owned(),
            ..Blocker::new(START, text.clone(), Reporting::Here)
        }));
        reasons.extend(self.pending_write());
        reasons.extend(self.not_ready());
        reasons
    }

    /// Returns the objects that are missing or unreadable. Watches log their own errors.
    fn missing_inputs(&self) -> Vec<Blocker> {
        let impact = if self.current().is_some() {
            "keeping the current configuration"
        } else {
            START
        };
        let problems = &self.observer.observed().problems;
        if problems.is_empty() && self.observer.observed().state.is_none() {
            return vec![Blocker::new(
                impact,
                NO_STATE.to_owned(),
                Reporting::Elsewhere,
            )];
        }
        let lines = truncate::lines(&self.observer.observed().problem_lines());
        let blocker = |(text, problem): (String, &Problem)| {
            let reporting = match problem.watch_error() {
                Some(_) => Reporting::InLog,
                None => Reporting::Here,
            };
            let summary = truncate::line(&problem.summary());
            Blocker {
                name: summary.clone(),
                impact,
                summary,
                text,
                reporting,
            }
        };
        lines.into_iter().zip(problems).map(blocker).collect()
    }

    /// Returns the blocker for a missing leader, including any Lease error.
    fn missing_leader(&self) -> Blocker {
        const NO_LEADER: &str = "the group has no leader yet";
        let name = self.configuration.settings().lease_name();
        let error = name.and_then(|name| {
            self.observer
                .observed()
                .watch_errors
                .get(&WatchKey::Lease { name })
        });
        let (text, reporting) = match error {
            Some(error) => (
                format!("{NO_LEADER}: {}", truncate::line(&error.message)),
                Reporting::InLog,
            ),
            None => (NO_LEADER.to_owned(), Reporting::Elsewhere),
        };
        Blocker {
            name: NO_LEADER.to_owned(),
            ..Blocker::new(START, text, reporting)
        }
    }

    /// Returns a blocker if a write to disk is in progress.
    fn pending_write(&self) -> Option<Blocker> {
        let writes = self.configuration.is_writing();
        let is_up = self.current().is_some() && !self.lifecycle.is_down();
        let impact = match (writes, self.lifecycle.is_spawning()) {
            (false, false) => return None,
            (true, false) if is_up => "keeping the current configuration",
            _ => START,
        };
        let svc = self.configuration.paths().svc;
        let summary = format!("still writing files to {}", svc.display());
        Some(Blocker {
            name: "write".to_owned(),
            impact,
            text: format!("{summary}; check the disk or volume"),
            summary,
            reporting: Reporting::Here,
        })
    }

    /// Returns a blocker if `init` is running or the program is unhealthy.
    fn not_ready(&self) -> Option<Blocker> {
        let status = self.lifecycle.status();
        let (impact, text) = match status.phase {
            Phase::Initializing if !self.lifecycle.is_spawning() => {
                (START, "the init hook is still running".to_owned())
            }
            Phase::Running if !status.health.is_passing() && status.pid.is_some() => {
                ("not ready", status.health_line())
            }
            _ => return None,
        };
        Some(Blocker {
            name: impact.to_owned(),
            ..Blocker::new(impact, text, Reporting::Elsewhere)
        })
    }
}
