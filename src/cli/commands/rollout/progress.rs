//! Prints the progress and the result of `kubesup rollout status`.

use std::io::{IsTerminal, Write as _};
use std::time::Duration;

use kubesup_settings::printable;

use crate::StartError;
use crate::commands::inspect::print;
use crate::commands::live::arguments::Output;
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

/// Prints the progress of `--wait`: to stdout, or to stderr if stdout is reserved for a document.
pub(super) struct Printer {
    output: Output,
    /// The lines of the previous poll.
    previous: Vec<String>,
}

impl Printer {
    pub(super) fn new(output: Output) -> Printer {
        let previous = Vec::new();
        Printer { output, previous }
    }

    /// Prints an escaped line.
    pub(super) fn line(&self, line: &str) -> Result<(), StartError> {
        match self.output {
            Output::Table | Output::Wide => print_text(line),
            Output::Json | Output::Yaml => {
                print_to_stderr(line);
                Ok(())
            }
        }
    }

    /// Prints the escaped lines that the previous poll did not have.
    pub(super) fn new_lines(&mut self, lines: Vec<String>) -> Result<(), StartError> {
        for line in lines.iter().filter(|line| !self.previous.contains(line)) {
            self.line(line)?;
        }
        self.previous = lines;
        Ok(())
    }

    /// Returns the last line of the previous poll.
    pub(super) fn last_line(&self) -> Option<&str> {
        self.previous.last().map(String::as_str)
    }
}

/// Prints escaped lines to stdout.
pub(super) fn print_text(text: &str) -> Result<(), StartError> {
    print(&fit(text, &std::io::stdout()))
}

/// Prints the escaped lines of a failure message to stderr.
pub(super) fn print_failure(lines: &[String]) {
    print_to_stderr(&lines.join("\n"));
}

fn print_to_stderr(text: &str) {
    let mut stderr = std::io::stderr();
    let text = fit(text, &stderr);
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
