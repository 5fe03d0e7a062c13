//! Renders a package with the cluster state.
//!
//! [`package`] merges the configuration layers, [`template`] renders Handlebars templates, and [`revision`] combines both into
//! the rendered files or a list of errors.

pub mod error;
pub mod mounts;
pub mod package;
pub mod revision;
pub mod template;

#[cfg(test)]
#[path = "../../tests/support/contract.rs"]
mod contract;
pub mod warning;
