//! Turns the ConfigMap volumes of an injected Pod into the updates that watches would send.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kubesup_os::blocking::Blocking;
use kubesup_os::files::volume;
use kubesup_os::files::watcher::DirWatcher;
use kubesup_settings::injection::Mount;
use kubesup_state::{Change, Delta, WatchError, WatchKey, WatchUpdate};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The delay between a change or an error and the next read.
///
/// The kubelet updates all volumes of a Pod within this time, so an edit to several ConfigMaps is one revision.
const READ_DELAY: Duration = Duration::from_secs(1);

/// The volume that contains a whole ConfigMap.
#[derive(Clone)]
struct Source {
    directory: PathBuf,
    is_optional: bool,
}

/// Sends the Pod, and then the ConfigMaps whenever the kubelet updates them, until `edits` is canceled. Never returns.
pub(super) async fn publish(
    pod: Pod,
    directory: PathBuf,
    mounts: Vec<Mount>,
    updates: mpsc::Sender<WatchUpdate>,
    edits: CancellationToken,
) {
    let mut sources = BTreeMap::new();
    for (index, mount) in mounts.into_iter().enumerate() {
        let source = Source {
            directory: directory.join(format!("source-{index}")),
            is_optional: mount.config_map.optional,
        };
        // A ConfigMap that is mounted several times is required if any mount requires it.
        if !source.is_optional || !sources.contains_key(&mount.config_map.name) {
            sources.insert(mount.config_map.name, source);
        }
    }
    let mut changes = DirWatcher::start(sources.values().map(|it| it.directory.clone()).collect());
    let mut batch = vec![WatchKey::Pod.update(Change::Pods(Delta::Reset(vec![pod])))];
    loop {
        let mut has_failed = false;
        for (name, source) in &sources {
            let watch = WatchKey::ConfigMap { name: name.clone() };
            let error = match source.read().await {
                Ok(found) => {
                    batch.push(
                        watch
                            .clone()
                            .update(Change::ConfigMaps(Delta::Reset(found))),
                    );
                    None
                }
                Err(error) => {
                    has_failed = true;
                    let path = source.directory.display();
                    Some(WatchError::other(format!(
                        "cannot read {path}: {error}; check the volume mount"
                    )))
                }
            };
            batch.push(WatchUpdate::Error { watch, error });
        }
        for update in batch.drain(..) {
            let _service_stopped = updates.send(update).await;
        }
        if !has_failed {
            changes.changed().await;
            if edits.is_cancelled() {
                return std::future::pending().await;
            }
        }
        sleep(READ_DELAY).await;
    }
}

impl Source {
    /// Returns the ConfigMap, or an empty list if it does not exist.
    async fn read(&self) -> io::Result<Vec<ConfigMap>> {
        let directory = self.directory.clone();
        let mut reading = Blocking::spawn_or_run("volume", move || volume::read(&directory));
        let files = reading
            .wait()
            .await
            .ok_or(io::ErrorKind::Interrupted)?
            .map_err(io::Error::other)??;
        if files.is_empty() && self.is_optional {
            return Ok(Vec::new());
        }
        let data = files
            .into_iter()
            .map(|(key, bytes)| (key, ByteString(bytes)));
        Ok(vec![ConfigMap {
            binary_data: Some(data.collect()),
            ..ConfigMap::default()
        }])
    }
}
