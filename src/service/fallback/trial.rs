//! Chooses the revision for a restart after a failure.
//!
//! If the program fails twice with an unverified revision, the tracker rolls back to the previously applied revision.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::snapshot::Known;
use kubesup_lifecycle::status::Health;
use kubesup_state::{Inputs, RevisionId};

/// The number of program failures with an unverified revision that causes a rollback.
///
/// Rationale: one failure may be an external SIGKILL, and two leave most of the restart budget for the previous
/// revision.
/// At the limit: the program runs with the previously applied revision until a newer revision arrives.
const TRIES: u32 = 2;

/// How long the program must run to count as up.
///
/// Rationale: an invalid path, port or directive causes an exit within this time.
const UP: Duration = Duration::from_secs(1);

/// How long the program must run before its revision becomes the last known good.
///
/// Rationale: even a large program loads its configuration within this time.
/// At the limit: a later exit does not count against the revision.
pub const PROVED: Duration = Duration::from_secs(30);

/// A revision and its inputs.
#[derive(Debug, Clone)]
pub struct Given {
    pub known: Known,
    pub inputs: Arc<Inputs>,
}

impl Given {
    pub fn id(&self) -> &RevisionId {
        &self.known.id
    }

    fn is(&self, id: &RevisionId) -> bool {
        self.known.id == *id
    }
}

/// The action that was expected of the program when it exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// Reload the revision. The reload failed or did not finish.
    Reconfigure,
    /// Run with the revision after a start or restart.
    Run,
}

/// The state of the restart budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    More,
    /// The next failure makes kubesup exit.
    LastChance,
}

/// When to retry the latest revision after a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Again {
    /// Once the program is up with the previous revision.
    WhenUp,
    /// Not until a newer revision arrives.
    Never,
}

/// An active rollback.
#[derive(Debug, Clone)]
pub struct Back {
    pub to: Given,
    pub again: Again,
    /// How often the program exited soon after starting with the rollback target.
    pub ends: u32,
}

/// The failure counts of an unverified revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    /// The revision ID.
    pub revision: RevisionId,
    /// How often the program exited with this revision.
    pub ends: u32,
    /// How often the program exited soon after starting with the rollback target, or `None` if no rollback is active.
    #[serde(default)]
    pub before: Option<u32>,
}

/// Tracks the revisions that the program ran with, and their failures.
#[derive(Debug, Default)]
pub struct Trial {
    /// The latest revision.
    newest: Option<RevisionId>,
    /// The most recently applied revision that has not failed.
    taken_over: Option<Given>,
    /// The last known good revision from a start. Defaults to the previously applied revision.
    proved: Option<Given>,
    /// The revision that the program started with.
    started: Option<Given>,
    /// When the main process started.
    since: Option<Duration>,
    is_up: bool,
    /// The reloaded revision, and the time until which an exit counts against that revision.
    told: Option<(RevisionId, Duration)>,
    /// The revision that the program failed with, and the number of failures.
    suspect: Option<(RevisionId, u32)>,
    back: Option<Back>,
    /// The earliest time to retry the latest revision after a failed reload.
    retry_at: Duration,
}

impl Trial {
    /// Restores the applied revision, the last known good revision and the failure counts of a previous container.
    pub fn remembers(&mut self, given: Given, proved: Option<Given>, suspect: Option<Suspect>) {
        if let Some(Suspect {
            revision,
            ends,
            before,
        }) = suspect
        {
            // The container's exit counts as one more failure of the revision that was running.
            let (ends, before) = match before {
                None => (ends + 1, 0),
                Some(before) => (ends, before + 1),
            };
            self.newest = Some(revision.clone());
            // If the rollback target also fails, retry the latest revision.
            if before < TRIES {
                self.suspect = Some((revision, ends));
                self.back = Some(Back {
                    to: given.clone(),
                    again: if ends >= TRIES {
                        Again::Never
                    } else {
                        Again::WhenUp
                    },
                    ends: before,
                });
            }
        }
        self.proved = Some(proved.unwrap_or_else(|| given.clone()));
        self.taken_over = Some(given);
    }

    /// Handles a rejection of the latest revision before the first start. Returns whether the program can start with
    /// the previously applied revision.
    pub fn is_refused_at_the_start(&mut self, newest: &RevisionId) -> bool {
        let before = self.taken_over.as_ref().filter(|known| !known.is(newest));
        let (Some(to), None) = (before, &self.back) else {
            return false;
        };
        self.back = Some(Back {
            to: to.clone(),
            again: Again::WhenUp,
            ends: 0,
        });
        self.newest = Some(newest.clone());
        true
    }

    /// Cancels the rollback if its target was rejected before the first start. Returns whether the rollback was
    /// canceled.
    pub fn gives_up_before_the_start(&mut self, refused: &RevisionId) -> bool {
        self.back.take_if(|back| back.to.is(refused)).is_some()
    }

    /// Returns the revision that the program failed with or has not finished reloading.
    pub fn refused(&self) -> Option<Suspect> {
        if let Some(back) = &self.back {
            let newest = self.newest.as_ref()?;
            return Some(Suspect {
                revision: newest.clone(),
                ends: match back.again {
                    Again::Never => TRIES,
                    Again::WhenUp => self.ends_with(newest),
                },
                before: Some(back.ends),
            });
        }
        let taken_over = self.taken_over.as_ref()?;
        let (told, _) = self.told.as_ref()?;
        (!taken_over.is(told)).then(|| self.given_now(told))
    }

    /// Returns whether a reload is pending and the program has not failed with that revision.
    pub fn is_only_told(&self) -> bool {
        self.back.is_none() && self.refused().is_some_and(|told| told.ends == 0)
    }

    /// Returns the revision that the program started with, if that revision is unverified and a rollback target exists.
    pub fn unproved(&self) -> Option<Suspect> {
        let started = self.started.as_ref()?.id();
        self.proved_before(started)?;
        Some(self.given_now(started))
    }

    /// Returns the last known good revision, if it differs from the given revision.
    pub fn proved_before(&self, given: &RevisionId) -> Option<&Given> {
        self.proved.as_ref().filter(|proved| !proved.is(given))
    }

    fn given_now(&self, revision: &RevisionId) -> Suspect {
        Suspect {
            revision: revision.clone(),
            ends: self.ends_with(revision),
            before: None,
        }
    }

    fn ends_with(&self, given: &RevisionId) -> u32 {
        match &self.suspect {
            Some((suspect, ends)) if suspect == given => *ends,
            _ => 0,
        }
    }

    /// Returns the most recently applied revision.
    pub fn taken_over(&self) -> Option<&Given> {
        self.taken_over.as_ref()
    }

    /// Returns the active rollback.
    pub fn back(&self) -> Option<&Back> {
        self.back.as_ref()
    }

    /// Records the latest revision. A new revision clears the rollback and the failure count.
    pub fn sees(&mut self, newest: &RevisionId) {
        if self.newest.as_ref() != Some(newest) {
            self.newest = Some(newest.clone());
            self.forgive();
        }
    }

    /// Clears the rollback and the failure count, so that the failed revision is retried.
    pub fn forgive(&mut self) {
        self.back = None;
        self.suspect = None;
        self.retry_at = Duration::ZERO;
    }

    /// Selects the applied revision for [`PROVED`], if the reload that just failed was for `failed`.
    /// Returns the selected revision.
    pub fn roll_back_reload(&mut self, failed: &RevisionId, now: Duration) -> Option<&RevisionId> {
        let (reloaded, _) = self.told.as_ref()?;
        let applied = self.taken_over.as_ref()?;
        if reloaded != failed || applied.is(failed) || self.back.is_some() {
            return None;
        }
        self.retry_at = now + PROVED;
        self.back = Some(Back {
            to: applied.clone(),
            again: Again::WhenUp,
            ends: 0,
        });
        Some(applied.id())
    }

    /// Records that a start with this revision has begun.
    pub fn starts(&mut self, given: Given, now: Duration) {
        if self.since.is_some() {
            // The previous process ran until kubesup stopped it.
            self.lives_until(now);
            self.comes_up();
        }
        self.started = Some(given);
        self.since = None;
        self.is_up = false;
        self.told = None;
    }

    /// Records that the main process started.
    pub fn is_there(&mut self, now: Duration) {
        self.since = Some(now);
    }

    /// Records that a reload of this revision has begun and times out at `until`.
    pub fn tells(&mut self, given: &RevisionId, until: Duration) {
        if self
            .started
            .as_ref()
            .is_some_and(|started| !started.is(given))
        {
            // The program ran until a newer revision arrived.
            self.comes_up();
        }
        self.told = Some((given.clone(), until + PROVED));
    }

    /// Records that the reload finished.
    pub fn has_told(&mut self, now: Duration) {
        if let Some((_, until)) = &mut self.told {
            *until = now + PROVED;
        }
    }

    /// Records that the running program has applied this revision.
    pub fn has(&mut self, given: &Given) {
        let by_start = self.started.as_ref();
        let by_start = by_start.is_none_or(|started| started.is(given.id()));
        if !by_start {
            self.comes_up();
        }
        if self.is_up {
            self.takes_over(given);
        }
    }

    /// Advances the time. Returns whether to retry the latest revision now.
    pub fn passes(&mut self, now: Duration, health: Health) -> bool {
        let Some(since) = self.since else {
            return false;
        };
        self.lives_until(now);
        let is_well = matches!(health, Health::Ok | Health::Warning);
        let is_due = self.is_up && (is_well || now >= since + PROVED);
        let tries = is_due && self.waits_for_up() && now >= self.retry_at;
        if tries {
            self.back = None;
        }
        tries
    }

    /// Returns the next timer deadline.
    pub fn next_deadline(&self) -> Option<Duration> {
        let since = self.since?;
        if !self.is_up {
            return Some(since + UP);
        }
        // Wake up at the end of the stability window so that the cache is updated.
        let proves =
            self.unproved().is_some() || self.back.as_ref().is_some_and(|back| back.ends > 0);
        let retry_at = self
            .waits_for_up()
            .then(|| self.retry_at.max(since + PROVED));
        proves.then_some(since + PROVED).or(retry_at)
    }

    /// Records an unexpected exit with this revision. Returns whether the next start rolls back to
    /// [`RollbackTracker::rollback`].
    pub fn ends(
        &mut self,
        given: &RevisionId,
        asked: Asked,
        budget: Budget,
        now: Duration,
    ) -> bool {
        if self.since.is_some() {
            self.lives_until(now);
        }
        let is_its_fault = self.is_fault_of(given, now);
        let is_young = self.since.is_none_or(|since| now < since + PROVED);
        (self.started, self.since, self.is_up) = (None, None, false);
        if self.proved.as_ref().is_some_and(|proved| proved.is(given)) {
            let back = self.back.as_mut().filter(|back| back.to.is(given));
            let ends = back.map_or(0, |back| {
                back.ends += u32::from(is_young);
                back.ends
            });
            if ends >= TRIES {
                // The rollback target fails too, for example after a password rotation. Retry the latest revision.
                self.forgive();
            }
            return false;
        }
        let before = [&self.taken_over, &self.proved].into_iter().flatten();
        let Some(to) = before.into_iter().find(|other| !other.is(given)).cloned() else {
            return false;
        };
        let ends = self.ends_with(given) + u32::from(is_its_fault);
        self.suspect = Some((given.clone(), ends));
        let has_failed = is_its_fault && (ends >= TRIES || budget == Budget::LastChance);
        let has_it = self
            .taken_over
            .as_ref()
            .is_some_and(|known| known.is(given));
        // If the revision was already applied, the reload was for another change, such as a new peer.
        if !has_failed && (asked == Asked::Run || has_it) {
            return false;
        }
        let was_given_up = self
            .back
            .as_ref()
            .is_some_and(|back| back.again == Again::Never);
        let is_newest = self.newest.as_ref() == Some(given);
        let again = if was_given_up || (has_failed && is_newest) {
            Again::Never
        } else {
            Again::WhenUp
        };
        self.taken_over = Some(to.clone());
        self.back = Some(Back { to, again, ends: 0 });
        true
    }

    fn waits_for_up(&self) -> bool {
        let back = self.back.as_ref();
        back.is_some_and(|back| back.again == Again::WhenUp)
    }

    /// Returns whether this revision may have caused the exit.
    fn is_fault_of(&self, given: &RevisionId, now: Duration) -> bool {
        let told = self.told.as_ref();
        told.is_some_and(|(told, until)| told == given && now < *until)
            || self
                .started
                .as_ref()
                .is_some_and(|started| started.is(given))
    }

    fn lives_until(&mut self, now: Duration) {
        let lived = now.saturating_sub(self.since.unwrap_or(now));
        if lived >= UP {
            self.comes_up();
        }
        if let Some(back) = &mut self.back
            && lived >= PROVED
            && self
                .started
                .as_ref()
                .is_some_and(|started| started.is(back.to.id()))
        {
            back.ends = 0;
        }
        if lived >= PROVED
            && let Some(started) = &self.started
            && !self
                .proved
                .as_ref()
                .is_some_and(|proved| proved.is(started.id()))
        {
            self.proved = Some(started.clone());
            self.suspect.take_if(|(suspect, _)| started.is(suspect));
        }
    }

    fn comes_up(&mut self) {
        if !std::mem::replace(&mut self.is_up, true)
            && let Some(started) = self.started.clone()
        {
            self.takes_over(&started);
        }
    }

    fn takes_over(&mut self, given: &Given) {
        let known = self.taken_over.as_ref();
        if known.is_none_or(|known| !known.is(given.id())) {
            let before = self.taken_over.replace(given.clone());
            // Use the previously applied revision if no last known good revision exists.
            self.proved = self.proved.take().or(before);
        }
    }
}

#[cfg(test)]
mod tests;
