//! Reads the wall clock, the boot clock and CPU time.
//!
//! Leader election uses the boot clock because, unlike timers, that clock advances during suspend. The wall clock is
//! only for display.

use std::time::Duration;

use rustix::time::ClockId;

/// Returns the wall clock time. The clock can jump, so do not use it to measure durations.
#[expect(
    clippy::disallowed_methods,
    reason = "this is the only function that reads the wall clock"
)]
pub fn wall() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

/// Returns the CPU time of this thread, which does not depend on other load on the machine.
pub fn thread() -> Duration {
    since(ClockId::ThreadCPUTime)
}

/// Returns the time since boot (`CLOCK_BOOTTIME`).
#[cfg(target_os = "linux")]
pub fn boot() -> Duration {
    since(ClockId::Boottime)
}

/// Returns the CPU time of this process, excluding its children.
pub fn process() -> Duration {
    since(ClockId::ProcessCPUTime)
}

fn since(clock: ClockId) -> Duration {
    let time = rustix::time::clock_gettime(clock);
    Duration::new(
        u64::try_from(time.tv_sec).unwrap_or_default(),
        u32::try_from(time.tv_nsec).unwrap_or_default(),
    )
}
