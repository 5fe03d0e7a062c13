//! Spawns, reaps and signals child processes, and forwards their output.
//!
//! Spawning and reaping both run on the current-thread runtime, so an exit status cannot be lost between the two. Other
//! code must not wait for a child (`clippy.toml` enforces this).

mod arch;
mod arg_max;
mod confine;
mod descendants;
pub(crate) mod format;
pub mod interpreter;
mod kill;
mod launch;
mod log_file;
mod log_writer;
mod oom;
pub(crate) mod output;
pub(crate) mod reaper;
mod sigchld;
pub(crate) mod signals;
pub(crate) mod spawn;
mod tail;
pub mod terminal;
mod text_watch;
pub mod users;

use std::io;

pub use arg_max::size_error as no_room;
pub use confine::{ConfineError, hide_directory};
pub use descendants::{
    CleanupSpec, CleanupStep, NextScan, ProcessCleanup, new_worker, old_workers, signal_handler,
};
pub use format::{Format, Labels, StderrTo};
pub use launch::launch;
pub use oom::{OomKills, OomMonitor};
pub use output::{Forwarding, OutputMode};
pub use reaper::{GroupRole, Processes, Reaped};
pub use signals::{Signal, Signals};
pub use spawn::{Child, Copying, Exit, ProcessSpec, SpawnError, Stdin};
pub use text_watch::{Occurrence, Occurrences, Sought, TextWatch};
pub use users::Ids;

/// Blocks `SIGCHLD` so that a `signalfd` can receive it, unblocks all other signals, and makes kubesup a subreaper if
/// it is not PID 1.
///
/// Call this function at the start of `main`, before creating the runtime, a thread or a child.
pub fn prepare() -> io::Result<()> {
    sigchld::sigchld_set().thread_set_mask()?;
    if std::process::id() != 1 {
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    }
    Ok(())
}

/// Closes all inherited file descriptors except stdin, stdout and stderr, so that children do not inherit them.
///
/// Call this function only from `main`, before kubesup opens any file.
pub fn close_inherited() {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else {
        return;
    };
    let open: Vec<i32> = entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2) {
        // The descriptor of the directory listing is already closed.
        let _ = nix::unistd::close(descriptor);
    }
}

#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;
