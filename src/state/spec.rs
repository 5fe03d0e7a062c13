//! Defines the resource, namespace, selector and display name of each watch.

use std::fmt;

use kubesup_rollout::WorkloadKind;
use kubesup_settings::names::SERVICE_LABEL;

use super::{PodIdentity, WatchKey};

/// The request parameters of a watch, used both to run the watch and to describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchSpec {
    /// The object kind, as shown in messages.
    pub kind: &'static str,
    /// The resource and API group, in the syntax of `kubectl get`.
    pub resource: &'static str,
    /// The namespace of the objects.
    pub namespace: String,
    /// The selector for the objects.
    pub selector: Selector,
}

/// Selects the objects of a watch.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Selector {
    /// Selects a single object by name.
    #[display("metadata.name={_0}")]
    Name(String),
    /// Selects objects by label.
    #[display("{selector}")]
    Labels {
        /// The label selector in API syntax.
        selector: String,
        /// A description for messages, such as `Service db`.
        description: String,
    },
}

const SLICES: (&str, &str) = ("EndpointSlices", "endpointslices.discovery.k8s.io");
const STATEFUL_SETS: (&str, &str) = ("StatefulSet", "statefulsets.apps");
const LEASES: (&str, &str) = ("Lease", "leases.coordination.k8s.io");

fn named(name: &str) -> Selector {
    Selector::Name(name.to_owned())
}

fn by_label(selector: String, description: String) -> Selector {
    Selector::Labels {
        selector,
        description,
    }
}

impl WatchKey {
    /// Returns the request parameters of this watch for the given Pod.
    pub fn spec(&self, identity: &PodIdentity) -> WatchSpec {
        let ((kind, resource), namespace, selector) = match self {
            WatchKey::Pod => (("Pod", "pods"), None, named(&identity.pod_name)),
            WatchKey::EndpointSlices { service } => {
                let selector = format!("{SERVICE_LABEL}={service}");
                (
                    SLICES,
                    None,
                    by_label(selector, format!("Service {service}")),
                )
            }
            WatchKey::ConfigMap { name } | WatchKey::RolloutState { name } => {
                (("ConfigMap", "configmaps"), None, named(name))
            }
            WatchKey::Secret { name } => (("Secret", "secrets"), None, named(name)),
            WatchKey::StatefulSet { name } => (STATEFUL_SETS, None, named(name)),
            WatchKey::Workload(reference) => {
                let resource = match reference.kind {
                    WorkloadKind::Deployment => ("Deployment", "deployments.apps"),
                    WorkloadKind::StatefulSet => STATEFUL_SETS,
                    WorkloadKind::DaemonSet => ("DaemonSet", "daemonsets.apps"),
                };
                (resource, None, named(&reference.name))
            }
            WatchKey::BoundSlices {
                namespace,
                services,
            } => {
                let services: Vec<_> = services.iter().map(String::as_str).collect();
                let selector = format!("{SERVICE_LABEL} in ({})", services.join(","));
                let description = format!("Service {}", services.join(", "));
                (SLICES, namespace.as_ref(), by_label(selector, description))
            }
            WatchKey::BoundService { namespace, service } => {
                let service = named(service);
                (("Service", "services"), namespace.as_ref(), service)
            }
            WatchKey::BoundLease { namespace, name } => (LEASES, namespace.as_ref(), named(name)),
            WatchKey::Lease { name } => (LEASES, None, named(name)),
        };
        WatchSpec {
            kind,
            resource,
            namespace: namespace.unwrap_or(&identity.namespace).clone(),
            selector,
        }
    }
}

/// Formats the watch name for error messages and `/v1/status`.
impl fmt::Display for WatchKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchKey::Pod => write!(f, "this Pod"),
            WatchKey::EndpointSlices { service } => {
                write!(f, "EndpointSlices of Service {service}")
            }
            WatchKey::ConfigMap { name } => write!(f, "ConfigMap {name}"),
            WatchKey::Secret { name } => write!(f, "Secret {name}"),
            WatchKey::StatefulSet { name } => write!(f, "StatefulSet {name}"),
            WatchKey::BoundSlices {
                namespace,
                services,
            } => {
                let services: Vec<_> = services.iter().map(String::as_str).collect();
                write!(f, "EndpointSlices of bound Service ")?;
                write!(f, "{}{}", prefix(namespace.as_ref()), services.join(", "))
            }
            WatchKey::BoundService { namespace, service } => {
                write!(f, "bound Service {}{service}", prefix(namespace.as_ref()))
            }
            WatchKey::BoundLease { namespace, name } => {
                write!(
                    f,
                    "Lease {}{name} of a bound group",
                    prefix(namespace.as_ref())
                )
            }
            WatchKey::Lease { name } => write!(f, "Lease {name}"),
            WatchKey::RolloutState { name } => write!(f, "rollout state {name}"),
            WatchKey::Workload(reference) => write!(f, "workload {reference}"),
        }
    }
}

/// Returns `namespace/`, or an empty string for this Pod's namespace.
fn prefix(namespace: Option<&String>) -> String {
    namespace.map_or_default(|namespace| format!("{namespace}/"))
}
