//! Owns the flags of `kubesup check`: those of `kubesup run` that say what the settings are, how much is told and how, and what makes it
//! fail.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::app;
use crate::commands::rbac::arguments::cluster;
use crate::commands::run;
use kubesup_check::Format;
use kubesup_common::settings::Key;

/// `kubesup check` as it was called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// What `kubesup run` would be called with.
    pub run: app::Arguments,
    /// How it is shown.
    pub format: Format,
    /// How much is shown.
    pub detail: Detail,
    /// What it ends with 1 for.
    pub fail_on: FailOn,
}

/// How much is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The settings, what is wrong, and what is well.
    Everything,
    /// What is wrong.
    Problems,
}

/// What makes a check fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailOn {
    /// Errors alone.
    Errors,
    /// Warnings too.
    Warnings,
}

const FORMATS: [(&str, Format); 3] = [
    ("text", Format::Text),
    ("json", Format::Json),
    ("sarif", Format::Sarif),
];

/// The flag; `--log-format` is a setting.
const FORMAT: &str = "format";
/// The same as other commands have it; their long one is a setting here.
const SHORT: &str = "-o";

/// The subcommand for clap.
pub(in crate::commands) fn command() -> Command {
    let command = Command::new("check")
        .about("Says what kubesup run would do with every Pod that uses it, and everything that is missing or wrong")
        .args(cluster())
        .arg(
            Arg::new(FORMAT)
                .long(FORMAT)
                .short('o')
                .value_name("FORMAT")
                .value_parser(FORMATS.map(|(name, _)| name))
                .default_value("text")
                .help("How the findings are printed; sarif is for code hosts"),
        )
        .arg(
            Arg::new("quiet")
                .long("quiet")
                .short('q')
                .action(ArgAction::SetTrue)
                .help("Only what is wrong: neither the settings nor what is well"),
        );
    run::shared_flags(command)
        // Here it is about the check. That of templates is the Pod's, or KUBESUP_STRICT.
        .mut_arg(Key::Strict.name(), |arg| {
            arg.num_args(0..=1)
                .require_equals(true)
                .default_missing_value("true")
                .value_parser(["true", "false"])
                .help("Warnings fail too")
        })
        .after_help(
            "Ends with 1 when there are errors, and with 64 when it was called wrongly.\n\
             docs/reference/check.md lists the rules.",
        )
}

pub(in crate::commands) fn of(matches: &ArgMatches) -> Arguments {
    let mut run = app::Arguments {
        kubeconfig: matches.get_one("kubeconfig").cloned(),
        context: matches.get_one("context").cloned(),
        ..run::shared_arguments(matches)
    };
    let strict = run.flags.values.remove(&Key::Strict);
    let format = matches.get_one::<String>(FORMAT);
    Arguments {
        run,
        format: format.map_or(Format::Text, |name| named(name)),
        detail: if matches.get_flag("quiet") {
            Detail::Problems
        } else {
            Detail::Everything
        },
        fail_on: if strict.is_some_and(|value| value.text == "true") {
            FailOn::Warnings
        } else {
            FailOn::Errors
        },
    }
}

fn named(name: &str) -> Format {
    let known = FORMATS.iter().find(|(known, _)| *known == name);
    known.map_or(Format::Text, |(_, format)| *format)
}

/// The format that a command line asks for, whatever else is wrong with it: a program that reads the findings reads this too.
pub fn format(arguments: &[OsString]) -> Format {
    let words = arguments.iter().filter_map(|word| word.to_str());
    let words: Vec<&str> = words.take_while(|word| *word != "--").collect();
    let flag = format!("--{FORMAT}");
    let mut values = words.iter().enumerate().filter_map(|(index, word)| {
        let next = words.get(index + 1).copied();
        match (word.strip_prefix(flag.as_str()), word.strip_prefix(SHORT)) {
            (Some(""), _) | (_, Some("")) => next,
            (Some(rest), _) => rest.strip_prefix('='),
            (_, Some(rest)) => Some(rest.trim_start_matches('=')),
            (None, None) => None,
        }
    });
    let is_check = words.get(1) == Some(&"check");
    values
        .next()
        .filter(|_| is_check)
        .map_or(Format::Text, named)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{Invocation, parse};

    fn words(words: &str) -> Vec<OsString> {
        words.split(' ').map(OsString::from).collect()
    }

    fn check(line: &str) -> Arguments {
        match parse(&words(line)) {
            Ok(Invocation::Check(arguments)) => *arguments,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn strict_is_about_warnings_and_no_setting() {
        let plain = check("kubesup check -f dir --group blue");
        assert_eq!(
            (plain.format, plain.detail, plain.fail_on),
            (Format::Text, Detail::Everything, FailOn::Errors)
        );
        assert_eq!(plain.run.flags.values[&Key::Group].text, "blue");
        let strict = check("kubesup check --strict -q --format sarif -f dir");
        assert_eq!(
            (strict.format, strict.detail, strict.fail_on),
            (Format::Sarif, Detail::Problems, FailOn::Warnings)
        );
        assert!(strict.run.flags.values.is_empty());
        assert_eq!(strict.run.manifests, plain.run.manifests);
        assert_eq!(
            check("kubesup check --strict=false").fail_on,
            FailOn::Errors
        );
    }

    #[test]
    fn the_format_is_known_of_a_command_line_that_is_wrong() {
        for (line, expected) in [
            ("kubesup check --frobnicate --format json", Format::Json),
            ("kubesup check --format=sarif --x", Format::Sarif),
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
