//! Provides the cluster state of a Pod into which kubesup was injected.
//!
//! The Pod's metadata and its ConfigMaps come from volumes, which need no permissions. With `rollout: canary`, the API
//! server replaces the volumes as soon as the rollout's prerequisites exist. A Pod that reloads its program then
//! takes edits only from the API server, because the volumes can contain an edit that has failed on another Pod.

mod metadata;
mod volumes;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kubesup_cluster::client::{self, Access, ClientError};
use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::prerequisites::{self, Unmet};
use kubesup_cluster::timeouts::Timeouts;
use kubesup_settings::cache::OFFLINE_TIMEOUT;
use kubesup_settings::{Layer, Layers, RolloutMode, Settings};
use kubesup_state::{LocalPod, PodIdentity, WatchError, WatchUpdate, pod};
use kubesup_supervisor::Handle;
use kubesup_supervisor::cache_dir::Cache;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use self::volumes::{Edits, Volumes};
use super::{StartError, Tasks, serve_requests};

/// The interval between attempts to join the rollout while the program waits for its first start.
///
/// The network of a new Pod, or its service mesh proxy, is usually ready within seconds.
const STARTUP_RETRY: Duration = Duration::from_millis(250);

/// The interval between later attempts.
///
/// A Role that is applied after the release takes effect within seconds.
const JOIN_RETRY: Duration = Duration::from_secs(5);

/// The inputs that the injection provides.
pub(crate) struct Injected {
    pub(super) identity: PodIdentity,
    pub(super) freshness_tx: watch::Sender<Freshness>,
    directory: PathBuf,
    pod: Pod,
    access: Result<Access, ClientError>,
}

impl Injected {
    /// Reads the Pod's metadata from the directory of `--injected`.
    pub(super) fn read(
        directory: &Path,
        environment: &BTreeMap<String, String>,
        access: Result<Access, ClientError>,
    ) -> Result<Injected, metadata::Error> {
        let (identity, pod) = metadata::read(&directory.join("pod"), environment)?;
        Ok(Injected {
            identity,
            freshness_tx: watch::Sender::default(),
            directory: directory.to_owned(),
            pod,
            access,
        })
    }

    /// Returns the settings layer of the Pod.
    pub(super) fn layer(&self, layers: &Layers) -> Option<Layer> {
        let own = LocalPod::from_api(&self.pod, &self.identity).ok()?;
        Some(pod::layer(&self.pod, &own, &layers.below_pod).0)
    }

    /// Starts the tasks. Fails only if a setting other than the canary needs the API server, and the Pod has no token.
    pub(super) async fn start(
        self,
        tasks: &mut Tasks,
        supervisor: Handle,
        settings: &Settings,
    ) -> Result<(), StartError> {
        let updates = supervisor.updates_tx.clone();
        let edits = if settings.rollout == RolloutMode::Canary && settings.notifies_program() {
            Edits::Wait
        } else {
            Edits::Follow
        };
        let sources = Volumes::new(&self.directory, settings.mounts());
        let volumes = {
            let (sources, updates) = (sources.clone(), updates.clone());
            async move { sources.publish(self.pod, edits, &updates).await }
        };
        if !settings.uses_api_server() {
            tasks.spawn_until("volumes", volumes);
            return Ok(());
        }
        let is_required = !settings.needs_api_server().is_empty();
        let connecting = async { client::connect(self.access?, Timeouts::default()).await };
        let connection = match connecting.await {
            Ok(connection) => connection,
            Err(error) if is_required => return Err(StartError::Usage(vec![error.to_string()])),
            Err(error) => {
                let cause = match error {
                    ClientError::ServiceAccount { .. } => "cannot read the service account token; set automountServiceAccountToken: true".to_owned(),
                    error => error.to_string(),
                };
                warn!(%cause, "the canary is off");
                report(&updates, Some(cause)).await;
                tasks.spawn_until("volumes", volumes);
                return Ok(());
            }
        };
        let (client, snapshots) = (connection.client(), supervisor.snapshots_rx.clone());
        let watches = serve_requests(
            connection,
            self.identity.clone(),
            tasks,
            supervisor,
            self.freshness_tx,
        );
        if is_required || (edits == Edits::Wait && has_joined(&self.identity, settings)) {
            tasks.spawn("cluster", watches);
            return Ok(());
        }
        report(
            &updates,
            Some("the API server has not responded yet".to_owned()),
        )
        .await;
        let settings = settings.clone();
        tasks.spawn_until("cluster", async move {
            let fallback = CancellationToken::new();
            let reading_volumes = async {
                let _elapsed = timeout(OFFLINE_TIMEOUT, fallback.cancelled()).await;
                fallback.cancel();
                volumes.await;
            };
            let objects = tokio::select! {
                objects = await_prerequisites(&client, &self.identity, &settings, &updates, &fallback) => objects,
                () = reading_volumes => return,
            };
            // The rollout needs the Pod's owner and its peers, and must control the first ConfigMap from a watch.
            for update in objects {
                let _service_stopped = updates.send(update).await;
            }
            report(&updates, None).await;
            info!("joining the canary rollout");
            match edits {
                Edits::Wait => watches.await,
                Edits::Follow => tokio::select! {
                    () = watches => {}
                    () = sources.replace_failed_watches(snapshots, &updates) => {}
                },
            }
        });
        Ok(())
    }
}

/// Returns whether a previous container of this Pod used the API server, which alone sets a `resourceVersion`.
fn has_joined(identity: &PodIdentity, settings: &Settings) -> bool {
    let (Some(cache), Some(uid)) = (Cache::of(&settings.cache), &identity.pod_uid) else {
        return false;
    };
    cache
        .read(uid)
        .cached
        .is_some_and(|cached| cached.pod.metadata.resource_version.is_some())
}

/// Reports each missing prerequisite until all exist. Cancels `fallback` as soon as the program should not wait.
async fn await_prerequisites(
    client: &kube::Client,
    identity: &PodIdentity,
    settings: &Settings,
    updates: &mpsc::Sender<WatchUpdate>,
    fallback: &CancellationToken,
) -> [WatchUpdate; 2] {
    let mut logged = None;
    loop {
        let cause = match prerequisites::read(client, identity, settings).await {
            Ok(objects) => return objects,
            Err(cause) => cause,
        };
        report(updates, Some(cause.to_string())).await;
        if matches!(cause, Unmet::Missing(_)) {
            fallback.cancel();
        }
        if !fallback.is_cancelled() {
            sleep(STARTUP_RETRY).await;
            continue;
        }
        if logged.as_ref() != Some(&cause) {
            warn!(%cause, "the canary is off");
            logged = Some(cause);
        }
        sleep(JOIN_RETRY).await;
    }
}

/// Tells the supervisor why the canary is off, or that it is on.
async fn report(updates: &mpsc::Sender<WatchUpdate>, cause: Option<String>) {
    let update = WatchUpdate::RolloutUnavailable(cause.map(WatchError::other));
    let _service_stopped = updates.send(update).await;
}
