//! The journal, a file in which the programs and hooks of a group record their events.
//!
//! The writers record the timestamps, so a delay in the test does not affect timing assertions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::group::{Group, Member};
use crate::support::package::TestDir;
use crate::support::wait_for;

/// A timeout that covers the default lease duration on a loaded machine.
pub const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// One line of the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The time since the Unix epoch.
    pub at: Duration,
    pub pod: String,
    /// The PID of the writer. A process that started later has a higher PID.
    pub pid: i32,
    /// The event, such as `starts leads 1` or `reconfigures follows`.
    pub message: String,
}

impl Entry {
    /// Returns the term if this entry records the leader role.
    pub fn leader_term(&self) -> Option<u64> {
        let (_, term) = self.message.split_once(" leads ")?;
        term.parse().ok()
    }
}

/// The directory that contains the journal file.
pub struct Journal(TestDir);

impl Journal {
    pub fn new() -> Journal {
        Journal(TestDir::new())
    }

    pub fn file(&self) -> PathBuf {
        self.0.path().join("journal")
    }

    fn read(&self) -> Vec<Entry> {
        let text = std::fs::read_to_string(self.file()).unwrap_or_default();
        let entry = |line: &str| {
            let mut fields = line.splitn(4, ' ');
            let at = fields.next()?.parse().ok()?;
            Some(Entry {
                at: Duration::from_nanos(at),
                pod: fields.next()?.to_owned(),
                pid: fields.next()?.parse().ok()?,
                message: fields.next()?.to_owned(),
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
    pub fn entries(&self, member: &Member) -> Vec<Entry> {
        let mut journal = self.journal();
        journal.retain(|entry| entry.pod == member.pod);
        journal
    }

    /// Waits until the member's latest entry is `message`.
    ///
    /// A `starts` entry may be followed by a `reconfigures` entry with the same role, because a new leader can trigger
    /// a reconfigure.
    pub fn wait(&self, member: &Member, message: &str) -> Entry {
        let again = message.replace("starts ", "reconfigures ");
        let has_entry = || {
            self.entries(member)
                .iter()
                .any(|entry| entry.message == message)
        };
        self.wait_entry(member, &format!("{} {message}", member.pod), |entry| {
            entry.message == message || entry.message == again && has_entry()
        })
    }

    /// Waits until the member's latest entry satisfies the predicate.
    pub fn wait_entry(
        &self,
        member: &Member,
        message: &str,
        predicate: impl Fn(&Entry) -> bool,
    ) -> Entry {
        wait_for(message, LONG_TIMEOUT, || {
            let entries = self.entries(member);
            let last = entries.last().filter(|entry| predicate(entry)).cloned();
            last.ok_or_else(|| format!("{:#?}\n{}", self.journal(), member.kubesup.log()))
        })
    }

    /// Waits until any entry of the member satisfies the predicate, and returns the first such entry.
    pub fn wait_any(
        &self,
        member: &Member,
        message: &str,
        predicate: impl Fn(&Entry) -> bool,
    ) -> Entry {
        wait_for(&format!("{} {message}", member.pod), LONG_TIMEOUT, || {
            let entries = self.entries(member);
            let found = entries.iter().find(|entry| predicate(entry)).cloned();
            found.ok_or_else(|| format!("{entries:#?}\n{}", member.kubesup.log()))
        })
    }

    /// Waits until a member is the leader in `term` or a later term.
    pub fn wait_term(&self, term: u64) -> Entry {
        wait_for(
            &format!("a member is the leader in term {term}"),
            LONG_TIMEOUT,
            || {
                let journal = self.journal();
                let found = journal.iter().find(|entry| {
                    entry
                        .leader_term()
                        .is_some_and(|entry_term| entry_term >= term)
                });
                found.cloned().ok_or(journal)
            },
        )
    }

    /// Asserts that each term has one leader, that terms never decrease, and that the latest term matches the Lease.
    /// Returns that term.
    pub fn assert_terms(&self) -> u64 {
        let latest = self.terms().unwrap_or_else(|found| panic!("{found}"));
        assert_eq!(
            self.holder().1,
            latest,
            "the latest term differs from the Lease: {:#?}",
            self.journal()
        );
        latest
    }

    /// Like `assert_terms`, but ignores the Lease and returns a violation as an error.
    pub fn terms(&self) -> Result<u64, String> {
        let journal = self.journal();
        let mut leaders: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
        let mut latest = 0;
        for entry in &journal {
            let Some(term) = entry.leader_term() else {
                continue;
            };
            leaders.entry(term).or_default().insert(&entry.pod);
            if term < latest {
                return Err(format!("the term decreased: {journal:#?}"));
            }
            latest = term;
        }
        match leaders.iter().find(|(_, pods)| pods.len() > 1) {
            Some((term, pods)) => Err(format!(
                "{pods:?} are all leaders in term {term}: {journal:#?}"
            )),
            None => Ok(latest),
        }
    }
}
