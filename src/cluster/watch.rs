//! Starts and stops the desired watches on one connection, in one task. Keeps running during an API server outage.
//!
//! A watch sends the full state (`Reset`), changes (`Apply`, `Delete`) and errors. After a gap, the watch sends a new
//! `Reset`, so that no deletion is missed.

mod session;
#[cfg(test)]
mod tests;
mod watcher;

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::core::PartialObjectMeta;
use kubesup_rollout::WorkloadKind;
use kubesup_state::{Delta, DesiredWatches, PodIdentity, TypedDelta, WatchKey, WatchUpdate};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, info_span};
use watcher::Watcher;

use super::client::Connection;
use super::freshness::{Freshness, Recorder};
use super::watch_spec::Target;

/// Runs the watches in `desired` and sends their updates. Returns on `shutdown` or when either channel closes.
///
/// If `updates` is full, the watches apply backpressure and lose no data. All watches except those for binds use the
/// namespace of `identity`.
pub async fn run(
    connection: Connection,
    identity: PodIdentity,
    mut desired: watch::Receiver<DesiredWatches>,
    updates: mpsc::Sender<WatchUpdate>,
    freshness: watch::Sender<Freshness>,
    shutdown: CancellationToken,
) {
    let source = Watches {
        connection,
        identity,
        updates,
        freshness,
    };
    let mut running: BTreeMap<WatchKey, (u64, CancellationToken)> = BTreeMap::new();
    // Watches that are still stopping. A watch must clear its error before its successor starts.
    let mut stopping = BTreeSet::new();
    let mut watches = FuturesUnordered::new();
    loop {
        let keys = desired.borrow_and_update().clone();
        running.retain(|key, (number, stop)| {
            // A different number means that the watch was removed and added again, and its data was discarded.
            let keep = keys.get(key).is_some_and(|now| *now == *number);
            if !keep {
                stop.cancel();
                stopping.insert(key.clone());
                source.freshness.send_modify(|all| {
                    all.watches.remove(key);
                });
            }
            keep
        });
        for (key, number) in keys {
            if stopping.contains(&key) {
                continue;
            }
            running.entry(key).or_insert_with_key(|key| {
                let stop = CancellationToken::new();
                let (key, watch) = (key.clone(), source.watch(key, stop.clone()));
                watches.push(async move {
                    watch.await;
                    key
                });
                (number, stop)
            });
        }
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = source.updates.closed() => return,
            changed = desired.changed() => if changed.is_err() { return },
            Some(key) = watches.next() => drop(stopping.remove(&key)),
        }
    }
}

/// Runs one watch, such as that of the group's Lease, and sends the updates on a separate channel until that channel
/// closes.
pub(super) async fn watch_one(
    connection: Connection,
    identity: PodIdentity,
    key: WatchKey,
    updates: mpsc::Sender<WatchUpdate>,
    freshness: watch::Sender<Freshness>,
) {
    let source = Watches {
        connection,
        identity,
        updates,
        freshness,
    };
    let stop = CancellationToken::new();
    source.watch(&key, stop).await;
}

/// State that all watches share.
struct Watches {
    connection: Connection,
    identity: PodIdentity,
    updates: mpsc::Sender<WatchUpdate>,
    freshness: watch::Sender<Freshness>,
}

impl Watches {
    /// Runs the watch for `key` with the matching object type. [`WatchKey::spec`] defines the selector. Watches select
    /// by name where possible, so that a Role can restrict access with `resourceNames`.
    ///
    /// # RBAC
    ///
    /// This Pod, its Service's EndpointSlices, and each ConfigMap by name:
    ///
    /// rbac: "" pods list,watch
    /// rbac: "discovery.k8s.io" endpointslices list,watch
    /// rbac: "" configmaps list,watch
    ///
    /// If annotations request them, each Secret by name:
    ///
    /// rbac, opt-in: "" secrets list,watch
    ///
    /// This Pod's StatefulSet, if a template, `min-members` or the `pre-stop` hook needs the replica count:
    ///
    /// rbac, opt-in: "apps" statefulsets list,watch
    ///
    /// For binds, the EndpointSlices of the bound Services, each Service for its exports, and each Lease whose leader a
    /// template reads:
    ///
    /// rbac, bind: "discovery.k8s.io" endpointslices list,watch
    /// rbac, bind: "" services list,watch
    /// rbac, bind: "coordination.k8s.io" leases list,watch
    ///
    /// The group's Lease:
    ///
    /// rbac, leader: "coordination.k8s.io" leases list,watch
    ///
    /// The group's rollout state:
    ///
    /// rbac, rollout: "" configmaps list,watch
    ///
    /// For a canary rollout, the one workload that owns this Pod:
    ///
    /// rbac, rollout: "apps" deployments list,watch
    /// rbac, rollout: "apps" statefulsets list,watch
    /// rbac, rollout: "apps" daemonsets list,watch
    fn watch(&self, key: &WatchKey, stop: CancellationToken) -> BoxFuture<'static, ()> {
        let watch = key.clone();
        match key {
            WatchKey::Pod => self.run_watcher(watch, TypedDelta::Pods, stop),
            WatchKey::EndpointSlices { .. } | WatchKey::BoundSlices { .. } => {
                self.run_watcher(watch, TypedDelta::EndpointSlices, stop)
            }
            WatchKey::ConfigMap { .. } => self.run_watcher(watch, TypedDelta::ConfigMaps, stop),
            WatchKey::Secret { .. } => self.run_watcher(watch, TypedDelta::Secrets, stop),
            WatchKey::BoundService { .. } => self.run_watcher(watch, TypedDelta::Services, stop),
            WatchKey::StatefulSet { .. } => self.run_watcher(watch, TypedDelta::StatefulSets, stop),
            WatchKey::Lease { .. } | WatchKey::BoundLease { .. } => {
                self.run_watcher(watch, TypedDelta::Leases, stop)
            }
            WatchKey::RolloutState { .. } => self.run_watcher(watch, without_data, stop),
            WatchKey::Workload(reference) => match reference.kind {
                WorkloadKind::Deployment => self.run_watcher(watch, TypedDelta::Deployments, stop),
                WorkloadKind::StatefulSet => {
                    self.run_watcher(watch, TypedDelta::StatefulSets, stop)
                }
                WorkloadKind::DaemonSet => self.run_watcher(watch, TypedDelta::DaemonSets, stop),
            },
        }
    }

    fn run_watcher<K: watcher::Watched>(
        &self,
        key: WatchKey,
        change: fn(Delta<K>) -> TypedDelta,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let target = Target::new(key.clone(), &self.identity, self.connection.server());
        let span = info_span!("watch", kind = target.kind(), object = target.object());
        let watcher = Watcher::new(
            target,
            self.connection.clone(),
            change,
            Recorder::new(key, self.freshness.clone()),
            self.updates.clone(),
        );
        Box::pin(watcher.run(stop).instrument(span))
    }
}

/// Converts a change from a metadata-only watch to ConfigMaps without data.
fn without_data(delta: Delta<PartialObjectMeta<ConfigMap>>) -> TypedDelta {
    let convert = |object: PartialObjectMeta<ConfigMap>| ConfigMap {
        metadata: object.metadata,
        ..ConfigMap::default()
    };
    TypedDelta::ConfigMaps(match delta {
        Delta::Reset(all) => Delta::Reset(all.into_iter().map(convert).collect()),
        Delta::Apply(object) => Delta::Apply(Box::new(convert(*object))),
        Delta::Delete(object) => Delta::Delete(Box::new(convert(*object))),
    })
}
