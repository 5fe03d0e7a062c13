//! Defines the error that ends a command, and the exit statuses.

use std::io::Write as _;

use kubesup_os::log;
use kubesup_render::package::problems::Problems;
use kubesup_settings::private::Audience;
use kubesup_settings::{Problem, printable};

/// Exit status for a failed render or check.
pub const EXIT_PROBLEMS: i32 = 1;
/// Exit status for invalid flags or settings (`EX_USAGE` in sysexits).
pub const EXIT_USAGE: i32 = 64;
/// Exit status for an unavailable resource, such as the HTTP port (`EX_UNAVAILABLE`).
pub const EXIT_UNAVAILABLE: i32 = 69;
/// Exit status after an internal task exits unexpectedly (`EX_SOFTWARE`).
pub const EXIT_INTERNAL: i32 = 70;
/// Exit status if the reader of stdout closed the pipe. A shell reports the same status after `SIGPIPE`.
pub const EXIT_CLOSED_PIPE: i32 = 141;

/// An error that ends a command or prevents startup. The message can contain [private](kubesup_settings::private) text.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// All errors in the flags or settings.
    #[error("{}", .0.join("\n"))]
    Usage(Vec<String>),
    /// All reasons why the command cannot complete.
    #[error("{}", .0.join("\n"))]
    Problems(Vec<String>),
    /// A required resource is unavailable.
    #[error("{0}")]
    Unavailable(String),
    /// The reader of stdout closed the pipe, as `head` does. kubesup prints no message.
    #[error("stdout is closed")]
    ClosedPipe,
}

impl StartError {
    /// The exit code.
    pub fn exit_code(&self) -> i32 {
        match self {
            StartError::Usage(_) => EXIT_USAGE,
            StartError::Problems(_) => EXIT_PROBLEMS,
            StartError::Unavailable(_) => EXIT_UNAVAILABLE,
            StartError::ClosedPipe => EXIT_CLOSED_PIPE,
        }
    }
}

/// Returns the usage error for invalid settings.
pub fn usage(problems: Vec<Problem>) -> StartError {
    StartError::Usage(
        Problems::of(problems.into_iter().map(|problem| problem.marked())).into_lines(),
    )
}

/// Prints the error of a subcommand, and returns the exit code.
pub fn report(program: &str, command: &str, error: &StartError) -> i32 {
    if matches!(error, StartError::ClosedPipe) {
        return error.exit_code();
    }
    let mut text = Audience::Trusted.view(&error.to_string()).into_owned();
    if error.exit_code() == EXIT_USAGE {
        let words: Vec<&str> = ["see", program, command, "--help"]
            .into_iter()
            .filter(|word| !word.is_empty())
            .collect();
        text = format!("{text}\n{}", words.join(" "));
    }
    if command == "run" {
        // A blocked stderr must not prevent the container from exiting.
        log::print_fatal(&text);
    } else {
        let mut lines = Vec::new();
        // Writing to memory cannot fail.
        for line in text.lines() {
            let _ = writeln!(lines, "kubesup: {}", printable::line(line));
        }
        let _ = std::io::stderr().write_all(&lines);
    }
    error.exit_code()
}
