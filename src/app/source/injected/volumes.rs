//! Turns the ConfigMap volumes of an injected Pod into the updates that watches would send.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kubesup_os::blocking::Blocking;
use kubesup_os::files::volume;
use kubesup_os::files::watcher::DirWatcher;
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::injection::Mount;
use kubesup_state::{Delta, TypedDelta, WatchError, WatchKey, WatchUpdate};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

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

/// The ConfigMap volumes of this Pod, by the name of the ConfigMap.
#[derive(Clone)]
pub(super) struct Volumes(BTreeMap<String, Source>);

/// Whether the volumes deliver the edits that follow their first content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edits {
    Follow,
    /// Every Pod would reload an edit together, although the user relies on a canary.
    Wait,
}

impl Volumes {
    /// Returns the volumes of these mounts, which are in the directory of `--injected`.
    pub(super) fn new(directory: &Path, mounts: &[Mount]) -> Volumes {
        let mut sources = BTreeMap::new();
        for (index, mount) in mounts.iter().enumerate() {
            let source = Source {
                directory: directory.join(format!("source-{index}")),
                is_optional: mount.config_map.optional,
            };
            // A ConfigMap that is mounted several times is required if any mount requires it.
            if !source.is_optional || !sources.contains_key(&mount.config_map.name) {
                sources.insert(mount.config_map.name.clone(), source);
            }
        }
        Volumes(sources)
    }

    fn watcher(&self) -> DirWatcher {
        DirWatcher::start(self.0.values().map(|it| it.directory.clone()).collect())
    }

    /// Sends the Pod and the ConfigMaps, and then any edits that the kubelet writes. Never returns.
    pub(super) async fn publish(
        &self,
        pod: Pod,
        edits: Edits,
        updates: &mpsc::Sender<WatchUpdate>,
    ) {
        let mut changes = self.watcher();
        let mut batch = vec![WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod])))];
        loop {
            let mut has_failed = false;
            for (name, source) in &self.0 {
                let watch = WatchKey::ConfigMap { name: name.clone() };
                let error = match source.read().await {
                    Ok(found) => {
                        batch.push(
                            watch
                                .clone()
                                .update(TypedDelta::ConfigMaps(Delta::Reset(found))),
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
            match (has_failed, edits) {
                (true, _) => {}
                (false, Edits::Follow) => changes.changed().await,
                (false, Edits::Wait) => return std::future::pending().await,
            }
            sleep(READ_DELAY).await;
        }
    }

    /// Sends each edit that the kubelet writes while the watch of that ConfigMap fails. Never returns.
    pub(super) async fn replace_failed_watches(
        &self,
        snapshots: watch::Receiver<Snapshot>,
        updates: &mpsc::Sender<WatchUpdate>,
    ) {
        let mut changes = self.watcher();
        loop {
            changes.changed().await;
            sleep(READ_DELAY).await;
            for (name, source) in &self.0 {
                let watch = WatchKey::ConfigMap { name: name.clone() };
                let has_failed = || {
                    snapshots
                        .borrow()
                        .observed
                        .watch_errors
                        .contains_key(&watch)
                };
                if has_failed()
                    && let Ok(found) = source.read().await
                    && has_failed()
                {
                    let update = watch.update(TypedDelta::ConfigMaps(Delta::Reset(found)));
                    let _service_stopped = updates.send(update).await;
                }
            }
        }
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
