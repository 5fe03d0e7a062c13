//! Owns one watch from its start to its stop: turns kube's events into deltas, waits out failures, lists anew when the
//! thread is lost. Never gives up.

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

/// What can be watched: any namespaced type of the API.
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

/// Nobody takes observations any more.
struct Closed;

/// How the list comes that is on its way, or came last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lists {
    /// By itself.
    Plain,
    /// As the beginning of the watch.
    Streamed,
    /// So, and that has failed: the next comes by itself, and its answer says what is wrong, if anything is.
    PlainNext,
}

/// One watch.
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
    /// A server that cannot be reached and one that refuses are waited for in their own time, so that the pauses of an
    /// outage do not go on when the server is back and, say, knows no roles yet.
    silences: Backoff,
    refusals: Backoff,
    random: fastrand::Rng,
    condition: Condition,
    /// What the list that is on its way has brought; `None` when none is.
    listing: Option<Vec<K>>,
    lists_are: Lists,
    /// The UID and the version of the object that was written last, of all that were seen.
    newest: Option<(String, u64)>,
    /// How often versions had gone back when that began to be noted.
    returns: u64,
    /// Complete lists so far.
    lists: u64,
    /// The last list had objects that do not decode, so that it was no picture of all there is.
    partial: bool,
    /// When it failed last; `None` once a watch has stood since.
    failed_at: Option<Instant>,
    /// The server has called our version too old since a watch stood last.
    expired: bool,
    last_failure: Failure,
}

/// Whether the watcher at hand can go on.
#[derive(PartialEq, Eq)]
enum Thread {
    Kept,
    /// Only a new list helps.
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

    /// Follows until `stop`, or until nobody takes observations.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        debug!("the watch starts");
        tokio::select! {
            // A stopped watch tells nothing more.
            biased;
            () = stop.cancelled() => {}
            Closed = self.forever() => return,
        }
        debug!("the watch is not wanted any more");
        if let Some(farewell) = self.condition.farewell(Instant::now()) {
            let _nobody_left_to_tell = self.observations.send(farewell).await;
        }
    }

    async fn forever(&mut self) -> Closed {
        loop {
            if let Err(closed) = self.until_lost().await {
                return closed;
            }
            debug!("the thread is lost, listing anew");
        }
    }

    /// Lists and watches until only a new list helps.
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
            // It has been said.
            self.newest = None;
        }
        // What went on after a loss is listed anew when nobody waits for it: where a restored server has written more since
        // than it lost, its versions do not show it. As long as a watch, and as random.
        let unlisted = Duration::from_secs(seconds);
        let whole = Instant::now() + self.timeouts.list;
        loop {
            // All are cancel-safe: what an event was made of stays in the stream.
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
            // kube's watcher has no end; if it had, it would have to begin anew.
            None => {
                self.pause().await;
                Ok(Thread::Lost)
            }
        }
    }

    /// A watch has stood since the last failure. Quiet ones reach the stream with nothing, so the transport tells.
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

    /// A connection was lost, and until the server says whether anything is missed nothing is seen.
    async fn in_doubt(&mut self) -> Result<Thread, Closed> {
        let line = doubt_line(&self.target);
        self.last_failure = Failure::Silence;
        self.trouble(line, &"no answer yet").await?;
        Ok(Thread::Kept)
    }

    /// A list streams no more and has no end: the server did not understand what it was asked for.
    fn endless(&self) -> Thread {
        self.streaming.refuse();
        Thread::Lost
    }

    /// Another list, which does not stream.
    fn plain(&mut self) -> Thread {
        self.lists_are = Lists::PlainNext;
        Thread::Lost
    }

    async fn failed(&mut self, error: &watcher::Error) -> Result<Thread, Closed> {
        if self.lists_are == Lists::Streamed && self.listing.is_some() {
            let has_begun = !matches!(error, watcher::Error::WatchStartFailed(_));
            // Whoever may list and not watch sees what is there, as long as it may.
            let has_no_answer = !is_answer(error) && !is_nobody_there(error);
            // A server that is just back forbids everything until it knows the roles: a list would be one request more.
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
            // In order after an outage or a compaction; only a second one in a row is trouble. The list is what the view
            // waits for, so that it comes after the first pause, whatever failed before.
            self.expired = true;
            self.refusals.reset();
            debug!(error = said(&error.to_string()), "the version is too old");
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
            // At a start the server, or the way to it, is there in a moment.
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
        // A server that was not there begins with an empty memory, and would call any version too old: to go on would cost it a watch
        // and a question before the list, of a whole fleet, when it can least afford them.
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

    /// Waits until then. Whoever finds the server first tells the others; a part of a second spreads what they then ask.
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
        // Now that everything decodes, a list shows all there is.
        let whole_again = self.partial && self.condition.all_decode();
        Ok(if whole_again {
            Thread::Lost
        } else {
            Thread::Kept
        })
    }

    /// A list is complete. One with objects that do not decode is no picture of all there is: as a `Reset` it would
    /// take away their last readable versions. What it has is applied, and the rest comes with a list that decodes.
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

    /// The object, if it decodes, and of its `managedFields` who wrote it last: they are often half of it.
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
                // The last readable version is no use: the holder may have gone since, and who writes has to write over
                // this one. Nobody holds a Lease that says nothing, so that the group writes it anew.
                warn!(
                    lease = said(&name),
                    reason = said(&invalid.reason),
                    "the Lease cannot be read; it is taken as empty"
                );
                Some(bare(invalid.metadata))
            }
            Err(invalid) => {
                self.condition.undecodable(name, invalid.reason);
                None
            }
        }
    }

    /// An object that is older than it was shows that versions went back, where no watch has asked to go on.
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

/// The object that is gone; of one that does not decode, its metadata, which is enough to know it by.
fn gone<K: Watched>(object: Guarded<K>) -> K {
    let mut gone = object.0.unwrap_or_else(|invalid| bare(invalid.metadata));
    gone.meta_mut().managed_fields = None;
    gone
}

/// An object of which only the metadata are known.
fn bare<K: Watched>(metadata: ObjectMeta) -> K {
    let mut bare = K::default();
    *bare.meta_mut() = metadata;
    bare.meta_mut().managed_fields = None;
    bare
}
