//! Rejects the commands that need Linux on other operating systems.

use std::path::Path;

use kubesup_cli::{Arguments, StartError};

/// Rejects `kubesup run`.
pub fn run(_: Arguments, _: Option<&Path>) -> Result<i32, StartError> {
    Err(needs_linux("supervise a program"))
}

/// Rejects `kubesup install`, because a Pod cannot run this binary.
pub fn install(_: &Path) -> Result<(), StartError> {
    Err(needs_linux("install the supervisor"))
}

fn needs_linux(action: &str) -> StartError {
    StartError::Unavailable(format!(
        "cannot {action}: the supervisor runs only on Linux; run this command in the kubesup image"
    ))
}
