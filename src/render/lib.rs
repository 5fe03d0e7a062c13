//! Renders a package with the cluster state.
//!
//! [`package`] merges the configuration layers, [`template`] renders Handlebars templates, and [`renderer`] combines
//! both into the rendered files or a list of errors.

pub mod error;
pub mod package;
pub mod renderer;
pub mod restarts;
pub mod roles;
pub mod template;

#[cfg(test)]
#[path = "../../tests/support/contract.rs"]
mod contract;
pub mod warning;
