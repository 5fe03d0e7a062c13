//! Owns the choice of the inputs that a start after a failure takes: what a program ends with is tried twice, and then given up for
//! what it had taken over before. Pure: what happened and the time go in. Never renders, and never starts anything.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::snapshot::Known;
use kubesup_lifecycle::status::Health;
use kubesup_state::{Inputs, RevisionId};

/// Ends of the program that count against inputs with which it has not proved itself.
///
/// Limit: one may be somebody's KILL; and two leave most of a restart budget to what ran before.
/// At it: the program goes on with what it had taken over before, until there is something newer.
const TRIES: u32 = 2;

/// A program is up when it has run for so long.
///
/// Limit: a wrong path, port or directive shows within it.
/// At it: it has taken over what it was started with, and is told of what is newer.
const UP: Duration = Duration::from_secs(1);

/// What a program was given has proved itself after this time.
///
/// Limit: a large program has read all of its files by then.
/// At it: an end of the program is not taken for the fault of its configuration any more.
pub const PROVED: Duration = Duration::from_secs(30);

/// Inputs that were given to a program.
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

/// What the program had to do about what it was given last, when it ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// To take it over as it runs: it has refused that, or had no time for it.
    Reconfigure,
    /// To run with it, since its start or after a restart.
    Run,
}

/// What the restart budget has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Budget {
    More,
    /// The next failure ends kubesup.
    LastChance,
}

/// When the newest is tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Again {
    /// Once the program is up with what it had before.
    WhenUp,
    /// Not before there is something newer.
    Never,
}

/// What is in force in place of the newest.
#[derive(Debug, Clone)]
pub struct Back {
    pub to: Given,
    pub again: Again,
    /// How often the program has ended with it soon after its start.
    pub ends: u32,
}

/// What a program has ended with, or has not lived with yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    /// Its name.
    pub revision: RevisionId,
    /// How often it has ended with it.
    pub ends: u32,
    /// `None`: it has it. Else it has what it had before, and has ended so often soon after its start with that.
    #[serde(default)]
    pub before: Option<u32>,
}

/// What the program was given, and how it did with it.
#[derive(Debug, Default)]
pub struct Trial {
    /// The newest that there is.
    newest: Option<RevisionId>,
    /// The newest that the program has taken over, and that nothing speaks against.
    taken_over: Option<Given>,
    /// The newest that a program was started with and has proved itself with; until there is one, what was taken over before.
    proved: Option<Given>,
    /// What the program that runs, or comes up, was started with.
    started: Option<Given>,
    /// When its main process was started.
    since: Option<Duration>,
    is_up: bool,
    /// What it was told of as it runs, and until when an end is the fault of that.
    told: Option<(RevisionId, Duration)>,
    /// What the program has ended with, and how often.
    suspect: Option<(RevisionId, u32)>,
    back: Option<Back>,
    /// The earliest time to retry the latest revision after a failed reload.
    retry_at: Duration,
}

impl Trial {
    /// An earlier program had taken this over, and had proved itself with `proved` if that is something else. `suspect` is what was on
    /// trial when everything ended.
    pub fn remembers(&mut self, given: Given, proved: Option<Given>, suspect: Option<Suspect>) {
        if let Some(Suspect {
            revision,
            ends,
            before,
        }) = suspect
        {
            // What the program had is what it has ended with, once more.
            let (ends, before) = match before {
                None => (ends + 1, 0),
                Some(before) => (ends, before + 1),
            };
            self.newest = Some(revision.clone());
            // When what ran before does not run any more either the newest has its turn, as in `ends`.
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

    /// The newest was refused before anything was started. Whether the program can begin with what it had taken over before: it is told
    /// of the newest when it is up.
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

    /// This was refused before anything was started, and is what the program had before. Whether the newest has its turn again.
    pub fn gives_up_before_the_start(&mut self, refused: &RevisionId) -> bool {
        self.back.take_if(|back| back.to.is(refused)).is_some()
    }

    /// What the program has ended with, or has not taken over as it runs.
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

    /// Whether that is something that the program is being told of, and has not ended with.
    pub fn is_only_told(&self) -> bool {
        self.back.is_none() && self.refused().is_some_and(|told| told.ends == 0)
    }

    /// What the program was started with and has not proved itself with, when there is something else to go back to.
    pub fn unproved(&self) -> Option<Suspect> {
        let started = self.started.as_ref()?.id();
        self.proved_before(started)?;
        Some(self.given_now(started))
    }

    /// What a program has proved itself with, when that is something else than this.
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

    /// The newest that the program has taken over.
    pub fn taken_over(&self) -> Option<&Given> {
        self.taken_over.as_ref()
    }

    /// What is in force in place of the newest, if that is so.
    pub fn back(&self) -> Option<&Back> {
        self.back.as_ref()
    }

    /// This is the newest that there is. With another one everything begins anew.
    pub fn sees(&mut self, newest: &RevisionId) {
        if self.newest.as_ref() != Some(newest) {
            self.newest = Some(newest.clone());
            self.forgive();
        }
    }

    /// What has failed is to be tried again.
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

    /// A start begins, with this.
    pub fn starts(&mut self, given: Given, now: Duration) {
        if self.since.is_some() {
            // The one before has lived until it was told to stop.
            self.lives_until(now);
            self.comes_up();
        }
        self.started = Some(given);
        self.since = None;
        self.is_up = false;
        self.told = None;
    }

    /// The main process was started.
    pub fn is_there(&mut self, now: Duration) {
        self.since = Some(now);
    }

    /// The program is told of this as it runs, until then at the latest.
    pub fn tells(&mut self, given: &RevisionId, until: Duration) {
        if self
            .started
            .as_ref()
            .is_some_and(|started| !started.is(given))
        {
            // It has lived until something newer came.
            self.comes_up();
        }
        self.told = Some((given.clone(), until + PROVED));
    }

    /// It has been told.
    pub fn has_told(&mut self, now: Duration) {
        if let Some((_, until)) = &mut self.told {
            *until = now + PROVED;
        }
    }

    /// The program that runs has all of this.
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

    /// Time has passed, and this is the program's health. Whether the newest is to be tried again now.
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

    /// When time alone changes something.
    pub fn next_deadline(&self) -> Option<Duration> {
        let since = self.since?;
        if !self.is_up {
            return Some(since + UP);
        }
        // The next start of the container is to know of it.
        let proves =
            self.unproved().is_some() || self.back.as_ref().is_some_and(|back| back.ends > 0);
        let retry_at = self
            .waits_for_up()
            .then(|| self.retry_at.max(since + PROVED));
        proves.then_some(since + PROVED).or(retry_at)
    }

    /// The program has ended, though nobody asked for it, and had been given this last. Whether the start that follows is to have
    /// something else: [`Trial::back`].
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
                // What ran before does not run any more either: a password that was rotated, say. The newest has its turn again.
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
        // Who has taken it over was to take over something else of the view, such as a peer.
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

    /// Whether the program may have ended because of this.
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
            // Nothing better is known.
            self.proved = self.proved.take().or(before);
        }
    }
}

#[cfg(test)]
mod tests;
