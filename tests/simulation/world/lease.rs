//! Models the group's Lease, and each container's connection to it.

use kubesup_election::{Lease, ObservedBy, Record, WriteOutcome};
use kubesup_service::{Input, LeaseEvent, LeaseRequest, LeaseSnapshot};
use kubesup_state::WatchError;

use super::{Access, World};

/// A message in flight.
pub enum Message {
    Request(LeaseRequest),
    Event(LeaseEvent),
}

/// Returns the Lease of a new group.
pub fn empty() -> Record {
    Record {
        version: "1".into(),
        ..Record::default()
    }
}

impl World {
    pub(super) fn reaches_lease(&self, index: usize) -> bool {
        self.access != Access::Unreachable && !self.pods[index].is_isolated
    }

    pub(super) fn send_lease_message(&mut self, index: usize, message: Message) {
        let at = self.now + self.latency(index);
        if let Some(container) = &mut self.pods[index].container {
            container.lease_messages.push_back((at, message));
        }
    }

    fn send_lease_event(&mut self, index: usize, event: LeaseEvent) {
        self.send_lease_message(index, Message::Event(event));
    }

    fn lease_snapshot(&self, observed_by: ObservedBy) -> LeaseSnapshot {
        LeaseSnapshot {
            lease: Lease::Present(self.lease.clone()),
            fencing_token: None,
            observed_by,
        }
    }

    /// Starts the watch again, after the connection has failed or recovered.
    pub(super) fn list_lease(&mut self, index: usize) {
        if !self.setup.has_leader {
            return;
        }
        let error = (!self.reaches_lease(index)).then(|| WatchError::other("connection refused"));
        self.send_lease_event(
            index,
            LeaseEvent::Seen(self.lease_snapshot(ObservedBy::Listed)),
        );
        self.send_lease_event(index, LeaseEvent::Watch(error));
    }

    /// Handles the next request, or delivers the next event. A write can take effect although its response is lost.
    pub(super) fn deliver_lease_message(&mut self, index: usize) {
        let (_, message) = self.container(index).lease_messages.pop_front().unwrap();
        let event = match message {
            Message::Request(request) => return self.handle_lease_request(index, request),
            Message::Event(event) if self.reaches_lease(index) => event,
            Message::Event(LeaseEvent::Seen(_)) => return,
            Message::Event(LeaseEvent::Written(id, _)) => {
                LeaseEvent::Written(id, WriteOutcome::Unknown)
            }
            Message::Event(LeaseEvent::Read(id, _)) => LeaseEvent::Read(id, None),
            Message::Event(event) => event,
        };
        self.step(index, Input::Lease(event));
    }

    fn handle_lease_request(&mut self, index: usize, request: LeaseRequest) {
        let response = match request {
            LeaseRequest::Watch(_) => return self.list_lease(index),
            LeaseRequest::Read(id) => {
                LeaseEvent::Read(id, Some(self.lease_snapshot(ObservedBy::Listed)))
            }
            LeaseRequest::Write { write, .. } => {
                LeaseEvent::Written(write.id, self.write_lease(index, write.record))
            }
        };
        self.send_lease_event(index, response);
    }

    fn write_lease(&mut self, index: usize, record: Record) -> WriteOutcome {
        if !self.reaches_lease(index) {
            return WriteOutcome::Unknown;
        }
        if record.version != self.lease.version {
            return WriteOutcome::Conflict;
        }
        if record.term != self.lease.term {
            self.check_election(index);
        }
        let version = (record.version.parse::<u64>().unwrap() + 1).to_string();
        self.lease = Record { version, ..record };
        for index in 0..self.pods.len() {
            self.send_lease_event(
                index,
                LeaseEvent::Seen(self.lease_snapshot(ObservedBy::Changed)),
            );
        }
        WriteOutcome::Ok(self.lease.version.clone())
    }
}
