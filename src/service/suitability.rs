//! Translates between the schedule of the `suitability` hook, and commands and log records.

use std::time::Duration;

use kubesup_lifecycle::Command;
use kubesup_lifecycle::suitability::{Cadence, Finding, HookAction, SuitabilityHook, parse};
use kubesup_render::package::redaction::Secrets;
use kubesup_settings::{Hook, Settings};

use crate::LogRecord;

/// Returns the command that starts or kills the hook, if that is due.
pub(crate) fn next_command(
    hook: &mut SuitabilityHook,
    settings: &Settings,
    now: Duration,
) -> Option<Command> {
    let cadence = Cadence {
        interval: settings.suitability_interval,
        timeout: settings.suitability_timeout,
    };
    Some(match hook.step(now, cadence)? {
        HookAction::Start => Command::Start {
            job: Hook::Suitability,
            decision: None,
        },
        HookAction::Kill => Command::Kill(Hook::Suitability),
    })
}

/// Records the hook's exit, and returns the log record for its result.
pub(crate) fn ended(
    hook: &mut SuitabilityHook,
    code: i32,
    stdout: &str,
    secrets: impl FnOnce() -> Secrets,
) -> Option<LogRecord> {
    Some(match hook.ended(code, &last_line(stdout, secrets))? {
        Finding::Value(value) => LogRecord::debug("suitability").with("value", value),
        Finding::Recovered(value) => {
            LogRecord::info("suitability hook recovered").with("value", value)
        }
        Finding::Failing(error) => {
            LogRecord::warn(format!("suitability hook failed, using 0: {error}"))
        }
    })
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
