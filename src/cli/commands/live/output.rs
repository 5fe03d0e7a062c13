//! Prints the responses of supervisors to stdout.

use std::io::IsTerminal as _;

use kubesup_os::clock;
use serde_json::Value;

use super::arguments::Output;
use super::client::RequestError;
use crate::commands::failure::Failure;
use crate::commands::inspect::{print, write};
use crate::display::table::ColorMode;
use crate::{ProcessEnv, StartError};

/// Prints a JSON document as JSON or YAML.
pub(in crate::commands) fn document(text: &str, output: Output) -> Result<(), Failure> {
    let value: Value = serde_json::from_str(text)
        .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
    let text = match output {
        Output::Yaml => serde_yaml::to_string(&value).unwrap_or_default(),
        _ => format!("{value:#}\n"),
    };
    Ok(print(&text)?)
}

/// Returns the Unix time in seconds, for ages and filters.
pub(super) fn now() -> u64 {
    u64::try_from(clock::wall().as_second()).unwrap_or_default()
}

/// Enables color on a terminal, unless `NO_COLOR` is set or `TERM` is unset or `dumb`.
pub(in crate::commands) fn color_mode(process_env: &ProcessEnv) -> ColorMode {
    let environment = &process_env.environment;
    let none = environment
        .get("NO_COLOR")
        .is_some_and(|value| !value.is_empty());
    let dumb = environment.get("TERM").is_none_or(|term| term == "dumb");
    if none || dumb || !std::io::stdout().is_terminal() {
        ColorMode::None
    } else {
        ColorMode::Ansi
    }
}

/// Prints text that is already escaped.
pub(in crate::commands) fn print_escaped(text: &str) -> Result<(), StartError> {
    write(text.as_bytes())
}
