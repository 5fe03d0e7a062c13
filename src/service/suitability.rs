//! Starts and kills the `suitability` hook on schedule, and passes its result to the election.

use super::{Clocks, Line, Output, Service};
use kubesup_common::Hook;
use kubesup_lifecycle::suitability::{Ask, Cadence, Finding, parse};
use kubesup_lifecycle::{Command, Event, Scope};
use kubesup_render::package::taint::Secrets;

const HOOK: Hook = Hook::Suitability;

impl Service {
    /// Updates the schedule after rendered files were written.
    pub(super) fn suitability_rendered(&mut self, clocks: Clocks) {
        let hook = HOOK.path();
        let present = self.in_force.on_disk().contains_key(hook);
        self.suitability
            .rendered(present && self.leadership.stands());
        self.leadership
            .note_suitability(self.suitability.suitability());
        self.assess(clocks);
    }

    /// Starts or kills the hook if that is due.
    pub(super) fn assess(&mut self, clocks: Clocks) {
        let settings = self.in_force.settings();
        let cadence = Cadence {
            interval: settings.suitability_interval,
            timeout: settings.suitability_timeout,
        };
        match self.suitability.step(clocks.life.mono, cadence) {
            None => {}
            Some(Ask::Start) => {
                let command = Command::Start {
                    job: HOOK,
                    decision: None,
                };
                let commands = std::slice::from_ref(&command);
                self.story
                    .stepped(&Event::Tick, commands, clocks.life, &mut self.outputs);
                self.outputs.push(Output::Run(command));
            }
            Some(Ask::Kill) => self.outputs.push(Output::Run(Command::Kill(HOOK))),
        }
    }

    /// Handles the hook's exit.
    pub(super) fn on_assessed(&mut self, ended: &Event, stdout: &str, clocks: Clocks) {
        self.story
            .stepped(ended, &[], clocks.life, &mut self.outputs);
        let Event::Ended { code, .. } = ended else {
            return;
        };
        match self
            .suitability
            .ended(*code, &last_line(stdout, || self.secrets()))
        {
            None => {}
            Some(Finding::Value(value)) => {
                self.say(Line::debug("suitability").with("value", value));
            }
            Some(Finding::Recovered(value)) => {
                self.say(Line::info("suitability hook recovered").with("value", value));
            }
            Some(Finding::Failing(why)) => self.say(Line::warn(format!(
                "suitability hook failed, using 0: {why}"
            ))),
        }
        self.leadership
            .note_suitability(self.suitability.suitability());
    }

    /// Stops the hook for good, so that it does not delay shutdown.
    pub(super) fn end_suitability(&mut self) {
        if self.suitability.end().is_some() {
            self.outputs.push(Output::Run(Command::Kill(HOOK)));
        }
    }

    /// Stops the `suitability` and `check` hooks before the final process cleanup.
    pub(super) fn before_sweep(&mut self, scope: Scope, clocks: Clocks) {
        if scope == Scope::All {
            self.end_suitability();
            self.end_check(clocks);
        }
    }
}

/// Returns the last line of the output. A line that is not a number is logged, so its Secret values are redacted.
fn last_line(stdout: &str, secrets: impl FnOnce() -> Secrets) -> String {
    let last = stdout.lines().last().unwrap_or_default();
    match parse(last) {
        Some(_) => last.to_owned(),
        None => secrets().scrub([last]).concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_in_invalid_last_line_is_redacted() {
        let secrets = || {
            let mut secrets = Secrets::default();
            secrets.add("7");
            secrets.add("hunter2");
            secrets
        };
        let told = last_line("7\ncannot reach app:hunter2@db\n", secrets);
        assert_eq!(told, "cannot reach app:<redacted>@db");
        assert_eq!(last_line("x\n7\n", secrets), "7");
    }
}
