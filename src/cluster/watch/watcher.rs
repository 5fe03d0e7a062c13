//! Runs one watch: converts kube's events to deltas, retries failures indefinitely and relists when the watch cannot
//! resume.

use std::fmt::Debug;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use kube::core::{NamespaceResourceScope, ObjectMeta};
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource, ResourceExt as _};
use kubesup_state::{Change, Delta, Listing, WatchError, WatchUpdate, edit};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::health::{Failure, WatchHealth};
use crate::backoff::Backoff;
use crate::client::Connection;
use crate::connect_gate::ConnectGate;
use crate::decode::Decoded;
use crate::etcd_restore::{PROBE_WAIT, RestoreDetector};
use crate::freshness::Contact;
use crate::sanitize::sanitize;
use crate::streaming::Streaming;
use crate::timeouts::Timeouts;
use crate::watch_error::{
    classify, is_expired, is_server_down, is_watch_forbidden, needs_new_list, probe_pending_line,
    server_responded,
};
use crate::watch_spec::Target;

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

/// The functions that add an object to a list in progress, and that wrap a delta for the store.
pub(super) type Delivery<K> = (fn(&mut Listing<K>, K), fn(Delta<K>) -> Change);

/// The update channel is closed.
struct Closed;

/// The mode of the current or most recent list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListMode {
    /// A regular list request.
    Plain,
    /// A streaming list at the start of the watch.
    Streamed,
    /// A streaming list failed. The next list is a regular request, which reports any error.
    PlainNext,
}

/// The state of one watch.
pub(super) struct Watcher<K: Watched> {
    target: Target,
    api: Api<Decoded<K>>,
    selected: watcher::Config,
    change: fn(Delta<K>) -> Change,
    contact: Contact,
    gate: ConnectGate,
    restore_detector: RestoreDetector,
    streaming: Streaming,
    updates: mpsc::Sender<WatchUpdate>,
    timeouts: Timeouts,
    /// Outages and error responses have separate backoffs. A long outage must not delay retries if the restarted server
    /// briefly returns 403 while it loads RBAC rules.
    outage_backoff: Backoff,
    error_backoff: Backoff,
    random: fastrand::Rng,
    health: WatchHealth,
    /// The objects of the list in progress, if any.
    listing: Option<Listing<K>>,
    /// Adds an object to the list in progress.
    collect: fn(&mut Listing<K>, K),
    list_mode: ListMode,
    /// The UID and version of the most recently written object that the watch has observed.
    newest: Option<(String, u64)>,
    /// The restore count at which `newest` was last reset.
    restores: u64,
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
enum NextStep {
    Continue,
    /// The watch must relist.
    Relist,
}

impl<K: Watched> Watcher<K> {
    pub(super) fn new(
        target: Target,
        api: Api<Decoded<K>>,
        selected: watcher::Config,
        (collect, change): Delivery<K>,
        contact: Contact,
        updates: mpsc::Sender<WatchUpdate>,
        connection: &Connection,
    ) -> Watcher<K> {
        let timeouts = connection.timeouts().clone();
        Watcher {
            health: WatchHealth::new(target.clone(), connection.outage()),
            outage_backoff: Backoff::new(timeouts.backoff.clone()),
            error_backoff: Backoff::new(timeouts.backoff.clone()),
            random: fastrand::Rng::new(),
            listing: None,
            collect,
            list_mode: ListMode::Plain,
            newest: None,
            restores: 0,
            lists: 0,
            partial: false,
            failed_at: None,
            expired: false,
            last_failure: Failure::NoResponse,
            target,
            api,
            selected,
            change,
            contact,
            gate: connection.gate(),
            restore_detector: connection.restore_detector(),
            streaming: connection.streaming(),
            updates,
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
        if let Some(final_update) = self.health.clear_on_stop(Instant::now()) {
            let _receiver_dropped = self.updates.send(final_update).await;
        }
    }

    async fn forever(&mut self) -> Closed {
        loop {
            if let Err(closed) = self.until_relist().await {
                return closed;
            }
            debug!("cannot resume watch, relisting");
        }
    }

    /// Lists and watches until a relist is required.
    async fn until_relist(&mut self) -> Result<(), Closed> {
        let seconds = &self.timeouts.watch_seconds;
        let seconds = self
            .random
            .u64(u64::from(*seconds.start())..=u64::from(*seconds.end()));
        let mut selected = self
            .selected
            .clone()
            .timeout(u32::try_from(seconds).unwrap_or(u32::MAX));
        let may_stream = self.list_mode != ListMode::PlainNext && self.streaming.is_supported();
        self.list_mode = if may_stream {
            ListMode::Streamed
        } else {
            ListMode::Plain
        };
        if may_stream {
            selected = selected.streaming_lists();
        }
        self.contact.streaming_list_ended();
        let mut events = pin!(watcher(self.api.clone(), selected));
        self.listing = Some(Listing::default());
        let restores = self.restore_detector.restores();
        if std::mem::replace(&mut self.restores, restores) != restores {
            // The restore was already reported.
            self.newest = None;
        }
        // Relist one randomized watch duration after resuming from a lost connection. Versions do not reveal a restore
        // if the server has since made more writes than it lost.
        let unlisted = Duration::from_secs(seconds);
        let whole = Instant::now() + self.timeouts.list;
        loop {
            // All branches are cancel-safe, because the stream buffers partial events.
            let next_step = tokio::select! {
                event = events.next() => self.handle_item(event).await?,
                () = self.steady(), if self.listing.is_none() => self.recovered().await?,
                () = self.contact.streaming_list_idle_for(self.timeouts.streamed) => self.disable_streaming(),
                () = sleep_until(whole), if self.list_mode == ListMode::Streamed && self.listing.is_some() => self.plain(),
                () = self.contact.probe_pending_for(PROBE_WAIT) => self.report_pending_probe().await?,
                () = self.restore_detector.restored(restores) => NextStep::Relist,
                () = self.contact.unlisted_for(unlisted), if self.listing.is_none() => NextStep::Relist,
            };
            if next_step == NextStep::Relist {
                return Ok(());
            }
        }
    }

    async fn handle_item(
        &mut self,
        event: Option<watcher::Result<Event<Decoded<K>>>>,
    ) -> Result<NextStep, Closed> {
        match event {
            Some(Ok(event)) => self.handle_event(event).await,
            Some(Err(error)) => self.failed(&error).await,
            // kube's watcher never ends. If that changes, start a new watcher.
            None => {
                self.back_off().await;
                Ok(NextStep::Relist)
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

    async fn recovered(&mut self) -> Result<NextStep, Closed> {
        self.failed_at = None;
        self.expired = false;
        self.outage_backoff.reset();
        self.error_backoff.reset();
        self.health.recovered(Instant::now());
        self.send_health().await?;
        Ok(NextStep::Continue)
    }

    /// Reports that the version probe after a lost connection is still pending.
    async fn report_pending_probe(&mut self) -> Result<NextStep, Closed> {
        let line = WatchError::other(probe_pending_line(&self.target));
        self.last_failure = Failure::NoResponse;
        self.report_error(line, &"no response yet").await?;
        Ok(NextStep::Continue)
    }

    /// Disables streaming lists after a stalled stream, which means that the server ignored the parameter.
    fn disable_streaming(&self) -> NextStep {
        self.streaming.disable();
        NextStep::Relist
    }

    /// Switches to a regular list for the next attempt.
    fn plain(&mut self) -> NextStep {
        self.list_mode = ListMode::PlainNext;
        NextStep::Relist
    }

    async fn failed(&mut self, error: &watcher::Error) -> Result<NextStep, Closed> {
        if self.list_mode == ListMode::Streamed && self.listing.is_some() {
            let has_begun = !matches!(error, watcher::Error::WatchStartFailed(_));
            // A client that may list but not watch can still get the current state.
            let has_no_response = !server_responded(error) && !is_server_down(error);
            // A restarted server returns 403 until it has loaded RBAC rules, so a regular list would only add load.
            let just_restarted =
                self.failed_at.is_some() && self.last_failure == Failure::NoResponse;
            if has_begun
                || has_no_response
                || (is_watch_forbidden(error) && !just_restarted)
                || !self.streaming.is_supported()
            {
                return Ok(self.plain());
            }
            if just_restarted {
                self.error_backoff.reset();
            }
        }
        self.last_failure = if server_responded(error) {
            Failure::BadResponse
        } else {
            Failure::NoResponse
        };
        if is_expired(error) && !self.expired {
            // A 410 is expected after an outage or a compaction, so only a repeated 410 is an error. Reset the backoff,
            // because the cluster state depends on the relist.
            self.expired = true;
            self.error_backoff.reset();
            debug!(
                error = sanitize(&error.to_string()),
                "resourceVersion expired"
            );
            self.contact.failed();
            self.failed_at = Some(Instant::now());
        } else {
            let whole = sanitize(&error.to_string());
            self.report_error(classify(&self.target, error), &whole)
                .await?;
            if self.lists == 0 && is_server_down(error) {
                self.send_update(WatchUpdate::ServerUnreachable).await?;
            }
        }
        if is_server_down(error) {
            // At startup, the server or the network is likely to be available soon.
            let within = if self.lists == 0 {
                self.outage_backoff
                    .next(0.5, None)
                    .min(self.timeouts.reconnect_period)
            } else {
                self.timeouts.reconnect_period
            };
            let random = self.random.f64();
            let again = self
                .gate
                .schedule_reconnect(within, self.timeouts.response, random);
            self.wait_or_reconnect(again).await;
        } else {
            self.back_off().await;
        }
        // A restarted server has an empty watch cache and rejects old versions. Relist directly, to save a watch and a
        // probe from every Pod while the server is under the most load.
        let has_restarted = is_server_down(error) && self.streaming.is_supported();
        Ok(if has_restarted || needs_new_list(error) {
            NextStep::Relist
        } else {
            NextStep::Continue
        })
    }

    async fn report_error(
        &mut self,
        line: WatchError,
        error: &(dyn std::fmt::Display + Sync),
    ) -> Result<(), Closed> {
        let now = Instant::now();
        self.failed_at = Some(now);
        self.contact.failed();
        self.health.failed(line, self.last_failure, error, now);
        self.send_health().await
    }

    async fn back_off(&mut self) {
        let retry_after = self.contact.take_retry_after();
        let backoff = match self.last_failure {
            Failure::NoResponse => &mut self.outage_backoff,
            Failure::BadResponse => &mut self.error_backoff,
        };
        let delay = backoff.next(self.random.f64(), retry_after);
        debug!(?delay, "waiting before the next attempt");
        if self.last_failure == Failure::BadResponse {
            return sleep(delay).await;
        }
        self.wait_or_reconnect(Instant::now() + delay).await;
    }

    /// Waits until `then`, or until another request reconnects. In the second case, adds jitter to spread the requests.
    async fn wait_or_reconnect(&mut self, then: Instant) {
        let spread = self.timeouts.steady.mul_f64(self.random.f64());
        tokio::select! {
            () = sleep_until(then) => {}
            () = self.gate.opened() => sleep(spread).await,
        }
    }

    async fn handle_event(&mut self, event: Event<Decoded<K>>) -> Result<NextStep, Closed> {
        match event {
            Event::Init => {
                self.health.clear_undecodable();
                self.listing = Some(Listing::default());
            }
            Event::InitApply(object) => {
                if let Some(object) = self.decoded(object) {
                    (self.collect)(self.listing.get_or_insert_default(), object);
                }
            }
            Event::InitDone => {
                self.contact.streaming_list_ended();
                let listed = self.listing.take().unwrap_or_default();
                self.listed(listed.objects).await?;
            }
            Event::Apply(object) => {
                if let Some(object) = self.decoded(object) {
                    self.send(Delta::Apply(Box::new(object))).await?;
                }
            }
            Event::Delete(object) => {
                let deleted = deleted(object);
                self.health.decodable(&deleted.name_any());
                self.send(Delta::Delete(Box::new(deleted))).await?;
            }
        }
        if self.listing.is_some() {
            return Ok(NextStep::Continue);
        }
        self.send_health().await?;
        // Relist to get the complete state now that all objects decode.
        let complete_again = self.partial && self.health.all_decode();
        Ok(if complete_again {
            NextStep::Relist
        } else {
            NextStep::Continue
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
        self.partial = !self.health.all_decode();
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
    fn decoded(&mut self, object: Decoded<K>) -> Option<K> {
        let name = object.name_any();
        match object.0 {
            Ok(mut object) => {
                self.health.decodable(&name);
                self.check_version(object.meta());
                edit::keep_last(object.meta_mut());
                Some(object)
            }
            Err(invalid) if self.target.is_lease() => {
                // The last readable version is useless: the holder may have changed, and a write needs the current
                // version. An empty Lease has no holder, so the group overwrites it.
                warn!(
                    lease = sanitize(&name),
                    reason = sanitize(&invalid.reason),
                    "cannot decode the Lease, treating it as empty"
                );
                Some(bare(invalid.metadata))
            }
            Err(invalid) => {
                self.health.undecodable(name, invalid.reason);
                None
            }
        }
    }

    /// Detects an etcd restore from an object whose version decreased, which covers watches that relist without a
    /// probe.
    fn check_version(&mut self, object: &ObjectMeta) {
        let version = object.resource_version.as_deref().map(str::parse::<u64>);
        let (Some(uid), Some(Ok(now))) = (&object.uid, version) else {
            return;
        };
        if let Some((known, seen)) = self.newest.as_ref().filter(|(_, seen)| now < *seen) {
            if known != uid {
                return;
            }
            self.restore_detector.version_decreased(*seen, now);
        }
        self.newest = Some((uid.clone(), now));
    }

    async fn send(&self, delta: Delta<K>) -> Result<(), Closed> {
        self.send_update(self.target.key.clone().update((self.change)(delta)))
            .await
    }

    async fn send_health(&mut self) -> Result<(), Closed> {
        match self.health.take_update() {
            Some(health_update) => self.send_update(health_update).await,
            None => Ok(()),
        }
    }

    async fn send_update(&self, update: WatchUpdate) -> Result<(), Closed> {
        let sent = self.updates.send(update).await;
        sent.map_err(|_unsent| Closed)
    }
}

/// Returns a deleted object, or only its metadata if the object is undecodable.
fn deleted<K: Watched>(object: Decoded<K>) -> K {
    let mut deleted = object.0.unwrap_or_else(|invalid| bare(invalid.metadata));
    deleted.meta_mut().managed_fields = None;
    deleted
}

/// Returns an object that has only metadata.
fn bare<K: Watched>(metadata: ObjectMeta) -> K {
    let mut bare = K::default();
    *bare.meta_mut() = metadata;
    bare.meta_mut().managed_fields = None;
    bare
}
