//! Owns every child process: spawns, reaps, signals, and passes its output on. Never decides when a child starts or stops.
//!
//! One thread spawns and reaps, so that no exit status can be lost between the two: everything here runs on the
//! current-thread runtime, and nothing else in the program may wait for a child (`clippy.toml` bans it).

mod deaths;
mod expects;
pub(crate) mod format;
pub mod interpreter;
mod kill;
mod launch;
mod leftovers;
mod log_file;
mod log_writer;
mod machine;
mod memory;
pub(crate) mod output;
pub(crate) mod reaper;
mod room;
pub(crate) mod signals;
pub(crate) mod spawn;
mod tail;
pub mod terminal;
pub mod users;

use std::io;

pub use format::{Format, Labels, StderrTo};
pub use launch::launch;
pub use leftovers::{Aim, Look, Next, Sweep};
pub use log_file::Readers;
pub use memory::{Killed, Memory};
pub use output::{OutputMode, Shown};
pub use reaper::{Leaves, Processes, Reaped};
pub use room::fault as no_room;
pub use signals::{Signal, Signals};
pub use spawn::{Child, Copying, Exit, ProcessSpec, SpawnError, Stdin};
pub use users::Ids;

/// First lines of `main`, before the runtime, any thread and any child: no signal is blocked but CHLD, which is read from a
/// descriptor (`deaths`), and orphans come to us although we may not be PID 1.
pub fn prepare() -> io::Result<()> {
    deaths::chld().thread_set_mask()?;
    if std::process::id() != 1 {
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
    }
    Ok(())
}

/// Closes what a careless parent left open beside the three standard descriptors, so that no child inherits it.
/// For `main` only, before anything of ours is open.
pub fn close_inherited() {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else {
        return;
    };
    let open: Vec<i32> = entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > 2) {
        // The listing's own is closed already.
        let _ = nix::unistd::close(descriptor);
    }
}

#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;
