//! Owns all watches: starts and stops them as the world wants them, on one connection and inside one task. Never keeps
//! what they see, and never ends because the API server is away.
//!
//! A watch tells the world three things: all there is (`Reset`), what changed (`Apply`, `Delete`), and what stands in
//! the way (`Trouble`). After a gap there is a `Reset` again, so that what was deleted meanwhile is missed by nobody.

mod condition;
mod follow;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use kube::Api;
use kube::runtime::watcher;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, info_span};

use super::client::Connection;
use super::freshness::{Contact, Freshness};
use super::watch_spec::Target;
use follow::Follow;
use kubesup_state::{Change, Delta, Observation, PodIdentity, Selector, Wanted, WatchKey};

/// Keeps up the watches in `wanted` and sends what they see. Ends at `shutdown`, or when nobody wants or takes
/// observations any more; never by itself.
///
/// `observations` is bounded: when it is full the watches wait, the server's data waits in the connection's window, and
/// nothing is lost. All watches but those of binds are in the namespace of `identity`.
pub async fn run(
    connection: Connection,
    identity: PodIdentity,
    mut wanted: watch::Receiver<Wanted>,
    observations: mpsc::Sender<Observation>,
    freshness: watch::Sender<Freshness>,
    shutdown: CancellationToken,
) {
    let source = Watches {
        connection,
        identity,
        observations,
        freshness,
    };
    let mut running: BTreeMap<WatchKey, (u64, CancellationToken)> = BTreeMap::new();
    // Stopped, and not at their end yet: a watch takes back what it said before the next one of the same says anything.
    let mut ending = BTreeSet::new();
    let mut watches = FuturesUnordered::new();
    loop {
        let keys = wanted.borrow_and_update().clone();
        running.retain(|key, (number, stop)| {
            // With another number it was not wanted in between, and what it saw is forgotten.
            let keep = keys.get(key).is_some_and(|now| *now == *number);
            if !keep {
                stop.cancel();
                ending.insert(key.clone());
                source.freshness.send_modify(|all| {
                    all.watches.remove(key);
                });
            }
            keep
        });
        for (key, number) in keys {
            if ending.contains(&key) {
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
            () = source.observations.closed() => return,
            changed = wanted.changed() => if changed.is_err() { return },
            Some(key) = watches.next() => drop(ending.remove(&key)),
        }
    }
}

/// Keeps up the watch of the group's Lease alone, on its own channel, until nobody listens.
pub(super) async fn follow_lease(
    connection: Connection,
    identity: PodIdentity,
    name: String,
    observations: mpsc::Sender<Observation>,
    freshness: watch::Sender<Freshness>,
) {
    let source = Watches {
        connection,
        identity,
        observations,
        freshness,
    };
    let stop = CancellationToken::new();
    source.watch(&WatchKey::Lease { name }, stop).await;
}

/// What all watches have in common.
struct Watches {
    connection: Connection,
    identity: PodIdentity,
    observations: mpsc::Sender<Observation>,
    freshness: watch::Sender<Freshness>,
}

impl Watches {
    /// Keeps up one watch: the one place that knows which type its objects have, and what the world hears of them. Each is as narrow
    /// as Kubernetes allows, by name wherever a Role may grant it by `resourceNames`: nobody grants a namespace's Secrets for the
    /// sake of one. [`WatchKey::spec`] says what is asked for.
    ///
    /// # RBAC
    ///
    /// The own Pod; its Service's EndpointSlices; each ConfigMap by its name.
    ///
    /// rbac: "" pods list,watch
    /// rbac: "discovery.k8s.io" endpointslices list,watch
    /// rbac: "" configmaps list,watch
    ///
    /// ConfigMaps by their label, which takes the right to all of the namespace; each Secret by its name. Where annotations ask for them.
    ///
    /// rbac, opt-in: "" configmaps list,watch
    /// rbac, opt-in: "" secrets list,watch
    ///
    /// What is bound: the EndpointSlices of all Services of one namespace, each Service for the exports in its annotations, and each
    /// Lease where a template reads who leads.
    ///
    /// rbac, bind: "discovery.k8s.io" endpointslices list,watch
    /// rbac, bind: "" services list,watch
    /// rbac, bind: "coordination.k8s.io" leases list,watch
    ///
    /// The group's Lease.
    ///
    /// rbac, leader: "coordination.k8s.io" leases list,watch
    fn watch(&self, key: &WatchKey, stop: CancellationToken) -> BoxFuture<'static, ()> {
        let watch = key.clone();
        match key {
            WatchKey::Pod => self.follow(watch, Change::Pods, stop),
            WatchKey::EndpointSlices { .. } | WatchKey::BoundSlices { .. } => {
                self.follow(watch, Change::EndpointSlices, stop)
            }
            WatchKey::ConfigMap { .. } | WatchKey::LabelledConfigMaps { .. } => {
                self.follow(watch, Change::ConfigMaps, stop)
            }
            WatchKey::Secret { .. } => self.follow(watch, Change::Secrets, stop),
            WatchKey::BoundService { .. } => self.follow(watch, Change::Services, stop),
            WatchKey::Lease { .. } | WatchKey::BoundLease { .. } => {
                self.follow(watch, Change::Leases, stop)
            }
        }
    }

    fn follow<K: follow::Watched>(
        &self,
        key: WatchKey,
        change: fn(Delta<K>) -> Change,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let target = Target::new(key.clone(), &self.identity, self.connection.server());
        let selected = match target.selector() {
            Selector::Name(name) => {
                watcher::Config::default().fields(&format!("metadata.name={name}"))
            }
            Selector::Labels { selector, .. } => watcher::Config::default().labels(selector),
        };
        let span = info_span!("watch", kind = target.kind(), object = target.object());
        let contact = Contact::new(key, self.freshness.clone());
        let client = self.connection.watching(contact.clone());
        let api = Api::namespaced(client, target.namespace());
        let follow = Follow::new(
            target,
            api,
            selected,
            change,
            contact,
            self.observations.clone(),
            &self.connection,
        );
        Box::pin(follow.run(stop).instrument(span))
    }
}
