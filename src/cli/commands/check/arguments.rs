//! Defines the flags of `kubesup check`.

use std::ffi::OsString;

use clap::{ArgMatches, Args};
use kubesup_check::Format;
use kubesup_settings::Key;

use crate::commands::run::SharedFlags;
use crate::commands::settings;
use crate::inputs;

/// The arguments of `kubesup check`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The flags shared with `kubesup run`.
    pub run: inputs::Arguments,
    /// The output format.
    pub format: Format,
    /// The level of detail.
    pub detail: Detail,
    /// The severity that causes exit status 1.
    pub fail_on: FailOn,
}

/// The level of detail in the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The settings and all findings.
    Everything,
    /// All findings. Machine-readable formats also include the settings.
    Findings,
    /// Only errors and warnings.
    Problems,
}

/// The lowest severity that fails the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailOn {
    /// Only errors.
    Errors,
    /// Warnings and errors.
    Warnings,
}

const HELP: &str = "\
Specify the manifests with -f or -k. The check covers only mistakes that are specific to kubesup.
In a Role, it tests only the rules for the workload and for a large group, so generate the Role
with kubesup rbac. See docs/reference/check.md for the rules.

Exit status: 0 if the check passes, 1 if the check finds errors, 64 for invalid usage.

Examples:
  # Check the manifests in a directory, and fail on warnings too
  kubesup check -f manifests/ --strict

  # Check a kustomization
  kubesup check -k overlays/production";

#[derive(Args)]
#[command(after_help = HELP)]
// Here, `--strict` applies to the check. The Pod or `KUBESUP_STRICT` enables strict templates.
#[command(mut_arg(Key::Strict.name(), |arg| {
    let arg = settings::optional_value(arg).value_parser(["true", "false"]);
    arg.help("Exit with status 1 if the check finds warnings or errors [default: false]").help_heading(None)
}))]
pub(in crate::commands) struct CheckFlags {
    /// Output format
    // Other commands call this flag `--output`, which is a setting here.
    #[arg(short = 'o', long, value_parser = ["text", "json"], default_value = "text")]
    format: String,
    /// Print only errors and warnings
    #[arg(short, long)]
    quiet: bool,
    /// Print the effective settings and their sources before the findings
    #[arg(long, conflicts_with = "quiet")]
    show_settings: bool,
    #[command(flatten)]
    shared: SharedFlags,
}

impl CheckFlags {
    pub(in crate::commands) fn into_arguments(self, matches: &ArgMatches) -> Arguments {
        let mut run = self.shared.into_arguments(matches);
        let strict = run.flags.values.remove(&Key::Strict);
        Arguments {
            run,
            format: parse_format(&self.format),
            detail: if self.quiet {
                Detail::Problems
            } else if self.show_settings {
                Detail::Everything
            } else {
                Detail::Findings
            },
            fail_on: match strict {
                Some(value) if value.text == "true" => FailOn::Warnings,
                _ => FailOn::Errors,
            },
        }
    }
}

fn parse_format(name: &str) -> Format {
    match name {
        "json" => Format::Json,
        _ => Format::Text,
    }
}

/// Extracts the output format even from an invalid command line, so that usage errors are machine-readable too.
pub fn format(arguments: &[OsString]) -> Format {
    let words = arguments.iter().filter_map(|word| word.to_str());
    let words: Vec<&str> = words.take_while(|word| *word != "--").collect();
    if words.get(1) != Some(&"check") {
        return Format::Text;
    }
    let mut values = words.iter().enumerate().filter_map(|(index, word)| {
        let next = words.get(index + 1).copied();
        match (word.strip_prefix("--format"), word.strip_prefix("-o")) {
            (Some(""), _) | (_, Some("")) => next,
            (Some(rest), _) => rest.strip_prefix('='),
            (_, Some(rest)) => Some(rest.trim_start_matches('=')),
            (None, None) => None,
        }
    });
    values.next().map_or(Format::Text, parse_format)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{Command, Invocation, parse};

    fn words(words: &str) -> Vec<OsString> {
        words.split(' ').map(OsString::from).collect()
    }

    fn check(line: &str) -> Arguments {
        match parse(&words(line)) {
            Ok(Invocation::Client(Command::Check(arguments))) => *arguments,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn strict_flag_fails_on_warnings_only() {
        let plain = check("kubesup check -f dir --group blue");
        assert_eq!(
            (plain.format, plain.detail, plain.fail_on),
            (Format::Text, Detail::Findings, FailOn::Errors)
        );
        assert_eq!(plain.run.flags.values[&Key::Group].text, "blue");
        let strict = check("kubesup check --strict -q --format json -f dir");
        assert_eq!(
            (strict.format, strict.detail, strict.fail_on),
            (Format::Json, Detail::Problems, FailOn::Warnings)
        );
        assert!(strict.run.flags.values.is_empty());
        assert_eq!(strict.run.manifests, plain.run.manifests);
        assert_eq!(
            check("kubesup check --strict=false").fail_on,
            FailOn::Errors
        );
    }

    #[test]
    fn detects_format_in_invalid_command_line() {
        for (line, expected) in [
            ("kubesup check --frobnicate --format json", Format::Json),
            ("kubesup check --format=json --x", Format::Json),
            ("kubesup check --x -o json", Format::Json),
            ("kubesup check --x -ojson", Format::Json),
            ("kubesup check --x -o", Format::Text),
            ("kubesup check --format", Format::Text),
            ("kubesup check --x -- --format json", Format::Text),
            ("kubesup run --format json", Format::Text),
        ] {
            assert_eq!(format(&words(line)), expected, "{line}");
        }
    }
}
