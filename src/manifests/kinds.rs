//! Classifies objects by `apiVersion` and `kind`. For example, a `Service` in another API group is not a core Service.

use kubesup_settings::keys;

/// The classification of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A kind that kubesup reads.
    Known(&'static str),
    /// A kind that kubesup ignores.
    Other,
}

/// The kinds that kubesup reads, by served API version.
const KNOWN: &[(&str, &[&str])] = &[
    (
        "v1",
        &[
            "ConfigMap",
            "Pod",
            "ReplicationController",
            "Secret",
            "Service",
            "ServiceAccount",
        ],
    ),
    (
        "apps/v1",
        &["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"],
    ),
    ("batch/v1", &["CronJob", "Job"]),
    ("coordination.k8s.io/v1", &["Lease"]),
    ("discovery.k8s.io/v1", &["EndpointSlice"]),
    (
        "rbac.authorization.k8s.io/v1",
        &["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
    ),
];

/// The remaining kinds of the workload API groups. The complete list lets kubesup detect a misspelled workload kind.
const OTHERS: [(&str, &[&str]); 2] = [
    (
        "v1",
        &[
            "Binding",
            "ComponentStatus",
            "Endpoints",
            "Event",
            "LimitRange",
            "Namespace",
            "Node",
            "PersistentVolume",
            "PersistentVolumeClaim",
            "PodTemplate",
            "ResourceQuota",
        ],
    ),
    ("apps/v1", &["ControllerRevision"]),
];

/// API groups whose versions are all listed above, so any other version is a typo. `""` is the core group.
const COMPLETE_GROUPS: [&str; 4] = ["", "apps", "batch", "extensions"];

/// Classifies an object, and returns the reason if the API server would reject its version or kind.
pub(super) fn kind(version: Option<&str>, kind: &str) -> (Kind, Option<String>) {
    let supported = KNOWN
        .iter()
        .flat_map(|(version, kinds)| kinds.iter().map(move |kind| (*version, *kind)));
    let Some(version) = version else {
        let similar = supported.clone().find(|(_, name)| *name == kind);
        let suggestion = similar.map(|(version, _)| format!("; add apiVersion: {version}"));
        let reason = format!("apiVersion is missing{}", suggestion.unwrap_or_default());
        return (
            similar.map_or(Kind::Other, |(_, name)| Kind::Known(name)),
            Some(reason),
        );
    };
    if let Some((_, name)) = supported.clone().find(|pair| *pair == (version, kind)) {
        return (Kind::Known(name), None);
    }
    let others = OTHERS.iter().find(|(of, _)| *of == version);
    let Some((_, others)) = others else {
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let is_served = supported.clone().any(|(of, _)| of == version);
        if COMPLETE_GROUPS.contains(&group) && !is_served {
            return (Kind::Other, Some(format!("unknown apiVersion {version}")));
        }
        return (Kind::Other, None);
    };
    if others.contains(&kind) {
        return (Kind::Other, None);
    }
    let all: Vec<&str> = supported
        .filter(|(of, _)| *of == version)
        .map(|(_, name)| name)
        .chain(others.iter().copied())
        .collect();
    let similar = all.iter().find(|name| name.eq_ignore_ascii_case(kind));
    let hint = match similar {
        Some(name) => format!("; did you mean {name}?"),
        None => keys::hint(kind, all.iter().copied()),
    };
    (
        Kind::Other,
        Some(format!("unknown kind {kind} in {version}{hint}")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_kind_by_group_and_version() {
        for (version, name, expected, part) in [
            ("v1", "Service", Kind::Known("Service"), None),
            ("serving.knative.dev/v1", "Service", Kind::Other, None),
            ("projectcalico.org/v3", "NetworkPolicy", Kind::Other, None),
            ("apps.kruise.io/v1beta1", "StatefulSet", Kind::Other, None),
            (
                "rbac.authorization.k8s.io/v1",
                "Role",
                Kind::Known("Role"),
                None,
            ),
            ("authorization.openshift.io/v1", "Role", Kind::Other, None),
            ("policy/v1", "PodDisruptionBudget", Kind::Other, None),
            ("v1", "PersistentVolumeClaim", Kind::Other, None),
            ("storage.k8s.io/v1", "StorageClass", Kind::Other, None),
            (
                "apps/v1beta",
                "Deployment",
                Kind::Other,
                Some("unknown apiVersion apps/v1beta"),
            ),
            ("v2", "Pod", Kind::Other, Some("unknown apiVersion v2")),
            ("v1", "Namespace", Kind::Other, None),
            (
                "extensions/v1beta1",
                "Deployment",
                Kind::Other,
                Some("unknown apiVersion extensions/v1beta1"),
            ),
            ("v1", "pod", Kind::Other, Some("did you mean Pod?")),
            (
                "apps/v1",
                "Deploymnet",
                Kind::Other,
                Some("did you mean Deployment?"),
            ),
            (
                "v1",
                "Deployment",
                Kind::Other,
                Some("unknown kind Deployment in v1"),
            ),
        ] {
            let (found, rejection) = kind(Some(version), name);
            assert_eq!(found, expected, "{version} {name}");
            match (part, &rejection) {
                (None, None) => {}
                (Some(part), Some(reason)) if reason.contains(part) => {}
                _ => panic!("{version} {name}: {rejection:?}"),
            }
        }
    }

    #[test]
    fn missing_api_version_is_inferred_and_reported() {
        let (found, rejection) = kind(None, "StatefulSet");
        assert_eq!(found, Kind::Known("StatefulSet"));
        assert!(rejection.is_some_and(|reason| reason.ends_with("add apiVersion: apps/v1")));
    }
}
