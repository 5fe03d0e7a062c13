//! Reaches supervisors from outside the cluster: finds the kubeconfig like kubectl, selects Pods and forwards a port.
//!
//! Port forwarding goes through the kubelet, like `kubectl exec`. It requires `get` on `pods/portforward`, and also
//! `create` on newer API servers. It connects to the Pod's loopback address, so network policies and firewalls do not
//! apply. The Pod proxy subresource needs no WebSocket, but it requires a network path from the API server to the Pod
//! and does not forward the supervisor's bearer token.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::StatusCode;
use k8s_openapi::api::core::v1::{Container, Pod, Service};
use kube::api::{AttachParams, ListParams, LogParams};
use kube::client::UpgradeConnectionError;
use kube::{Api, Client};
use kubesup_rollout::WorkloadRef;
use kubesup_settings::Key;
use tokio::io::{AsyncReadExt as _, DuplexStream};

use super::access::{self, AccessError};
use super::client::{self, Access, ClientError};
use super::identity;
use super::paging::for_each_page;
use super::retry_after::timeout;
use super::status::lacks_permission;
use super::workload::{Workloads, runs_kubesup};

/// Timeout for opening a port-forward connection to a Pod.
///
/// A kubelet on a busy node takes about a second.
const CONNECT: Duration = Duration::from_secs(15);

/// The maximum number of bytes that kubesup reads from a command in a container.
///
/// A response of up to 1 MiB grows when the command indents it.
const MAX_COMMAND_OUTPUT: u64 = 8 * 1024 * 1024;

/// The default HTTP port of kubesup.
const PORT: u16 = 9631;

/// The kubectl-style options that select a cluster and namespace.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KubeconfigOptions {
    /// `--kubeconfig`.
    pub kubeconfig: Option<PathBuf>,
    /// `--context`.
    pub context: Option<String>,
    /// `--namespace`.
    pub namespace: Option<String>,
}

impl KubeconfigOptions {
    /// Returns whether to use in-cluster access: kubesup runs in a Pod, and no kubeconfig or context is specified.
    pub fn uses_in_cluster(&self, environment: &BTreeMap<String, String>) -> bool {
        self.kubeconfig.is_none() && self.context.is_none() && client::is_in_cluster(environment)
    }
}

/// A selection of Pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodSelection {
    /// Pods with these names.
    Pods(Vec<String>),
    /// Pods that match a label selector.
    Labels(String),
    /// Pods that a Service selects.
    Service(String),
    /// Pods that a Deployment, StatefulSet or DaemonSet selects.
    Workload(WorkloadRef),
}

/// A cluster and namespace to connect to.
pub struct ClusterTarget {
    /// The server address and credentials.
    pub access: Access,
    /// The selected namespace.
    pub namespace: String,
}

/// A client for one namespace of a cluster.
pub struct Cluster {
    client: Client,
    /// A description of the API server, for messages.
    server: String,
    /// The namespace.
    pub namespace: String,
}

/// A selected Pod.
pub struct SelectedPod {
    /// The Pod name.
    pub name: String,
    /// `None` if the Pod does not exist.
    pub pod: Option<Pod>,
}

/// A forwarded Pod port.
pub struct Forwarded {
    /// The data stream.
    pub stream: DuplexStream,
    /// Resolves to the error message if the port is unreachable.
    pub failure: BoxFuture<'static, Option<String>>,
}

/// Connects to the cluster. Tries `--kubeconfig`, `KUBECONFIG`, `~/.kube/config` and in-cluster access, in that order.
pub fn connect(
    options: &KubeconfigOptions,
    environment: &BTreeMap<String, String>,
) -> Result<Cluster, ClientError> {
    let files = files(options, environment);
    Cluster::new(resolve_target(&files, options, environment)?)
}

/// Resolves the cluster, preferring in-cluster access. Inside a Pod, uses the service account like `kubesup run` and
/// ignores the application's `KUBECONFIG`.
pub fn local_target(
    options: &KubeconfigOptions,
    environment: &BTreeMap<String, String>,
) -> Result<ClusterTarget, ClientError> {
    let files = if options.uses_in_cluster(environment) {
        Vec::new()
    } else {
        files(options, environment)
    };
    resolve_target(&files, options, environment)
}

/// Resolves the cluster from the kubeconfig files, or from the service account if `files` is empty.
fn resolve_target(
    files: &[PathBuf],
    options: &KubeconfigOptions,
    environment: &BTreeMap<String, String>,
) -> Result<ClusterTarget, ClientError> {
    let service_account = Path::new(identity::SERVICE_ACCOUNT);
    if files.is_empty()
        && let Some(context) = &options.context
    {
        return Err(ClientError::NoContext(context.clone()));
    }
    let (access, local_target) = if files.is_empty() {
        let access = client::in_cluster(environment, service_account)?;
        (
            access.for_command(),
            identity::Files::read(service_account).namespace,
        )
    } else {
        let context = options.context.as_deref();
        (client::user_kubeconfigs(files, context, environment)?, None)
    };
    let namespace = options.namespace.clone().or(local_target);
    let namespace = namespace.unwrap_or_else(|| access.namespace().to_owned());
    Ok(ClusterTarget {
        access,
        namespace: namespace.trim().to_owned(),
    })
}

/// Finds kubeconfig files like kubectl. `KUBECONFIG` is a list that may include missing files.
pub(super) fn files(
    options: &KubeconfigOptions,
    environment: &BTreeMap<String, String>,
) -> Vec<PathBuf> {
    if let Some(file) = &options.kubeconfig {
        return vec![file.clone()];
    }
    let listed = environment
        .get("KUBECONFIG")
        .filter(|list| !list.is_empty());
    let files: Vec<PathBuf> = if let Some(list) = listed {
        std::env::split_paths(list).collect()
    } else {
        let home = environment.get("HOME").into_iter();
        home.map(|home| Path::new(home).join(".kube/config"))
            .collect()
    };
    files.into_iter().filter(|file| file.is_file()).collect()
}

impl Cluster {
    /// Creates a client that can forward ports.
    pub fn new(target: ClusterTarget) -> Result<Cluster, ClientError> {
        Ok(Cluster {
            server: target.access.to_string(),
            client: target.access.plain()?,
            namespace: target.namespace,
        })
    }

    /// Returns the selected Pods, or an error message with a suggested fix. Requires permission to list Pods, and to
    /// list the Service or workload that selects them.
    pub async fn pods(&self, selection: &PodSelection) -> Result<Vec<SelectedPod>, String> {
        let namespace = &self.namespace;
        let server = &self.server;
        let cannot = |resource: &str, error: AccessError| {
            format!("cannot list {resource} in {namespace}: {error}; API server: {server}")
        };
        let workloads = Workloads::new(self.client.clone(), namespace);
        let mut pods = match selection {
            PodSelection::Pods(names) => {
                let mut pods = Vec::new();
                for name in names {
                    let pod = access::read(self.client.clone(), namespace, name).await;
                    pods.push(SelectedPod {
                        name: name.clone(),
                        pod: pod.map_err(|error| cannot("Pods", error))?,
                    });
                }
                return Ok(pods);
            }
            PodSelection::Labels(labels) => self.selected(labels).await,
            PodSelection::Workload(reference) => {
                let found = workloads.find(reference).await;
                let object = found.map_err(|error| format!("{error}; API server: {server}"))?;
                self.selected(&object.selector).await
            }
            PodSelection::Service(name) => {
                let service = access::read::<Service>(self.client.clone(), namespace, name).await;
                let service = service.map_err(|error| cannot("Services", error))?;
                let Some(service) = service else {
                    let groups = workloads.suggestion().await;
                    return Err(format!("cannot find Service {namespace}/{name}; {groups}"));
                };
                let labels = service.spec.and_then(|spec| spec.selector).unwrap_or_default();
                if labels.is_empty() {
                    return Err(format!("Service {namespace}/{name} has no selector; specify Pod names, or a label selector with -l"));
                }
                let labels: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
                self.selected(&labels.join(",")).await
            }
        }
        .map_err(|error| cannot("Pods", error))?;
        // Evicted and completed Pods remain in the list until they are deleted.
        pods.retain(|pod| !matches!(phase(pod), Some("Succeeded" | "Failed")));
        if pods.is_empty() {
            return Err(format!(
                "no active Pod in {namespace} matches the selector; check with kubectl get pods -n {namespace} \
                 --show-labels"
            ));
        }
        pods.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        let named = pods.into_iter().map(|pod| SelectedPod {
            name: pod.metadata.name.clone().unwrap_or_default(),
            pod: Some(pod),
        });
        Ok(named.collect())
    }

    async fn selected(&self, labels: &str) -> Result<Vec<Pod>, AccessError> {
        let api = &Api::<Pod>::namespaced(self.client.clone(), &self.namespace);
        let list = |page| async move { access::with_timeout(api.list(&page)).await };
        let (selected, mut pods) = (ListParams::default().labels(labels), Vec::new());
        for_each_page(selected, list, |page| pods.extend(page)).await?;
        Ok(pods)
    }

    /// Returns the last lines of a container's log, if the caller has `get` on `pods/log`.
    pub async fn log(&self, pod: &str, container: &str, lines: i64) -> Option<String> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let parameters = LogParams {
            container: Some(container.to_owned()),
            tail_lines: Some(lines),
            ..LogParams::default()
        };
        access::with_timeout(api.logs(pod, &parameters)).await.ok()
    }

    /// Runs kubesup in the container of a Pod's supervisor, and returns its stdout regardless of the exit status. Returns
    /// `None` unless the caller has `get` and `create` on `pods/exec`. The caller must set a timeout.
    pub async fn run_kubesup(&self, pod: &Pod, arguments: &[&str]) -> Option<String> {
        let container = own_container(pod)?;
        let mut words = container.command.iter().chain(&container.args).flatten();
        // `/kubesup` is the root directory, as in `--root /kubesup`, unless it begins the command.
        let first = container.command.iter().flatten().next();
        let binary = words.find(|word| {
            word.ends_with("/kubesup") && (*word != "/kubesup" || first == Some(word))
        });
        let command = [&[binary.map_or("kubesup", String::as_str)], arguments].concat();
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let parameters = AttachParams::default()
            .container(&container.name)
            .stderr(false);
        let name = pod.metadata.name.as_ref()?;
        let mut process = api.exec(name, command, &parameters).await.ok()?;
        let (mut stdout, mut text) = (process.stdout()?.take(MAX_COMMAND_OUTPUT), String::new());
        stdout.read_to_string(&mut text).await.ok()?;
        Some(text)
    }

    /// Forwards a Pod port. Requires `get` and `create` on `pods/portforward`.
    pub async fn forward(&self, pod: &str, port: u16) -> Result<Forwarded, String> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let forbidden = format!(
            "403 forbidden: grant get and create on pods/portforward in {}",
            self.namespace
        );
        let mut forwarder = match timeout(CONNECT, api.portforward(pod, &[port])).await {
            Err(_) => Err(format!("connection timed out after {CONNECT:?}")),
            Ok(Err(kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(
                status,
            )))) if status == StatusCode::FORBIDDEN => Err(forbidden),
            Ok(Err(kube::Error::Api(status))) if lacks_permission(&status) => Err(forbidden),
            Ok(result) => result.map_err(|error| access::classify_error(&error).to_string()),
        }?;
        let failure = forwarder.take_error(port);
        match (forwarder.take_stream(port), failure) {
            (Some(stream), Some(failure)) => Ok(Forwarded {
                stream,
                failure: failure.boxed(),
            }),
            _ => Err("the port is not forwarded".to_owned()),
        }
    }
}

/// Returns the port of the container that runs kubesup: from its `/readyz` or `/livez` probe, from its
/// `KUBESUP_LISTEN_HTTP` variable, or the default port.
///
/// Never uses the probe of a container that may be another program, because the request contains the token.
pub fn port(pod: &Pod) -> u16 {
    let own = own_container(pod);
    own.and_then(|own| probed_port(own).or_else(|| variable_port(own)))
        .unwrap_or(PORT)
}

/// Returns how often Kubernetes has restarted the container that runs kubesup.
pub fn container_restarts(pod: &Pod) -> u64 {
    let status =
        own_container(pod).and_then(|own| kubesup_state::pod::container_status(pod, &own.name));
    status.map_or(0, |status| status.restart_count.unsigned_abs().into())
}

/// Returns the container that runs kubesup.
fn own_container(pod: &Pod) -> Option<&Container> {
    let spec = pod.spec.as_ref()?;
    let init = spec.init_containers.iter().flatten();
    // Other init containers have exited.
    let sidecars = init.filter(|container| container.restart_policy.is_some());
    let all: Vec<&Container> = spec.containers.iter().chain(sidecars).collect();
    let is_own = |container: &&Container| all.len() == 1 || runs_kubesup(container);
    all.iter().copied().find(is_own)
}

fn variable_port(container: &Container) -> Option<u16> {
    let name = Key::ListenHttp.environment_name();
    let variable = container.env.iter().flatten().rfind(|it| it.name == name)?;
    variable.value.as_ref()?.rsplit(':').next()?.parse().ok()
}

fn probed_port(container: &Container) -> Option<u16> {
    let probes = [
        &container.readiness_probe,
        &container.liveness_probe,
        &container.startup_probe,
    ];
    let probe = probes.into_iter().flatten().find(|probe| {
        let path = probe.http_get.as_ref().and_then(|get| get.path.as_deref());
        path.is_some_and(|path| path.starts_with("/readyz") || path.starts_with("/livez"))
    })?;
    kubesup_state::pod::probes::port(probe, container)
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

/// Returns the reason that a Pod cannot be queried, or `None` if the Pod is running.
pub fn unavailable_reason(pod: &Pod) -> Option<String> {
    match phase(pod) {
        Some("Running") => None,
        phase => {
            let the_pod = || format!("the Pod is {}", phase.unwrap_or("new"));
            Some(waiting(pod).unwrap_or_else(the_pod))
        }
    }
}

/// Describes the first waiting container of the Pod, which may not be kubesup's container.
pub fn waiting(pod: &Pod) -> Option<String> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    containers.iter().find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref().unwrap_or("waiting");
        Some(match waiting.message.as_deref() {
            Some(message) => format!("container {}: {reason}: {message}", container.name),
            None => format!("container {}: {reason}", container.name),
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(value: Value) -> Pod {
        serde_json::from_value(value).expect("a Pod")
    }

    #[test]
    fn port_comes_from_probe_number_or_name() {
        let with = |probe: Value| {
            port(&pod(json!({"spec": {"containers": [
                {"name": "side", "readinessProbe": {"httpGet": {"path": "/readyz", "port": 1}}},
                {"name": "demo", "command": ["/bin/kubesup", "run"], "ports": [{"name": "sup", "containerPort": 7}], "livenessProbe": probe},
            ]}})))
        };
        assert_eq!(
            with(json!({"httpGet": {"path": "/livez", "port": 9000}})),
            9000
        );
        assert_eq!(
            with(json!({"httpGet": {"path": "/readyz?verbose", "port": "sup"}})),
            7
        );
        assert_eq!(
            with(json!({"httpGet": {"path": "/livez", "port": "other"}})),
            9631
        );
        assert_eq!(with(json!({"tcpSocket": {"port": 1}})), 9631);
    }

    #[test]
    fn port_comes_from_variable_without_http_probe() {
        for (value, expected) in [("127.0.0.1:9000", 9000), ("9001", 9001), ("none", 9631)] {
            let env = json!([{"name": "KUBESUP_LISTEN_HTTP", "value": value}]);
            let pod = pod(json!({"spec": {"containers": [{"name": "a", "env": env}]}}));
            assert_eq!(port(&pod), expected, "{value}");
        }
    }

    #[test]
    fn probe_of_unidentified_container_is_ignored() {
        let probed = |number: u16| json!({"name": "a", "readinessProbe": {"httpGet": {"path": "/readyz", "port": number}}});
        let of = |spec: Value| port(&pod(json!({"spec": spec})));
        assert_eq!(of(json!({"containers": [probed(1)]})), 1);
        assert_eq!(of(json!({"containers": [probed(1), probed(2)]})), 9631);
        let mut sidecar = probed(2);
        sidecar["restartPolicy"] = json!("Always");
        sidecar["env"] = json!([{"name": "KUBESUP_CONTAINER", "value": "a"}]);
        assert_eq!(
            of(json!({"containers": [probed(1)], "initContainers": [sidecar]})),
            2
        );
    }

    #[test]
    fn non_running_pod_reports_reason() {
        let reason_for = |status: Value| unavailable_reason(&pod(json!({"status": status})));
        assert_eq!(reason_for(json!({"phase": "Running"})), None);
        assert_eq!(reason_for(json!({})).as_deref(), Some("the Pod is new"));
        assert_eq!(
            reason_for(json!({"phase": "Pending"})).as_deref(),
            Some("the Pod is Pending")
        );
        let waiting = json!([{"name": "demo", "image": "", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}]);
        assert_eq!(
            reason_for(json!({"phase": "Pending", "containerStatuses": &waiting})).as_deref(),
            Some("container demo: ImagePullBackOff: no such image")
        );
        let one_waits = json!({"phase": "Running", "containerStatuses": waiting});
        assert_eq!(reason_for(one_waits), None, "another container may respond");
    }

    #[test]
    fn finds_kubeconfig_like_kubectl() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::create_dir(path(".kube")).unwrap();
        for name in ["a", "b", ".kube/config"] {
            std::fs::write(path(name), "").unwrap();
        }
        let text = |name: &str| path(name).display().to_string();
        let of = |options: &KubeconfigOptions, list: Option<String>| {
            let mut environment =
                BTreeMap::from([("HOME".to_owned(), directory.path().display().to_string())]);
            environment.extend(list.map(|list| ("KUBECONFIG".to_owned(), list)));
            files(options, &environment)
        };
        let defaults = KubeconfigOptions::default();
        assert_eq!(of(&defaults, None), [path(".kube/config")]);
        assert_eq!(of(&defaults, Some(String::new())), [path(".kube/config")]);
        let list = format!("{}:{}:{}", text("a"), text("missing"), text("b"));
        assert_eq!(of(&defaults, Some(list.clone())), [path("a"), path("b")]);
        let options = KubeconfigOptions {
            kubeconfig: Some(path("missing")),
            ..KubeconfigOptions::default()
        };
        assert_eq!(of(&options, Some(list)), [path("missing")]);
    }
}
