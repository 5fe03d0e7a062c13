//! Runs one watch: converts kube's events to deltas, retries failures indefinitely and relists when the watch cannot
//! resume.

use std::fmt::Debug;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use kube::core::{NamespaceResourceScope, ObjectMeta};
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::condition::{Condition, Failure};
use crate::backoff::Backoff;
use crate::client::Connection;
use crate::continuity::{Continuity, TURN};
use crate::explain::{
    doubt_line, is_answer, is_expired, is_nobody_there, is_watch_forbidden, needs_new_list,
    watch_line,
};
use crate::freshness::Contact;
use crate::gate::Gate;
use crate::guarded::Guarded;
use crate::said::said;
use crate::streaming::Streaming;
use crate::timeouts::Timeouts;
use crate::watch_spec::Target;
use kubesup_state::{Change, Delta, Observation, edit};

/// A namespaced resource type that can be watched.
pub(super) trait Watched:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + Clone
    + Debug
    + Default
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> Watched for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + Default
        + DeserializeOwned
        + Send
        + Sync
        + 'static
{
}

/// The update channel is closed.
struct Closed;

/// The mode of the current or most recent list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lists {
    /// A regular list request.
    Plain,
    /// A streaming list at the start of the watch.
    Streamed,
    /// A streaming list failed. The next list is a regular request, which reports any error.
    PlainNext,
}

/// The state of one watch.
pub(super) struct Follow<K: Watched> {
    target: Target,
    api: Api<Guarded<K>>,
    selected: watcher::Config,
    change: fn(Delta<K>) -> Change,
    contact: Contact,
    gate: Gate,
    continuity: Continuity,
    streaming: Streaming,
    observations: mpsc::Sender<Observation>,
    timeouts: Timeouts,
    /// Outages and error responses have separate backoffs. A long outage must not delay retries if the restarted server
    /// briefly returns 403 while it loads RBAC rules.
    silences: Backoff,
    refusals: Backoff,
    random: fastrand::Rng,
    condition: Condition,
    /// The objects of the list in progress, if any.
    listing: Option<Vec<K>>,
    lists_are: Lists,
    /// The UID and version of the most recently written object that the watch has observed.
    newest: Option<(String, u64)>,
    /// The restore count at which `newest` was last reset.
    returns: u64,
    /// The number of completed lists.
    lists: u64,
    /// Whether the last list was incomplete because of undecodable objects.
    partial: bool,
    /// The time of the last failure, or `None` after recovery.
    failed_at: Option<Instant>,
    /// Whether the server has returned 410 since the last recovery.
    expired: bool,
    last_failure: Failure,
}

/// Whether the current kube watcher can continue.
#[derive(PartialEq, Eq)]
enum Thread {
    Kept,
    /// The watch must relist.
    Lost,
}

impl<K: Watched> Follow<K> {
    pub(super) fn new(
        target: Target,
        api: Api<Guarded<K>>,
        selected: watcher::Config,
        change: fn(Delta<K>) -> Change,
        contact: Contact,
        observations: mpsc::Sender<Observation>,
        connection: &Connection,
    ) -> Follow<K> {
        let timeouts = connection.timeouts().clone();
        Follow {
            condition: Condition::new(target.clone(), connection.outage()),
            silences: Backoff::new(timeouts.backoff.clone()),
            refusals: Backoff::new(timeouts.backoff.clone()),
            random: fastrand::Rng::new(),
            listing: None,
            lists_are: Lists::Plain,
            newest: None,
            returns: 0,
            lists: 0,
            partial: false,
            failed_at: None,
            expired: false,
            last_failure: Failure::Silence,
            target,
            api,
            selected,
            change,
            contact,
            gate: connection.gate(),
            continuity: connection.continuity(),
            streaming: connection.streaming(),
            observations,
            timeouts,
        }
    }

    /// Runs the watch until `stop` is canceled or the update channel closes.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        debug!("watch started");
        tokio::select! {
            // A stopped watch must not send further changes.
            biased;
            () = stop.cancelled() => {}
            Closed = self.forever() => return,
        }
        debug!("watch stopped");
        if let Some(farewell) = self.condition.farewell(Instant::now()) {
            let _nobody_left_to_tell = self.observations.send(farewell).await;
        }
    }

    async fn forever(&mut self) -> Closed {
        loop {
            if let Err(closed) = self.until_lost().await {
                return closed;
            }
            debug!("cannot resume watch, relisting");
        }
    }

    /// Lists and watches until a relist is required.
    async fn until_lost(&mut self) -> Result<(), Closed> {
        let seconds = &self.timeouts.watch_seconds;
        let seconds = self
            .random
            .u64(u64::from(*seconds.start())..=u64::from(*seconds.end()));
        let mut selected = self
            .selected
            .clone()
            .timeout(u32::try_from(seconds).unwrap_or(u32::MAX));
        let may_stream = self.lists_are != Lists::PlainNext && self.streaming.is_served();
        self.lists_are = if may_stream {
            Lists::Streamed
        } else {
            Lists::Plain
        };
        if may_stream {
            selected = selected.streaming_lists();
        }
        self.contact.streamed();
        let mut events = pin!(watcher(self.api.clone(), selected));
        self.listing = Some(Vec::new());
        let returns = self.continuity.returns();
        if std::mem::replace(&mut self.returns, returns) != returns {
            // The restore was already reported.
            self.newest = None;
        }
        // Relist one randomized watch duration after resuming from a lost connection. Versions do not reveal a restore
        // if the server has since made more writes than it lost.
        let unlisted = Duration::from_secs(seconds);
        let whole = Instant::now() + self.timeouts.list;
        loop {
            // All branches are cancel-safe, because the stream buffers partial events.
            let thread = tokio::select! {
                event = events.next() => self.turn(event).await?,
                () = self.steady(), if self.listing.is_none() => self.works().await?,
                () = self.contact.streams_for(self.timeouts.streamed) => self.endless(),
                () = sleep_until(whole), if self.lists_are == Lists::Streamed && self.listing.is_some() => self.plain(),
                () = self.contact.in_doubt_for(TURN) => self.in_doubt().await?,
                () = self.continuity.returned(returns) => Thread::Lost,
                () = self.contact.unlisted_for(unlisted), if self.listing.is_none() => Thread::Lost,
            };
            if thread == Thread::Lost {
                return Ok(());
            }
        }
    }

    async fn turn(
        &mut self,
        event: Option<watcher::Result<Event<Guarded<K>>>>,
    ) -> Result<Thread, Closed> {
        match event {
            Some(Ok(event)) => self.take(event).await,
            Some(Err(error)) => self.failed(&error).await,
            // kube's watcher never ends. If that changes, start a new watcher.
            None => {
                self.pause().await;
                Ok(Thread::Lost)
            }
        }
    }

    /// Waits until the watch is stable after a failure. An idle watch yields no events, so the transport provides this
    /// signal.
    async fn steady(&self) {
        match self.failed_at {
            Some(failure) => self.contact.steady(failure, self.timeouts.steady).await,
            None => std::future::pending().await,
        }
    }

    async fn works(&mut self) -> Result<Thread, Closed> {
        self.failed_at = None;
        self.expired = false;
        self.silences.reset();
        self.refusals.reset();
        self.condition.works(Instant::now());
        self.tell_news().await?;
        Ok(Thread::Kept)
    }

    /// Reports that the version probe after a lost connection is still pending.
    async fn in_doubt(&mut self) -> Result<Thread, Closed> {
        let line = doubt_line(&self.target);
        self.last_failure = Failure::Silence;
        self.trouble(line, &"no response yet").await?;
        Ok(Thread::Kept)
    }

    /// Disables streaming lists after a stalled stream, which means that the server ignored the parameter.
    fn endless(&self) -> Thread {
        self.streaming.refuse();
        Thread::Lost
    }

    /// Switches to a regular list for the next attempt.
    fn plain(&mut self) -> Thread {
        self.lists_are = Lists::PlainNext;
        Thread::Lost
    }

    async fn failed(&mut self, error: &watcher::Error) -> Result<Thread, Closed> {
        if self.lists_are == Lists::Streamed && self.listing.is_some() {
            let has_begun = !matches!(error, watcher::Error::WatchStartFailed(_));
            // A client that may list but not watch can still get the current state.
            let has_no_answer = !is_answer(error) && !is_nobody_there(error);
            // A restarted server returns 403 until it has loaded RBAC rules, so a regular list would only add load.
            let is_just_back = self.failed_at.is_some() && self.last_failure == Failure::Silence;
            if has_begun
                || has_no_answer
                || (is_watch_forbidden(error) && !is_just_back)
                || !self.streaming.is_served()
            {
                return Ok(self.plain());
            }
            if is_just_back {
                self.refusals.reset();
            }
        }
        self.last_failure = if is_answer(error) {
            Failure::Answer
        } else {
            Failure::Silence
        };
        if is_expired(error) && !self.expired {
            // A 410 is expected after an outage or a compaction, so only a repeated 410 is an error. Reset the backoff,
            // because the cluster state depends on the relist.
            self.expired = true;
            self.refusals.reset();
            debug!(error = said(&error.to_string()), "resourceVersion expired");
            self.contact.failed();
            self.failed_at = Some(Instant::now());
        } else {
            let whole = said(&error.to_string());
            self.trouble(watch_line(&self.target, error), &whole)
                .await?;
            if self.lists == 0 && is_nobody_there(error) {
                self.tell(Observation::ServerAway).await?;
            }
        }
        if is_nobody_there(error) {
            // At startup, the server or the network is likely to be available soon.
            let within = if self.lists == 0 {
                self.silences.next(0.5, None).min(self.timeouts.absent)
            } else {
                self.timeouts.absent
            };
            let random = self.random.f64();
            let again = self.gate.look_again(within, self.timeouts.answer, random);
            self.unless_found(again).await;
        } else {
            self.pause().await;
        }
        // A restarted server has an empty watch cache and rejects old versions. Relist directly, to save a watch and a
        // probe from every Pod while the server is under the most load.
        let has_restarted = is_nobody_there(error) && self.streaming.is_served();
        Ok(if has_restarted || needs_new_list(error) {
            Thread::Lost
        } else {
            Thread::Kept
        })
    }

    async fn trouble(
        &mut self,
        line: String,
        error: &(dyn std::fmt::Display + Sync),
    ) -> Result<(), Closed> {
        let now = Instant::now();
        self.failed_at = Some(now);
        self.contact.failed();
        self.condition.failed(line, self.last_failure, error, now);
        self.tell_news().await
    }

    async fn pause(&mut self) {
        let asked = self.contact.take_retry_after();
        let backoff = match self.last_failure {
            Failure::Silence => &mut self.silences,
            Failure::Answer => &mut self.refusals,
        };
        let pause = backoff.next(self.random.f64(), asked);
        debug!(?pause, "waiting before the next attempt");
        if self.last_failure == Failure::Answer {
            return sleep(pause).await;
        }
        self.unless_found(Instant::now() + pause).await;
    }

    /// Waits until `then`, or until another request reconnects. In the second case, adds jitter to spread the requests.
    async fn unless_found(&mut self, then: Instant) {
        let spread = self.timeouts.steady.mul_f64(self.random.f64());
        tokio::select! {
            () = sleep_until(then) => {}
            () = self.gate.opened() => sleep(spread).await,
        }
    }

    async fn take(&mut self, event: Event<Guarded<K>>) -> Result<Thread, Closed> {
        match event {
            Event::Init => {
                self.condition.forget_undecodable();
                self.listing = Some(Vec::new());
            }
            Event::InitApply(object) => {
                let object = self.open(object);
                self.listing.get_or_insert_default().extend(object);
            }
            Event::InitDone => {
                self.contact.streamed();
                let listed = self.listing.take().unwrap_or_default();
                self.listed(listed).await?;
            }
            Event::Apply(object) => {
                if let Some(object) = self.open(object) {
                    self.send(Delta::Apply(Box::new(object))).await?;
                }
            }
            Event::Delete(object) => {
                let gone = gone(object);
                self.condition.decodable(&gone.name_any());
                self.send(Delta::Delete(Box::new(gone))).await?;
            }
        }
        if self.listing.is_some() {
            return Ok(Thread::Kept);
        }
        self.tell_news().await?;
        // Relist to get the complete state now that all objects decode.
        let whole_again = self.partial && self.condition.all_decode();
        Ok(if whole_again {
            Thread::Lost
        } else {
            Thread::Kept
        })
    }

    /// Sends a completed list. If any object is undecodable, applies the other objects individually, because a `Reset`
    /// would drop the last readable version.
    async fn listed(&mut self, objects: Vec<K>) -> Result<(), Closed> {
        debug!(objects = objects.len(), "listed");
        if self.lists > 0 {
            self.contact.relisted();
        }
        self.lists += 1;
        self.partial = !self.condition.all_decode();
        if !self.partial {
            return self.send(Delta::Reset(objects)).await;
        }
        for object in objects {
            self.send(Delta::Apply(Box::new(object))).await?;
        }
        Ok(())
    }

    /// Returns the object if it was decoded. Keeps only the last writer in `managedFields`, which is often half of the
    /// object.
    fn open(&mut self, object: Guarded<K>) -> Option<K> {
        let name = object.name_any();
        match object.0 {
            Ok(mut object) => {
                self.condition.decodable(&name);
                self.note_version(object.meta());
                edit::keep_last(object.meta_mut());
                Some(object)
            }
            Err(invalid) if self.target.is_lease() => {
                // The last readable version is useless: the holder may have changed, and a write needs the current
                // version. An empty Lease has no holder, so the group overwrites it.
                warn!(
                    lease = said(&name),
                    reason = said(&invalid.reason),
                    "cannot decode the Lease, treating it as empty"
                );
                Some(bare(invalid.metadata))
            }
            Err(invalid) => {
                self.condition.undecodable(name, invalid.reason);
                None
            }
        }
    }

    /// Detects an etcd restore from an object whose version decreased, which covers watches that relist without a
    /// probe.
    fn note_version(&mut self, object: &ObjectMeta) {
        let version = object.resource_version.as_deref().map(str::parse::<u64>);
        let (Some(uid), Some(Ok(now))) = (&object.uid, version) else {
            return;
        };
        if let Some((known, seen)) = self.newest.as_ref().filter(|(_, seen)| now < *seen) {
            if known != uid {
                return;
            }
            self.continuity.went_back(*seen, now);
        }
        self.newest = Some((uid.clone(), now));
    }

    async fn send(&self, delta: Delta<K>) -> Result<(), Closed> {
        self.tell(self.target.key.clone().saw((self.change)(delta)))
            .await
    }

    async fn tell_news(&mut self) -> Result<(), Closed> {
        match self.condition.news() {
            Some(news) => self.tell(news).await,
            None => Ok(()),
        }
    }

    async fn tell(&self, observation: Observation) -> Result<(), Closed> {
        let told = self.observations.send(observation).await;
        told.map_err(|_unsent| Closed)
    }
}

/// Returns a deleted object, or only its metadata if the object is undecodable.
fn gone<K: Watched>(object: Guarded<K>) -> K {
    let mut gone = object.0.unwrap_or_else(|invalid| bare(invalid.metadata));
    gone.meta_mut().managed_fields = None;
    gone
}

/// Returns an object that has only metadata.
fn bare<K: Watched>(metadata: ObjectMeta) -> K {
    let mut bare = K::default();
    *bare.meta_mut() = metadata;
    bare.meta_mut().managed_fields = None;
    bare
}
