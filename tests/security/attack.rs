//! Denial-of-service tests: connection floods, clients that do not read, and endless input.
//!
//! Each attack is limited in size and duration and uses only the loopback interface. `make test` and
//! `make test-exhaustive` run the short variant, and `make attack` runs the long variant.

mod http;
mod mixed;

use std::time::Duration;

/// Returns whether the long variant is enabled.
pub fn is_long() -> bool {
    ["KUBESUP_ATTACK", "TEST_SOAK"]
        .iter()
        .any(|name| std::env::var_os(name).is_some())
}

/// Returns the duration of an attack.
pub fn duration() -> Duration {
    Duration::from_secs(if is_long() { 60 } else { 4 })
}

/// The probe latencies during an attack.
///
/// In the long variant (release binary, idle machine), every probe must take less than 100 ms. The short variant runs
/// with all other tests, so every probe must take less than 5 s and the median less than the kubelet's default timeout
/// of 1 s.
#[derive(Debug, Default)]
pub struct Probes(Vec<Duration>);

impl Probes {
    /// Records the latency of a successful probe.
    pub fn add(&mut self, took: Duration) {
        assert!(
            took < Duration::from_millis(if is_long() { 100 } else { 5000 }),
            "probe {}: {took:?}",
            self.0.len()
        );
        self.0.push(took);
    }

    /// Returns whether more samples are needed. On a busy machine, the attack may otherwise end after a single slow
    /// probe.
    pub fn needs_more_samples(&self) -> bool {
        self.0.len() < 5
    }

    /// Asserts that the median latency is less than 1 s.
    pub fn finish(mut self) {
        self.0.sort();
        let median = self.0.get(self.0.len() / 2).expect("some probes");
        assert!(*median < Duration::from_secs(1), "{:?}", self.0);
    }
}
