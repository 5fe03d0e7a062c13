//! Reads local manifests, as accepted by `kubectl apply -f`, and produces the same watch updates as a cluster.

mod bytes;
mod error;
pub mod files;
mod kinds;
mod kustomize;
pub mod load;
mod objects;
mod pod;
mod reader;
mod typed;
pub mod yaml;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use error::LoadError;
pub use files::{Depth, Files, Piped};
use kubesup_os::files::watching::Watching;
use kubesup_state::{Observation, Wanted, WatchKey};
pub use load::{Given, Survey, load, none, read, survey};
pub use objects::Objects;
pub use pod::Wish;
pub use reader::Reader;
pub use typed::Misfit;

/// Sends watch updates for the manifests at startup and whenever a file or the set of desired watches changes.
///
/// If any file is invalid, the previous objects stay in effect and the error is reported.
pub async fn run(
    mut given: Given,
    mut reader: Reader,
    mut wanted: watch::Receiver<Wanted>,
    observations: mpsc::Sender<Observation>,
    mut changes: Watching,
    shutdown: CancellationToken,
) {
    let mut known = Known::default();
    let mut is_read = false;
    loop {
        if !is_read {
            let read = tokio::select! {
                () = shutdown.cancelled() => return,
                read = reader.read(given.clone()) => read,
            };
            known.take(read);
            // Keep the selected Pod even if another Pod is added later.
            if let Some(pod) = known.objects.as_ref().and_then(Objects::own_name) {
                given.wish.known = Some(pod);
            }
            // Read again if a new directory appeared, because it may contain manifests.
            if changes.watch(given.files.folders()) {
                continue;
            }
            is_read = true;
        }
        let trouble = Observation::Trouble {
            watch: WatchKey::Pod,
            problem: known.broken.clone(),
        };
        let keys = wanted.borrow_and_update().keys().cloned().collect();
        let seen = known
            .objects
            .iter()
            .flat_map(|objects| objects.observations(&keys));
        for observation in seen.chain([trouble]).collect::<Vec<_>>() {
            if observations.send(observation).await.is_err() {
                return;
            }
        }
        // The updates may change the desired watches, which does not require reading the files again.
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = changes.changed() => is_read = false,
            asked = wanted.changed() => if asked.is_err() { return },
        }
    }
}

/// The loaded objects and the messages already logged.
#[derive(Default)]
struct Known {
    objects: Option<Objects>,
    broken: Option<String>,
    told: Vec<String>,
}

impl Known {
    /// Stores the result of a read. On error, the previous objects stay in effect.
    fn take(&mut self, read: Result<Objects, Vec<String>>) {
        match read {
            Ok(objects) => {
                if self.broken.take().is_some() {
                    info!("manifests are valid again");
                }
                let remarks = objects.remarks();
                for remark in &remarks {
                    if !self.told.contains(remark) {
                        warn!("{remark}");
                    }
                }
                self.told = remarks;
                self.objects = Some(objects);
            }
            Err(errors) => {
                let reason = errors.join("; ");
                if self.broken.as_ref() != Some(&reason) {
                    warn!(%reason, "cannot load manifests");
                }
                self.broken = Some(reason);
            }
        }
    }
}
