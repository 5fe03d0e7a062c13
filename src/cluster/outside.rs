//! Owns the way from outside to the supervisors of a cluster: the kubeconfig as kubectl finds it, the Pods that are meant, and a
//! connection to a port of one. Never asks a supervisor anything.
//!
//! The way is the API server's port-forward, which goes through the kubelet as `kubectl exec` and `logs` do: it takes the right
//! `get` on `pods/portforward` (a WebSocket begins as a GET; newer API servers ask for `create` too), reaches what listens at a loopback address only, and no policy or firewall stands between the
//! API server and the Pod. The Pod's proxy would need no WebSocket, but it needs that road, and it keeps the token that a
//! supervisor wants to see for itself.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::StatusCode;
use k8s_openapi::api::core::v1::{Container, Pod, Service};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::client::UpgradeConnectionError;
use kube::{Api, Client};
use tokio::io::DuplexStream;
use tokio::time::timeout;

use super::access::{self, AccessError};
use super::client::{self, Access, ClientError};
use super::identity;

/// How long the API server and a kubelet may take to connect to a Pod.
///
/// Limit: a kubelet on a busy node takes a second.
/// At it: the Pod counts as one that cannot be asked.
const CONNECT: Duration = Duration::from_secs(15);

/// Where kubesup listens when nothing says otherwise.
///
/// Not a limit: a port.
const PORT: u16 = 9631;

/// What the caller says of the cluster, as kubectl takes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Given {
    /// `--kubeconfig`.
    pub kubeconfig: Option<PathBuf>,
    /// `--context`.
    pub context: Option<String>,
    /// `--namespace`.
    pub namespace: Option<String>,
}

impl Given {
    /// Whether it is the cluster that this is a Pod of: no other one is named.
    pub fn is_own(&self, environment: &BTreeMap<String, String>) -> bool {
        self.kubeconfig.is_none() && self.context.is_none() && client::is_in_cluster(environment)
    }
}

/// Which Pods are meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meant {
    /// These.
    Pods(Vec<String>),
    /// Those that a label selector chooses.
    Labels(String),
    /// Those that a Service chooses.
    Service(String),
}

/// How a cluster is reached.
pub struct Way {
    /// Where it is, and as whom.
    pub access: Access,
    /// The namespace that is meant there.
    pub namespace: String,
}

/// A namespace of a cluster.
pub struct Cluster {
    client: Client,
    /// Who is asked, for people.
    server: String,
    /// Its name.
    pub namespace: String,
}

/// A Pod that is meant.
pub struct Named {
    /// Its name.
    pub name: String,
    /// `None`: there is none of this name, or no longer.
    pub pod: Option<Pod>,
}

/// A port of a Pod.
pub struct Forwarded {
    /// What is written to it and read from it.
    pub stream: DuplexStream,
    /// Ends with the reason when the port cannot be reached.
    pub failure: BoxFuture<'static, Option<String>>,
}

/// Finds the cluster: `--kubeconfig`, `KUBECONFIG`, `~/.kube/config`, else the one that this is a Pod of.
pub fn connect(
    given: &Given,
    environment: &BTreeMap<String, String>,
) -> Result<Cluster, ClientError> {
    let Way { access, namespace } = way(&files(given, environment), given, environment)?;
    Ok(Cluster {
        server: access.to_string(),
        client: access.plain()?,
        namespace,
    })
}

/// The same for who may be the Pod that is asked about: there its own account counts, as for `kubesup run`, and an application's
/// `KUBECONFIG` does not.
pub fn own(given: &Given, environment: &BTreeMap<String, String>) -> Result<Way, ClientError> {
    let files = if given.is_own(environment) {
        Vec::new()
    } else {
        files(given, environment)
    };
    way(&files, given, environment)
}

/// By these files; without any by the own account.
fn way(
    files: &[PathBuf],
    given: &Given,
    environment: &BTreeMap<String, String>,
) -> Result<Way, ClientError> {
    let service_account = Path::new(identity::SERVICE_ACCOUNT);
    if files.is_empty()
        && let Some(context) = &given.context
    {
        return Err(ClientError::NoContext(context.clone()));
    }
    let (access, own) = if files.is_empty() {
        let access = client::in_cluster(environment, service_account)?;
        (access, identity::Files::read(service_account).namespace)
    } else {
        (client::kubeconfigs(files, given.context.as_deref())?, None)
    };
    let namespace = given.namespace.clone().or(own);
    let namespace = namespace.unwrap_or_else(|| access.namespace().to_owned());
    Ok(Way {
        access,
        namespace: namespace.trim().to_owned(),
    })
}

/// As kubectl: a list in `KUBECONFIG` whose files may be missing.
fn files(given: &Given, environment: &BTreeMap<String, String>) -> Vec<PathBuf> {
    if let Some(file) = &given.kubeconfig {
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
    /// The Pods that are meant, by their names; else what is wrong, and what to do. It takes the caller's right to list Pods, and
    /// for a Service to list Services.
    pub async fn pods(&self, meant: &Meant) -> Result<Vec<Named>, String> {
        let namespace = &self.namespace;
        let server = &self.server;
        let cannot = |what: &str, error: AccessError| {
            format!("cannot list {what} in {namespace}: {error}; asked was {server}")
        };
        let mut pods = match meant {
            Meant::Pods(names) => {
                let mut pods = Vec::new();
                for name in names {
                    let pod = access::read(self.client.clone(), namespace, name).await;
                    pods.push(Named {
                        name: name.clone(),
                        pod: pod.map_err(|error| cannot("Pods", error))?,
                    });
                }
                return Ok(pods);
            }
            Meant::Labels(labels) => self.chosen(labels).await,
            Meant::Service(name) => {
                let service = access::read::<Service>(self.client.clone(), namespace, name).await;
                let service = service.map_err(|error| cannot("Services", error))?;
                let service = service.ok_or_else(|| {
                    format!("there is no Service {namespace}/{name}; kubectl get services -n {namespace} lists them")
                })?;
                let labels = service.spec.and_then(|spec| spec.selector).unwrap_or_default();
                if labels.is_empty() {
                    return Err(format!("Service {namespace}/{name} chooses no Pods; name them, or a label with -l"));
                }
                let labels: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
                self.chosen(&labels.join(",")).await
            }
        }
        .map_err(|error| cannot("Pods", error))?;
        // Evicted and completed ones stay in the list for as long as nobody deletes them.
        pods.retain(|pod| !matches!(phase(pod), Some("Succeeded" | "Failed")));
        if pods.is_empty() {
            return Err(format!(
                "no Pod in {namespace} that has not ended is meant by that; kubectl get pods -n {namespace} --show-labels"
            ));
        }
        pods.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        let named = pods.into_iter().map(|pod| Named {
            name: pod.metadata.name.clone().unwrap_or_default(),
            pod: Some(pod),
        });
        Ok(named.collect())
    }

    async fn chosen(&self, labels: &str) -> Result<Vec<Pod>, AccessError> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let chosen = ListParams::default().labels(labels);
        Ok(access::within(api.list(&chosen)).await?.items)
    }

    /// A connection to a port of a Pod. It takes the caller's rights `get` and `create` on `pods/portforward`.
    pub async fn forward(&self, pod: &str, port: u16) -> Result<Forwarded, String> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let forwarding = timeout(CONNECT, api.portforward(pod, &[port])).await;
        let mut forwarder = match forwarding {
            Err(_) => return Err(format!("no connection within {CONNECT:?}")),
            Ok(Err(kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(
                status,
            )))) if status == StatusCode::FORBIDDEN => {
                return Err(format!(
                    "403 forbidden: grant get and create on pods/portforward in {}",
                    self.namespace
                ));
            }
            Ok(Err(error)) => return Err(access::explained(&error).to_string()),
            Ok(Ok(forwarder)) => forwarder,
        };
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

/// Where kubesup listens in a Pod, by the probes that ask it; else its default.
pub fn port(pod: &Pod) -> u16 {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.into_iter().find_map(port_of).unwrap_or(PORT)
}

fn port_of(container: &Container) -> Option<u16> {
    let probes = [
        &container.readiness_probe,
        &container.liveness_probe,
        &container.startup_probe,
    ];
    let asked = probes.into_iter().flatten().find_map(|probe| {
        let get = probe.http_get.as_ref()?;
        let path = get.path.as_deref().unwrap_or_default();
        let is_ours = path.starts_with("/readyz") || path.starts_with("/livez");
        is_ours.then_some(&get.port)
    })?;
    let number = match asked {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let mut ports = container.ports.iter().flatten();
            ports
                .find(|port| port.name.as_deref() == Some(name))?
                .container_port
        }
    };
    u16::try_from(number).ok()
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

/// Why nothing in a Pod can be asked; `None`: it runs.
pub fn obstacle(pod: &Pod) -> Option<String> {
    match phase(pod) {
        Some("Running") => None,
        phase => {
            let the_pod = || format!("the Pod is {}", phase.unwrap_or("new"));
            Some(waiting(pod).unwrap_or_else(the_pod))
        }
    }
}

/// What a container of the Pod waits for, if one does. It need not be the one that kubesup runs in.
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
    fn the_port_is_that_of_the_probes_by_number_and_by_name() {
        let with = |probe: Value| {
            port(&pod(json!({"spec": {"containers": [
                {"name": "side", "readinessProbe": {"httpGet": {"path": "/health", "port": 1}}},
                {"name": "demo", "ports": [{"name": "sup", "containerPort": 7}], "livenessProbe": probe},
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
    fn a_pod_that_does_not_run_says_why() {
        let why = |status: Value| obstacle(&pod(json!({"status": status})));
        assert_eq!(why(json!({"phase": "Running"})), None);
        assert_eq!(why(json!({})).as_deref(), Some("the Pod is new"));
        assert_eq!(
            why(json!({"phase": "Pending"})).as_deref(),
            Some("the Pod is Pending")
        );
        let waiting = json!([{"name": "demo", "image": "", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}]);
        assert_eq!(
            why(json!({"phase": "Pending", "containerStatuses": &waiting})).as_deref(),
            Some("container demo: ImagePullBackOff: no such image")
        );
        let one_waits = json!({"phase": "Running", "containerStatuses": waiting});
        assert_eq!(why(one_waits), None, "another container may answer");
    }

    #[test]
    fn a_kubeconfig_is_found_where_kubectl_finds_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        std::fs::create_dir(path(".kube")).unwrap();
        for name in ["a", "b", ".kube/config"] {
            std::fs::write(path(name), "").unwrap();
        }
        let text = |name: &str| path(name).display().to_string();
        let of = |given: &Given, list: Option<String>| {
            let mut environment =
                BTreeMap::from([("HOME".to_owned(), folder.path().display().to_string())]);
            environment.extend(list.map(|list| ("KUBECONFIG".to_owned(), list)));
            files(given, &environment)
        };
        let nothing = Given::default();
        assert_eq!(of(&nothing, None), [path(".kube/config")]);
        assert_eq!(of(&nothing, Some(String::new())), [path(".kube/config")]);
        let list = format!("{}:{}:{}", text("a"), text("missing"), text("b"));
        assert_eq!(of(&nothing, Some(list.clone())), [path("a"), path("b")]);
        let given = Given {
            kubeconfig: Some(path("missing")),
            ..Given::default()
        };
        assert_eq!(of(&given, Some(list)), [path("missing")]);
    }
}
