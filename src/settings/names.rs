//! Defines shared Kubernetes label, annotation and condition names, and validates names and label values.

/// The maximum length of a Kubernetes object name, in bytes.
///
/// The API server enforces this limit.
const MAX_NAME_BYTES: usize = 253;

/// Returns whether `text` is a Kubernetes object name: `[a-z0-9.-]`, starting and ending with a letter or digit.
pub fn is_name(text: &str) -> bool {
    is_word(text, MAX_NAME_BYTES, is_lowercase_alphanumeric, b"-.")
}

/// Returns whether `byte` is a lowercase ASCII letter or a digit.
pub fn is_lowercase_alphanumeric(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

/// Returns whether `text` has at most `max_len` bytes that all satisfy `is_end`. Bytes other than the first and last
/// may also be in `inner`.
pub fn is_word(text: &str, max_len: usize, is_end: impl Fn(u8) -> bool, inner: &[u8]) -> bool {
    let bytes = text.as_bytes();
    let ends = [bytes.first(), bytes.last()];
    text.len() <= max_len
        && ends.iter().all(|end| end.is_some_and(|byte| is_end(*byte)))
        && bytes
            .iter()
            .all(|byte| is_end(*byte) || inner.contains(byte))
}

/// The label of an EndpointSlice that names its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// The annotation that names the default container for `kubectl logs` and `kubectl exec`.
pub const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// The label that shows this Pod's role: `leader` or `follower`.
pub const ROLE_LABEL: &str = "kubesup.dev/role";
/// The prefix of the Service annotations that export configuration to consumers: `kubesup.dev/export.<key>`.
pub const EXPORT_PREFIX: &str = "kubesup.dev/export.";

/// The maximum length of a label value or a DNS label, in bytes.
///
/// The API server enforces this limit.
pub const MAX_LABEL_BYTES: usize = 63;

/// Returns whether `text` is a DNS label, as used for Service, namespace, host and port names: at most 63 characters of
/// `a-z 0-9 -`.
pub fn is_label(text: &str) -> bool {
    is_word(text, MAX_LABEL_BYTES, is_lowercase_alphanumeric, b"-")
}

/// Returns whether `text` is a valid non-empty label value, such as a zone.
pub fn is_label_value(text: &str) -> bool {
    is_word(
        text,
        MAX_LABEL_BYTES,
        |byte| byte.is_ascii_alphanumeric(),
        b"-_.",
    )
}

/// Returns whether `text` is an environment variable name that the kubelet accepts since Kubernetes 1.34.
pub fn is_variable(text: &str) -> bool {
    let is_invalid = |byte: u8| byte == b'=' || !(b' '..=b'~').contains(&byte);
    !text.is_empty() && !text.bytes().any(is_invalid)
}
