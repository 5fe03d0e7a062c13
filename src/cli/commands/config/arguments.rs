//! Defines the flags of `kubesup config`.

use clap::{ArgMatches, Args};
use kubesup_settings::Key;

use crate::commands::Command;
use crate::commands::live::arguments::{self as live, SocketLocation, Subcommand};
use crate::commands::run::SharedFlags;
use crate::inputs;

/// The arguments of `kubesup config`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    /// The flags shared with `kubesup run`.
    pub run: inputs::Arguments,
    /// The output format.
    pub config_format: ConfigFormat,
}

/// The output format of the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigFormat {
    /// A TOML document.
    Document,
    /// `--format json`: a JSON document.
    Json,
    /// `--explain`: each value with its source.
    Explained,
}

const USAGE: &str = "\
kubesup config --live [--explain | --format json] [--root DIR]
       kubesup config [--explain | --format json] --package DIR [-f DIR-or-FILE] [OPTIONS]
       kubesup config [--explain | --format json] -f DIR-or-FILE [OPTIONS]";

const HELP: &str = "\
Values from Secrets are shown as <redacted>.

Examples:
  # Print the configuration that local manifests produce
  kubesup config -f examples/demo

  # Show the source of each value in a running supervisor
  kubesup config --live --explain";

#[derive(Args)]
#[command(override_usage = USAGE, after_help = HELP)]
pub(in crate::commands) struct ConfigFlags {
    /// Show the current configuration of the supervisor that runs in this container
    #[arg(long, conflicts_with = "pod")]
    live: bool,
    /// Show the source of each value, with one value on each line
    #[arg(long)]
    explain: bool,
    /// Output format. TOML cannot represent null values
    // Other commands call this flag `--output`, which is a setting here.
    #[arg(short = 'o', long, value_parser = ["toml", "json"], default_value = "toml")]
    #[arg(conflicts_with = "explain")]
    format: String,
    #[command(flatten)]
    shared: SharedFlags,
}

impl ConfigFlags {
    pub(in crate::commands) fn into_command(self, matches: &ArgMatches) -> Command {
        let run = self.shared.into_arguments(matches);
        let (config_format, format) = match self.format.as_str() {
            _ if self.explain => (ConfigFormat::Explained, "explained"),
            "json" => (ConfigFormat::Json, "json"),
            _ => (ConfigFormat::Document, "toml"),
        };
        if !self.live {
            return Command::Config(Box::new(Arguments { run, config_format }));
        }
        let root = run
            .flags
            .values
            .get(&Key::Root)
            .map(|root| root.text.clone().into());
        Command::Live(Box::new(live::Arguments {
            location: SocketLocation { root, socket: None },
            remote: None,
            show_output: false,
            subcommand: Subcommand::Config(format),
        }))
    }
}
