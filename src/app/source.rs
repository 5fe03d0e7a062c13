//! Selects the source of the cluster state (an API server, manifests or none) and starts its tasks.

mod no_cluster;
mod requests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use kubesup_cli::commands::complete_package;
use kubesup_cli::inputs::{
    PackageSource, in_cluster, load_options, local_environment, local_identity,
};
use kubesup_cli::{Arguments, ProcessEnv, StartError};
use kubesup_cluster::client::{self, Connection};
use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::timeouts::Timeouts;
use kubesup_cluster::{announce, identity, lease_task, rollout_task};
use kubesup_manifests::{LoadOptions, Objects, Reader};
use kubesup_os::files::watcher::DirWatcher;
use kubesup_render::package::BasePackage;
use kubesup_render::package::problems::Problems;
use kubesup_settings::{Key, Layer, Origin, Settings};
use kubesup_state::PodIdentity;
use kubesup_supervisor::Handle;
use requests::Requests;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::tasks::Tasks;

/// The source of the cluster state.
pub(crate) enum StateSource {
    Cluster {
        identity: PodIdentity,
        /// Boxed because the type is large.
        access: Box<client::Access>,
        freshness_tx: watch::Sender<Freshness>,
    },
    Manifests {
        identity: PodIdentity,
        /// Boxed because the type is large.
        load_options: Box<LoadOptions>,
        /// The objects at startup, or none if the manifests were invalid.
        objects: Box<Objects>,
    },
    NoCluster {
        identity: PodIdentity,
    },
}

/// When to start watching files.
#[derive(Debug, Clone, Copy)]
pub(crate) enum WatchStart {
    Immediate,
    /// With `--once`, no watch is needed if the first render is accepted.
    Deferred,
}

impl WatchStart {
    fn watch(self, directories: Vec<PathBuf>, until: &CancellationToken) -> DirWatcher {
        let watching = match self {
            WatchStart::Immediate => DirWatcher::start(directories),
            WatchStart::Deferred => DirWatcher::start_late(directories),
        };
        watching.until(until.clone())
    }
}

impl StateSource {
    /// Selects the manifests of `-f`, the cluster of `--kubeconfig` or the in-cluster configuration, in that order.
    pub(crate) fn of(
        arguments: &Arguments,
        process_env: &ProcessEnv,
    ) -> Result<StateSource, StartError> {
        let environment = &process_env.environment;
        if arguments.no_cluster {
            let identity =
                no_cluster::identity(local_identity(arguments, process_env), environment);
            return Ok(StateSource::NoCluster { identity });
        }
        if !arguments.manifests.is_empty() {
            let identity = local_identity(arguments, process_env);
            let load_options = load_options(arguments, process_env)?;
            // Tolerate invalid manifests that the user can fix while kubesup waits. A missing path is a fatal error.
            let objects = match kubesup_manifests::load(&load_options) {
                Ok(objects) => objects,
                Err(_) if load_options.files.may_change() => Objects::default(),
                Err(errors) => {
                    let lines = Problems::of(errors).into_lines();
                    return Err(if load_options.files.all_exist() {
                        StartError::Problems(lines)
                    } else {
                        StartError::Usage(lines)
                    });
                }
            };
            return Ok(StateSource::Manifests {
                identity,
                load_options: Box::new(load_options),
                objects: Box::new(objects),
            });
        }
        let access = match &arguments.kubeconfig {
            Some(file) => client::kubeconfig(file),
            None => client::in_cluster(environment, Path::new(identity::SERVICE_ACCOUNT)),
        };
        let (access, identity) = in_cluster(access, arguments, process_env)?;
        Ok(StateSource::Cluster {
            identity,
            access: Box::new(access),
            freshness_tx: watch::Sender::default(),
        })
    }

    /// Returns the Pod identity for the store. In local mode, the manifests determine the Pod name.
    pub(crate) fn identity(&self) -> PodIdentity {
        match self {
            StateSource::Cluster { identity, .. } | StateSource::NoCluster { identity } => {
                identity.clone()
            }
            StateSource::Manifests { identity, .. } => PodIdentity {
                pod_name: String::new(),
                ..identity.clone()
            },
        }
    }

    /// Returns the local mode defaults: a loopback listener and a root directory that belongs to the user.
    pub(crate) fn local_layer(&self, environment: &BTreeMap<String, String>) -> Option<Layer> {
        let StateSource::Manifests { .. } = self else {
            return None;
        };
        let root = match environment
            .get("XDG_RUNTIME_DIR")
            .filter(|directory| !directory.is_empty())
        {
            Some(directory) => format!("{directory}/kubesup"),
            None => "./.kubesup".to_owned(),
        };
        let layer = Layer::new(Origin::LocalMode).with(Key::Root, root);
        Some(layer.with(Key::ListenHttp, "127.0.0.1:9631"))
    }

    /// Returns the container's variables from the manifests. In a cluster, the kubelet has already set them.
    pub(crate) fn container_environment(&self) -> Vec<(String, String)> {
        match self {
            StateSource::Cluster { .. } | StateSource::NoCluster { .. } => Vec::new(),
            StateSource::Manifests {
                identity, objects, ..
            } => objects.environment(identity).into_iter().collect(),
        }
    }

    /// Returns the process environment, merged over the container's variables from the manifests.
    pub(crate) fn environment(
        &self,
        own: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, StartError> {
        match self {
            StateSource::Cluster { .. } | StateSource::NoCluster { .. } => Ok(own.clone()),
            StateSource::Manifests {
                identity, objects, ..
            } => local_environment(own, objects, identity),
        }
    }

    /// Returns the manifest files and directories.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let StateSource::Manifests { load_options, .. } = self else {
            return Vec::new();
        };
        let given = &load_options.files.paths;
        let mut paths = load_options.files.directories();
        // The directory that contains a given file is watched, but not read.
        paths.retain(|directory| given.iter().any(|path| directory.starts_with(path)));
        paths.extend(given.iter().filter(|path| path.is_file()).cloned());
        paths
    }

    /// Returns whether the source is an API server, which enables draining, leader election and the cache.
    pub(crate) fn is_cluster(&self) -> bool {
        matches!(self, StateSource::Cluster { .. })
    }

    /// Subscribes to the age of each watch. Local mode reports no watches.
    pub(crate) fn freshness(&self) -> watch::Receiver<Freshness> {
        match self {
            StateSource::Cluster { freshness_tx, .. } => freshness_tx.subscribe(),
            StateSource::Manifests { .. } | StateSource::NoCluster { .. } => {
                watch::Sender::default().subscribe()
            }
        }
    }

    /// Reads the package and starts the watch tasks. The package is watched only in local mode, because an image is
    /// immutable.
    pub(crate) async fn start(
        self,
        tasks: &mut Tasks,
        mut package: PackageSource,
        supervisor: Handle,
        watch_start: WatchStart,
        settings: &Settings,
    ) -> Result<watch::Receiver<BasePackage>, StartError> {
        if let StateSource::Manifests {
            identity, objects, ..
        } = &self
        {
            complete_package(
                &mut package,
                objects,
                identity.container.clone(),
                &settings.root,
            );
        }
        let (base_tx, base_rx) = watch::channel(package.read());
        match self {
            StateSource::Cluster {
                identity,
                access,
                freshness_tx,
            } => {
                let connection = client::connect(*access, Timeouts::default())
                    .await
                    .map_err(|error| StartError::Usage(vec![error.to_string()]))?;
                info!(server = %connection.server(), pod = %format!("{}/{}", identity.namespace, identity.pod_name), "watching");
                start_cluster_tasks(connection, identity, tasks, supervisor, freshness_tx);
            }
            StateSource::NoCluster { identity } => {
                no_cluster::validate(settings)?;
                info!("running without the API server");
                let pod = no_cluster::pod(identity, &package.environment, settings);
                tasks.spawn_until("pod", no_cluster::publish(pod, supervisor.updates_tx));
            }
            StateSource::Manifests { load_options, .. } => {
                let reader = Reader::start().map_err(|error| {
                    let problem = format!("cannot start the manifest reader thread: {error}");
                    StartError::Unavailable(problem)
                })?;
                let Handle {
                    watches_rx,
                    updates_tx: observations_tx,
                    stop_watching: enough,
                    ..
                } = supervisor;
                let changes = watch_start.watch(load_options.files.directories(), &enough);
                let shutdown = tasks.shutdown.clone();
                tasks.spawn(
                    "manifests",
                    kubesup_manifests::run(
                        *load_options,
                        settings.root.clone(),
                        reader,
                        watches_rx,
                        observations_tx,
                        changes,
                        shutdown,
                    ),
                );
                let watched = package.directories();
                if !watched.is_empty() {
                    let changes = watch_start.watch(watched, &enough);
                    let shutdown = tasks.shutdown.clone();
                    tasks.spawn("package", package.watch_changes(base_tx, changes, shutdown));
                }
            }
        }
        Ok(base_rx)
    }
}

/// Starts the tasks that watch and call the API server.
fn start_cluster_tasks(
    connection: Connection,
    identity: PodIdentity,
    tasks: &mut Tasks,
    supervisor: Handle,
    freshness_tx: watch::Sender<Freshness>,
) {
    let client = connection.client();
    let snapshots = supervisor.snapshots_rx.clone();
    tasks.spawn_until("report", announce::run(client.clone(), snapshots));
    let shutdown = tasks.shutdown.clone();
    let requests = Requests::new(
        supervisor.requests_rx,
        client,
        identity.namespace.clone(),
        shutdown.clone(),
    );
    let lease_future = lease_task::run(
        connection.clone(),
        identity.clone(),
        requests.into_lease_requests(),
        supervisor.lease_tx,
        supervisor.snapshots_rx,
        freshness_tx.clone(),
    );
    tasks.spawn("requests", lease_future);
    let rollout_future = rollout_task::run(
        connection.clone(),
        identity.namespace.clone(),
        supervisor.rollout_requests_rx,
        supervisor.rollout_tx,
        freshness_tx.clone(),
    );
    tasks.spawn_until("rollout", rollout_future);
    let watches = kubesup_cluster::watch::run(
        connection,
        identity,
        supervisor.watches_rx,
        supervisor.updates_tx,
        freshness_tx,
        shutdown,
    );
    tasks.spawn("cluster", watches);
}
