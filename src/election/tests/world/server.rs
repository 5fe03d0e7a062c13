//! Simulates the API server with its single Lease.

use super::{Asked, Member, Reply, Request, Told, Version, World, at_first};
use crate::tests::Flaw;
use crate::{Lease, Record, Write, WriteOutcome};

impl Reply {
    fn number(&self) -> (bool, u64) {
        match &self.what {
            Told::Written(id, _) => (false, *id),
            Told::Read(number, _) => (true, *number),
        }
    }
}

impl World {
    pub(super) fn deliver(&mut self, request: &Request) {
        let what = match &request.what {
            Asked::Write(write) => Told::Written(write.id, self.write(write)),
            Asked::Read(number) => {
                let lease = self.newest().cloned().map_or(Lease::Absent, Lease::Present);
                Told::Read(*number, lease)
            }
        };
        self.reply(request, what);
    }

    /// Responds to a write with a spurious conflict.
    pub(super) fn refuse(&mut self, request: &Request) {
        if let Asked::Write(write) = &request.what {
            self.reply(request, Told::Written(write.id, WriteOutcome::Conflict));
        }
    }

    /// Restores the initial Lease without notifying watches.
    pub(super) fn restore(&mut self) {
        let number = self.next_version;
        self.next_version += 1;
        self.history.push(Version {
            number,
            at: self.time,
            record: Some(at_first()),
        });
        for member in &mut self.members {
            (member.seen, member.deaf) = (number, true);
        }
    }

    /// Writes a record on behalf of another client.
    pub(in super::super) fn forge(&mut self, record: Record) {
        self.disturbed();
        self.put(Some(record));
    }

    fn write(&mut self, write: &Write) -> WriteOutcome {
        let over = &write.record.version;
        let newest = self
            .newest()
            .map_or("", |record| record.version.as_str())
            .to_owned();
        let blind = self.bounds.flaw == Some(Flaw::WritesWithoutComparing);
        if *over == newest || blind {
            self.put(Some(write.record.clone()));
            WriteOutcome::Ok((self.next_version - 1).to_string())
        } else {
            WriteOutcome::Conflict
        }
    }

    fn reply(&mut self, request: &Request, what: Told) {
        self.answers.push(Reply {
            to: request.from,
            what,
            // The delay bound covers the whole round trip.
            sent: request.sent,
        });
        self.answers
            .sort_by_key(|answer| (answer.to, answer.number()));
    }

    pub(super) fn put(&mut self, record: Option<Record>) {
        let number = self.next_version;
        self.next_version += 1;
        let record = record.map(|record| Record {
            version: number.to_string(),
            ..record
        });
        self.history.push(Version {
            number,
            at: self.time,
            record,
        });
    }

    pub(in super::super) fn newest(&self) -> Option<&Record> {
        self.history
            .last()
            .and_then(|version| version.record.as_ref())
    }

    /// Discards versions that all members have observed, except the latest.
    pub(super) fn forget(&mut self) {
        let wanted = |member: &Member| match member.listing {
            Some((version, _)) => Some(version),
            None => (!member.deaf).then_some(member.seen),
        };
        let there = self.members.iter().filter(|member| !member.gone);
        let seen = there.filter_map(wanted).min();
        let newest = self.next_version - 1;
        let oldest = seen.unwrap_or(newest).min(newest);
        self.history.retain(|version| version.number >= oldest);
    }
}
