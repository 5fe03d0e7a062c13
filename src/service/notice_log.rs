//! Formats the lifecycle's notices as log records.

use kubesup_lifecycle::Notice;
use kubesup_lifecycle::exit::advice;
use kubesup_lifecycle::status::{Ended, Health, Status};
use kubesup_settings::truncate;

use crate::LogRecord;

/// Returns the log record for a notice. `status` is the status after the event.
pub(crate) fn line(notice: &Notice, status: &Status) -> LogRecord {
    let ended = status.last_end.as_deref();
    match notice {
        Notice::Failed { .. } | Notice::FailedToStart { .. } => {
            let last_line = ended.and_then(Ended::last_output).unwrap_or_default();
            let last_line = truncate::line(last_line);
            let line = LogRecord::warn(notice.to_string());
            let line = match (notice, ended) {
                (Notice::Failed { .. }, Some(ended)) => {
                    line.with("duration", format!("{:.1?}", ended.duration))
                }
                // The notice already includes the duration.
                _ => line,
            };
            let advice = advice(&last_line);
            let line = if last_line.is_empty() {
                line
            } else {
                line.with("last_line", last_line)
            };
            match advice {
                Some(advice) => line.with("hint", advice),
                None => line,
            }
        }
        // A long startup becomes a blocker, which is logged as a warning.
        Notice::Health { .. } if status.is_starting() => LogRecord::info(status.health_line()),
        Notice::Health { health, .. } if *health != Health::Ok => {
            LogRecord::warn(notice.to_string())
        }
        Notice::Unhealthy { .. }
        | Notice::NotStarted { .. }
        | Notice::Daemonized(_)
        | Notice::ExitedCleanly
        | Notice::RemainingKilled(_)
        | Notice::RemainingUnkillable
        | Notice::Killed(_)
        | Notice::TimedOut(_)
        | Notice::ReconfigureFailed { .. }
        | Notice::HookFailed { .. }
        | Notice::BudgetExhausted { .. } => LogRecord::warn(notice.to_string()),
        _ => LogRecord::info(notice.to_string()),
    }
}
