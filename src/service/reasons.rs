//! Finds the conditions that prevent the service from starting or from applying the latest revision.

use super::waiting::{Reason, Told, Waiting};
use super::{Clocks, Output, Service, StartGate};
use kubesup_common::excerpt;
use kubesup_lifecycle::status::{Health, Phase};
use kubesup_render::package::binds;
use kubesup_state::WatchKey;

const START: &str = "cannot start yet";
const NOTHING: &str = "no cluster state received yet";

impl Service {
    /// Logs changes to the blockers. Shutdown clears all blockers.
    pub(super) fn say_what_is_waited_for(&mut self, clocks: Clocks) {
        // If the Pod is missing before the first start, the Pod name or namespace is misconfigured, so keep logging.
        let departs = self.departing.is_some() && self.in_force.service().is_some();
        if self.is_stopping() || departs {
            self.waiting = Waiting::default();
            return;
        }
        let reasons = self.reasons();
        let lines = self.waiting.look(reasons, clocks.life.mono);
        self.outputs.extend(lines.into_iter().map(Output::Say));
    }

    fn reasons(&self) -> Vec<Reason> {
        let mut reasons = self.unseen();
        let there = |about, text: String| Reason {
            name: text.clone(),
            about,
            text,
            told: Told::There,
        };
        let rejections = self.rejections();
        let rejections = rejections.into_iter();
        reasons.extend(rejections.map(|text| there("configuration rejected", text)));
        match self.gate {
            StartGate::WaitsForBinds => {
                let problems = self
                    .in_force
                    .binds()
                    .iter()
                    .flat_map(binds::Status::problems);
                let problems = excerpt::lines(problems);
                reasons.extend(problems.into_iter().map(|text| Reason {
                    told: Told::InLog,
                    ..there(START, text)
                }));
            }
            StartGate::WaitsForLeader => {
                reasons.push(self.leaderless());
            }
            StartGate::WaitsForView | StartGate::Begun => {}
        }
        reasons.extend(self.unwritten());
        reasons.extend(self.unwell());
        reasons
    }

    /// Returns the objects that are missing or unreadable. Watches log their own errors.
    fn unseen(&self) -> Vec<Reason> {
        let about = if self.in_force.service().is_some() {
            "keeping the current configuration"
        } else {
            START
        };
        let troubles = &self.view.troubles;
        let mut problems = excerpt::lines(&self.view.problems);
        if problems.is_empty() && self.view.world.is_none() {
            problems.push(NOTHING.to_owned());
        }
        let reason = |text: String| {
            let mut missing = troubles.values().filter_map(|trouble| {
                let trouble = excerpt::line(trouble);
                text.strip_suffix(&trouble)?.strip_suffix(": ")
            });
            let (name, told) = match missing.next() {
                Some(missing) => (missing.to_owned(), Told::InLog),
                // The watch logs its own error.
                None if text == NOTHING => (text.clone(), Told::There),
                None => (text.clone(), Told::Here),
            };
            Reason {
                name,
                about,
                text,
                told,
            }
        };
        problems.into_iter().map(reason).collect()
    }

    /// Returns the blocker for a missing leader, including any Lease error.
    fn leaderless(&self) -> Reason {
        const NOBODY: &str = "the group has no leader yet";
        let name = self.in_force.settings().lease_name();
        let trouble = name.and_then(|name| self.view.troubles.get(&WatchKey::Lease { name }));
        let (text, told) = match trouble {
            Some(trouble) => (format!("{NOBODY}: {}", excerpt::line(trouble)), Told::InLog),
            None => (NOBODY.to_owned(), Told::There),
        };
        Reason {
            name: NOBODY.to_owned(),
            about: START,
            text,
            told,
        }
    }

    /// Returns a blocker if a write to disk is in progress.
    fn unwritten(&self) -> Option<Reason> {
        let writes = self.rendering.being_written().is_some();
        let is_up = self.in_force.service().is_some() && !self.life.is_down();
        let about = match (writes, self.life.is_to_begin()) {
            (false, false) => return None,
            (true, false) if is_up => "keeping the current configuration",
            _ => START,
        };
        let svc = self.in_force.paths().svc;
        Some(Reason {
            name: "write".to_owned(),
            about,
            text: format!(
                "still writing files to {}; check the disk or volume",
                svc.display()
            ),
            told: Told::Here,
        })
    }

    /// Returns a blocker if `init` is running or the program is unhealthy.
    fn unwell(&self) -> Option<Reason> {
        let status = self.life.status();
        let (about, text) = match (status.phase, status.health) {
            (Phase::Initializing, _) if !self.life.is_to_begin() => {
                (START, "the init hook is still running".to_owned())
            }
            (Phase::Running, Health::Critical | Health::Unknown) if status.pid.is_some() => {
                ("not ready", status.health_line())
            }
            _ => return None,
        };
        Some(Reason {
            name: about.to_owned(),
            about,
            text,
            told: Told::There,
        })
    }
}
