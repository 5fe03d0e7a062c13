//! Unit tests for the individual election rules.

mod bids;
mod candidate;
mod handover;
mod leader;
mod tampering;

use std::time::Duration;

use crate::LeaseTimes;
use crate::{
    Candidate, Directive, HolderIdentity, Input, LeaderElector, Lease, Leaving, Moment, Notice,
    ObservedBy, Output, Progress, Purpose, Record, Suitability, Transfer, Write, WriteOutcome,
};

const S: Duration = Duration::from_secs(1);
const ME: &str = "db-0/db/u-0/now";

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// An elector with the default timing, and its recorded outputs.
struct Test {
    election: LeaderElector,
    now: Duration,
    candidate: Candidate,
    writes: Vec<Write>,
    reads: Vec<u64>,
    notices: Vec<Notice>,
    /// The Lease record at the time of acquisition.
    held: Record,
}

impl Test {
    /// Creates an elector without a rank delay.
    fn new() -> Test {
        Test::with_step(Duration::ZERO)
    }

    fn with_step(step: Duration) -> Test {
        let times = LeaseTimes {
            lease_duration: 15 * S,
            renew_deadline: 10 * S,
            renew_period: 5 * S,
            retry_period: 2 * S,
            demotion_timeout: 3 * S,
        };
        let me = HolderIdentity::parse(ME).expect("an identity");
        let mut test = Test {
            election: LeaderElector::new(me, times).with_step(step),
            now: 1000 * S,
            candidate: Candidate::default(),
            writes: Vec::new(),
            reads: Vec::new(),
            notices: Vec::new(),
            held: Record::default(),
        };
        test.candidate(|candidate| candidate.rendered = true);
        test
    }

    /// Creates an elector that became the leader in term 4 at 1,000 s.
    fn leading() -> Test {
        let mut test = Test::new();
        test.listed(released(3));
        let write = test.take_write();
        assert_eq!((write.purpose, write.record.term), (Purpose::Acquire, 4));
        test.ok(&write, "11");
        test.held = Record {
            version: "11".into(),
            ..write.record
        };
        test.changed(test.held.clone());
        assert!(test.election.is_leader());
        test
    }

    fn moment(&self) -> Moment {
        Moment {
            boot: self.now,
            wall: i64::try_from(self.now.as_micros()).expect("small"),
        }
    }

    fn feed(&mut self, input: Input) {
        for output in self.election.step(input, self.moment()) {
            match output {
                Output::Write(write) => self.writes.push(write),
                Output::Read(number) => self.reads.push(number),
                Output::Notify(notice) => self.notices.push(notice),
            }
        }
    }

    fn candidate(&mut self, change: impl FnOnce(&mut Candidate)) {
        change(&mut self.candidate);
        self.feed(Input::Candidate(self.candidate.clone()));
    }

    fn listed(&mut self, record: Record) {
        self.feed(Input::Observed(Lease::Present(record), ObservedBy::Listed));
    }

    fn changed(&mut self, record: Record) {
        self.feed(Input::Observed(Lease::Present(record), ObservedBy::Changed));
    }

    fn ok(&mut self, write: &Write, version: &str) {
        self.feed(Input::Written(write.id, WriteOutcome::Ok(version.into())));
    }

    /// Advances the clock, and sends a tick at each deadline.
    fn advance_to(&mut self, until: Duration) {
        while let Some(at) = self.election.next_deadline()
            && at <= until
        {
            self.now = self.now.max(at);
            self.feed(Input::Tick);
        }
        self.now = until;
        self.feed(Input::Tick);
    }

    fn advance_to_just_before(&mut self, until: Duration) {
        self.advance_to(until.saturating_sub(ms(1)));
    }

    /// Asserts that exactly one write was sent since the last call, and returns it.
    fn take_write(&mut self) -> Write {
        let writes = std::mem::take(&mut self.writes);
        assert_eq!(writes.len(), 1, "{writes:?}");
        writes.into_iter().next().expect("one")
    }

    fn demoted(&mut self, term: u64) {
        self.candidate(|candidate| candidate.demoted = term);
    }
}

fn released(term: u64) -> Record {
    Record {
        version: "10".into(),
        term,
        released: Some(term),
        ..Record::default()
    }
}

fn held(by: &str, term: u64, version: &str) -> Record {
    Record {
        version: version.into(),
        holder: by.into(),
        term,
        duration: 15 * S,
        renewed: 1,
        ..Record::default()
    }
}
