//! Owns the flags of `kubesup config`: those of `kubesup run` that say what the configuration is, and how it is shown.

use clap::{Arg, ArgAction, ArgMatches, Command};

use crate::app;
use crate::commands::{live, run};
use kubesup_common::settings::Key;

/// `kubesup config` as it was called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// What `kubesup run` would be called with.
    pub run: app::Arguments,
    /// How it is shown.
    pub shown: Shown,
}

/// How the configuration is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// As one TOML document.
    Document,
    /// `--format json`: as JSON.
    Json,
    /// `--explain`: each value with the layer that it came from.
    Explained,
}

/// The subcommand for clap.
pub(in crate::commands) fn command() -> Command {
    let command = Command::new("config")
        .about("Prints the program's merged configuration, and with --explain where each value came from")
        .override_usage(
            "kubesup config --live [--explain | --format json] [--root DIR]\n       \
             kubesup config [--explain | --format json] --package DIR [-f DIR-or-FILE] [flags of kubesup run]\n       \
             kubesup config [--explain | --format json] -f DIR-or-FILE [flags of kubesup run]",
        )
        .arg(
            Arg::new("live")
                .long("live")
                .action(ArgAction::SetTrue)
                .help("That of the supervisor which runs here; with --root its own"),
        )
        .arg(
            Arg::new("explain")
                .long("explain")
                .action(ArgAction::SetTrue)
                .help("One line for each value, with the layer that it came from"),
        )
        .arg(
            Arg::new("output-format")
                .long("format")
                // As that of the others; their long flag is a setting here.
                .short('o')
                .value_name("FORMAT")
                .value_parser(["toml", "json"])
                .default_value("toml")
                .conflicts_with("explain")
                .help("How it is printed; TOML has no null"),
        )
        .after_help("Values that came from a Secret are shown as <redacted>.");
    run::shared_flags(command)
}

/// What is asked for with `--live`; `None` without it.
pub(in crate::commands) fn live(matches: &ArgMatches) -> Option<live::arguments::Arguments> {
    let shown = match of(matches).shown {
        Shown::Document => "toml",
        Shown::Json => "json",
        Shown::Explained => "explained",
    };
    let root = run::shared_arguments(matches).flags.values;
    let root = root.get(&Key::Root).map(|root| root.text.clone().into());
    let asked = live::arguments::Arguments {
        location: live::arguments::SocketLocation { root, socket: None },
        remote: None,
        subcommand: live::arguments::Subcommand::Config(shown),
    };
    matches.get_flag("live").then_some(asked)
}

pub(in crate::commands) fn of(matches: &ArgMatches) -> Arguments {
    let format = matches.get_one::<String>("output-format");
    Arguments {
        run: run::shared_arguments(matches),
        shown: if matches.get_flag("explain") {
            Shown::Explained
        } else if format.is_some_and(|format| format == "json") {
            Shown::Json
        } else {
            Shown::Document
        },
    }
}
