//! Models `kubesup rollout status --wait`, which starts after each release and exits at its first success.

use std::time::Duration;

use kubesup_rollout::{RolloutPhase, Verdict};

use super::pod::Pod;
use super::{Access, Guarantee, Reload, World};
use crate::secs;

/// How long the command observes a group before it reports a result.
const MIN_OBSERVATION: Duration = secs(2);

/// The command's last reading.
#[derive(Default)]
pub struct Gate {
    started_at: Duration,
    /// Whether no API object has changed since.
    pub is_current: bool,
    is_complete: bool,
    /// The first result, at which the command exits. It is recorded only if the timeline is enabled.
    result: Option<RolloutPhase>,
}

impl Gate {
    pub fn start(now: Duration) -> Gate {
        Gate {
            started_at: now,
            ..Gate::default()
        }
    }
}

impl World {
    /// Returns whether the command succeeds now. Its user can read the workload even if the Pods cannot.
    fn is_complete(&self) -> bool {
        let summary = self.summary_with(Some(self.workload()));
        let live = self.latest().config_maps(self.spec.template.name);
        matches!(self.access, Access::Full | Access::ReadOnly)
            && summary.verdict(live.id()) == Verdict::Complete
    }

    /// Returns whether the program has the latest edit and Secret, or its reload hook hides that it does not.
    pub(super) fn is_current(&self, pod: &Pod) -> bool {
        let is_hidden = self.setup.reload == Reload::Blind && self.is_ignored(self.latest());
        let secret = pod.program().map(|it| it.content.secret);
        is_hidden || (pod.loaded() == Some(self.latest()) && secret == Some(self.secret()))
    }

    /// Returns the available Pods for which a success would be false.
    pub(super) fn unfinished(&self) -> Vec<usize> {
        let is_led = !self.setup.has_leader || self.leader().is_some();
        self.active()
            .filter(|(_, pod)| pod.is_available() && !(is_led && self.is_current(pod)))
            .map(|(index, _)| index)
            .collect()
    }

    /// Returns the result with which the command has exited since the last release, or `None` if it is still waiting.
    pub fn gate_result(&self) -> Option<RolloutPhase> {
        self.gate.result
    }

    /// Runs until the command has exited, which must happen within this many seconds, and asserts its result.
    #[track_caller]
    pub fn assert_gate_exits(&mut self, seconds: u64, result: RolloutPhase) {
        self.within(seconds, |it| it.gate_result().is_some());
        assert_eq!(self.gate_result(), Some(result));
    }

    /// Checks each change to `Complete`. The world keeps its state until `next`, so the command can read it.
    pub(super) fn check_gate(&mut self, next: Duration) {
        let earliest = self.now.max(self.gate.started_at + MIN_OBSERVATION);
        if !self.setup.has_canary || self.gate.is_current || next <= earliest {
            return;
        }
        if self.log.is_enabled() && self.gate.result.is_none() {
            self.gate.result = match self.verdict() {
                Verdict::Progressing => None,
                Verdict::Held => Some(RolloutPhase::Failed),
                verdict => Some(verdict.phase()),
            };
        }
        let was_complete = self.gate.is_complete;
        (self.gate.is_current, self.gate.is_complete) = (true, self.is_complete());
        if self.gate.is_complete && !was_complete {
            self.now = earliest;
            for index in self.unfinished() {
                self.require(Guarantee::TrueSuccess, Some(index), false);
            }
        }
    }
}
