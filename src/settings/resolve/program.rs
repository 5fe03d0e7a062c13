//! Reads the settings for the restart budget, the termination log and Lease timing.

use std::path::PathBuf;

use super::reader::Reader;
use crate::{Key, LeaseTimes, RestartBudget, TerminationLog, duration};

impl Reader<'_> {
    pub(super) fn budget(&mut self, key: Key) -> Option<RestartBudget> {
        let text = self.text(key)?.to_owned();
        if text == "unlimited" {
            return None;
        }
        let parsed = text.split_once('/').and_then(|(failures, within)| {
            let failures = failures
                .trim()
                .parse()
                .ok()
                .filter(|failures| *failures > 0)?;
            Some(RestartBudget {
                failures,
                within: duration::parse(within).ok()?,
            })
        });
        if parsed.is_none() {
            let reason = format!(
                "invalid restart budget {text:?}: expected N/DURATION, such as 5/5m, or \"unlimited\""
            );
            self.problem(key, reason);
        }
        parsed
    }

    pub(super) fn termination_log(&self, key: Key) -> TerminationLog {
        match self.text(key) {
            None => TerminationLog::KubernetesDefault,
            Some("none") => TerminationLog::Disabled,
            Some(file) => TerminationLog::At(PathBuf::from(file)),
        }
    }

    pub(super) fn lease(&mut self, key: Key) -> LeaseTimes {
        let (duration, demotion_timeout) =
            (self.positive(key), self.positive(Key::DemotionTimeout));
        LeaseTimes::new(duration, demotion_timeout).unwrap_or_else(|error| {
            // `positive` has already reported a value that it returns as zero.
            if !duration.is_zero() {
                self.problem(key, error.to_string());
            }
            LeaseTimes::default()
        })
    }
}

/// Parses a command. `exec:` is optional, because the other settings that take a command require it.
pub(super) fn command(text: &str) -> Result<Vec<String>, String> {
    let text = text.strip_prefix("exec:").unwrap_or(text);
    crate::command::parse(text).map_err(|error| format!("invalid command: {error}"))
}

/// Parses a positive integer.
pub(super) fn count(text: &str) -> Result<u32, String> {
    text.parse()
        .ok()
        .filter(|count| *count > 0)
        .ok_or_else(|| format!("invalid count {text:?}: expected a positive integer"))
}
