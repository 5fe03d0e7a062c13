//! Starts and kills the `suitability` hook on schedule, and passes its result to the election.

use kubesup_lifecycle::suitability::{Cadence, Finding, HookAction, parse};
use kubesup_lifecycle::{Command, Event, Scope};
use kubesup_render::package::redaction::Secrets;
use kubesup_settings::Hook;

use super::{Clocks, LogRecord, Output, Service};

const HOOK: Hook = Hook::Suitability;

impl Service {
    /// Updates the schedule after rendered files were written.
    pub(super) fn suitability_rendered(&mut self, clocks: Clocks) {
        let hook = HOOK.path();
        let present = self.current.on_disk().contains_key(hook);
        self.suitability
            .rendered(present && self.leadership.participates());
        self.leadership
            .set_suitability(self.suitability.suitability());
        self.run_suitability_hook(clocks);
    }

    /// Starts or kills the hook if that is due.
    pub(super) fn run_suitability_hook(&mut self, clocks: Clocks) {
        let settings = self.current.settings();
        let cadence = Cadence {
            interval: settings.suitability_interval,
            timeout: settings.suitability_timeout,
        };
        match self.suitability.step(clocks.lifecycle.mono, cadence) {
            None => {}
            Some(HookAction::Start) => {
                let command = Command::Start {
                    job: HOOK,
                    decision: None,
                };
                let commands = std::slice::from_ref(&command);
                self.recorder.record_step(
                    &Event::Tick,
                    commands,
                    clocks.lifecycle,
                    &mut self.outputs,
                );
                self.outputs.push(Output::Run(command));
            }
            Some(HookAction::Kill) => self.outputs.push(Output::Run(Command::Kill(HOOK))),
        }
    }

    /// Handles the hook's exit.
    pub(super) fn on_suitability_result(&mut self, ended: &Event, stdout: &str, clocks: Clocks) {
        self.recorder
            .record_step(ended, &[], clocks.lifecycle, &mut self.outputs);
        let Event::Ended { code, .. } = ended else {
            return;
        };
        match self
            .suitability
            .ended(*code, &last_line(stdout, || self.secrets()))
        {
            None => {}
            Some(Finding::Value(value)) => {
                self.log(LogRecord::debug("suitability").with("value", value));
            }
            Some(Finding::Recovered(value)) => {
                self.log(LogRecord::info("suitability hook recovered").with("value", value));
            }
            Some(Finding::Failing(error)) => self.log(LogRecord::warn(format!(
                "suitability hook failed, using 0: {error}"
            ))),
        }
        self.leadership
            .set_suitability(self.suitability.suitability());
    }

    /// Stops the hook for good, so that it does not delay shutdown.
    pub(super) fn stop_suitability_hook(&mut self) {
        if self.suitability.end().is_some() {
            self.outputs.push(Output::Run(Command::Kill(HOOK)));
        }
    }

    /// Stops the `suitability` and `check` hooks before the final process cleanup.
    pub(super) fn before_cleanup(&mut self, scope: Scope, clocks: Clocks) {
        if scope == Scope::All {
            self.stop_suitability_hook();
            self.interrupt_check(clocks);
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
        let line = last_line("7\ncannot reach app:hunter2@db\n", secrets);
        assert_eq!(line, "cannot reach app:<redacted>@db");
        assert_eq!(last_line("x\n7\n", secrets), "7");
    }
}
