//! Owns the local source: the manifests that `kubectl apply -f` takes, as the same observations that a cluster gives.
//! Never talks to an API server, and never changes a file.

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

/// Observes manifests until shut down: all at once, and again whenever a file changes or another object is wanted.
///
/// A folder with a broken file is not taken in at all: what was read before stays, and the trouble says why.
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
            // Another Pod that comes later is not taken for the own one.
            if let Some(pod) = known.objects.as_ref().and_then(Objects::own_name) {
                given.wish.known = Some(pod);
            }
            // A folder may have been made, which holds some too; then they are read once more.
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
        // Another object may be wanted because of what was just sent; that needs no reading.
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = changes.changed() => is_read = false,
            asked = wanted.changed() => if asked.is_err() { return },
        }
    }
}

/// What was read, and what was said of it.
#[derive(Default)]
struct Known {
    objects: Option<Objects>,
    broken: Option<String>,
    told: Vec<String>,
}

impl Known {
    /// What was read before stays when manifests are broken.
    fn take(&mut self, read: Result<Objects, Vec<String>>) {
        match read {
            Ok(objects) => {
                if self.broken.take().is_some() {
                    info!("manifests can be read again");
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
                    warn!(%reason, "manifests not taken in");
                }
                self.broken = Some(reason);
            }
        }
    }
}
