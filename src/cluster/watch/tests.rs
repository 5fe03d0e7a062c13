//! Tests the watches against a mock API server.

mod deltas;
mod desired;
mod errors;
mod interruptions;
mod outage;

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_state::Delta;
use serde_json::{Value, json};

use super::*;
use crate::mock_server::{Server, short_timeouts, status, within};
use crate::timeouts::Timeouts;

/// The store's side of the watch channels.
struct Harness {
    desired: watch::Sender<DesiredWatches>,
    updates: mpsc::Receiver<WatchUpdate>,
    freshness: watch::Receiver<Freshness>,
    shutdown: CancellationToken,
}

impl Harness {
    async fn next(&mut self) -> WatchUpdate {
        within("a watch update", self.updates.recv()).await.unwrap()
    }

    /// Returns a summary of the next per-watch update: `reset a=1,b=2`, `apply a=3`, `delete a`, `error: …`, or
    /// `recovered`.
    async fn next_summary(&mut self) -> String {
        let mut next = self.next().await;
        while next == WatchUpdate::ServerUnreachable {
            next = self.next().await;
        }
        match next {
            WatchUpdate::Changed {
                change: TypedDelta::ConfigMaps(delta),
                ..
            } => summarize(delta),
            WatchUpdate::Error {
                error: Some(problem),
                ..
            } => format!("error: {problem}"),
            WatchUpdate::Error { error: None, .. } => "recovered".into(),
            other => panic!("{other:?}"),
        }
    }

    async fn expect_error(&mut self, part: &str) {
        let summary = self.next_summary().await;
        assert!(
            summary.starts_with("error: cannot ") && summary.contains(part),
            "{summary}"
        );
    }

    /// Returns the time of a watch's last contact with the server.
    fn last_contact(&self, key: &WatchKey) -> Option<tokio::time::Instant> {
        let all = self.freshness.borrow();
        all.watches.get(key).and_then(|watch| watch.last_contact)
    }

    /// Waits until the watch's freshness satisfies `check`.
    async fn wait_for_freshness(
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

fn summarize(delta: Delta<ConfigMap>) -> String {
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
    script: impl FnOnce(Server, Harness) -> F,
) {
    let server = Server::start().await;
    let connection = server.connect(short_timeouts()).await;
    run_with(keys, connection, |harness| script(server, harness)).await;
}

/// Runs the watches for `keys` on `connection`, concurrently with the script.
async fn run_with<F: Future<Output = ()>>(
    keys: &[WatchKey],
    connection: Connection,
    script: impl FnOnce(Harness) -> F,
) {
    let identity = PodIdentity {
        namespace: "shop".into(),
        pod_name: "web-0".into(),
        ..PodIdentity::default()
    };
    let (desired, desired_receiver) =
        watch::channel(keys.iter().map(|key| (key.clone(), 1)).collect());
    let (updates_sender, updates) = mpsc::channel(16);
    let (freshness_sender, freshness) = watch::channel(Freshness::default());
    let shutdown = CancellationToken::new();
    let harness = Harness {
        desired,
        updates,
        freshness,
        shutdown: shutdown.clone(),
    };
    let watches = run(
        connection,
        identity,
        desired_receiver,
        updates_sender,
        freshness_sender,
        shutdown.clone(),
    );
    tokio::select! {
        () = script(harness) => {}
        () = watches => assert!(shutdown.is_cancelled(), "the watches ended"),
    }
}
