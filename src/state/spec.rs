//! Owns what each watch asks the API server for (which resource, where, and chosen by what) and what it is called. Never asks, and never
//! says who may.

use kubesup_common::names::SERVICE_LABEL;
use std::fmt;

use super::{PodIdentity, WatchKey};

/// What one watch asks for: whoever watches, shows or explains it reads it here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchSpec {
    /// What Kubernetes calls the objects.
    pub kind: &'static str,
    /// The resource with its group, as `kubectl get` takes it.
    pub resource: &'static str,
    /// Where they are.
    pub namespace: String,
    /// Which of them.
    pub selector: Selector,
}

/// Which objects a watch sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// The one of this name.
    Name(String),
    /// Those with these labels.
    Labels {
        /// As the API server takes it.
        selector: String,
        /// What that means, for messages: `Service db`.
        meaning: String,
    },
}

/// As `/v1/watch` shows it.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Name(name) => write!(f, "metadata.name={name}"),
            Selector::Labels { selector, .. } => f.write_str(selector),
        }
    }
}

const SLICES: (&str, &str) = ("EndpointSlices", "endpointslices.discovery.k8s.io");
const LEASES: (&str, &str) = ("Lease", "leases.coordination.k8s.io");

fn named(name: &str) -> Selector {
    Selector::Name(name.to_owned())
}

fn labelled(selector: String, meaning: String) -> Selector {
    Selector::Labels { selector, meaning }
}

impl WatchKey {
    /// What this watch asks for, of the Pod that it is for.
    pub fn spec(&self, identity: &PodIdentity) -> WatchSpec {
        let ((kind, resource), namespace, selector) = match self {
            WatchKey::Pod => (("Pod", "pods"), None, named(&identity.pod_name)),
            WatchKey::EndpointSlices { service } => {
                let selector = format!("{SERVICE_LABEL}={service}");
                (
                    SLICES,
                    None,
                    labelled(selector, format!("Service {service}")),
                )
            }
            WatchKey::ConfigMap { name } => (("ConfigMap", "configmaps"), None, named(name)),
            WatchKey::LabelledConfigMaps { label } => {
                let selector = labelled(label.to_string(), format!("label {label}"));
                (("ConfigMaps", "configmaps"), None, selector)
            }
            WatchKey::Secret { name } => (("Secret", "secrets"), None, named(name)),
            WatchKey::BoundSlices {
                namespace,
                services,
            } => {
                let services: Vec<_> = services.iter().map(String::as_str).collect();
                let selector = format!("{SERVICE_LABEL} in ({})", services.join(","));
                let meaning = format!("Service {}", services.join(", "));
                (SLICES, namespace.as_ref(), labelled(selector, meaning))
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

/// As problems and `/v1/status` name it.
impl fmt::Display for WatchKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchKey::Pod => write!(f, "own Pod"),
            WatchKey::EndpointSlices { service } => {
                write!(f, "EndpointSlices of Service {service}")
            }
            WatchKey::ConfigMap { name } => write!(f, "ConfigMap {name}"),
            WatchKey::LabelledConfigMaps { label } => {
                write!(f, "ConfigMaps with the label {label}")
            }
            WatchKey::Secret { name } => write!(f, "Secret {name}"),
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
        }
    }
}

/// `namespace/`, of another namespace than the own one.
fn prefix(namespace: Option<&String>) -> String {
    namespace
        .map(|namespace| format!("{namespace}/"))
        .unwrap_or_default()
}
