//! Selects the source of the cluster state (an API server or local manifests) and starts its tasks.

mod package;
mod requests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::Arguments;
use super::tasks::Tasks;
use super::{StartError, Surroundings, layer};
use kubesup_cluster::client::{self, Connection};
use kubesup_cluster::freshness::Freshness;
use kubesup_cluster::timeouts::Timeouts;
use kubesup_cluster::{announce, identity, lease_task};
use kubesup_common::settings::{Key, Layer, Origin, Settings};
use kubesup_manifests::{Depth, Files, Given, Piped, Reader, Wish};
use kubesup_os::files::watching::Watching;
use kubesup_render::package::Base;
use kubesup_render::package::problems::Problems;
use kubesup_state::PodIdentity;
use kubesup_supervisor::Handle;
pub(crate) use package::PackageSource;
use requests::Requests;

/// The source of the cluster state.
pub(crate) enum ViewSource {
    Cluster {
        identity: PodIdentity,
        /// Boxed because the type is large.
        access: Box<client::Access>,
        freshness_tx: watch::Sender<Freshness>,
    },
    Manifests {
        identity: PodIdentity,
        /// Boxed because the type is large.
        given: Box<Given>,
        environment: BTreeMap<String, String>,
    },
}

/// When to start watching files.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Begin {
    AtOnce,
    /// With `--once`, no watch is needed if the first render is accepted.
    Late,
}

impl Begin {
    fn watch(self, directories: Vec<PathBuf>, until: &CancellationToken) -> Watching {
        let watching = match self {
            Begin::AtOnce => Watching::start(directories),
            Begin::Late => Watching::start_late(directories),
        };
        watching.until(until.clone())
    }
}

impl ViewSource {
    /// Selects the manifests of `-f`, the cluster of `--kubeconfig` or the in-cluster configuration, in that order.
    pub(crate) fn of(
        arguments: &Arguments,
        surroundings: &Surroundings,
    ) -> Result<ViewSource, StartError> {
        let environment = &surroundings.environment;
        if !arguments.manifests.is_empty() {
            let identity = local_identity(arguments, surroundings);
            let given = given(arguments, surroundings)?;
            // Tolerate invalid manifests that the user can fix while kubesup waits. A missing path is a fatal error.
            let literal = match kubesup_manifests::load(&given) {
                Ok(objects) => objects.literal_environment(&identity),
                Err(_) if given.files.may_change() => BTreeMap::new(),
                Err(errors) => {
                    let lines = Problems::of(errors).into_lines();
                    return Err(if given.files.are_there() {
                        StartError::Problems(lines)
                    } else {
                        StartError::Usage(lines)
                    });
                }
            };
            return Ok(ViewSource::Manifests {
                identity,
                given: Box::new(given),
                environment: literal,
            });
        }
        let access = match &arguments.kubeconfig {
            Some(file) => client::kubeconfig(file),
            None => client::in_cluster(environment, Path::new(identity::SERVICE_ACCOUNT)),
        };
        let (access, identity) = in_cluster(access, arguments, surroundings)?;
        Ok(ViewSource::Cluster {
            identity,
            access: Box::new(access),
            freshness_tx: watch::Sender::default(),
        })
    }

    /// Returns the Pod identity for the store. In local mode, the manifests determine the Pod name.
    pub(crate) fn identity(&self) -> PodIdentity {
        match self {
            ViewSource::Cluster { identity, .. } => identity.clone(),
            ViewSource::Manifests { identity, .. } => PodIdentity {
                pod_name: String::new(),
                ..identity.clone()
            },
        }
    }

    /// Returns the local mode defaults: a loopback listener and a root directory that belongs to the user.
    pub(crate) fn local_layer(&self, environment: &BTreeMap<String, String>) -> Option<Layer> {
        let ViewSource::Manifests { .. } = self else {
            return None;
        };
        let root = match environment
            .get("XDG_RUNTIME_DIR")
            .filter(|directory| !directory.is_empty())
        {
            Some(directory) => format!("{directory}/kubesup"),
            None => "./.kubesup".to_owned(),
        };
        Some(layer(
            Origin::LocalMode,
            &[
                (Key::Root, root),
                (Key::ListenHttp, "127.0.0.1:9631".to_owned()),
            ],
        ))
    }

    /// Returns the container's literal variables from the manifests. In a cluster, the kubelet has already set them.
    pub(crate) fn literal_environment(&self) -> Vec<(String, String)> {
        match self {
            ViewSource::Cluster { .. } => Vec::new(),
            ViewSource::Manifests { environment, .. } => environment.clone().into_iter().collect(),
        }
    }

    /// Returns the process environment, merged over the container's variables from the manifests.
    pub(crate) fn environment(&self, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        above(own, self.literal_environment().into_iter().collect())
    }

    /// Returns whether the source is an API server, which enables draining and leader election.
    pub(crate) fn is_cluster(&self) -> bool {
        matches!(self, ViewSource::Cluster { .. })
    }

    /// Subscribes to the age of each watch. Local mode reports no watches.
    pub(crate) fn freshness(&self) -> watch::Receiver<Freshness> {
        match self {
            ViewSource::Cluster { freshness_tx, .. } => freshness_tx.subscribe(),
            ViewSource::Manifests { .. } => watch::Sender::default().subscribe(),
        }
    }

    /// Reads the package and starts the watch tasks. The package is watched only in local mode, because an image is
    /// immutable.
    pub(crate) async fn start(
        self,
        tasks: &mut Tasks,
        mut package: PackageSource,
        supervisor: Handle,
        begin: Begin,
        settings: &Settings,
    ) -> Result<watch::Receiver<Base>, StartError> {
        let (base_tx, base_rx) = watch::channel(package.read());
        match self {
            ViewSource::Cluster {
                identity,
                access,
                freshness_tx,
            } => {
                let timeouts = Timeouts {
                    absent: settings.reconnect_period,
                    ..Timeouts::default()
                };
                let connection = client::connect(*access, timeouts)
                    .await
                    .map_err(|error| StartError::Usage(vec![error.to_string()]))?;
                info!(server = %connection.server(), pod = %format!("{}/{}", identity.namespace, identity.pod_name), "watching");
                follow_cluster(connection, identity, tasks, supervisor, freshness_tx);
            }
            ViewSource::Manifests { given, .. } => {
                let reader = Reader::start().map_err(|error| {
                    let problem = format!("cannot start the manifest reader thread: {error}");
                    StartError::Unavailable(problem)
                })?;
                let Handle {
                    wanted_rx,
                    observations_tx,
                    enough,
                    ..
                } = supervisor;
                let changes = begin.watch(given.files.folders(), &enough);
                let shutdown = tasks.shutdown.clone();
                tasks.spawn(
                    "manifests",
                    kubesup_manifests::run(
                        *given,
                        reader,
                        wanted_rx,
                        observations_tx,
                        changes,
                        shutdown,
                    ),
                );
                let watched = package.folders();
                if !watched.is_empty() {
                    let changes = begin.watch(watched, &enough);
                    let shutdown = tasks.shutdown.clone();
                    tasks.spawn("package", package.follow(base_tx, changes, shutdown));
                }
            }
        }
        Ok(base_rx)
    }
}

fn follow_cluster(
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
    let answering = lease_task::run(
        connection.clone(),
        identity.clone(),
        requests.of_the_lease(),
        supervisor.lease_tx,
        supervisor.snapshots_rx,
        freshness_tx.clone(),
    );
    tasks.spawn("requests", answering);
    let watching = kubesup_cluster::watch::run(
        connection,
        identity,
        supervisor.wanted_rx,
        supervisor.observations_tx,
        freshness_tx,
        shutdown,
    );
    tasks.spawn("cluster", watching);
}

/// Merges the process environment over the container's variables from the manifests.
pub(crate) fn above(
    own: &BTreeMap<String, String>,
    mut literal: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    literal.extend(own.clone());
    literal
}

/// Determines the Pod identity. The error includes both the access error and the identity error.
pub(crate) fn in_cluster(
    access: Result<client::Access, client::ClientError>,
    arguments: &Arguments,
    surroundings: &Surroundings,
) -> Result<(client::Access, PodIdentity), StartError> {
    let who = identity::identify(
        &named(arguments, &surroundings.environment),
        &identity::Files::read(Path::new(identity::SERVICE_ACCOUNT)),
        Some(&surroundings.hostname),
        container(arguments, surroundings).as_deref(),
    );
    match (access, who) {
        (Ok(access), Ok(identity)) => Ok((access, identity)),
        (access, who) => {
            let problems = [
                access.err().map(|error| error.to_string()),
                who.err().map(|error| error.to_string()),
            ];
            Err(StartError::Usage(problems.into_iter().flatten().collect()))
        }
    }
}

/// Returns the environment with `POD_NAMESPACE` and `POD_NAME` overridden by the flags.
fn named(
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut environment = environment.clone();
    let mut say = |name: &str, value: &str| {
        environment.insert(name.to_owned(), value.to_owned());
    };
    if let Some(namespace) = &arguments.namespace {
        say("POD_NAMESPACE", namespace);
    }
    if let Some(pod) = &arguments.pod {
        let (namespace, name) = pod.split_once('/').unwrap_or(("", pod));
        if !namespace.is_empty() {
            say("POD_NAMESPACE", namespace);
        }
        say("POD_NAME", name);
    }
    environment
}

/// Builds the options for loading the manifests of `-f`.
pub(crate) fn given(
    arguments: &Arguments,
    surroundings: &Surroundings,
) -> Result<Given, StartError> {
    let piped = if surroundings.piped.is_empty() {
        Piped::read(&arguments.manifests)
            .map_err(|error| StartError::Usage(vec![error.to_string()]))?
    } else {
        surroundings.piped.clone()
    };
    let environment = &surroundings.environment;
    let named = environment.get("POD_NAMESPACE");
    Ok(Given {
        files: Files {
            paths: arguments.manifests.clone(),
            depth: if arguments.recursive {
                Depth::Recursive
            } else {
                Depth::Flat
            },
            piped,
        },
        wish: Wish {
            pod: arguments.pod.clone(),
            namespace: arguments.namespace.as_ref().or(named).cloned(),
            name: local_identity(arguments, surroundings).pod_name,
            container: container(arguments, surroundings),
            known: None,
        },
    })
}

/// Returns the Pod identity for local mode.
pub(crate) fn local_identity(arguments: &Arguments, surroundings: &Surroundings) -> PodIdentity {
    let environment = &surroundings.environment;
    let named = |name: &str, default: &str| {
        environment
            .get(name)
            .cloned()
            .unwrap_or_else(|| default.to_owned())
    };
    PodIdentity {
        namespace: named("POD_NAMESPACE", "default"),
        pod_name: named("POD_NAME", &surroundings.hostname),
        pod_uid: None,
        container: container(arguments, surroundings),
    }
}

/// Returns the container name from `--container` or `KUBESUP_CONTAINER`.
fn container(arguments: &Arguments, surroundings: &Surroundings) -> Option<String> {
    arguments
        .container
        .clone()
        .or_else(|| surroundings.environment.get("KUBESUP_CONTAINER").cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_flag_overrides_environment() {
        let surroundings = |value: Option<&str>| Surroundings {
            environment: value
                .map(|value| ("KUBESUP_CONTAINER".to_owned(), value.to_owned()))
                .into_iter()
                .collect(),
            token: None,
            hostname: "host".to_owned(),
            piped: Piped::default(),
        };
        let flag = Arguments {
            container: Some("flag".to_owned()),
            ..Arguments::default()
        };
        let none = Arguments::default();
        let told = |arguments, value| local_identity(arguments, &surroundings(value)).container;
        assert_eq!(told(&flag, Some("variable")).as_deref(), Some("flag"));
        assert_eq!(told(&none, Some("variable")).as_deref(), Some("variable"));
        assert_eq!(told(&none, None), None);
    }
}
