//! Owns the clocks beside the runtime's: the one that leads are counted on, which runs through suspend, as timers do not; the
//! wall's, which is for people alone; and what the thread has had of a processor. Never decides by any.

use std::time::Duration;

use rustix::time::ClockId;

/// The time of day, which people read. It may be set at any moment, so that nothing is ever measured with it.
#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the wall's clock"
)]
pub fn wall() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

/// What this thread has had of a processor: on a machine that is busy with others nothing is the dearer by it.
pub fn thread() -> Duration {
    since(ClockId::ThreadCPUTime)
}

/// Since the machine was started (`CLOCK_BOOTTIME`).
pub fn boot() -> Duration {
    since(ClockId::Boottime)
}

/// What this process has had of processors, without its children.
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
