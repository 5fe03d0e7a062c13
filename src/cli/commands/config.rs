//! Implements `kubesup config`: merges the configuration layers as `kubesup run` does and prints the result, with
//! Secret values redacted.

pub mod arguments;

use kubesup_render::package::display;
use kubesup_render::package::{layers, overlay};

use super::failure::print_error;
use super::inspect::print;
use super::local_inputs;
use crate::commands::config::arguments::{Arguments, ConfigFormat};
use crate::{ProcessEnv, StartError};

/// The error if neither a package nor manifests are given.
const NO_INPUT: &str =
    "no configuration to show: specify a package with --package, or manifests with -f";

/// Prints the merged configuration, or returns all errors.
pub fn config(arguments: &Arguments, process_env: &ProcessEnv) -> Result<(), StartError> {
    let inputs = local_inputs::gather(&arguments.run, process_env, NO_INPUT)?;
    let lines = |errors: Vec<overlay::OverlayError>| {
        StartError::Problems(errors.iter().map(ToString::to_string).collect())
    };
    let package = overlay::overlay(&inputs.base, &inputs.state.inputs.overlay).map_err(lines)?;
    let merged = layers::merge(&package, &inputs.state.inputs.config)
        .map_err(|errors| errors.iter().map(ToString::to_string).collect())
        .map_err(StartError::Problems)?;
    for warning in &inputs.warnings {
        print_error(&format!("warning: {warning}"));
    }
    let text = match arguments.config_format {
        ConfigFormat::Document => display::document(&merged),
        ConfigFormat::Json => display::json(&merged),
        ConfigFormat::Explained => display::explained(&merged),
    };
    print(&text)
}
