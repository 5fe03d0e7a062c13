//! Prints the progress of `kubesup rollout status --wait` between polls.

use std::time::Duration;

use crate::StartError;
use crate::commands::inspect::print;

/// The polling interval of `kubesup rollout status --wait`.
///
/// A member needs a health check and a readiness probe for each step, which takes several seconds.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a step of `kubesup rollout status --wait` lasts before the command gives advice.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(60);

/// Prints the lines that the previous poll did not have.
pub(super) fn print_new(lines: Vec<String>, previous: &mut Vec<String>) -> Result<(), StartError> {
    for line in lines.iter().filter(|line| !previous.contains(line)) {
        print(&format!("{line}\n"))?;
    }
    *previous = lines;
    Ok(())
}
