//! Owns the search for what is left of a program: what descends from us, found by parentage, whatever group, session or user
//! it has now. Never signals anything that is not a descendant of ours, and never takes longer than a slice at once.
//!
//! A look reads `/proc` and tells whom it finds. Both are done in slices, so that the thread that supervises has its other
//! work in between: how many processes there are is the program's to say. What forks while it is looked at, and what loses
//! its parent meanwhile, is found by the next look: a KILL goes on until a look finds nobody who has not got it, and that
//! nothing is left is believed when the kernel says that we have no children, or when two looks in a row found nothing.

mod scan;

use std::collections::BTreeSet;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, kill_process, pidfd_open, pidfd_send_signal};
use tokio::time::Instant;
use tracing::warn;

use super::kill::named;
use kubesup_common::Left;
use kubesup_common::signal::KILL;
pub(super) use scan::stat;
use scan::{Process, Scan, Tree};

/// Processes that are read, or signalled, before the supervising thread turns to something else.
///
/// Limit: some 2 ms of work; a probe is answered between two slices.
/// At it: the rest follows in the next turns.
const SLICE: usize = 128;

/// Looks that follow each other at once, as long as each finds somebody new to KILL.
///
/// Limit: what forks as fast as it is killed is not fought for the whole of the processor.
/// At it: further looks are as far apart as those for what was told to stop.
const PASSES: u32 = 32;

/// Looks in a row that find nothing before nothing is left, when a parent that is not in the list shows that processes have
/// moved meanwhile.
///
/// Limit: where `/proc` hides processes of other users there is always such a parent.
/// At it: nothing is left.
const CONFIRMATIONS: u32 = 4;

/// Processes that are named where what is left is told.
///
/// Limit: a line of the log.
/// At it: the number of all is told.
const NAMED: usize = 5;

/// A look that took so long is followed by a rest of so many times that: at most a fifth of the processor.
///
/// Limit: at most a fifth of the processor.
/// At it: the next look.
const REST: u32 = 4;
/// So often what is left is looked at though nothing has ended: it may have forked, and the new ones are to be told too.
///
/// Limit: what is left may have forked, and the new ones are to be told too.
/// At it: the next look.
const AGAIN: Duration = Duration::from_millis(500);

/// What a sweep is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Aim {
    /// This group has the signal already: its members are waited for.
    pub told: Option<i32>,
    /// All others get this signal, once. KILL goes to the group too.
    pub signal: i32,
    /// These children and what is below them are left alone.
    pub spared: BTreeSet<i32>,
    /// These groups have got KILL already: they are waited for, and are no news.
    pub killed: BTreeSet<i32>,
    /// So is what hooks have left in the background, in their own groups.
    pub spares_background: bool,
}

/// Looks for what is left until there is nothing, and whom it has told already.
#[derive(Debug)]
pub struct Sweep {
    aim: Aim,
    work: Work,
    signalled: BTreeSet<(i32, u64)>,
    began: Instant,
    passes: u32,
    empty: u32,
    new: usize,
    refused: usize,
    /// It was told that nobody can be seen.
    blind: bool,
}

#[derive(Debug)]
enum Work {
    Idle,
    Reading(Scan),
    Telling { left: Vec<Process>, next: usize },
}

/// What a slice of a look has come to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Look {
    /// There is more to do at once.
    More,
    /// So much is left; nobody, when all have got KILL a moment ago, or when it could not be seen who.
    Left(Left, Next),
    /// Nothing is.
    Nothing,
}

/// When to look again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Next {
    /// When something has ended: not sooner than this.
    pub not_before: Instant,
    /// Though nothing has ended.
    pub again: Instant,
}

impl Sweep {
    /// One that has not looked yet.
    pub fn new(aim: Aim) -> Sweep {
        Sweep {
            aim,
            work: Work::Idle,
            signalled: BTreeSet::new(),
            began: Instant::now(),
            passes: 0,
            empty: 0,
            new: 0,
            refused: 0,
            blind: false,
        }
    }

    /// One for the same signal that begins anew: who has had it does not get it again. `None` when the signal is another.
    pub fn again(self, aim: &Aim) -> Option<Sweep> {
        (aim.signal == self.aim.signal).then(|| Sweep {
            signalled: self.signalled,
            ..Sweep::new(aim.clone())
        })
    }

    /// From now on KILL, for all that it is about.
    pub fn kill(&mut self) {
        *self = Sweep::new(Aim {
            told: None,
            signal: KILL,
            ..std::mem::take(&mut self.aim)
        });
    }

    /// These children are spared from now on, and no others, and these groups have got KILL.
    pub fn follow(&mut self, spared: BTreeSet<i32>, killed: BTreeSet<i32>) {
        (self.aim.spared, self.aim.killed) = (spared, killed);
    }

    /// Does a slice of work. `background` are the groups of hooks that have ended.
    pub(super) fn advance(&mut self, background: &BTreeSet<i32>) -> Look {
        let mut units = SLICE;
        loop {
            match &mut self.work {
                Work::Idle => {
                    self.began = Instant::now();
                    self.passes = self.passes.saturating_add(1);
                    (self.new, self.refused) = (0, 0);
                    self.work = Work::Reading(Scan::begin());
                }
                Work::Reading(scan) => {
                    let Some(all) = scan.read(&mut units) else {
                        return Look::More;
                    };
                    let tree = Tree::of(&all);
                    if !tree.has(own()) {
                        return self.saw_nobody();
                    }
                    let left =
                        tree.below(own(), |process| self.is_spared(process, background, &tree));
                    if left.is_empty() {
                        self.work = Work::Idle;
                        self.empty += 1;
                        let enough = if tree.is_torn() { CONFIRMATIONS } else { 2 };
                        if self.empty >= enough {
                            return Look::Nothing;
                        }
                    } else {
                        self.empty = 0;
                        self.work = Work::Telling { left, next: 0 };
                    }
                }
                Work::Telling { left, next } => {
                    while let Some(process) = left.get(*next) {
                        if units == 0 {
                            return Look::More;
                        }
                        *next += 1;
                        let one = (process.pid, process.started);
                        let has_it = Some(process.group) == self.aim.told
                            || self.aim.killed.contains(&process.group)
                            || self.signalled.contains(&one);
                        if has_it {
                            continue;
                        }
                        units -= 1;
                        let sent = send(process, self.aim.signal);
                        if sent != Sent::NotYet {
                            self.signalled.insert(one);
                            self.new += 1;
                            self.refused += usize::from(sent == Sent::Refused);
                        }
                    }
                    let left = std::mem::take(left);
                    self.work = Work::Idle;
                    return Look::Left(self.told(&left), self.next());
                }
            }
            if units == 0 {
                return Look::More;
            }
        }
    }

    /// A list without us is none, and says nothing of others: something may be left, and is looked for again. The life cycle
    /// says for how long.
    fn saw_nobody(&mut self) -> Look {
        if !std::mem::replace(&mut self.blind, true) {
            warn!(
                "cannot look for what is left of the program: /proc cannot be read; looking again (kubesup may have as many files open as it may)"
            );
        }
        self.work = Work::Idle;
        self.empty = 0;
        Look::Left(Left::default(), self.next())
    }

    fn is_spared(&self, process: &Process, background: &BTreeSet<i32>, tree: &Tree<'_>) -> bool {
        self.aim.spared.contains(&process.pid)
            || self.aim.spares_background
                && Some(process.group) != self.aim.told
                && background.contains(&process.group)
                // The hook itself has ended: whoever has its number now has it anew.
                && !tree.has(process.group)
    }

    fn told(&self, left: &[Process]) -> Left {
        let name = |process: &Process| (process.pid, scan::name(process.pid).unwrap_or_default());
        let is_news = |process: &&Process| !self.aim.killed.contains(&process.group);
        let news = left.iter().filter(is_news);
        Left {
            processes: news.clone().count(),
            first: news.take(NAMED).map(name).collect(),
            refused: self.refused,
        }
    }

    fn next(&self) -> Next {
        let now = Instant::now();
        let took = now.saturating_duration_since(self.began);
        let may_fork_on = self.aim.signal == KILL && self.new > 0 && self.passes < PASSES;
        Next {
            not_before: now + took * REST,
            again: if may_fork_on {
                now
            } else {
                now + AGAIN.max(took * REST)
            },
        }
    }
}

fn own() -> i32 {
    i32::try_from(std::process::id()).unwrap_or(i32::MAX)
}

/// What became of a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// It was sent, or there is nobody any more.
    Yes,
    /// We may not.
    Refused,
    /// We lack what it takes to see whether it is still the same process.
    NotYet,
}

/// Signals exactly this process: a descriptor pins it before it is looked at once more.
fn send(process: &Process, signal: i32) -> Sent {
    let (Some(pid), Some(signal)) = (Pid::from_raw(process.pid), named(signal)) else {
        return Sent::Yes;
    };
    let pinned = match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(pinned) => Some(pinned),
        Err(Errno::SRCH) => return Sent::Yes,
        // A kernel without such descriptors, or a sandbox that refuses them, or we have no descriptor left.
        Err(_) => None,
    };
    let sent = match (scan::is_still(process), pinned) {
        (Err(_), _) => return Sent::NotYet,
        // It has ended meanwhile.
        (Ok(false), _) => return Sent::Yes,
        (Ok(true), Some(pinned)) => pidfd_send_signal(&pinned, signal),
        (Ok(true), None) => kill_process(pid, signal),
    };
    if sent == Err(Errno::PERM) {
        Sent::Refused
    } else {
        Sent::Yes
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// As when no descriptor is left: then nothing of `/proc` can be read.
    #[test]
    fn who_cannot_look_does_not_say_that_nothing_is_left() {
        let mut sweep = Sweep::new(Aim::default());
        for _ in 0..2 * CONFIRMATIONS {
            let nothing = io::Error::from(Errno::MFILE);
            sweep.work = Work::Reading(Scan::of(Err(nothing)));
            let look = sweep.advance(&BTreeSet::new());
            assert!(
                matches!(&look, Look::Left(left, _) if left.processes == 0),
                "{look:?}"
            );
        }
    }
}
