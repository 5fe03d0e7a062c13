//! Moves the main process into and out of the foreground of the controlling terminal. Has no effect without a terminal.

use std::io;

use nix::sys::signal::{SigSet, Signal as NixSignal};
use rustix::process::{Pid, Signal, getpgrp, kill_process_group};
use rustix::termios::tcsetpgrp;
use tracing::debug;

/// Makes the child's process group the foreground group, and resumes the group in case terminal access stopped it.
pub(super) fn hand_over(pid: i32) {
    let Some(group) = Pid::from_raw(pid) else {
        return;
    };
    if let Err(error) = set_foreground(group) {
        debug!(%error, "cannot give the terminal to the program");
    }
    let _ = kill_process_group(group, Signal::CONT);
}

/// Makes kubesup's process group the foreground group again.
pub fn take_back() {
    if let Err(error) = set_foreground(getpgrp()) {
        debug!(%error, "cannot reclaim the terminal");
    }
}

/// Sets the foreground group. Blocks `SIGTTOU`, which would otherwise stop a background caller.
fn set_foreground(group: Pid) -> io::Result<()> {
    let mut stopping = SigSet::empty();
    stopping.add(NixSignal::SIGTTOU);
    stopping.thread_block()?;
    let result = tcsetpgrp(rustix::stdio::stdin(), group);
    // Children inherit the mask.
    stopping.thread_unblock()?;
    Ok(result?)
}
