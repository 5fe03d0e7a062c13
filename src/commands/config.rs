//! Implements `kubesup config`: merges the configuration layers as `kubesup run` does and prints the result, with
//! Secret values redacted.

pub mod arguments;

use std::io::Write as _;

use super::inspect::print;
use super::offline;
use crate::app::{StartError, Surroundings};
use crate::commands::config::arguments::{Arguments, Shown};
use kubesup_common::printable;
use kubesup_render::package::show;
use kubesup_render::package::{layers, overlay};
use kubesup_render::revision::Renderer;

/// The error if neither a package nor manifests are given.
const NOTHING: &str =
    "no configuration to show: specify a package with --package, or manifests with -f";

/// Prints the merged configuration, or returns all errors.
pub fn config(arguments: &Arguments, surroundings: &Surroundings) -> Result<(), StartError> {
    let offline = offline::gather(&arguments.run, surroundings, NOTHING)?;
    let lines = |errors: Vec<overlay::OverlayError>| {
        StartError::Problems(errors.iter().map(ToString::to_string).collect())
    };
    let package = overlay::overlay(&offline.base, &offline.world.inputs.overlay).map_err(lines)?;
    let merged = layers::merge(&package, &offline.world.inputs.config)
        .map_err(|errors| errors.iter().map(ToString::to_string).collect())
        .and_then(|layers| Renderer::default().fitting(layers, package.schema.as_ref()))
        .map_err(StartError::Problems)?;
    for warning in &offline.warnings {
        // A closed pipe is not an error.
        let warning = printable::line(warning);
        let _ = writeln!(std::io::stderr(), "kubesup: warning: {warning}");
    }
    let text = match arguments.shown {
        Shown::Document => show::document(&merged),
        Shown::Json => show::json(&merged),
        Shown::Explained => show::explained(&merged),
    };
    print(&text)
}
