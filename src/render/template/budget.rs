//! Limits the steps, value memory and output size of a render, across all files and hooks of a revision.
//!
//! Another thread can cancel the render through a flag. This module does not measure time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use serde_json::Value;

/// The maximum number of steps for rendering all templates and hooks. Each loop iteration, partial, expression and
/// helper call is one step, as is every 512 bytes of created or copied values.
///
/// This takes about one second. Rendering 50 files for 1,000 members uses a tenth of the limit.
/// At the limit, kubesup rejects the change and reports the template and line.
pub const STEPS: u64 = 2_000_000;

/// The maximum size in bytes of the values that template helpers and partials hold at the same time. Each member of the
/// group or of a bind adds 24 KiB.
///
/// Values can take 2.4 times their estimated size. Three nested partials that each iterate over 1,000 members
/// hold 26 MiB.
/// At the limit, kubesup rejects the change and reports the template and line.
pub const BYTES_OF_VALUES: u64 = 8 * 1024 * 1024;

/// The maximum number of bytes by which all rendered files can exceed the size of their templates. Each member of the
/// group or of a bind adds 4 KiB. Large inputs reduce the limit to as little as one third.
///
/// An edit needs up to eight copies of the files, and real configurations are much smaller.
/// At the limit, kubesup rejects the change and reports the template and line.
pub const BYTES_OF_FILES: u64 = 4 * 1024 * 1024;

/// The number of value bytes that cost one step.
const BYTES_PER_STEP: u64 = 512;

/// The overhead of a node in a value tree in bytes: the value, its key slot and its allocation.
pub(super) const BYTES_PER_NODE: u64 = 96;

/// The resource limits of a render.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// See [`STEPS`].
    pub steps: u64,
    /// See [`BYTES_OF_VALUES`].
    pub bytes_of_values: u64,
    /// See [`BYTES_OF_FILES`].
    pub bytes_of_files: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            steps: STEPS,
            bytes_of_values: BYTES_OF_VALUES,
            bytes_of_files: BYTES_OF_FILES,
        }
    }
}

impl Limits {
    /// Returns the limits for templates of `text` bytes and this many members. `used` is the percentage of their shared
    /// limit that the inputs use.
    pub fn of(text: usize, members: usize, used: usize) -> Limits {
        let (text, members, used) = (text as u64, members as u64, used.min(100) as u64);
        Limits {
            steps: STEPS,
            bytes_of_values: BYTES_OF_VALUES + members * 24 * 1024,
            bytes_of_files: BYTES_OF_FILES * (150 - used) / 150 + text + members * 4 * 1024,
        }
    }
}

/// The reason why a render was aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// The step limit was exceeded.
    #[error(
        "rendering all files and hooks takes more than {0} steps; use shorter loops, fewer partials, or a \
         smaller partial context (`{{{{> part cfg.part}}}}`)"
    )]
    Steps(u64),
    /// The memory limit for values was exceeded.
    #[error(
        "helpers and partials hold more than {} MiB of values at a time; use smaller values", mib(*.0)
    )]
    Values(u64),
    /// The output size limit was exceeded.
    #[error(
        "the rendered files exceed {} MiB in total; reduce the output of loops and partials", mib(*.0)
    )]
    Files(u64),
    /// Another thread canceled the render.
    #[error("rendering was canceled because it took too long; simplify the templates")]
    Cancelled,
}

fn mib(bytes: u64) -> u64 {
    bytes / 1024 / 1024
}

/// The resource usage of a render. Only one thread charges the budget, but any thread can set the cancel flag.
#[derive(Debug)]
pub struct Budget {
    limits: Limits,
    steps: AtomicU64,
    /// The bytes of values that are released when their block ends.
    values: AtomicU64,
    /// The number of copies to charge for each new value.
    held: AtomicU64,
    /// The bytes of partial block output, which is retained until the file is rendered.
    retained: AtomicU64,
    files: AtomicU64,
    exceeded: AtomicU8,
    cancel: Arc<AtomicBool>,
}

impl Budget {
    /// Creates an unused budget. Setting `cancel` aborts the render at its next step.
    pub fn new(limits: Limits, cancel: Arc<AtomicBool>) -> Self {
        Budget {
            limits,
            steps: AtomicU64::new(0),
            values: AtomicU64::new(0),
            held: AtomicU64::new(1),
            retained: AtomicU64::new(0),
            files: AtomicU64::new(0),
            exceeded: AtomicU8::new(0),
            cancel,
        }
    }

    /// Returns whether another thread has requested cancellation.
    pub fn cancelled(&self) -> bool {
        self.cancel.load(Ordering::Relaxed)
    }

    /// Returns the reason why the render was aborted, if any.
    pub fn exceeded(&self) -> Option<Exceeded> {
        match self.exceeded.load(Ordering::Relaxed) {
            0 => None,
            1 => Some(Exceeded::Steps(self.limits.steps)),
            2 => Some(Exceeded::Values(self.limits.bytes_of_values)),
            3 => Some(Exceeded::Files(self.limits.bytes_of_files)),
            _ => Some(Exceeded::Cancelled),
        }
    }

    /// Returns the number of steps used.
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Charges steps.
    pub fn step(&self, count: u64) -> Result<(), Exceeded> {
        if self.cancelled() {
            return self.abort(4);
        }
        let taken = add(&self.steps, count);
        if taken > self.limits.steps {
            return self.abort(1);
        }
        Ok(())
    }

    /// Charges for a value of `bytes` bytes. Call this before creating the value.
    pub fn allocate(&self, bytes: usize) -> Result<(), Exceeded> {
        let bytes = bytes as u64;
        let held = self.held.load(Ordering::Relaxed);
        let live_bytes = add(&self.values, bytes.saturating_mul(held));
        if live_bytes.saturating_add(self.retained.load(Ordering::Relaxed))
            > self.limits.bytes_of_values
        {
            return self.abort(2);
        }
        self.step(bytes / BYTES_PER_STEP)
    }

    /// Charges for a copy of the value, or for work proportional to its size.
    pub fn copy(&self, value: &Value) -> Result<(), Exceeded> {
        let mut bytes = 0;
        // Stop measuring once the value exceeds the limit.
        measure(value, &mut bytes, self.limits.bytes_of_values);
        self.allocate(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    /// Charges for output that is retained until the file is rendered.
    pub(super) fn retain(&self, bytes: usize) -> Result<(), Exceeded> {
        let retained = add(&self.retained, bytes as u64);
        if retained.saturating_add(self.values.load(Ordering::Relaxed))
            > self.limits.bytes_of_values
        {
            return self.abort(2);
        }
        Ok(())
    }

    /// Charges for file output.
    pub(super) fn print(&self, bytes: usize) -> Result<(), Exceeded> {
        if add(&self.files, bytes as u64) > self.limits.bytes_of_files {
            return self.abort(3);
        }
        Ok(())
    }

    /// Charges for a whole file if the budget allows it. Returns whether the file was charged.
    pub(super) fn try_charge_file(&self, steps: u64, bytes: usize) -> bool {
        let files = self.files.load(Ordering::Relaxed);
        self.steps().saturating_add(steps) <= self.limits.steps
            && files.saturating_add(bytes as u64) <= self.limits.bytes_of_files
            && self.step(steps).and_then(|()| self.print(bytes)).is_ok()
    }

    /// Starts a scope that charges each new value `held` times. [`Budget::release`] ends the scope.
    pub(super) fn enter(&self, held: u64) -> Mark {
        Mark {
            values: self.values.load(Ordering::Relaxed),
            held: self.held.swap(held, Ordering::Relaxed),
        }
    }

    /// Releases the values created since `mark`.
    pub(super) fn release(&self, mark: Mark) {
        self.values.store(mark.values, Ordering::Relaxed);
        self.held.store(mark.held, Ordering::Relaxed);
    }

    /// Releases all values and retained output after a file succeeds or fails.
    pub(super) fn release_all(&self) {
        self.release(Mark { values: 0, held: 1 });
        self.retained.store(0, Ordering::Relaxed);
    }

    fn abort(&self, reason_code: u8) -> Result<(), Exceeded> {
        // Keep the first reason.
        let _ =
            self.exceeded
                .compare_exchange(0, reason_code, Ordering::Relaxed, Ordering::Relaxed);
        match self.exceeded() {
            Some(exceeded) => Err(exceeded),
            None => Ok(()),
        }
    }
}

/// The state that [`Budget::release`] restores.
#[derive(Debug)]
pub(super) struct Mark {
    values: u64,
    held: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Budget::new(Limits::default(), Arc::default())
    }
}

/// Adds to a counter and returns the sum. Only one thread writes.
fn add(to: &AtomicU64, count: u64) -> u64 {
    let sum = to.load(Ordering::Relaxed).saturating_add(count);
    to.store(sum, Ordering::Relaxed);
    sum
}

/// Adds the approximate size of a value to `bytes`, and stops above `limit`. Documents have at most 64 levels, which
/// limits the recursion.
fn measure(value: &Value, bytes: &mut u64, limit: u64) {
    let mut add = |key: usize, value: &Value| {
        if *bytes <= limit {
            *bytes += BYTES_PER_NODE + key as u64;
            measure(value, bytes, limit);
        }
        *bytes <= limit
    };
    match value {
        Value::String(text) => *bytes += text.len() as u64,
        Value::Array(list) => {
            let _ = list.iter().all(|value| add(0, value));
        }
        Value::Object(table) => {
            let _ = table.iter().all(|(key, value)| add(key.len(), value));
            // A table with one entry takes as much memory as four nodes.
            *bytes += BYTES_PER_NODE * 4_u64.saturating_sub(table.len() as u64);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn budget(steps: u64, values: u64, files: u64) -> Budget {
        let limits = Limits {
            steps,
            bytes_of_values: values,
            bytes_of_files: files,
        };
        Budget::new(limits, Arc::default())
    }

    #[test]
    fn enforces_limits_and_reports_first_exceeded() {
        let of = budget(3, 2048, 10);
        assert_eq!((of.step(2), of.step(1)), (Ok(()), Ok(())));
        assert_eq!((of.print(10), of.allocate(100)), (Ok(()), Ok(())));
        assert_eq!(of.exceeded(), None);
        assert_eq!(of.step(1), Err(Exceeded::Steps(3)));
        assert_eq!(of.print(1), Err(Exceeded::Steps(3)));
        assert_eq!(of.exceeded(), Some(Exceeded::Steps(3)));
    }

    #[test]
    fn values_count_until_released_and_retained_output_persists() {
        let of = budget(1_000, 2048, 10);
        for _ in 0..10 {
            let mark = of.enter(1);
            assert_eq!(of.allocate(2000), Ok(()));
            of.release(mark);
        }
        let mark = of.enter(3);
        assert_eq!(of.allocate(600), Ok(()));
        of.release(mark);
        assert_eq!(of.retain(100), Ok(()));
        assert_eq!(of.allocate(2000), Err(Exceeded::Values(2048)));
    }

    #[test]
    fn large_values_cost_steps_and_measuring_stops_early() {
        let of = Budget::default();
        assert_eq!(of.copy(&json!({"a": "x".repeat(1 << 20)})), Ok(()));
        assert_eq!(of.steps(), (1024 * 1024 + 97) / 512);
        let mut bytes = 0;
        measure(&json!([[0, 0], [0, 0], [0, 0]]), &mut bytes, 200);
        assert_eq!(bytes, 3 * 96, "measuring stops at the limit");
    }

    #[test]
    fn cancel_flag_aborts_at_next_step() {
        let cancel = Arc::new(AtomicBool::new(false));
        let of = Budget::new(Limits::default(), Arc::clone(&cancel));
        assert_eq!(of.step(1), Ok(()));
        cancel.store(true, Ordering::Relaxed);
        assert_eq!(of.step(1), Err(Exceeded::Cancelled));
    }
}
