//! Tests the images, manifests, chart, examples and release files that the project ships.

mod build;
mod chart_defaults;
mod example_nginx;
mod image;
mod install;
pub mod kustomize;
mod manifests;
mod monitoring;
mod release;
mod tools;
