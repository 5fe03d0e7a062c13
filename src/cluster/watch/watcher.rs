//! Runs one watch, and converts the events of kube's watcher to deltas.
//!
//! After any error, the watch reports the error, backs off with jitter and starts a new watcher, which lists again.
//! [`crate::outage`] decides when.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use kube::core::ObjectMeta;
use kube::runtime::watcher::{Config, Event, watcher};
use kube::{Api, ResourceExt as _};
use kubesup_state::{Delta, Selector, TypedDelta, WatchError, WatchErrorKind, WatchUpdate, edit};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::session::Session;
use crate::access::Object;
use crate::backoff::Backoff;
use crate::client::Connection;
use crate::decode::Decoded;
use crate::freshness::Recorder;
use crate::outage::{Cause, Established, Retries};
use crate::sanitize::sanitize;
use crate::watch_error::Failure;
use crate::watch_spec::Target;

/// A namespaced resource type that can be watched.
pub(super) trait Watched: Object + Default + Send + Sync + 'static {}

impl<K: Object + Default + Send + Sync + 'static> Watched for K {}

/// One watch, which outlives the kube watchers that serve it.
pub(super) struct Watcher<K: Watched> {
    target: Target,
    connection: Connection,
    change: fn(Delta<K>) -> TypedDelta,
    recorder: Recorder,
    updates: mpsc::Sender<WatchUpdate>,
    /// The error that the receiver of the updates last received.
    error: Option<WatchError>,
    has_listed: bool,
}

impl<K: Watched> Watcher<K> {
    pub(super) fn new(
        target: Target,
        connection: Connection,
        change: fn(Delta<K>) -> TypedDelta,
        recorder: Recorder,
        updates: mpsc::Sender<WatchUpdate>,
    ) -> Watcher<K> {
        Watcher {
            target,
            connection,
            change,
            recorder,
            updates,
            error: None,
            has_listed: false,
        }
    }

    /// Runs the watch until `stop` is canceled or the update channel closes.
    pub(super) async fn run(mut self, stop: CancellationToken) {
        debug!("watch started");
        let updates = self.updates.clone();
        tokio::select! {
            // A stopped watch must not send further changes.
            biased;
            () = stop.cancelled() => {}
            () = updates.closed() => {}
            () = self.watch_forever() => {}
        }
        debug!("watch stopped");
        self.set_error(None).await;
    }

    async fn watch_forever(&mut self) {
        let timeouts = self.connection.timeouts().clone();
        let mut backoff = Backoff::new(timeouts.backoff.clone());
        let mut retries = Retries::new(Arc::clone(self.connection.coordinator()));
        loop {
            let started = Instant::now();
            let seconds = fastrand::u32(timeouts.watch_seconds.clone());
            let session = Session::new(Duration::from_secs(seconds.into()), self.recorder.clone());
            let mut established = None;
            let Err(failure) = self
                .watch_until_failure(&session, seconds, &mut established)
                .await;
            let was_established = established.take().is_some();
            let cause = if failure.concerns_server() && !was_established {
                let retry_after = session.retry_after();
                Cause::Server { retry_after }
            } else {
                Cause::Watch
            };
            if started.elapsed() > *timeouts.backoff.end() {
                backoff.reset();
            }
            // A group has no leader until its members observe the Lease again, so that watch waits for no other.
            let retry = if self.target.is_lease() {
                sleep(backoff.next(fastrand::f64())).left_future()
            } else {
                retries.after_failure(cause, &mut backoff).right_future()
            };
            self.report(&failure).await;
            retry.await;
        }
    }

    /// Runs one kube watcher, whose watch requests last for `seconds`. Sets `established` if the server accepts one.
    async fn watch_until_failure(
        &mut self,
        session: &Arc<Session>,
        seconds: u32,
        established: &mut Option<Established>,
    ) -> Result<Infallible, Failure> {
        let timeouts = self.connection.timeouts().clone();
        let api = Api::namespaced(session.client(&self.connection), self.target.namespace());
        let mut events = pin!(watcher(api, self.config().timeout(seconds)));
        // The previous objects stay in effect until the list is complete.
        let mut listing = None;
        loop {
            // All branches are cancel-safe.
            tokio::select! {
                biased;
                // A list does not end the error, because the server can still reject the watch.
                () = session.established() => {
                    *established = Some(self.connection.coordinator().establish());
                    self.recover().await;
                }
                // kube's watcher never ends.
                Some(event) = events.next() => self.handle_event(event?, &mut listing).await?,
                () = sleep(timeouts.list), if listing.is_some() => return Err(Failure::ListTimeout(timeouts.list)),
            }
        }
    }

    fn config(&self) -> Config {
        match self.target.selector() {
            Selector::Name(name) => Config::default().fields(&format!("metadata.name={name}")),
            Selector::Labels { selector, .. } => Config::default().labels(selector),
        }
    }

    async fn handle_event(
        &mut self,
        event: Event<Decoded<K>>,
        listing: &mut Option<Vec<K>>,
    ) -> Result<(), Failure> {
        match event {
            Event::Init => *listing = Some(Vec::new()),
            Event::InitApply(object) => {
                listing.get_or_insert_default().push(self.decoded(object)?);
            }
            Event::InitDone => {
                let objects = listing.take().unwrap_or_default();
                debug!(objects = objects.len(), "listed");
                if self.has_listed {
                    self.recorder.record_relist();
                }
                self.has_listed = true;
                self.send_delta(Delta::Reset(objects)).await;
            }
            Event::Apply(object) => {
                let object = Box::new(self.decoded(object)?);
                self.send_delta(Delta::Apply(object)).await;
            }
            Event::Delete(object) => {
                let object = Box::new(deleted(object));
                self.send_delta(Delta::Delete(object)).await;
            }
        }
        Ok(())
    }

    /// Returns the object if it was decoded. Keeps only the last writer in `managedFields`, which is often half of the
    /// object.
    fn decoded(&self, object: Decoded<K>) -> Result<K, Failure> {
        let name = object.name_any();
        match object.0 {
            Ok(mut object) => {
                edit::keep_last(object.meta_mut());
                Ok(object)
            }
            Err(invalid) if self.target.is_lease() => {
                // The last readable version is useless: the holder may have changed, and a write needs the current
                // version. An empty Lease has no holder, so the group overwrites it.
                warn!(
                    lease = sanitize(&name),
                    reason = sanitize(&invalid.reason),
                    "cannot decode the Lease, treating it as empty"
                );
                Ok(bare(invalid.metadata))
            }
            Err(invalid) => Err(Failure::Undecodable {
                name,
                reason: invalid.reason,
            }),
        }
    }

    async fn report(&mut self, failure: &Failure) {
        self.recorder.record_error();
        let error = failure.to_watch_error(&self.target);
        let cause = failure.cause(&self.target);
        if self.error.as_ref() == Some(&error) {
            debug!(error = error.message, cause, "watch failed again");
        } else if let Some(user) = failure.denied_user() {
            // The span and the cause would only repeat the message, and a field would escape the quotes in the rule.
            warn!(parent: None, %user, "{}", error.message);
        } else {
            warn!(error = error.message, cause, "watch failed");
        }
        let is_server_down = error.kind == WatchErrorKind::ServerDown;
        self.set_error(Some(error)).await;
        if is_server_down && !self.has_listed {
            self.send(WatchUpdate::ServerUnreachable).await;
        }
    }

    async fn recover(&mut self) {
        if self.error.is_some() {
            info!("watch recovered");
        }
        self.set_error(None).await;
    }

    /// Sends the error if it has changed.
    async fn set_error(&mut self, error: Option<WatchError>) {
        if self.error == error {
            return;
        }
        let update = WatchUpdate::Error {
            watch: self.target.key.clone(),
            error: error.clone(),
        };
        self.send(update).await;
        self.error = error;
    }

    async fn send_delta(&self, delta: Delta<K>) {
        self.send(self.target.key.clone().update((self.change)(delta)))
            .await;
    }

    async fn send(&self, update: WatchUpdate) {
        // `run` returns when the channel closes.
        let _receiver_dropped = self.updates.send(update).await;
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
