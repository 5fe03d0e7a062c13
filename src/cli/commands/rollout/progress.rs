//! Prints the progress and the result of `kubesup rollout status`.

use std::io::{IsTerminal, Write as _};
use std::time::Duration;

use kubesup_settings::printable;

use crate::StartError;
use crate::commands::inspect::print;
use crate::display::wrap;

/// The polling interval of `kubesup rollout status --wait`.
///
/// A member needs a health check and a readiness probe for each step, which takes several seconds.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a step of `kubesup rollout status --wait` lasts before the command gives advice.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(60);

/// Returns a Pod's output as escaped lines. Their prefix distinguishes them from the command's own lines.
pub(super) fn quote(pod: &str, output: &[impl AsRef<str>]) -> Vec<String> {
    let lines = output.iter().map(|it| format!("[{pod}] {}", it.as_ref()));
    lines.map(|it| printable::line(&it).into_owned()).collect()
}

/// Prints the lines that the previous poll did not have.
pub(super) fn print_new(lines: Vec<String>, previous: &mut Vec<String>) -> Result<(), StartError> {
    for line in lines.iter().filter(|line| !previous.contains(line)) {
        print_text(line)?;
    }
    *previous = lines;
    Ok(())
}

/// Prints escaped lines to stdout.
pub(super) fn print_text(text: &str) -> Result<(), StartError> {
    print(&fit(text, &std::io::stdout()))
}

/// Prints the escaped lines of a failure message to stderr.
pub(super) fn print_failure(lines: &[String]) {
    let mut stderr = std::io::stderr();
    let text = fit(&lines.join("\n"), &stderr);
    // A closed pipe is not an error.
    let _ = stderr.write_all(text.as_bytes());
}

/// Wraps long lines for a terminal. In the log of a pipeline, each message stays on one line, so that a search finds it.
fn fit(text: &str, stream: &impl IsTerminal) -> String {
    let mut fitted = String::new();
    for line in text.lines() {
        if stream.is_terminal() {
            fitted.push_str(&wrap::message(line));
        } else {
            fitted.push_str(line);
        }
        fitted.push('\n');
    }
    fitted
}
