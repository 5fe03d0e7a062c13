//! Sends signals to processes and process groups by signal number.

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process_group};
use rustix_libc_wrappers::process::SignalExt as _;

/// Converts a signal number. Accepts real-time signals, except those that the C library reserves.
pub(super) fn signal_from_number(signal: i32) -> Option<rustix::process::Signal> {
    rustix::process::Signal::from_raw(signal)
}

/// Returns whether the process group has members. The kernel does not reuse the ID of a non-empty group.
pub(super) fn has_members(group: i32) -> bool {
    Pid::from_raw(group).is_some_and(|group| test_kill_process_group(group) != Err(Errno::SRCH))
}

/// Signals a process. Returns `false` if the signal was not sent.
pub(super) fn kill_process(pid: i32, signal: i32) -> bool {
    match (Pid::from_raw(pid), signal_from_number(signal)) {
        (Some(pid), Some(signal)) => rustix::process::kill_process(pid, signal).is_ok(),
        _ => false,
    }
}

/// Signals a process group. Returns `false` if the signal was not sent.
pub(super) fn kill_group(group: i32, signal: i32) -> bool {
    match (Pid::from_raw(group), signal_from_number(signal)) {
        (Some(group), Some(signal)) => rustix::process::kill_process_group(group, signal).is_ok(),
        _ => false,
    }
}
