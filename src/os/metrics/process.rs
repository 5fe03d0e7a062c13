//! The standard Prometheus process metrics: CPU, memory and file descriptors. Excludes child processes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use rustix::process::{Resource, getrlimit};

use super::{RegistryBuilder, Seconds};
use crate::clock;

/// The kernel's status file for this process.
const STATUS: &str = "/proc/self/status";
/// The directory of open file descriptors.
const OPEN: &str = "/proc/self/fd";

/// The process metrics.
#[derive(Clone)]
pub(super) struct Process {
    cpu: Counter<f64, AtomicU64>,
    resident: Gauge,
    open: Gauge,
    max_open: Gauge,
}

/// The resource usage of kubesup at a point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceUsage {
    /// The CPU time.
    pub cpu: Duration,
    /// The resident memory in bytes.
    pub resident: u64,
    /// The number of open file descriptors, and their limit.
    pub open: (u64, u64),
}

impl ResourceUsage {
    /// Samples the current usage. Unavailable values are 0.
    pub fn now() -> ResourceUsage {
        let status = std::fs::read_to_string(STATUS).unwrap_or_default();
        let open = std::fs::read_dir(OPEN).map_or(0, Iterator::count);
        ResourceUsage {
            cpu: clock::process(),
            resident: resident(&status),
            open: (
                u64::try_from(open).unwrap_or_default(),
                getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
            ),
        }
    }
}

/// Parses a line such as `VmRSS: 7636 kB` into bytes.
fn resident(status: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let number = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    number.unwrap_or_default().saturating_mul(1024)
}

impl Process {
    pub(super) fn register(new: &mut RegistryBuilder) -> Process {
        let started = Seconds::default();
        // Metrics are registered at startup, so the current time approximates the start time.
        started.set(clock::wall().as_duration().as_secs_f64());
        let process = Process {
            cpu: new.add(
                "process_cpu_seconds_total",
                "CPU time used by kubesup in seconds, excluding child processes",
                &[],
                Counter::default(),
            ),
            resident: new.add(
                "process_resident_memory_bytes",
                "Resident memory of kubesup in bytes, excluding child processes",
                &[],
                Gauge::default(),
            ),
            open: new.add(
                "process_open_fds",
                "Number of open file descriptors of kubesup",
                &[],
                Gauge::default(),
            ),
            max_open: new.add(
                "process_max_fds",
                "Maximum number of open file descriptors of kubesup",
                &[],
                Gauge::default(),
            ),
        };
        new.add(
            "process_start_time_seconds",
            "Start time of kubesup, in Unix seconds",
            &[],
            started,
        );
        process
    }

    pub(super) fn set(&self, usage: &ResourceUsage) {
        let cpu = usage.cpu.as_secs_f64().to_bits();
        self.cpu.inner().store(cpu, Ordering::Relaxed);
        let (open, max) = usage.open;
        for (gauge, number) in [
            (&self.resident, usage.resident),
            (&self.open, open),
            (&self.max_open, max),
        ] {
            gauge.set(i64::try_from(number).unwrap_or(i64::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_nonzero_usage() {
        let now = ResourceUsage::now();
        assert!(now.resident > 100_000, "{now:?}");
        assert!(now.cpu > Duration::ZERO && now.open.0 > 2 && now.open.1 >= now.open.0);
        assert_eq!(resident("Name:\tx\nVmRSS:\t    7636 kB\n"), 7636 * 1024);
        assert_eq!(resident("VmRSS:\n"), 0);
    }
}
