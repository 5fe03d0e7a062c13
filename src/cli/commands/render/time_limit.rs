//! Limits the time that a command spends on the templates of one package.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The CPU time for one package. A busy machine therefore does not change the result.
///
/// Rationale: a Pod stops its render after the same time. At the limit: the render fails.
const MAX_CPU_TIME: Duration = Duration::from_secs(10);

/// Runs `work` with a flag that is set at the limit.
pub(in crate::commands) fn run<T>(work: impl FnOnce(&Arc<AtomicBool>) -> T) -> T {
    run_within(MAX_CPU_TIME, work)
}

fn run_within<T>(limit: Duration, work: impl FnOnce(&Arc<AtomicBool>) -> T) -> T {
    let cancel = Arc::new(AtomicBool::new(false));
    let (flag, deadline) = (Arc::clone(&cancel), cpu_time() + limit);
    // The timer exits when this function drops the sender.
    let (_running, finished) = mpsc::channel::<()>();
    let timer = move || {
        while let Some(remaining) = deadline.checked_sub(cpu_time()) {
            if finished.recv_timeout(remaining) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
        flag.store(true, Ordering::Relaxed);
    };
    // If the process cannot start a thread, the other limits of a render still apply.
    drop(thread::Builder::new().spawn(timer));
    work(&cancel)
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_is_set_at_limit() {
        let (start, limit) = (cpu_time(), Duration::from_millis(20));
        run_within(limit, |cancel| {
            while !cancel.load(Ordering::Relaxed) {
                assert!(cpu_time() < start + MAX_CPU_TIME, "the flag is not set");
            }
        });
        assert!(cpu_time() >= start + limit);
    }
}
