//! The journal, a file in which the programs and hooks of a group record their events.
//!
//! The writers record the timestamps, so a delay in the test does not affect timing assertions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::group::{Group, Member};
use crate::support::package::Folder;
use crate::support::wait_for;

/// A timeout that covers the default lease duration on a loaded machine.
pub const LONG: Duration = Duration::from_secs(60);

/// One line of the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The time since the Unix epoch.
    pub at: Duration,
    pub pod: String,
    /// The PID of the writer. A process that started later has a higher PID.
    pub pid: i32,
    /// The event, such as `starts leads 1` or `reconfigures follows`.
    pub what: String,
}

impl Entry {
    /// Returns the term if this entry records the leader role.
    pub fn leads(&self) -> Option<u64> {
        let (_, term) = self.what.split_once(" leads ")?;
        term.parse().ok()
    }
}

/// The directory that contains the journal file.
pub struct Journal(Folder);

impl Journal {
    pub fn new() -> Journal {
        Journal(Folder::new())
    }

    pub fn file(&self) -> PathBuf {
        self.0.path().join("journal")
    }

    fn read(&self) -> Vec<Entry> {
        let text = std::fs::read_to_string(self.file()).unwrap_or_default();
        let entry = |line: &str| {
            let mut words = line.splitn(4, ' ');
            let at = words.next()?.parse().ok()?;
            Some(Entry {
                at: Duration::from_nanos(at),
                pod: words.next()?.to_owned(),
                pid: words.next()?.parse().ok()?,
                what: words.next()?.to_owned(),
            })
        };
        text.lines()
            .map(|line| entry(line).unwrap_or_else(|| panic!("{line}")))
            .collect()
    }
}

/// Returns the wall clock time, as `date` reports it.
#[expect(
    clippy::disallowed_methods,
    reason = "journal timestamps use the wall clock"
)]
pub fn now() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970")
}

impl Group {
    /// Returns all entries in the order in which they were written.
    pub fn journal(&self) -> Vec<Entry> {
        self.journal.read()
    }

    /// Returns the entries of one member's program and hooks.
    pub fn told(&self, member: &Member) -> Vec<Entry> {
        let mut journal = self.journal();
        journal.retain(|entry| entry.pod == member.pod);
        journal
    }

    /// Waits until the member's latest entry is `message`.
    ///
    /// A `starts` entry may be followed by a `reconfigures` entry with the same role, because a new leader can trigger
    /// a reconfigure.
    pub fn wait(&self, member: &Member, what: &str) -> Entry {
        let again = what.replace("starts ", "reconfigures ");
        let has_told = || self.told(member).iter().any(|entry| entry.what == what);
        self.wait_entry(member, &format!("{} {what}", member.pod), |entry| {
            entry.what == what || entry.what == again && has_told()
        })
    }

    /// Waits until the member's latest entry satisfies the predicate.
    pub fn wait_entry(&self, member: &Member, what: &str, is_it: impl Fn(&Entry) -> bool) -> Entry {
        wait_for(what, LONG, || {
            let told = self.told(member);
            let last = told.last().filter(|entry| is_it(entry)).cloned();
            last.ok_or_else(|| format!("{:#?}\n{}", self.journal(), member.kubesup.log()))
        })
    }

    /// Waits until any entry of the member satisfies the predicate, and returns the first such entry.
    pub fn wait_any(&self, member: &Member, what: &str, is_it: impl Fn(&Entry) -> bool) -> Entry {
        wait_for(&format!("{} {what}", member.pod), LONG, || {
            let told = self.told(member);
            let found = told.iter().find(|entry| is_it(entry)).cloned();
            found.ok_or_else(|| format!("{told:#?}\n{}", member.kubesup.log()))
        })
    }

    /// Waits until a member is the leader in `term` or a later term.
    pub fn wait_term(&self, term: u64) -> Entry {
        wait_for(&format!("a member is the leader in term {term}"), LONG, || {
            let journal = self.journal();
            let found = journal
                .iter()
                .find(|entry| entry.leads().is_some_and(|led| led >= term));
            found.cloned().ok_or(journal)
        })
    }

    /// Asserts that each term has one leader, that terms never decrease, and that the latest term matches the Lease.
    /// Returns that term.
    pub fn assert_terms(&self) -> u64 {
        let newest = self.terms().unwrap_or_else(|found| panic!("{found}"));
        assert_eq!(
            self.holder().1,
            newest,
            "the latest term differs from the Lease: {:#?}",
            self.journal()
        );
        newest
    }

    /// Like `assert_terms`, but ignores the Lease and returns a violation as an error.
    pub fn terms(&self) -> Result<u64, String> {
        let journal = self.journal();
        let mut leaders: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
        let mut newest = 0;
        for entry in &journal {
            let Some(term) = entry.leads() else { continue };
            leaders.entry(term).or_default().insert(&entry.pod);
            if term < newest {
                return Err(format!("the term decreased: {journal:#?}"));
            }
            newest = term;
        }
        match leaders.iter().find(|(_, who)| who.len() > 1) {
            Some((term, who)) => Err(format!("{who:?} are all leaders in term {term}: {journal:#?}")),
            None => Ok(newest),
        }
    }
}
