//! Writes startup errors to the termination log, which `kubectl describe pod` shows.
//!
//! The path is determined without resolving the settings, because they may be invalid.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::StartError;
use kubesup_common::printable;
use kubesup_common::settings::{Key, TerminationLog};
use kubesup_supervisor::termination;

/// Writes the startup error of `kubesup run`.
///
/// `variable` is the value of [`variable_name`], and `directory` is the initial working directory.
pub fn write(
    arguments: &[OsString],
    variable: Option<&OsStr>,
    directory: Option<&Path>,
    error: &StartError,
) {
    let place = match (place(arguments, variable), directory) {
        (TerminationLog::At(path), Some(directory)) => TerminationLog::At(directory.join(path)),
        (place, _) => place,
    };
    let text = format!("kubesup: {error}\n");
    termination::write(&place, &printable::lines(&text));
}

/// Returns the name of the environment variable for the termination log path.
pub fn variable_name() -> String {
    Key::TerminationLog.environment_name()
}

/// Returns the path from the flag, the variable or the Kubernetes default, in that order.
fn place(arguments: &[OsString], variable: Option<&OsStr>) -> TerminationLog {
    let flag = format!("--{}", Key::TerminationLog.name());
    let mut own = arguments.iter().take_while(|argument| *argument != "--");
    let mut given = None;
    while let Some(argument) = own.next() {
        if argument.as_bytes() == flag.as_bytes() {
            given = own.next().map(OsString::as_os_str);
        } else if let Some(rest) = argument.as_bytes().strip_prefix(flag.as_bytes()) {
            given = rest.strip_prefix(b"=").map(OsStr::from_bytes).or(given);
        }
    }
    match given.or(variable).filter(|text| !text.is_empty()) {
        None => TerminationLog::WhereKubernetesReads,
        Some(text) if text == "none" => TerminationLog::Nowhere,
        Some(text) => TerminationLog::At(PathBuf::from(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_overrides_variable_and_default() {
        let place = |words: &[&str], variable: Option<&str>| {
            let words: Vec<OsString> = words.iter().map(OsString::from).collect();
            place(&words, variable.map(OsStr::new))
        };
        let at = |path: &str| TerminationLog::At(PathBuf::from(path));
        assert_eq!(place(&["run"], None), TerminationLog::WhereKubernetesReads);
        assert_eq!(place(&["run"], Some("/a")), at("/a"));
        assert_eq!(
            place(&["run", "--termination-log", "/b"], Some("/a")),
            at("/b")
        );
        assert_eq!(
            place(&["run", "--termination-log=/b", "--nope"], None),
            at("/b")
        );
        assert_eq!(
            place(&["run", "--termination-log=none"], Some("/a")),
            TerminationLog::Nowhere
        );
        assert_eq!(
            place(&["run", "--", "x", "--termination-log", "/b"], None),
            TerminationLog::WhereKubernetesReads
        );
    }
}
