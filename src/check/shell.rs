//! Analyzes a command of the form `sh -c SCRIPT`, which the shell form of a Dockerfile's `CMD` produces.
//!
//! Some shells, such as Debian's `sh`, start the program as a child. A signal for the program then reaches only the
//! shell, and `SIGHUP` kills it. `exec` replaces the shell with the program.

const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

/// The first words of a command that do not name a program, so that `exec` cannot precede them.
const SHELL_WORDS: [&str; 9] = [
    "exec", "trap", ".", "source", "eval", "command", "time", "!", "{",
];

/// Returns the command with `exec` before its shell script, if that script is one simple command. Returns any other
/// command unchanged.
pub fn with_exec(mut command: Vec<String>) -> Vec<String> {
    if let Some(script) = script_index(&command).and_then(|index| command.get_mut(index))
        && let [step] = steps(script)[..]
        && !step.is_subshell
        && !SHELL_WORDS.contains(&step.name)
        && !step.name.contains('=')
    {
        *script = format!("exec {}", script.trim_start());
    }
    command
}

/// Returns whether a signal for the command may stop at a shell: the script neither ends with `exec`, nor handles
/// signals with `trap`.
pub fn keeps_signals(command: &[String]) -> bool {
    let Some(script) = script_index(command).and_then(|index| command.get(index)) else {
        return false;
    };
    let steps = steps(script);
    let ends_with_exec = steps
        .last()
        .is_some_and(|step| step.name == "exec" && !step.is_subshell);
    !ends_with_exec && !steps.iter().any(|step| step.name == "trap")
}

/// Returns the words of the steps that precede the program in a shell script, and the words of the program. Without a
/// script, all words are the program's. Quotes only separate words, which suffices to find a path.
pub fn split_at_program(command: &[String]) -> (Vec<String>, Vec<String>) {
    let Some((script, rest)) =
        script_index(command).and_then(|index| command.get(index..)?.split_first())
    else {
        return (Vec::new(), command.to_vec());
    };
    let words = |text: &str| -> Vec<String> {
        let words = text.split(|c: char| c.is_whitespace() || "'\"\\;&|<>()`".contains(c));
        words
            .filter(|it| !it.is_empty() && *it != "exec")
            .map(str::to_owned)
            .collect()
    };
    let start = steps(script).last().map_or(0, |step| step.start);
    let (before, program) = script.split_at(start);
    (words(before), [words(program), rest.to_vec()].concat())
}

/// Returns the position of the script. The shell can follow a wrapper, such as an image's entrypoint.
fn script_index(command: &[String]) -> Option<usize> {
    let is_shell = |word: &String| SHELLS.contains(&word.rsplit('/').next().unwrap_or(word));
    let shell = command.iter().position(is_shell)?;
    let mut words = command.iter().enumerate().skip(shell + 1);
    while let Some((index, word)) = words.next() {
        // A word that is not an option names a script file, and the remaining words are its arguments.
        let letters = word.strip_prefix('-')?;
        if letters.starts_with('-') {
            continue;
        }
        if letters.contains('c') {
            return Some(index + 1);
        }
        if letters.ends_with('o') {
            // Skip the value of `-o pipefail`.
            words.next();
        }
    }
    None
}

/// One command of a script.
#[derive(Debug, Clone, Copy)]
struct Step<'a> {
    /// The first word.
    name: &'a str,
    /// The position in the script, in bytes.
    start: usize,
    /// Whether the command runs in a pipeline, in the background or in parentheses.
    is_subshell: bool,
}

/// Splits a script at its unquoted operators. A misreading of unusual syntax yields more steps, and so only a warning.
fn steps(script: &str) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    let (mut start, mut follows_pipe) = (0, false);
    let (mut quote, mut previous) = (None, ' ');
    // The final newline ends the last command.
    let mut characters = script
        .char_indices()
        .chain([(script.len(), '\n')])
        .peekable();
    while let Some((index, character)) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => drop(characters.next()),
            (Some(open), _) if character == open => quote = None,
            (None, '"' | '\'') => quote = Some(character),
            // A redirection, such as `2>&1`.
            (None, '&') if previous == '>' || previous == '<' => {}
            (None, ';' | '\n' | '&' | '|') => {
                let is_doubled = characters.next_if(|(_, next)| *next == character).is_some();
                let is_pipe = character == '|' && !is_doubled;
                let is_background = character == '&' && !is_doubled;
                let text = script.get(start..index).unwrap_or_default();
                if let Some(name) = text.split_whitespace().next()
                    && !name.starts_with('#')
                {
                    let is_subshell =
                        follows_pipe || is_pipe || is_background || name.starts_with('(');
                    steps.push(Step {
                        name,
                        start,
                        is_subshell,
                    });
                }
                start = index + 1 + usize::from(is_doubled);
                follows_pipe = is_pipe;
            }
            _ => {}
        }
        previous = character;
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(command: &[&str]) -> Vec<String> {
        command.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn adds_exec_to_simple_command() {
        for script in [
            r#"nginx -g "daemon off;""#,
            r"nginx -g daemon\ off\; 2>&1",
            "app --name '$(a | b)' -p $PORT >/dev/null;\n",
        ] {
            for shell in [
                &["/bin/sh", "-c"][..],
                &["/start", "bash", "--login", "-o", "pipefail", "-ec"],
            ] {
                let command = words(&[shell, &[script]].concat());
                assert!(keeps_signals(&command), "{command:?}");
                let changed = with_exec(command);
                assert_eq!(changed.last(), Some(&format!("exec {script}")));
                assert!(!keeps_signals(&changed), "{changed:?}");
            }
        }
    }

    #[test]
    fn leaves_other_scripts_unchanged() {
        for (script, keeps) in [
            ("prepare && app", true),
            ("prepare\napp", true),
            ("app | tee log", true),
            ("prepare | exec app", true),
            ("app &", true),
            ("(app)", true),
            ("MODE=fast app", true),
            (". /start", true),
            ("exec 2>&1; app", true),
            ("exec app", false),
            ("prepare || true; exec app 'a;b'\n", false),
            ("trap reload HUP; while :; do sleep 1; done", false),
        ] {
            let command = words(&["sh", "-c", script]);
            assert_eq!(keeps_signals(&command), keeps, "{script}");
            assert_eq!(with_exec(command.clone()), command);
        }
    }

    #[test]
    fn ignores_commands_without_script() {
        for command in [
            &["app", "-c", "app.conf"][..],
            &["sh", "/start", "-c", "app.conf"],
            &["sh", "-c"],
        ] {
            assert!(!keeps_signals(&words(command)), "{command:?}");
            assert_eq!(with_exec(words(command)), command);
        }
    }
}
