//! Writes startup errors to the termination log, which `kubectl describe pod` shows.
//!
//! The path is determined without resolving the settings, because they may be invalid.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use kubesup_settings::printable;
use kubesup_settings::private::Audience;
use kubesup_settings::{Key, TerminationLog};
use kubesup_supervisor::termination;

use super::StartError;

/// Writes the startup error of `kubesup run`, without its private text.
///
/// `variable` is the value of [`variable_name`], and `directory` is the initial working directory.
pub fn write(
    arguments: &[OsString],
    variable: Option<&OsStr>,
    directory: Option<&Path>,
    error: &StartError,
) {
    let destination = match (destination(arguments, variable), directory) {
        (TerminationLog::At(path), Some(directory)) => TerminationLog::At(directory.join(path)),
        (destination, _) => destination,
    };
    let text = format!("kubesup: {}\n", Audience::Public.view(&error.to_string()));
    termination::write(&destination, &printable::lines(&text));
}

/// Returns the name of the environment variable for the termination log path.
pub fn variable_name() -> String {
    Key::TerminationLog.environment_name()
}

/// Returns the path from the flag, the variable or the Kubernetes default, in that order.
fn destination(arguments: &[OsString], variable: Option<&OsStr>) -> TerminationLog {
    let flag = format!("--{}", Key::TerminationLog.name());
    let mut flags = arguments.iter().take_while(|argument| *argument != "--");
    let mut flag_value = None;
    while let Some(argument) = flags.next() {
        if argument.as_bytes() == flag.as_bytes() {
            flag_value = flags.next().map(OsString::as_os_str);
        } else if let Some(rest) = argument.as_bytes().strip_prefix(flag.as_bytes()) {
            flag_value = rest
                .strip_prefix(b"=")
                .map(OsStr::from_bytes)
                .or(flag_value);
        }
    }
    match flag_value.or(variable).filter(|text| !text.is_empty()) {
        None => TerminationLog::KubernetesDefault,
        Some(text) if text == "none" => TerminationLog::Disabled,
        Some(text) => TerminationLog::At(PathBuf::from(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_overrides_variable_and_default() {
        let destination = |argv: &[&str], variable: Option<&str>| {
            let argv: Vec<OsString> = argv.iter().map(OsString::from).collect();
            destination(&argv, variable.map(OsStr::new))
        };
        let at = |path: &str| TerminationLog::At(PathBuf::from(path));
        assert_eq!(
            destination(&["run"], None),
            TerminationLog::KubernetesDefault
        );
        assert_eq!(destination(&["run"], Some("/a")), at("/a"));
        assert_eq!(
            destination(&["run", "--termination-log", "/b"], Some("/a")),
            at("/b")
        );
        assert_eq!(
            destination(&["run", "--termination-log=/b", "--nope"], None),
            at("/b")
        );
        assert_eq!(
            destination(&["run", "--termination-log=none"], Some("/a")),
            TerminationLog::Disabled
        );
        assert_eq!(
            destination(&["run", "--", "x", "--termination-log", "/b"], None),
            TerminationLog::KubernetesDefault
        );
    }
}
