//! Owns which letters a name, a label or a port's name may have. Never sees where it stands.

use kubesup_common::names::{is_small, is_word};

/// Says what is against a text.
pub(super) type Against = fn(&str) -> Option<&'static str>;

/// What is against a name of this kind; `None` for a kind whose values nobody looks at.
pub(super) fn of_kind(version: &str, kind: &str) -> Option<Against> {
    Some(match (version, kind) {
        ("v1", "Service") | ("apps/v1", "StatefulSet") => label,
        ("batch/v1", "CronJob") => cron_job,
        ("v1", "Pod" | "ConfigMap" | "Secret" | "ServiceAccount" | "ReplicationController")
        | ("apps/v1", "DaemonSet" | "Deployment" | "ReplicaSet")
        | ("batch/v1", "Job")
        | ("networking.k8s.io/v1", "Ingress") => subdomain,
        (
            "rbac.authorization.k8s.io/v1",
            "Role" | "RoleBinding" | "ClusterRole" | "ClusterRoleBinding",
        ) => segment,
        _ => return None,
    })
}

/// A name that is one part of a host's.
pub(super) fn label(text: &str) -> Option<&'static str> {
    if text.len() > 63 {
        return Some("has more than 63 characters");
    }
    let is_one = is_word(text, usize::MAX, is_small, b"-");
    (!is_one).then_some(
        "may have small letters, digits and - only, and begins and ends with a letter or digit",
    )
}

/// A name that is a host's.
pub(super) fn subdomain(text: &str) -> Option<&'static str> {
    if text.len() > 253 {
        return Some("has more than 253 characters");
    }
    let is_one = text
        .split('.')
        .all(|part| is_word(part, usize::MAX, is_small, b"-"));
    (!is_one).then_some(
        "may have small letters, digits, - and . only, and begins and ends with a letter or digit",
    )
}

/// The Jobs' names are eleven characters longer.
fn cron_job(text: &str) -> Option<&'static str> {
    if text.len() > 52 {
        return Some("has more than 52 characters");
    }
    subdomain(text)
}

/// A name that is a part of a path.
fn segment(text: &str) -> Option<&'static str> {
    let is_bad = text == "." || text == ".." || text.contains(['/', '%']);
    is_bad.then_some("may have no / and no %")
}

/// The name of a label or annotation.
pub(super) fn key(text: &str) -> Option<&'static str> {
    let (prefix, name) = match text.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, text),
    };
    if prefix.is_some_and(|prefix| subdomain(prefix).is_some()) {
        return Some("has no host's name before its /");
    }
    value(name).or(name.is_empty().then_some("is no name"))
}

/// The value of a label.
pub(super) fn value(text: &str) -> Option<&'static str> {
    if text.len() > 63 {
        return Some("has more than 63 characters");
    }
    let is_one = text.is_empty()
        || is_word(
            text,
            usize::MAX,
            |byte| byte.is_ascii_alphanumeric(),
            b"-_.",
        );
    (!is_one).then_some(
        "may have letters, digits, -, _ and . only, and begins and ends with a letter or digit",
    )
}

/// The name of a port of a container.
pub(super) fn port(text: &str) -> Option<&'static str> {
    if text.len() > 15 {
        return Some("has more than 15 characters");
    }
    let is_one = is_word(text, usize::MAX, is_small, b"-")
        && !text.contains("--")
        && text.bytes().any(|byte| byte.is_ascii_lowercase());
    (!is_one).then_some("may have small letters, digits and single - only, and needs a letter")
}

/// The name of a value in a ConfigMap or Secret.
pub(super) fn file(text: &str) -> Option<&'static str> {
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_one = text.len() <= 253 && text.bytes().all(is_letter) && !text.starts_with("..");
    (!is_one || text == ".").then_some("may have letters, digits, -, _ and . only")
}
