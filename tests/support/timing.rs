//! Measures elapsed time minus the time that kubesup and the test spent waiting for a CPU.

use std::path::Path;
use std::time::{Duration, Instant};

use super::SETUP_TIMEOUT;
use super::kubesup::Kubesup;

/// The field of `schedstat` with the time that a thread has run.
const CPU_TIME: usize = 0;
/// The field of `schedstat` with the time that a thread has waited on a run queue.
const DELAY: usize = 1;

/// Runs and times `action`. Subtracts the scheduler delay of this thread and of kubesup's main thread, which supervises
/// and serves HTTP.
#[expect(clippy::disallowed_methods, reason = "the measurement uses real time")]
pub fn time_without_cpu_wait<T>(kubesup: u32, action: impl FnOnce() -> T) -> (T, Duration) {
    let threads = [
        format!("/proc/{kubesup}/schedstat"),
        "/proc/thread-self/schedstat".to_owned(),
    ];
    let all_delays = || -> Duration { threads.iter().map(|thread| schedstat(thread, DELAY)).sum() };
    let (before, start) = (all_delays(), Instant::now());
    let result = action();
    let elapsed = start.elapsed();
    let delayed = all_delays().saturating_sub(before);
    (result, elapsed.saturating_sub(delayed))
}

/// Waits for kubesup to exit and times the wait. Subtracts the scheduler delay of all threads except the render thread,
/// which never blocks the exit.
#[expect(clippy::disallowed_methods, reason = "the measurement uses real time")]
pub fn time_exit_without_cpu_wait(kubesup: &mut Kubesup) -> (i32, Duration) {
    let pid = kubesup.pid();
    let all_delays = || delays(pid, |thread| thread != "render");
    let (before, start) = (all_delays(), Instant::now());
    let mut after = before;
    // Sample repeatedly, because the statistics of a thread disappear when the thread exits.
    while !kubesup.exits_within(Duration::from_millis(10)) {
        assert!(start.elapsed() < SETUP_TIMEOUT, "kubesup does not exit");
        after = after.max(all_delays());
    }
    let elapsed = start.elapsed();
    let delayed = after.saturating_sub(before);
    (kubesup.wait_exit(), elapsed.saturating_sub(delayed))
}

/// Returns the total scheduler delay of the threads whose names match `include`.
pub fn delays(kubesup: u32, include: impl Fn(&str) -> bool) -> Duration {
    total(kubesup, include, DELAY)
}

/// Returns the CPU time of the render thread.
pub fn render_cpu_time(kubesup: &Kubesup) -> Duration {
    total(kubesup.pid(), |thread| thread == "render", CPU_TIME)
}

fn total(kubesup: u32, include: impl Fn(&str) -> bool, field: usize) -> Duration {
    let tasks = std::fs::read_dir(format!("/proc/{kubesup}/task"));
    let tasks = tasks.into_iter().flatten().flatten();
    let name = |task: &Path| std::fs::read_to_string(task.join("comm")).unwrap_or_default();
    let tasks = tasks.map(|task| task.path());
    let counted = tasks.filter(|task| include(name(task).trim_end()));
    let stats = counted.map(|task| task.join("schedstat").display().to_string());
    stats.map(|thread| schedstat(&thread, field)).sum()
}

fn schedstat(thread: &str, field: usize) -> Duration {
    let text = std::fs::read_to_string(thread).unwrap_or_default();
    let nanos = text
        .split(' ')
        .nth(field)
        .and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}
