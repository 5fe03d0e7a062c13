//! Tests the watches against a mock API server.

mod answers;
mod cuts;
mod deltas;
mod outage;
mod restored;
mod streamed;
mod trouble;
mod wanted;

use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;
use serde_json::{Value, json};

use super::*;
use crate::scripted::{Server, impatience, status, within};
use crate::timeouts::Timeouts;
use kubesup_state::Delta;

/// The store's side of the watch channels.
struct World {
    wanted: watch::Sender<Wanted>,
    observations: mpsc::Receiver<Observation>,
    freshness: watch::Receiver<Freshness>,
    shutdown: CancellationToken,
}

impl World {
    async fn next(&mut self) -> Observation {
        within("a watch update", self.observations.recv())
            .await
            .unwrap()
    }

    /// Returns a summary of the next per-watch update: `reset a=1,b=2`, `apply a=3`, `delete a`, `error: …`, or `well`
    /// for a recovery.
    async fn hears(&mut self) -> String {
        let mut next = self.next().await;
        while next == Observation::ServerAway {
            next = self.next().await;
        }
        match next {
            Observation::Changed {
                change: Change::ConfigMaps(delta),
                ..
            } => words(delta),
            Observation::Trouble {
                problem: Some(problem),
                ..
            } => format!("error: {problem}"),
            Observation::Trouble { problem: None, .. } => "well".into(),
            other => panic!("{other:?}"),
        }
    }

    async fn hears_trouble(&mut self, part: &str) {
        let heard = self.hears().await;
        assert!(
            heard.starts_with("error: cannot ") && heard.contains(part),
            "{heard}"
        );
    }

    /// Returns the time of a watch's last contact with the server.
    fn last_contact(&self, key: &WatchKey) -> Option<tokio::time::Instant> {
        let all = self.freshness.borrow();
        all.watches.get(key).and_then(|watch| watch.last_contact)
    }

    /// Waits until the watch's freshness satisfies `check`.
    async fn fresh(
        &mut self,
        key: &WatchKey,
        mut check: impl FnMut(&super::super::freshness::WatchFreshness) -> bool,
    ) {
        let met = self
            .freshness
            .wait_for(|all| all.watches.get(key).is_some_and(&mut check));
        within("the freshness", met).await.unwrap();
    }
}

fn words(delta: Delta<ConfigMap>) -> String {
    let one = |object: &ConfigMap| {
        let data = object
            .data
            .iter()
            .flatten()
            .map(|(_, value)| value.as_str());
        let name = object.metadata.name.as_deref().unwrap_or_default();
        format!("{name}={}", data.collect::<String>())
    };
    match delta {
        Delta::Reset(all) => format!(
            "reset {}",
            all.iter().map(one).collect::<Vec<_>>().join(",")
        ),
        Delta::Apply(object) => format!("apply {}", one(&object)),
        Delta::Delete(object) => format!("delete {}", object.metadata.name.unwrap_or_default()),
    }
}

fn config_map_key() -> WatchKey {
    WatchKey::ConfigMap {
        name: "conf".into(),
    }
}

fn config_map(value: &str, version: &str) -> Value {
    json!({"metadata": {"name": "conf", "namespace": "shop", "resourceVersion": version}, "data": {"k": value}})
}

/// Adds a metadata field to the object.
fn with(mut object: Value, field: &str, value: Value) -> Value {
    let metadata = object
        .get_mut("metadata")
        .and_then(Value::as_object_mut)
        .unwrap();
    metadata.insert(field.to_owned(), value);
    object
}

/// Returns a ConfigMap whose `data` is not a map.
fn broken(version: &str) -> Value {
    json!({"metadata": {"name": "conf", "namespace": "shop", "resourceVersion": version}, "data": 7})
}

/// Runs the watches for `keys` concurrently with the test script.
async fn script<F: Future<Output = ()>>(
    keys: &[WatchKey],
    script: impl FnOnce(Server, World) -> F,
) {
    let server = Server::start().await;
    let connection = server.connect(impatience()).await;
    beside(keys, connection, |world| script(server, world)).await;
}

/// Runs a ConfigMap watch while the server is down. The script receives the server address and a client.
async fn script_in_an_outage<F: Future<Output = ()>>(
    timeouts: Timeouts,
    script: impl FnOnce(SocketAddr, Client, World) -> F,
) {
    let server = Server::start().await;
    let (address, connection) = (server.address, server.connect(timeouts).await);
    drop(server);
    let plain = connection.client();
    let keys = [config_map_key()];
    beside(&keys, connection, |world| script(address, plain, world)).await;
}

/// Runs the watches for `keys` on `connection`, concurrently with the script.
async fn beside<F: Future<Output = ()>>(
    keys: &[WatchKey],
    connection: Connection,
    script: impl FnOnce(World) -> F,
) {
    let identity = PodIdentity {
        namespace: "shop".into(),
        pod_name: "web-0".into(),
        ..PodIdentity::default()
    };
    let (wanted, wanted_receiver) =
        watch::channel(keys.iter().map(|key| (key.clone(), 1)).collect());
    let (observations_sender, observations) = mpsc::channel(16);
    let (freshness_sender, freshness) = watch::channel(Freshness::default());
    let shutdown = CancellationToken::new();
    let world = World {
        wanted,
        observations,
        freshness,
        shutdown: shutdown.clone(),
    };
    let watches = run(
        connection,
        identity,
        wanted_receiver,
        observations_sender,
        freshness_sender,
        shutdown.clone(),
    );
    tokio::select! {
        () = script(world) => {}
        () = watches => assert!(shutdown.is_cancelled(), "the watches ended"),
    }
}
