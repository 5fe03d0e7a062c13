//! Simulates the API server with its single Lease.

use super::{
    Member, Reply, Request, RequestBody, ResponseBody, SimCluster, Version, initial_record,
};
use crate::tests::Flaw;
use crate::{Lease, Record, Write, WriteOutcome};

impl Reply {
    fn number(&self) -> (bool, u64) {
        match &self.body {
            ResponseBody::Written(id, _) => (false, *id),
            ResponseBody::Read(number, _) => (true, *number),
        }
    }
}

impl SimCluster {
    pub(super) fn deliver(&mut self, request: &Request) {
        let body = match &request.body {
            RequestBody::Write(write) => ResponseBody::Written(write.id, self.write(write)),
            RequestBody::Read(number) => {
                let lease = self.latest().cloned().map_or(Lease::Absent, Lease::Present);
                ResponseBody::Read(*number, lease)
            }
        };
        self.reply(request, body);
    }

    /// Responds to a write with a spurious conflict.
    pub(super) fn respond_with_conflict(&mut self, request: &Request) {
        if let RequestBody::Write(write) = &request.body {
            self.reply(
                request,
                ResponseBody::Written(write.id, WriteOutcome::Conflict),
            );
        }
    }

    /// Restores the initial Lease without notifying watches.
    pub(super) fn restore(&mut self) {
        let number = self.next_version;
        self.next_version += 1;
        self.history.push(Version {
            number,
            at: self.time,
            record: Some(initial_record()),
        });
        for member in &mut self.members {
            (member.seen, member.watch_stalled) = (number, true);
        }
    }

    /// Writes a record on behalf of another client.
    pub(in super::super) fn forge(&mut self, record: Record) {
        self.disturbed();
        self.put(Some(record));
    }

    fn write(&mut self, write: &Write) -> WriteOutcome {
        let base_version = &write.record.version;
        let latest = self
            .latest()
            .map_or("", |record| record.version.as_str())
            .to_owned();
        let unconditional = self.bounds.flaw == Some(Flaw::WritesWithoutComparing);
        if *base_version == latest || unconditional {
            self.put(Some(write.record.clone()));
            WriteOutcome::Ok((self.next_version - 1).to_string())
        } else {
            WriteOutcome::Conflict
        }
    }

    fn reply(&mut self, request: &Request, body: ResponseBody) {
        self.responses.push(Reply {
            to: request.from,
            body,
            // The delay bound covers the whole round trip.
            sent: request.sent,
        });
        self.responses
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

    pub(in super::super) fn latest(&self) -> Option<&Record> {
        self.history
            .last()
            .and_then(|version| version.record.as_ref())
    }

    /// Discards versions that all members have observed, except the latest.
    pub(super) fn prune_history(&mut self) {
        let wanted = |member: &Member| match member.listing {
            Some((version, _)) => Some(version),
            None => (!member.watch_stalled).then_some(member.seen),
        };
        let active = self.members.iter().filter(|member| !member.gone);
        let seen = active.filter_map(wanted).min();
        let latest = self.next_version - 1;
        let oldest = seen.unwrap_or(latest).min(latest);
        self.history.retain(|version| version.number >= oldest);
    }
}
