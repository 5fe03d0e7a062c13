//! Drives the process cleanup that the lifecycle requests: selects the excluded children, schedules scans and reports
//! the results.

use std::collections::BTreeSet;

use kubesup_lifecycle::{CleanupScope, Event};
use kubesup_os::process::{CleanupSpec, CleanupStep, NextScan, ProcessCleanup};
use kubesup_settings::Hook;
use tokio::time::Instant;

use super::{Jobs, Running};

/// A process cleanup in progress.
pub(super) struct ActiveCleanup {
    cleanup: ProcessCleanup,
    scope: CleanupScope,
    /// Whether the remaining processes were reported to the lifecycle.
    notified: bool,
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
    pub(crate) fn begin_cleanup(
        &mut self,
        notified: Option<i32>,
        signal: i32,
        scope: CleanupScope,
    ) -> Option<Event> {
        let spec = CleanupSpec {
            notified,
            signal,
            excludes_background: scope == CleanupScope::Program,
            ..CleanupSpec::default()
        };
        let (cleanup, notified) = if let Some(previous) = self.cleanup.take()
            && let Some(resumed) = previous.cleanup.rescan(&spec)
        {
            (resumed, previous.notified)
        } else {
            (ProcessCleanup::new(spec), false)
        };
        self.cleanup = Some(ActiveCleanup {
            cleanup,
            scope,
            notified,
            due: Due::Now,
            not_before: Instant::now(),
        });
        self.cleanup()
    }

    /// Sends `SIGKILL` to the remaining processes.
    pub(crate) fn kill_remaining(&mut self) -> Option<Event> {
        let active = self.cleanup.as_mut()?;
        active.cleanup.kill();
        active.notified = false;
        self.cleanup()
    }

    /// Resolves when the next cleanup step is due.
    pub(crate) fn cleanup_due(&self) -> impl Future<Output = ()> + use<> {
        let due = self.cleanup.as_ref().map(|active| active.due);
        async move {
            match due {
                None => std::future::pending().await,
                Some(Due::Now) => tokio::task::yield_now().await,
                Some(Due::At(at)) => tokio::time::sleep_until(at).await,
            }
        }
    }

    /// Runs a slice of the cleanup and returns the resulting event, if any.
    pub(crate) fn cleanup(&mut self) -> Option<Event> {
        let active = self.cleanup.as_mut()?;
        let keeps_running = |job: Hook| match active.scope {
            // The hooks of the finished run were killed, and the cleanup waits for them.
            CleanupScope::Program | CleanupScope::Leadership => {
                matches!(
                    job,
                    Hook::Suitability | Hook::Install | Hook::PostStop | Hook::Check
                )
            }
            CleanupScope::All => false,
        };
        let pids = |which: &dyn Fn(&Running) -> bool| -> BTreeSet<i32> {
            let children = self.children.iter().filter(|child| which(child));
            children.map(|child| child.pid).collect()
        };
        // Recompute the set for each slice, because the `suitability` hook can start at any time.
        let excluded = pids(&|child| keeps_running(child.job));
        active
            .cleanup
            .update_exclusions(excluded, pids(&|child| child.killed));
        match self.processes.cleanup(&mut active.cleanup) {
            CleanupStep::InProgress => {
                active.due = Due::Now;
                None
            }
            CleanupStep::Done => {
                self.cleanup = None;
                Some(Event::CleanedUp)
            }
            CleanupStep::Remaining(remaining, NextScan { not_before, rescan }) => {
                active.due = Due::At(rescan);
                active.not_before = not_before;
                if remaining.processes == 0 || active.notified {
                    return None;
                }
                active.notified = true;
                Some(Event::Remaining(remaining))
            }
        }
    }

    /// Requests a scan after a process exit. The scan runs immediately, unless the delay after the previous scan has
    /// not elapsed.
    pub(crate) fn rescan(&mut self) -> Option<Event> {
        let active = self.cleanup.as_mut()?;
        let Due::At(at) = active.due else {
            return None;
        };
        if active.not_before <= Instant::now() {
            return self.cleanup();
        }
        active.due = Due::At(at.min(active.not_before));
        None
    }
}

#[cfg(test)]
mod tests;
