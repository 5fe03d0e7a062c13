//! Owns what one rendering may use up, all files and hooks of a revision together: steps, bytes of values, bytes of files; and
//! the flag by which another thread ends it. Counts only; never renders and knows no clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use serde_json::Value;

/// Steps of one rendering, all files and hooks together.
///
/// Limit: about a second of work; a package of fifty files over a group of 1,000 members takes a tenth of it. Each turn of a loop,
/// each partial, each expression and each call of a helper is a step, and so is every half KiB of a value that is made or copied.
/// At it: the change is rejected, with the template and its line.
pub const STEPS: u64 = 2_000_000;

/// Bytes of the values that helpers and partials make in one rendering and that are held at one time.
///
/// Limit: half of what a supervisor's Pod should need; three partials inside each other that each go through 1,000 members hold 25 MiB.
/// At it: the change is rejected, with the template and its line.
pub const BYTES_OF_VALUES: u64 = 32 * 1024 * 1024;

/// Bytes of all rendered files together.
///
/// Limit: no configuration is as large, and they are held twice: those in force, and those that are made.
/// At it: the change is rejected, with the template and its line.
pub const BYTES_OF_FILES: u64 = 64 * 1024 * 1024;

/// Bytes of values that cost as much as one step.
///
/// Not a limit: a cost.
const BYTES_PER_STEP: u64 = 512;

/// What a value in a tree takes beside its text: the value, its key's place, its allocation.
///
/// Not a limit: a cost.
const BYTES_PER_NODE: u64 = 96;

/// How much a rendering may use up.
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

/// What ended a rendering.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// Too many steps.
    #[error(
        "the templates take more than {0} steps, all files and hooks together; loop over less, and include partials less often or with less (`{{{{> part cfg.part}}}}`)"
    )]
    Steps(u64),
    /// Too large values.
    #[error(
        "helpers and partials make values of more than {} MiB at a time; let them make less", mib(*.0)
    )]
    Values(u64),
    /// Too large files.
    #[error(
        "the rendered files are larger than {} MiB together; let loops and partials print less", mib(*.0)
    )]
    Files(u64),
    /// Somebody ended it.
    #[error("it was ended because it took too long; let the templates do less")]
    Cancelled,
}

fn mib(bytes: u64) -> u64 {
    bytes / 1024 / 1024
}

/// The account of one rendering. It is charged from one thread; the flag may be set from any.
#[derive(Debug)]
pub struct Budget {
    limits: Limits,
    steps: AtomicU64,
    /// Values that are released when what made them is done.
    values: AtomicU64,
    /// How often each value that is made now is held.
    held: AtomicU64,
    /// Texts that are kept while a file is rendered: bodies of partial blocks.
    kept: AtomicU64,
    files: AtomicU64,
    exceeded: AtomicU8,
    cancel: Arc<AtomicBool>,
}

impl Budget {
    /// An account that nothing was charged to yet. `cancel` ends the rendering at its next step once it is true.
    pub fn new(limits: Limits, cancel: Arc<AtomicBool>) -> Self {
        Budget {
            limits,
            steps: AtomicU64::new(0),
            values: AtomicU64::new(0),
            held: AtomicU64::new(1),
            kept: AtomicU64::new(0),
            files: AtomicU64::new(0),
            exceeded: AtomicU8::new(0),
            cancel,
        }
    }

    /// Whether another thread has asked for the end.
    pub fn cancelled(&self) -> bool {
        self.cancel.load(Ordering::Relaxed)
    }

    /// What ended the rendering, when something did.
    pub fn exceeded(&self) -> Option<Exceeded> {
        match self.exceeded.load(Ordering::Relaxed) {
            0 => None,
            1 => Some(Exceeded::Steps(self.limits.steps)),
            2 => Some(Exceeded::Values(self.limits.bytes_of_values)),
            3 => Some(Exceeded::Files(self.limits.bytes_of_files)),
            _ => Some(Exceeded::Cancelled),
        }
    }

    /// Steps that were taken.
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Charges steps.
    pub fn step(&self, count: u64) -> Result<(), Exceeded> {
        if self.cancelled() {
            return self.over(4);
        }
        let taken = add(&self.steps, count);
        if taken > self.limits.steps {
            return self.over(1);
        }
        Ok(())
    }

    /// Charges a value of so many bytes, before it is made.
    pub fn make(&self, bytes: usize) -> Result<(), Exceeded> {
        let bytes = bytes as u64;
        let held = self.held.load(Ordering::Relaxed);
        let made = add(&self.values, bytes.saturating_mul(held));
        if made.saturating_add(self.kept.load(Ordering::Relaxed)) > self.limits.bytes_of_values {
            return self.over(2);
        }
        self.step(bytes / BYTES_PER_STEP)
    }

    /// Charges a copy of this value, or work that grows with it.
    pub fn copy(&self, value: &Value) -> Result<(), Exceeded> {
        let mut bytes = 0;
        // Nothing larger is looked at to its end.
        measure(value, &mut bytes, self.limits.bytes_of_values);
        self.make(usize::try_from(bytes).unwrap_or(usize::MAX))
    }

    /// Charges a text that is kept until the file is rendered.
    pub(super) fn keep(&self, bytes: usize) -> Result<(), Exceeded> {
        let kept = add(&self.kept, bytes as u64);
        if kept.saturating_add(self.values.load(Ordering::Relaxed)) > self.limits.bytes_of_values {
            return self.over(2);
        }
        Ok(())
    }

    /// Charges a part of a file.
    pub(super) fn print(&self, bytes: usize) -> Result<(), Exceeded> {
        if add(&self.files, bytes as u64) > self.limits.bytes_of_files {
            return self.over(3);
        }
        Ok(())
    }

    /// Charges a whole file, if there is room for it. Whether there was.
    pub(super) fn afford(&self, steps: u64, bytes: usize) -> bool {
        let files = self.files.load(Ordering::Relaxed);
        self.steps().saturating_add(steps) <= self.limits.steps
            && files.saturating_add(bytes as u64) <= self.limits.bytes_of_files
            && self.step(steps).and_then(|()| self.print(bytes)).is_ok()
    }

    /// What is made from now on is held so often, and gone with [`Budget::release`].
    pub(super) fn enter(&self, held: u64) -> Mark {
        Mark {
            values: self.values.load(Ordering::Relaxed),
            held: self.held.swap(held, Ordering::Relaxed),
        }
    }

    /// The values that were made since are gone.
    pub(super) fn release(&self, mark: Mark) {
        self.values.store(mark.values, Ordering::Relaxed);
        self.held.store(mark.held, Ordering::Relaxed);
    }

    /// A file is rendered, or has failed: of its values and texts nothing is left.
    pub(super) fn let_go(&self) {
        self.release(Mark { values: 0, held: 1 });
        self.kept.store(0, Ordering::Relaxed);
    }

    fn over(&self, what: u8) -> Result<(), Exceeded> {
        // The first one is the reason.
        let _ = self
            .exceeded
            .compare_exchange(0, what, Ordering::Relaxed, Ordering::Relaxed);
        match self.exceeded() {
            Some(exceeded) => Err(exceeded),
            None => Ok(()),
        }
    }
}

/// What [`Budget::release`] goes back to.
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

/// Adds, and returns the sum. One thread writes.
fn add(to: &AtomicU64, count: u64) -> u64 {
    let sum = to.load(Ordering::Relaxed).saturating_add(count);
    to.store(sum, Ordering::Relaxed);
    sum
}

/// Adds about the bytes of a value to `bytes`, and stops beyond `most`. Documents are nested 64 deep at most.
fn measure(value: &Value, bytes: &mut u64, most: u64) {
    let mut add = |key: usize, value: &Value| {
        if *bytes <= most {
            *bytes += BYTES_PER_NODE + key as u64;
            measure(value, bytes, most);
        }
        *bytes <= most
    };
    match value {
        Value::String(text) => *bytes += text.len() as u64,
        Value::Array(list) => {
            let _ = list.iter().all(|value| add(0, value));
        }
        Value::Object(table) => {
            let _ = table.iter().all(|(key, value)| add(key.len(), value));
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
    fn each_bound_holds_what_it_says_and_the_first_that_is_passed_is_the_reason() {
        let of = budget(3, 2048, 10);
        assert_eq!((of.step(2), of.step(1)), (Ok(()), Ok(())));
        assert_eq!((of.print(10), of.make(100)), (Ok(()), Ok(())));
        assert_eq!(of.exceeded(), None);
        assert_eq!(of.step(1), Err(Exceeded::Steps(3)));
        assert_eq!(of.print(1), Err(Exceeded::Steps(3)));
        assert_eq!(of.exceeded(), Some(Exceeded::Steps(3)));
    }

    #[test]
    fn values_count_until_they_are_released_and_kept_texts_always() {
        let of = budget(1_000, 2048, 10);
        for _ in 0..10 {
            let mark = of.enter(1);
            assert_eq!(of.make(2000), Ok(()));
            of.release(mark);
        }
        let mark = of.enter(3);
        assert_eq!(of.make(600), Ok(()));
        of.release(mark);
        assert_eq!(of.keep(100), Ok(()));
        assert_eq!(of.make(2000), Err(Exceeded::Values(2048)));
    }

    #[test]
    fn large_values_take_steps_and_are_not_looked_at_beyond_the_bound() {
        let of = Budget::default();
        assert_eq!(of.copy(&json!({"a": "x".repeat(1 << 20)})), Ok(()));
        assert_eq!(of.steps(), (1024 * 1024 + 97) / 512);
        let mut bytes = 0;
        measure(&json!([[0, 0], [0, 0], [0, 0]]), &mut bytes, 200);
        assert_eq!(
            bytes,
            3 * 96,
            "the rest of what is beyond is not looked into"
        );
    }

    #[test]
    fn the_flag_ends_it_at_the_next_step() {
        let cancel = Arc::new(AtomicBool::new(false));
        let of = Budget::new(Limits::default(), Arc::clone(&cancel));
        assert_eq!(of.step(1), Ok(()));
        cancel.store(true, Ordering::Relaxed);
        assert_eq!(of.step(1), Err(Exceeded::Cancelled));
    }
}
