//! Integration tests that call the libraries. The black-box tests are in the package `kubesup-e2e`.
//!
//! Because this target exists, `cargo test` also builds the `kubesup` binary that the black-box tests run.

mod half_written;
mod help;
mod kubectl;
mod lease;
mod rbac;
mod recipes;
mod rollout;
mod watch;

use kubesup_e2e as support;
