//! Suggests corrections for an invalid command line, such as a misspelled subcommand or a missing `--`.

use std::ffi::{OsStr, OsString};

use kubesup_settings::{keys, private, truncate};

use super::{starts_with_dash, without_unknown_flags};

/// The maximum number of positions tried for a missing `--`.
///
/// Each attempt parses the whole command line, and few flags precede the program.
const MAX_POSITIONS: usize = 32;

/// Returns an error message if a subcommand is unknown.
pub(super) fn unknown_command(command: &clap::Command, arguments: &[OsString]) -> Option<String> {
    let mut command = command;
    let mut path = vec!["kubesup"];
    for (index, word) in arguments.iter().enumerate().skip(1) {
        if starts_with_dash(word) || !command.has_subcommands() {
            return None;
        }
        if let Some(found) = command.find_subcommand(word) {
            command = found;
            path.push(found.get_name());
            continue;
        }
        if word == "help" {
            return None;
        }
        let names: Vec<&str> = command
            .get_subcommands()
            .map(clap::Command::get_name)
            .collect();
        let hint = if word == "reload" && names.contains(&"reconfigure") {
            "; did you mean reconfigure?".to_owned()
        } else {
            keys::hint(&word.to_string_lossy(), names.iter().copied())
        };
        let available = format!("available commands: {}", names.join(", "));
        let hint = if !hint.is_empty() {
            hint
        } else if path.len() == 1 {
            let program = line(arguments.get(index..).unwrap_or_default());
            format!("; {available}; to run a program, use kubesup run -- {program}")
        } else {
            format!("; {available}")
        };
        let path = path.join(" ");
        return Some(truncate::line(&format!(
            "unknown {path} command {}{hint}",
            word.to_string_lossy()
        )));
    }
    None
}

/// Suggests inserting `--` in a command line such as `kubesup run nginx -g …`.
pub(super) fn program(command: &clap::Command, arguments: &[OsString]) -> Option<String> {
    if arguments.get(1).is_none_or(|word| word != "run")
        || arguments.iter().any(|word| word == "--")
    {
        return None;
    }
    let positions = (2..arguments.len()).take(MAX_POSITIONS);
    let is_program = |at: &usize| {
        let word = arguments.get(*at).map(|word| word.to_string_lossy());
        let is_package = |word: &str| !word.starts_with(['/', '.']) && word.contains('/');
        if word.is_none_or(|word| word.starts_with('-') || is_package(&word)) {
            return false;
        }
        let (accepted, problems) = without_unknown_flags(command, &with_dashes(arguments, *at));
        problems.is_empty() && command.clone().try_get_matches_from(accepted).is_ok()
    };
    let at = positions.into_iter().find(is_program)?;
    let name = arguments.get(at).map(|word| word.to_string_lossy())?;
    let command_line = line(&with_dashes(arguments, at));
    let corrected = command_line.split_once(' ').map_or("", |(_, rest)| rest);
    Some(truncate::line(&format!(
        "missing -- before {}; use kubesup {}",
        private::mark(&name),
        private::mark(corrected)
    )))
}

/// Returns whether the argument is a program name. A package contains `/` or is a file such as `x.hart`.
pub(super) fn is_program(package: &str) -> bool {
    !package.is_empty() && !package.contains(['/', '.'])
}

fn with_dashes(arguments: &[OsString], at: usize) -> Vec<OsString> {
    let mut arguments = arguments.to_vec();
    arguments.insert(at, OsString::from("--"));
    arguments
}

/// Joins the arguments with shell quoting.
pub(super) fn line(words: &[impl AsRef<OsStr>]) -> String {
    let words: Vec<String> = words.iter().map(|word| quoted(word.as_ref())).collect();
    words.join(" ")
}

pub(super) fn quoted(word: &OsStr) -> String {
    let word = word.to_string_lossy();
    let is_plain = |c: char| c.is_alphanumeric() || "-_=./:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.into_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use kubesup_settings::private::Audience;

    use crate::commands::parse;

    fn problems(words: &[&str]) -> Vec<String> {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        let shown = |problem: &String| Audience::Trusted.view(problem).into_owned();
        parse(&words)
            .expect_err("problems")
            .iter()
            .map(shown)
            .collect()
    }

    #[test]
    fn suggests_separator_before_program() {
        for (words, expected) in [
            (
                &["kubesup", "run", "nginx", "-g", "daemon off;"][..],
                "missing -- before nginx; use kubesup run -- nginx -g 'daemon off;'",
            ),
            (
                &[
                    "kubesup",
                    "run",
                    "--group",
                    "blue",
                    "node",
                    "--inspect",
                    "it's",
                ],
                r"missing -- before node; use kubesup run --group blue -- node --inspect 'it'\''s'",
            ),
            (
                &["kubesup", "run", "nginx"],
                "missing -- before nginx; use kubesup run -- nginx",
            ),
            (
                &["kubesup", "run", "redis-server", "/etc/redis.conf"],
                "missing -- before redis-server; use kubesup run -- redis-server /etc/redis.conf",
            ),
        ] {
            assert_eq!(problems(words), [expected]);
        }
    }

    #[test]
    fn misspelled_flag_is_not_treated_as_program() {
        assert_eq!(
            problems(&["kubesup", "run", "core/redis", "--gruop", "x"]),
            ["unknown flag --gruop; did you mean --group?"]
        );
        assert_eq!(
            problems(&["kubesup", "run", "--gruop", "x"]),
            ["unknown flag --gruop; did you mean --group?"]
        );
    }

    #[test]
    fn unknown_command_includes_suggestion() {
        let message = |words: &[&str]| problems(words).join("\n");
        assert_eq!(
            message(&["kubesup", "rnu", "--group", "x"]),
            "unknown kubesup command rnu; did you mean run?"
        );
        assert_eq!(
            message(&["kubesup", "leader", "shwo"]),
            "unknown kubesup leader command shwo; did you mean show?"
        );
        assert_eq!(
            message(&["kubesup", "reload"]),
            "unknown kubesup command reload; did you mean reconfigure?"
        );
        let program = message(&["kubesup", "nginx", "-g", "daemon off;"]);
        assert!(
            program.ends_with("to run a program, use kubesup run -- nginx -g 'daemon off;'"),
            "{program}"
        );
        assert!(message(&["kubesup", &"x".repeat(5000)]).len() < 1100);
    }
}
