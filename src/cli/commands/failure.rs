//! Defines how the commands that query a supervisor or a group fail, and maps each failure to an exit status.

use std::fmt;
use std::io::Write as _;

use kubesup_rollout::RolloutError;
use kubesup_settings::printable;
use kubesup_settings::private::Audience;

use crate::StartError;

/// Exit status if the supervisor cannot be queried.
pub(super) const EXIT_QUERY_FAILED: i32 = 2;
/// Exit status if the service is not ready or healthy, or the latest revision or the request failed.
pub(super) const EXIT_FAILURE: i32 = 1;

/// Prints any failure and returns the exit code.
pub(super) fn exit_code(done: Result<i32, Failure>) -> Result<i32, StartError> {
    match done {
        Ok(code) => Ok(code),
        Err(Failure::Print(error)) => Err(error),
        Err(failure @ Failure::Unsuccessful(_)) => {
            print_error(&failure.to_string());
            Ok(EXIT_FAILURE)
        }
        Err(failure @ (Failure::Query(_) | Failure::Timeout)) => {
            print_error(&failure.to_string());
            Ok(EXIT_QUERY_FAILED)
        }
    }
}

/// The reason why a command failed.
pub(super) enum Failure {
    /// The output cannot be printed.
    Print(StartError),
    /// The query failed. The message includes the cause and a suggested fix.
    Query(String),
    /// The response reports that the operation did not succeed.
    Unsuccessful(String),
    /// The request timed out.
    Timeout,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Print(error) => f.write_str(&Audience::Trusted.view(&error.to_string())),
            Failure::Query(message) | Failure::Unsuccessful(message) => f.write_str(message),
            Failure::Timeout => f.write_str("timed out waiting for the supervisor"),
        }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        Failure::Print(error)
    }
}

impl From<RolloutError> for Failure {
    fn from(error: RolloutError) -> Failure {
        Failure::Query(error.message)
    }
}

/// Prints an escaped message to stderr.
pub(super) fn print_error(reason: &str) {
    // A closed pipe is not an error.
    let _ = writeln!(std::io::stderr(), "kubesup: {}", printable::line(reason));
}
