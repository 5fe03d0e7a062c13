//! Parses the command line, and implements every command except `run` and `install`.
//!
//! The crate also builds for macOS, so it must not depend on `supervisor`, `http` or the Linux modules of `os`.

pub mod commands;
mod display;
pub mod error;
pub mod inputs;
pub mod package;

pub use error::StartError;
pub use inputs::{Arguments, ProcessEnv};
