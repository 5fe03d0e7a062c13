//! Wraps the election state machine and tracks related state: the leader's acquire version, why leadership last ended,
//! and Lease errors.

use kubesup_election::{
    Candidate, Directive, ElectionConfig, Input, LeaderElector, LeadershipEndReason, Lease, Notice,
    ObservedBy, Purpose, WriteOutcome, acquire_version,
};
use kubesup_state::{WatchError, WatchErrorKind};

use crate::{Clocks, LeaseRequest, LogRecord, Output};

/// An event that concerns the Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseEvent {
    /// The watch reported the Lease.
    Seen(LeaseSnapshot),
    /// The watch failed with this error, or recovered (`None`).
    Watch(Option<WatchError>),
    /// The write with this ID completed or timed out.
    Written(u64, WriteOutcome),
    /// Writes fail with an error that requires operator action, or succeed again (`None`).
    Rejected(Option<String>),
    /// The read with this ID completed. `None` means a timeout or an invalid response.
    Read(u64, Option<LeaseSnapshot>),
}

/// The Lease at one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseSnapshot {
    /// The contents of the Lease.
    pub lease: Lease,
    /// The term and acquire version that the holder recorded.
    pub fencing_token: Option<(u64, String)>,
    /// How the Lease was observed.
    pub observed_by: ObservedBy,
}

#[derive(Debug)]
pub(super) struct Elector {
    pub(super) config: ElectionConfig,
    /// This Pod's namespace, for messages.
    namespace: String,
    pub(super) election: LeaderElector,
    reported: Candidate,
    pub(super) acquire_versions: acquire_version::AcquireVersionTracker,
    /// The last term in which this member's leadership ended, and the reason.
    pub(super) ended: Option<(u64, LeadershipEndReason)>,
    watch: Option<WatchError>,
    write_error: Option<String>,
    /// The error if the term has reached its maximum.
    exhausted: Option<String>,
}

impl Elector {
    pub(super) fn new(config: ElectionConfig, namespace: String) -> Elector {
        Elector {
            election: LeaderElector::new(config.me.clone(), config.times),
            config,
            namespace,
            reported: Candidate::default(),
            acquire_versions: acquire_version::AcquireVersionTracker::default(),
            ended: None,
            watch: None,
            write_error: None,
            exhausted: None,
        }
    }

    /// Combines the errors of the watch, the writes and the term. The result has the kind of the watch's error.
    pub(super) fn errors(&self) -> Option<WatchError> {
        let watch = self.watch.as_ref();
        let messages = [
            watch.map(|error| error.message.as_str()),
            self.write_error.as_deref(),
            self.exhausted.as_deref(),
        ];
        let messages: Vec<&str> = messages.into_iter().flatten().collect();
        (!messages.is_empty()).then(|| WatchError {
            kind: watch.map_or(WatchErrorKind::Other, |error| error.kind),
            message: messages.join("; "),
        })
    }

    pub(super) fn handle_event(
        &mut self,
        event: LeaseEvent,
        clocks: Clocks,
        outputs: &mut Vec<Output>,
    ) {
        let input = match event {
            LeaseEvent::Seen(snapshot) => {
                let observed_by = snapshot.observed_by;
                Input::Observed(self.observe(snapshot), observed_by)
            }
            LeaseEvent::Watch(error) => {
                self.watch = error;
                Input::WatchFailing(self.watch.is_some())
            }
            LeaseEvent::Written(id, outcome) => Input::Written(id, outcome),
            LeaseEvent::Rejected(reason) => {
                self.write_error = reason;
                return;
            }
            LeaseEvent::Read(number, snapshot) => {
                let lease = snapshot.map(|snapshot| self.observe(snapshot));
                Input::Read(number, lease)
            }
        };
        self.step(input, clocks, outputs);
    }

    fn observe(&mut self, snapshot: LeaseSnapshot) -> Lease {
        if let Lease::Present(record) = &snapshot.lease {
            self.acquire_versions
                .observe(record, snapshot.fencing_token, snapshot.observed_by);
        }
        snapshot.lease
    }

    /// Reports the candidate's status to the election, or only the time if the status is unchanged.
    pub(super) fn update(
        &mut self,
        candidate: Candidate,
        clocks: Clocks,
        outputs: &mut Vec<Output>,
    ) {
        let input = if self.reported == candidate {
            Input::Tick
        } else {
            self.reported.clone_from(&candidate);
            Input::Candidate(candidate)
        };
        self.step(input, clocks, outputs);
    }

    fn step(&mut self, input: Input, clocks: Clocks, outputs: &mut Vec<Output>) {
        use kubesup_election::Output as Asked;
        for output in self.election.step(input, clocks.leadership) {
            match output {
                Asked::Notify(notice) => {
                    if let Notice::Demoting { term, reason } = notice {
                        self.ended = Some((term, reason));
                    }
                    outputs.push(Output::Log(LogRecord::info(notice.to_string())));
                }
                Asked::Read(number) => outputs.push(Output::Lease(LeaseRequest::Read(number))),
                Asked::Write(write) => {
                    let fencing_token = match (write.purpose, self.election.directive()) {
                        (
                            Purpose::Renew,
                            Directive::Lead {
                                term,
                                acquire_version: fencing_token,
                                ..
                            },
                        ) => Some((term, fencing_token)),
                        _ => None,
                    };
                    outputs.push(Output::Lease(LeaseRequest::Write {
                        write,
                        fencing_token,
                    }));
                }
            }
        }
        self.check_term_limit(outputs);
    }

    /// Logs when the term reaches its maximum, which prevents any member from acquiring the Lease.
    fn check_term_limit(&mut self, outputs: &mut Vec<Output>) {
        let (namespace, lease) = (&self.namespace, &self.config.lease);
        let last = self.election.last_term().map(|term| {
            format!(
                "cannot acquire Lease {namespace}/{lease}: term {term} is the maximum; delete the Lease and \
                 recreate it from manifests/components/leader/lease.yaml"
            )
        });
        if self.exhausted != last {
            outputs.push(Output::Log(match &last {
                Some(error) => LogRecord::warn("leader election is blocked").with("error", error),
                None => LogRecord::info("election term was reset".to_owned()),
            }));
            self.exhausted = last;
        }
    }
}
