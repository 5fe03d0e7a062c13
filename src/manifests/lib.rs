//! Reads local manifests, as accepted by `kubectl apply -f`, and produces the same watch updates as a cluster.

mod ambiguity;
mod deserialize;
mod environment;
mod error;
pub mod files;
pub mod generator;
mod index;
mod kinds;
mod kustomize;
pub mod load;
mod objects;
mod pod;
mod reader;
mod size_limit;
pub mod yaml;

use std::path::{Path, PathBuf};

pub use deserialize::{FieldError, decode};
pub use environment::MissingKey;
pub use error::{LoadError, ManifestError};
pub use files::{Depth, Files, Piped};
pub use index::ObjectIndex;
use kubesup_os::files::watcher::DirWatcher;
use kubesup_state::{DesiredWatches, WatchError, WatchErrorKind, WatchKey, WatchUpdate};
pub use kustomize::{FILES as KUSTOMIZATION_FILES, projects};
pub use load::{Document, LoadOptions, ScanResult, load, read, scan, synthetic_objects};
pub use objects::Objects;
pub use pod::PodFilter;
pub use reader::Reader;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Sends watch updates for the manifests at startup and whenever a file or the set of desired watches changes.
///
/// If any file is invalid, the previous objects stay in effect and the error is reported.
pub async fn run(
    mut input: LoadOptions,
    root: PathBuf,
    mut reader: Reader,
    mut desired: watch::Receiver<DesiredWatches>,
    updates: mpsc::Sender<WatchUpdate>,
    mut changes: DirWatcher,
    shutdown: CancellationToken,
) {
    let mut state = LoadState::default();
    let mut is_read = false;
    loop {
        if !is_read {
            let (read, directories) = tokio::select! {
                () = shutdown.cancelled() => return,
                read = reader.read(input.clone()) => read,
            };
            state.store(read.map(|objects| relocate_annotations(objects, &root)));
            // Keep the selected Pod even if another Pod is added later.
            if let Some(pod) = state.objects.as_ref().and_then(Objects::selected_name) {
                input.pod_filter.previous = Some(pod);
            }
            // A new directory triggers another read, because it may contain manifests.
            changes.watch(directories);
            is_read = true;
        }
        let error_update = WatchUpdate::Error {
            watch: WatchKey::Pod,
            error: state.error.clone().map(|message| WatchError {
                kind: WatchErrorKind::Manifests,
                message,
            }),
        };
        let keys = desired.borrow_and_update().keys().cloned().collect();
        let object_updates = state
            .objects
            .iter()
            .flat_map(|objects| objects.watch_updates(&keys));
        for update in object_updates.chain([error_update]).collect::<Vec<_>>() {
            if updates.send(update).await.is_err() {
                return;
            }
        }
        // The updates may change the desired watches, which does not require reading the files again.
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = changes.changed() => is_read = false,
            result = desired.changed() => if result.is_err() { return },
        }
    }
}

/// Lets a setting such as `check` find the rendered files under the local `root`.
fn relocate_annotations(mut objects: Objects, root: &Path) -> Objects {
    if let Some(pod) = &mut objects.local_pod {
        for (_, value) in pod.metadata.annotations.iter_mut().flatten() {
            *value = kubesup_settings::paths::relocate(value, root);
        }
    }
    objects
}

/// The loaded objects and the messages already logged.
#[derive(Default)]
struct LoadState {
    objects: Option<Objects>,
    error: Option<String>,
    logged: Vec<String>,
}

impl LoadState {
    /// Stores the result of a read. On error, the previous objects stay in effect.
    fn store(&mut self, read: Result<Objects, Vec<String>>) {
        match read {
            Ok(objects) => {
                if self.error.is_some() {
                    self.error = None;
                    info!("manifests are valid again");
                }
                let warnings = objects.warnings();
                for warning in &warnings {
                    if !self.logged.contains(warning) {
                        warn!("{warning}");
                    }
                }
                self.logged = warnings;
                self.objects = Some(objects);
            }
            Err(errors) => {
                let reason = errors.join("; ");
                if self.error.as_ref() != Some(&reason) {
                    warn!(%reason, "cannot load manifests");
                }
                self.error = Some(reason);
            }
        }
    }
}
