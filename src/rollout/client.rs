//! Tracks the state object, and schedules one member's requests to the API server.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{
    ConfigMapRevision, ConfigMapRevisionId, Event, Patch, PodId, Problem, Request, Response,
    RolloutError, RolloutState, RolloutWatchUpdate, StoredCopyError,
};

/// The delay before a write is repeated for the same `resourceVersion`. It doubles up to five times.
/// The watch usually delivers a newer version much sooner.
const WRITE_BACKOFF: Duration = Duration::from_secs(1);

/// The delay before a read is repeated, if it failed or contradicted a watch.
/// A stale watch usually catches up sooner, and a broken watch causes little load.
const READ_INTERVAL: Duration = Duration::from_secs(5);

/// The status of the watch of the state object.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Watch {
    /// The watch has reported nothing yet.
    #[default]
    Starting,
    Disconnected,
    Live,
    Broken(Problem),
}

/// A change of the state, and the events to report if it succeeds.
#[derive(Debug, Clone)]
pub struct StateWrite {
    pub next: RolloutState,
    pub store: Option<ConfigMapRevision>,
    pub events: Vec<Event>,
}

impl StateWrite {
    /// Returns a write that stores no copy and has no events.
    pub fn of(next: RolloutState) -> StateWrite {
        StateWrite {
            next,
            store: None,
            events: Vec::new(),
        }
    }
}

/// When a member wants to send its next request.
#[derive(Debug, Clone, Copy)]
pub enum Urgency {
    /// The write precedes all reads.
    Urgent,
    /// Other members probably want the same change, so this member waits for its rank.
    After(Duration),
}

/// The values that are valid only for one `resourceVersion` of the state object.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Version {
    /// `None` until the first readable state arrives.
    id: Option<String>,
    reads: Reads,
    writes: u32,
    /// The earliest time for another write.
    backoff: Option<Duration>,
    /// Whether a write that frees this member's slot was sent. It can take effect at any time.
    has_released: bool,
}

/// The reads that started after the state was observed, and their results.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Reads {
    sent: Vec<Request>,
    latest: Option<ConfigMapRevisionId>,
    pods: Option<BTreeSet<PodId>>,
    expiry: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct InFlight {
    /// Whether the version is unchanged since the request was sent.
    is_current: bool,
    /// `None` for a read. For a write, the events to report if it succeeds.
    events: Option<Vec<Event>>,
}

/// One member's connection to the state object. At most one request is in flight.
#[derive(Debug, Default)]
pub struct Client {
    watch: Watch,
    /// The last readable state.
    state: RolloutState,
    version: Version,
    /// The result of reading the stable revision's stored copy.
    stored: Option<Result<ConfigMapRevision, StoredCopyError>>,
    in_flight: Option<InFlight>,
    /// The end of the delay for this member's rank.
    due: Option<Duration>,
    /// The end of the delay that the API server has requested. A new version does not end it.
    resume_at: Duration,
    /// The error of the last request.
    error: Option<RolloutError>,
}

impl Client {
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    pub fn state(&self) -> &RolloutState {
        &self.state
    }

    /// Returns whether a readable state has arrived.
    pub fn has_state(&self) -> bool {
        self.version.id.is_some()
    }

    /// Returns the `resourceVersion` of the last readable state.
    pub fn version(&self) -> Option<&str> {
        self.version.id.as_deref()
    }

    pub fn error(&self) -> Option<&RolloutError> {
        self.error.as_ref()
    }

    /// Returns the revision of the ConfigMaps, if a consistent read has followed the state.
    pub fn fresh_revision(&self) -> Option<ConfigMapRevisionId> {
        self.version.reads.latest
    }

    /// Returns the Pods of the group, if a consistent read has followed the state.
    pub fn fresh_pods(&self) -> Option<&BTreeSet<PodId>> {
        self.version.reads.pods.as_ref()
    }

    /// Returns the stored copy of the stable revision, or `None` if it has not been read.
    pub fn stored(&self) -> Option<&Result<ConfigMapRevision, StoredCopyError>> {
        self.stored.as_ref()
    }

    /// Returns whether this member must not use the slot that the state shows.
    pub fn has_released(&self) -> bool {
        self.version.has_released
    }

    /// Allows another read of the ConfigMaps, because they have changed.
    pub fn config_maps_changed(&mut self) {
        let sent = &mut self.version.reads.sent;
        sent.retain(|read| *read != Request::ConfigMaps);
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let deadlines = [self.due, self.version.backoff, self.version.reads.expiry];
        deadlines.into_iter().flatten().chain([self.resume_at])
    }

    /// Delays all of the member's requests, including those for its report, as the failed request's response asks.
    pub fn defer(&mut self, error: &RolloutError, now: Duration) {
        self.resume_at = now + error.retry_after;
    }

    pub fn observe(&mut self, update: RolloutWatchUpdate) {
        self.watch = match update {
            RolloutWatchUpdate::Disconnected => Watch::Disconnected,
            RolloutWatchUpdate::Unusable(error) => Watch::Broken(Problem::Request(error)),
            RolloutWatchUpdate::Present {
                state: Err(error), ..
            } => Watch::Broken(error.into()),
            RolloutWatchUpdate::Present {
                version,
                state: Ok(state),
            } => {
                if state.stored_revision() != self.state.stored_revision() {
                    self.stored = None;
                }
                self.state = state;
                if self.version.id.as_ref() != Some(&version) {
                    self.version = Version {
                        id: Some(version),
                        ..Version::default()
                    };
                    if let Some(request) = &mut self.in_flight {
                        request.is_current = false;
                    }
                }
                Watch::Live
            }
        };
    }

    /// Records a response, and returns the events of a successful write.
    pub fn receive(
        &mut self,
        me: PodId,
        response: Result<Response, RolloutError>,
        now: Duration,
    ) -> Vec<Event> {
        let Some(InFlight { is_current, events }) = self.in_flight.take() else {
            return Vec::new();
        };
        let version = &mut self.version;
        // A successful read does not show that writes work again.
        if response.is_err() || events.is_some() || version.writes == 0 {
            self.error = response.as_ref().err().cloned();
        }
        if events.is_some() {
            self.due = None;
            if is_current {
                version.backoff = Some(now + WRITE_BACKOFF * (1 << version.writes.min(5)));
                version.writes = version.writes.saturating_add(1);
            }
        } else if is_current {
            version.reads.expiry = Some(now + READ_INTERVAL);
        }
        match response {
            Ok(Response::Written) => return events.unwrap_or_default(),
            Ok(Response::ConfigMaps(latest)) if is_current => version.reads.latest = latest,
            // A list without this Pod may only show that the Service is being replaced.
            Ok(Response::Pods(pods)) if is_current && pods.contains(&me) => {
                version.reads.pods = Some(pods);
            }
            Ok(Response::StoredCopy(id, result)) => {
                // In a newer version, the stored copy may be missing because another revision has become stable.
                let applies = match &result {
                    Ok(copy) => self.state.stored_revision() == Some(copy.id()),
                    Err(_) => is_current && version.id == Some(id),
                };
                if applies {
                    self.stored = Some(result);
                }
            }
            _ => {}
        }
        Vec::new()
    }

    /// Forgets old reads, and returns whether a request can be sent.
    pub fn prepare(&mut self, now: Duration) -> bool {
        if self.in_flight.is_some() || self.watch != Watch::Live || now < self.resume_at {
            return false;
        }
        if self.version.reads.expiry.is_some_and(|at| at <= now) {
            self.version.reads = Reads::default();
        }
        true
    }

    /// Returns the request to send now. Call [`Client::prepare`] first.
    pub fn schedule(
        &mut self,
        me: PodId,
        reads: Vec<Request>,
        write: Option<StateWrite>,
        urgency: Urgency,
        now: Duration,
    ) -> Option<Request> {
        if write.is_none() && reads.is_empty() {
            (self.due, self.error, self.version.reads.expiry) = (None, None, None);
            self.version.reads.sent.clear();
            return None;
        }
        let sent = &self.version.reads.sent;
        let read = match (urgency, &write) {
            (Urgency::Urgent, Some(_)) => None,
            _ => reads.into_iter().find(|read| !sent.contains(read)),
        };
        let may_write = write.is_some() && self.version.backoff.is_none_or(|end| end <= now);
        if read.is_none() && !may_write {
            // A delay that has ended must not let a later write skip its own delay.
            if write.is_none() {
                self.due = None;
            }
            return None;
        }
        if let Urgency::After(delay) = urgency
            && !matches!(
                read,
                Some(Request::StoredCopy(_) | Request::Predecessors { .. })
            )
        {
            let due = self.due.map_or(now + delay, |due| due.min(now + delay));
            self.due = Some(due);
            if now < due {
                return None;
            }
        }
        let (request, events) = if let Some(read) = read {
            self.version.reads.sent.push(read.clone());
            (read, None)
        } else {
            let write = write?;
            let group = write.next.group.as_ref();
            let slot = group.and_then(|group| group.rows.get(&me)?.slot);
            self.version.has_released |= slot.is_none();
            let version = self.version.id.as_ref()?;
            let patch = Patch::storing(version, &self.state, write.next, write.store);
            (Request::Write(patch), Some(write.events))
        };
        self.in_flight = Some(InFlight {
            is_current: true,
            events,
        });
        Some(request)
    }
}
