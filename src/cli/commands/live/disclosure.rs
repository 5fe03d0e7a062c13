//! Decides whether a command prints the output of a Pod that has a Secret.
//!
//! A program can quote a password in any form, so redaction is not enough for the log of a pipeline.

use std::io::{self, IsTerminal as _};

use kubesup_settings::names::is_name;
use kubesup_settings::private::HIDDEN;

use crate::ProcessEnv;
use crate::commands::failure::print_error;

/// The Pods whose output and other private text a command prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::commands) enum Disclosure {
    /// Only the Pods without a Secret.
    #[default]
    WithoutSecrets,
    /// All Pods.
    All,
}

impl Disclosure {
    /// Returns the choice for this process. `show_output` is the flag `--show-output`.
    pub(in crate::commands) fn new(show_output: bool, process_env: &ProcessEnv) -> Disclosure {
        // Some CI services record a pseudo-terminal.
        let is_pipeline = process_env
            .environment
            .get("CI")
            .is_some_and(|it| !it.is_empty());
        let is_terminal = io::stdout().is_terminal() && io::stderr().is_terminal();
        if show_output || (is_terminal && !is_pipeline) {
            Disclosure::All
        } else {
            Disclosure::WithoutSecrets
        }
    }

    /// Returns how to see the hidden output of a Pod.
    pub(in crate::commands) fn advice(self, pod: &str) -> String {
        // The name can come from the rollout state.
        let pod = if is_name(pod) { pod } else { "POD" };
        match self {
            Disclosure::WithoutSecrets => format!("run kubectl logs {pod}, or pass --show-output"),
            Disclosure::All => format!("run kubectl logs {pod}"),
        }
    }

    /// Replaces the hidden lines of a Pod's output with one line that has the command to show them.
    pub(in crate::commands) fn explain(self, pod: &str, mut lines: Vec<String>) -> Vec<String> {
        if lines.iter().any(|line| line.contains(HIDDEN)) {
            lines = lines
                .iter()
                .map(|it| without_hidden_end(it).to_owned())
                .collect();
            lines.retain(|line| !line.is_empty());
            lines.push(hidden_note(&self.advice(pod)));
        }
        lines
    }
}

/// Returns the line without trailing placeholders, and without the separators before them.
pub(in crate::commands) fn without_hidden_end(mut line: &str) -> &str {
    while let Some(start) = line.strip_suffix(HIDDEN) {
        line = start.trim_end_matches([' ', '\t', '|', ':']);
    }
    line
}

fn hidden_note(advice: &str) -> String {
    format!("output is hidden because it can contain a Secret; to see it, {advice}")
}

/// Returns whether the text has the placeholder for private text, which a table can have wrapped.
pub(super) fn has_hidden_text(text: &str) -> bool {
    HIDDEN
        .split(' ')
        .next()
        .is_some_and(|start| text.contains(start))
}

/// Prints the advice to stderr if the printed text has a placeholder.
pub(super) fn print_advice(printed: &str, advice: &str) {
    if has_hidden_text(printed) {
        print_error(&hidden_note(advice));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_replaces_all_hidden_lines() {
        let lines = vec![
            format!("failed: {HIDDEN} | {HIDDEN}"),
            format!("  {HIDDEN}"),
        ];
        assert_eq!(
            Disclosure::All.explain("a", lines),
            ["failed", &hidden_note("run kubectl logs a")]
        );
    }
}
