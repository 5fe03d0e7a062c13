//! Checks the host's resource limits before the benchmark starts, and raises the open file limit.

use std::fs;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The maximum tasks for each supervisor: the main, render and writer threads, the program and a hook.
const PROCESSES_EACH: u64 = 5;
/// The memory for each supervisor, including its program, kernel overhead and API server share. This is a third more
/// than measured.
const KIB_EACH: u64 = 6 * 1024;
/// The memory (KiB) and file descriptors that the API server and etcd need without clients.
const KIB: u64 = 1024 * 1024;
const DESCRIPTORS: u64 = 1000;

/// The resource limits of a host.
#[derive(Debug, Clone, Copy)]
pub struct Machine {
    /// The hard limit of open files for each process. The API server has a connection to every supervisor.
    descriptors: u64,
    processes: u64,
    /// Each supervisor needs one instance. Without inotify, a supervisor polls files every two seconds and is never
    /// idle.
    inotify_instances: u64,
    available_kib: u64,
}

impl Machine {
    /// Reads the limits of this host.
    pub fn this() -> Machine {
        let number = |path: &str| {
            let text = fs::read_to_string(path).unwrap_or_default();
            text.trim().parse().unwrap_or(u64::MAX)
        };
        let memory = fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let available = memory
            .lines()
            .find(|line| line.starts_with("MemAvailable:"));
        let available = available.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
        let limit = |resource| getrlimit(resource).maximum.unwrap_or(u64::MAX);
        Machine {
            descriptors: limit(Resource::Nofile),
            processes: limit(Resource::Nproc)
                .min(number("/proc/sys/kernel/pid_max"))
                .min(number("/proc/sys/kernel/threads-max")),
            inotify_instances: number("/proc/sys/fs/inotify/max_user_instances"),
            available_kib: available.unwrap_or(u64::MAX),
        }
    }

    /// Returns a message with a suggested fix for each limit that is too low for `supervisors`.
    pub fn shortages(&self, supervisors: u64) -> Vec<String> {
        let needs = [
            (
                "open files per process (ulimit -Hn)",
                self.descriptors,
                supervisors + DESCRIPTORS,
            ),
            (
                "processes (ulimit -Hu, kernel.pid_max, kernel.threads-max)",
                self.processes,
                supervisors * PROCESSES_EACH + DESCRIPTORS,
            ),
            (
                "inotify instances (fs.inotify.max_user_instances)",
                self.inotify_instances,
                supervisors + 10,
            ),
            (
                "KiB of available memory",
                self.available_kib,
                supervisors * KIB_EACH + KIB,
            ),
        ];
        let missing = needs
            .into_iter()
            .filter(|(_, actual, needed)| actual < needed);
        let messages = missing.map(|(resource_name, actual, needed)| {
            format!("{supervisors} supervisors need {needed} {resource_name}, but the host has {actual}; raise the limit or use a \
             smaller N")
        });
        messages.collect()
    }
}

/// Raises the open file limit to the hard limit, for this process and the API server that it starts.
pub fn raise_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let all = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, all).expect("the soft limit can be raised to the hard limit");
}
