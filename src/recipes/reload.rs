//! Defines what a recipe can say about a reload in addition to the settings.

use kubesup_settings::{Confirmation, Reconfigure};

/// The confirmation for a command that fails if the program refuses the reload. It needs no annotation.
pub const EXIT_STATUS: &str = "exit-status";

/// The programs whose name does not tell what a command does.
const INTERPRETERS: [&str; 3] = ["sh", "bash", "env"];

/// Validates the value of `reconfigure-confirm`, which can also be [`EXIT_STATUS`].
pub fn parse_confirmation(text: &str) -> Result<(), String> {
    if text == EXIT_STATUS {
        return Ok(());
    }
    match Confirmation::parse(text) {
        Ok(_) => Ok(()),
        Err(reason) if text.starts_with("line:") => Err(reason),
        Err(reason) => Err(format!("{reason}, or {EXIT_STATUS} for an exec: reload")),
    }
}

/// Returns whether two methods cause the same reload, so that its confirmation and its error messages apply to both.
///
/// The port of a request and the arguments of a command can differ.
pub(crate) fn is_same(first: &Reconfigure, second: &Reconfigure) -> bool {
    match (first, second) {
        (Reconfigure::Http(first), Reconfigure::Http(second)) => first.path == second.path,
        (Reconfigure::Exec(first), Reconfigure::Exec(second)) => tool(first) == tool(second),
        _ => first == second,
    }
}

/// Returns the name of the program or script that a command runs.
pub(crate) fn tool(command: &[String]) -> Option<&str> {
    let words = command.iter().filter(|word| !word.starts_with('-'));
    words
        .map(|word| word.rsplit('/').next().unwrap_or(word))
        .find(|name| !INTERPRETERS.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_reload_ignores_ports_and_arguments() {
        for (first, second, expected) in [
            ("signal:HUP", "signal:1", true),
            ("signal:HUP", "signal:USR1", false),
            ("signal:HUP", "exec:app reload", false),
            ("http://:1/reload", "http://:2/reload", true),
            ("http://:1/reload", "http://:1/other", false),
            ("exec:ctl -c a reload", "exec:/bin/ctl reload", true),
            ("exec:ctl reload", "exec:kill -HUP 1", false),
            ("exec:sh reload.sh", "exec:sh /files/reload.sh", true),
            ("exec:sh reload.sh", "exec:sh other.sh", false),
        ] {
            let [a, b] = [first, second].map(|it| Reconfigure::parse(it).expect(it));
            assert_eq!(is_same(&a, &b), expected, "{first}, {second}");
        }
    }
}
