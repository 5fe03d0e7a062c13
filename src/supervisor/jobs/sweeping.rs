//! Drives the process cleanup that the lifecycle requests: selects the excluded children, schedules scans and reports
//! the results.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::{Jobs, Running};
use kubesup_common::Hook;
use kubesup_lifecycle::{Event, Scope};
use kubesup_os::process::{Aim, Look, Next, Sweep};

/// A process cleanup in progress.
pub(super) struct Sweeping {
    sweep: Sweep,
    scope: Scope,
    /// Whether the remaining processes were reported to the lifecycle.
    told: bool,
    due: Due,
    /// The earliest time of the next scan if a process exits.
    not_before: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Due {
    /// A scan is incomplete and continues immediately.
    Now,
    At(Instant),
}

impl Jobs {
    /// Starts a process cleanup and runs its first slice. Restarting with the same signal, for example after a hook
    /// exits, does not repeat signals or reports.
    pub(crate) fn begin_sweep(
        &mut self,
        told: Option<i32>,
        signal: i32,
        scope: Scope,
    ) -> Option<Event> {
        let aim = Aim {
            told,
            signal,
            spares_background: scope == Scope::Program,
            ..Aim::default()
        };
        let before = self.sweeping.take();
        let before = before.and_then(|before| Some((before.sweep.again(&aim)?, before.told)));
        let (sweep, told) = before.unwrap_or_else(|| (Sweep::new(aim), false));
        self.sweeping = Some(Sweeping {
            sweep,
            scope,
            told,
            due: Due::Now,
            not_before: Instant::now(),
        });
        self.sweep()
    }

    /// Sends `SIGKILL` to the remaining processes.
    pub(crate) fn kill_rest(&mut self) -> Option<Event> {
        let sweeping = self.sweeping.as_mut()?;
        sweeping.sweep.kill();
        sweeping.told = false;
        self.sweep()
    }

    /// Resolves when the next cleanup step is due.
    pub(crate) fn sweep_due(&self) -> impl Future<Output = ()> + use<> {
        let due = self.sweeping.as_ref().map(|sweeping| sweeping.due);
        async move {
            match due {
                None => std::future::pending().await,
                Some(Due::Now) => tokio::task::yield_now().await,
                Some(Due::At(at)) => tokio::time::sleep_until(at).await,
            }
        }
    }

    /// Runs a slice of the cleanup and returns the resulting event, if any.
    pub(crate) fn sweep(&mut self) -> Option<Event> {
        let sweeping = self.sweeping.as_mut()?;
        let goes_on = |job: Hook| match sweeping.scope {
            // The hooks of the finished run were killed, and the cleanup waits for them.
            Scope::Program | Scope::Lead => {
                matches!(
                    job,
                    Hook::Suitability | Hook::Install | Hook::PostStop | Hook::Check
                )
            }
            Scope::All => false,
        };
        let pids = |which: &dyn Fn(&Running) -> bool| -> BTreeSet<i32> {
            let children = self.children.iter().filter(|child| which(child));
            children.map(|child| child.pid).collect()
        };
        // Recompute the set for each slice, because the `suitability` hook can start at any time.
        let spared = pids(&|child| goes_on(child.job));
        sweeping.sweep.follow(spared, pids(&|child| child.killed));
        match self.processes.sweep(&mut sweeping.sweep) {
            Look::More => {
                sweeping.due = Due::Now;
                None
            }
            Look::Nothing => {
                self.sweeping = None;
                Some(Event::Swept)
            }
            Look::Left(left, Next { not_before, again }) => {
                sweeping.due = Due::At(again);
                sweeping.not_before = not_before;
                let is_new = left.processes > 0 && !std::mem::replace(&mut sweeping.told, true);
                is_new.then_some(Event::Left(left))
            }
        }
    }

    /// Requests a scan after a process exit. The scan runs immediately, unless the delay after the previous scan has
    /// not elapsed.
    pub(crate) fn look_again(&mut self) -> Option<Event> {
        let sweeping = self.sweeping.as_mut()?;
        let Due::At(at) = sweeping.due else {
            return None;
        };
        if sweeping.not_before <= Instant::now() {
            return self.sweep();
        }
        sweeping.due = Due::At(at.min(sweeping.not_before));
        None
    }
}

#[cfg(test)]
mod tests;
