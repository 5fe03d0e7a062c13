//! Validates bind names, tracks the status of each bind, and delays the first start while strict binds are unsatisfied.

use std::collections::BTreeMap;

use super::gate::{self, StartGate};
use super::{Line, Service};
use kubesup_common::settings::BindingMode;
use kubesup_render::package::{Base, binds};
use kubesup_state::World;

impl Service {
    /// Validates the bind names. An invalid name cannot be fixed without restarting kubesup.
    pub(super) fn refuse_binds(&self, base: &Base) -> Result<(), Vec<String>> {
        let (true, Ok(base)) = (self.in_force.is_pinned(), base) else {
            return Ok(());
        };
        let binds = &self.in_force.settings().binds;
        binds::refuse(&base.facts, binds.iter().map(|bind| bind.name.as_str()))
    }

    /// Updates the status of each bind and logs the changes.
    pub(super) fn look_at_binds(&mut self, world: &World, base: &Base) {
        let Ok(base) = base else { return };
        let now = binds::statuses(world, &base.facts);
        let lines = news(self.in_force.binds(), &now);
        let changed = !lines.is_empty();
        self.outputs
            .extend(lines.into_iter().map(super::Output::Say));
        let unsatisfied = now.iter().any(|status| status.unsatisfied.is_some());
        let is_strict = self.in_force.settings().binding_mode == BindingMode::Strict;
        let binds = if unsatisfied && is_strict {
            gate::Binds::Awaited
        } else {
            gate::Binds::Enough
        };
        self.gate = self.gate.after_binds(binds);
        if self.gate == StartGate::WaitsForBinds && changed {
            self.say(Line::info("Waiting for service binds..."));
        }
        self.in_force.set_binds(now);
    }
}

/// Returns log records for the changes between two sets of bind statuses.
fn news(before: &[binds::Status], now: &[binds::Status]) -> Vec<Line> {
    let known: BTreeMap<&str, &binds::Status> = before
        .iter()
        .map(|status| (status.bind.as_str(), status))
        .collect();
    let mut lines = Vec::new();
    for status in now {
        let before = known.get(status.bind.as_str()).copied();
        let was_satisfied = before.is_some_and(|before| before.unsatisfied.is_none());
        if status.unsatisfied.is_none() && !was_satisfied {
            lines.push(Line::info(format!(
                "The group '{}' satisfies the `{}` bind",
                status.service_group, status.bind
            )));
        }
        let is_new = |problem: &&String| {
            before.is_none_or(|before| !before.problems().any(|known| known == *problem))
        };
        let problems = status.problems().filter(is_new);
        lines.extend(problems.map(|problem| Line::warn(problem.clone())));
    }
    lines
}
