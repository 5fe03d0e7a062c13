//! Owns the runs of the `suitability` hook: it is started and killed when `lifecycle::suitability` asks for that, and the lead is
//! told what came of it. Never takes part in the election.

use super::{Clocks, Line, Output, Service};
use kubesup_common::Hook;
use kubesup_lifecycle::suitability::{Ask, Cadence, Finding, parse};
use kubesup_lifecycle::{Command, Event, Scope};
use kubesup_render::package::taint::Secrets;

const HOOK: Hook = Hook::Suitability;

impl Service {
    /// A rendering is on disk.
    pub(super) fn suitability_rendered(&mut self, clocks: Clocks) {
        let hook = HOOK.path();
        let present = self.in_force.on_disk().contains_key(hook);
        self.suitability
            .rendered(present && self.leadership.stands());
        self.leadership
            .note_suitability(self.suitability.suitability());
        self.assess(clocks);
    }

    /// Runs the hook when that is due.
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

    /// The hook ended.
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
                self.say(Line::info("the suitability hook works again").with("value", value));
            }
            Some(Finding::Failing(why)) => self.say(Line::warn(format!(
                "the suitability hook gives no value, which counts as 0: {why}"
            ))),
        }
        self.leadership
            .note_suitability(self.suitability.suitability());
    }

    /// The own member will not lead any more: the hook must not hold up an end.
    pub(super) fn end_suitability(&mut self) {
        if self.suitability.end().is_some() {
            self.outputs.push(Output::Run(Command::Kill(HOOK)));
        }
    }

    /// What is left of everything is about to be looked for.
    pub(super) fn before_sweep(&mut self, scope: Scope, clocks: Clocks) {
        if scope == Scope::All {
            self.end_suitability();
            self.end_check(clocks);
        }
    }
}

/// The last line counts, and is told when it is no value: without what it says of Secrets.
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
    fn a_secret_in_a_last_line_that_is_no_value_is_not_told() {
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
