//! Owns the names that Kubernetes' objects have for us and that more than one part reads: labels, annotations, the readiness
//! gate; and which form a name or a label has to have.
//! What the annotations of a Pod may set is in `settings::keys`; what a Lease says is in `shell::cluster::lease`.

/// The form of names, and that of an object or a node.
pub use kubesup_election::names::{is_name, is_small, is_word};

/// The label of an EndpointSlice that names its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// The annotation that names the container that `kubectl logs` and `kubectl exec` take.
pub const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// The own Pod's label that says who leads: `leader` or `follower`.
pub const ROLE_LABEL: &str = "kubesup.dev/role";
/// The annotation by which ConfigMaps and Secrets say that their edits belong together: those with the same value are one.
pub const REVISION: &str = "kubesup.dev/revision";
/// The condition of the readiness gate.
pub const HEALTHY_GATE: &str = "kubesup.dev/healthy";
/// The annotations of a Service that its consumers see as configuration begin so: `kubesup.dev/export.<key>`.
pub const EXPORT_PREFIX: &str = "kubesup.dev/export.";

/// The longest label value, and the longest part of a name.
///
/// Limit: the API server's own.
/// At it: what has a longer one is left out of what templates see, or refused as a setting.
pub const LABEL: usize = 63;

/// A DNS label, as a Service, a namespace, a host or a port is called: at most 63 of `a-z 0-9 -`.
pub fn is_label(text: &str) -> bool {
    is_word(text, LABEL, is_small, b"-")
}

/// The value of a label, such as a zone.
pub fn is_label_value(text: &str) -> bool {
    is_word(text, LABEL, |byte| byte.is_ascii_alphanumeric(), b"-_.")
}

/// What an environment variable may be called, as kubelets take it since Kubernetes 1.34.
pub fn is_variable(text: &str) -> bool {
    let is_odd = |byte: u8| byte == b'=' || !(b' '..=b'~').contains(&byte);
    !text.is_empty() && !text.bytes().any(is_odd)
}
