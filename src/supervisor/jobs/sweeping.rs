//! Owns the sweep that is under way: which children it spares, when the next slice of it is due, and what of it is told. Never
//! decides when what is left is told or killed; `lifecycle` does.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::{Jobs, Running};
use kubesup_common::Hook;
use kubesup_lifecycle::{Event, Scope};
use kubesup_os::process::{Aim, Look, Next, Sweep};

/// What is left is looked for, until there is nothing.
pub(super) struct Sweeping {
    sweep: Sweep,
    scope: Scope,
    /// The life cycle knows what is left.
    told: bool,
    due: Due,
    /// When something has ended, the next look is not sooner than this.
    not_before: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Due {
    /// A slice of a look was done, and the rest of it is to follow.
    Now,
    At(Instant),
}

impl Jobs {
    /// Begins to look for what is left of the program. What is known at once: a look has slices. The end of a hook that belonged to
    /// it begins that anew: nobody gets the same signal twice for it, nor is told of the same twice.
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

    /// KILLs what is left.
    pub(crate) fn kill_rest(&mut self) -> Option<Event> {
        let sweeping = self.sweeping.as_mut()?;
        sweeping.sweep.kill();
        sweeping.told = false;
        self.sweep()
    }

    /// Ready when [`sweep`](Self::sweep) has something to do.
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

    /// Does a slice of the sweep; what is known now.
    pub(crate) fn sweep(&mut self) -> Option<Event> {
        let sweeping = self.sweeping.as_mut()?;
        let goes_on = |job: Hook| match sweeping.scope {
            // Those of the run that is over have been killed, and are waited for.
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
        // Anew each time: the suitability hook starts whenever it likes.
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

    /// Looks again soon, after something has ended: at once, unless looks take long.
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
