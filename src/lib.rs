//! The `kubesup` command line, and the startup code that connects the other crates.
//!
//! `ARCHITECTURE.md` describes the crates. This library exists for `main.rs`, the integration tests and the manual.

pub mod app;
pub mod commands;
mod display;
