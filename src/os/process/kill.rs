//! Owns the sending of signals by their number. Never knows whom they are for.

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process_group};
use rustix_libc_wrappers::process::SignalExt as _;

/// The signal of this number, real-time ones included but for the C library's own.
pub(super) fn named(signal: i32) -> Option<rustix::process::Signal> {
    rustix::process::Signal::from_raw(signal)
}

/// Whether anybody is in this group; nobody else gets its number before that.
pub(super) fn has_members(group: i32) -> bool {
    Pid::from_raw(group).is_some_and(|group| test_kill_process_group(group) != Err(Errno::SRCH))
}

/// Signals a process; false when there is none.
pub(super) fn kill_process(pid: i32, signal: i32) -> bool {
    match (Pid::from_raw(pid), named(signal)) {
        (Some(pid), Some(signal)) => rustix::process::kill_process(pid, signal).is_ok(),
        _ => false,
    }
}

/// Signals a process group; false when it is empty.
pub(super) fn kill_group(group: i32, signal: i32) -> bool {
    match (Pid::from_raw(group), named(signal)) {
        (Some(group), Some(signal)) => rustix::process::kill_process_group(group, signal).is_ok(),
        _ => false,
    }
}
