//! Defines the properties that must hold for any untrusted input, with one module for each kind of input.
//!
//! `cargo test` replays the inputs in `corpus`. `make fuzz` searches for new failures with the cargo-fuzz package in
//! `targets`. To turn a failure into a regression test, copy its input from `targets/artifacts/NAME` to `corpus/NAME`.
#![allow(
    clippy::missing_panics_doc,
    clippy::indexing_slicing,
    reason = "a property reports a violation by panicking"
)]

pub mod cache;
pub mod documents;
pub mod history;
pub mod lease;
pub mod manifests;
pub mod requests;
pub mod settings;
pub mod templates;

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The CPU time limit for one input, about 100 times the typical cost.
const CPU_LIMIT: Duration = Duration::from_secs(10);

/// Runs a property on one input. Panics if the property fails or exceeds the CPU time limit.
pub fn check(property: fn(&[u8]), input: &[u8]) {
    let start = thread_cpu_time();
    property(input);
    let elapsed = thread_cpu_time().saturating_sub(start);
    assert!(elapsed < CPU_LIMIT, "{elapsed:?} for {} bytes", input.len());
}

fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Asserts that a message is one line without terminal control sequences.
#[track_caller]
fn assert_single_line(message: &str) {
    assert_eq!(kubesup_settings::printable::line(message), message);
}
