//! Owns what an object's `apiVersion` and `kind` say together: a `Service` of another group is none of ours. Never reads what the
//! object holds.

use kubesup_common::settings::keys;

/// What an object is to kubesup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A kind that it looks at.
    Known(&'static str),
    /// One that it has no use for.
    Other,
}

/// Kinds that kubesup looks at, by the version that API servers serve.
const KNOWN: &[(&str, &[&str])] = &[
    (
        "v1",
        &[
            "ConfigMap",
            "PersistentVolumeClaim",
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
    ("autoscaling/v1", &["HorizontalPodAutoscaler"]),
    ("autoscaling/v2", &["HorizontalPodAutoscaler"]),
    ("batch/v1", &["CronJob", "Job"]),
    ("coordination.k8s.io/v1", &["Lease"]),
    ("discovery.k8s.io/v1", &["EndpointSlice"]),
    ("networking.k8s.io/v1", &["Ingress", "NetworkPolicy"]),
    ("policy/v1", &["PodDisruptionBudget"]),
    (
        "rbac.authorization.k8s.io/v1",
        &["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
    ),
    (
        "admissionregistration.k8s.io/v1",
        &[
            "ValidatingAdmissionPolicy",
            "ValidatingAdmissionPolicyBinding",
        ],
    ),
];

/// The others of the groups that hold workloads, where a wrong word would be a Pod that nobody finds.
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
            "PodTemplate",
            "ResourceQuota",
        ],
    ),
    ("apps/v1", &["ControllerRevision"]),
];

/// Versions that API servers served once: of all kinds of the version, or of this one.
const GONE: &[(&str, Option<&str>, &str)] = &[
    (
        "extensions/v1beta1",
        Some("Ingress"),
        "networking.k8s.io/v1",
    ),
    (
        "extensions/v1beta1",
        Some("NetworkPolicy"),
        "networking.k8s.io/v1",
    ),
    ("extensions/v1beta1", Some("PodSecurityPolicy"), ""),
    ("extensions/v1beta1", None, "apps/v1"),
    ("apps/v1beta1", None, "apps/v1"),
    ("apps/v1beta2", None, "apps/v1"),
    ("batch/v1beta1", None, "batch/v1"),
    ("batch/v2alpha1", None, "batch/v1"),
    ("autoscaling/v2beta1", None, "autoscaling/v2"),
    ("autoscaling/v2beta2", None, "autoscaling/v2"),
    ("policy/v1beta1", Some("PodSecurityPolicy"), ""),
    ("policy/v1beta1", None, "policy/v1"),
    (
        "networking.k8s.io/v1beta1",
        Some("Ingress"),
        "networking.k8s.io/v1",
    ),
    (
        "networking.k8s.io/v1beta1",
        Some("IngressClass"),
        "networking.k8s.io/v1",
    ),
    ("discovery.k8s.io/v1beta1", None, "discovery.k8s.io/v1"),
    (
        "coordination.k8s.io/v1beta1",
        Some("Lease"),
        "coordination.k8s.io/v1",
    ),
    (
        "rbac.authorization.k8s.io/v1beta1",
        None,
        "rbac.authorization.k8s.io/v1",
    ),
    (
        "rbac.authorization.k8s.io/v1alpha1",
        None,
        "rbac.authorization.k8s.io/v1",
    ),
    (
        "apiextensions.k8s.io/v1beta1",
        None,
        "apiextensions.k8s.io/v1",
    ),
    ("scheduling.k8s.io/v1beta1", None, "scheduling.k8s.io/v1"),
    ("policy/v1", Some("PodSecurityPolicy"), ""),
    (
        "apiregistration.k8s.io/v1beta1",
        None,
        "apiregistration.k8s.io/v1",
    ),
    (
        "admissionregistration.k8s.io/v1beta1",
        Some("MutatingWebhookConfiguration"),
        "admissionregistration.k8s.io/v1",
    ),
    (
        "admissionregistration.k8s.io/v1beta1",
        Some("ValidatingWebhookConfiguration"),
        "admissionregistration.k8s.io/v1",
    ),
    (
        "certificates.k8s.io/v1beta1",
        Some("CertificateSigningRequest"),
        "certificates.k8s.io/v1",
    ),
    (
        "storage.k8s.io/v1beta1",
        Some("CSIDriver"),
        "storage.k8s.io/v1",
    ),
    (
        "storage.k8s.io/v1beta1",
        Some("StorageClass"),
        "storage.k8s.io/v1",
    ),
    ("node.k8s.io/v1beta1", None, "node.k8s.io/v1"),
    ("events.k8s.io/v1beta1", None, "events.k8s.io/v1"),
];

/// Groups whose versions are all above: another one is a slip of the pen. `""` is the group of `v1`.
const WHOLE: [&str; 4] = ["", "apps", "batch", "extensions"];

/// What an object is, and why an API server does not take it under this name.
pub(super) fn kind(version: Option<&str>, kind: &str) -> (Kind, Option<String>) {
    let known = KNOWN.iter().flat_map(|(version, kinds)| {
        let kinds = kinds.iter();
        kinds.map(move |kind| (*version, *kind))
    });
    let Some(version) = version else {
        let like = known.clone().find(|(_, name)| *name == kind);
        let remedy = like.map(|(version, _)| format!("; add apiVersion: {version}"));
        let reason = format!("apiVersion is missing{}", remedy.unwrap_or_default());
        return (
            like.map_or(Kind::Other, |(_, name)| Kind::Known(name)),
            Some(reason),
        );
    };
    if let Some((_, name)) = known.clone().find(|known| *known == (version, kind)) {
        return (Kind::Known(name), None);
    }
    let is_gone = |(old, only, _): &&(&str, Option<&str>, &str)| {
        *old == version && only.is_none_or(|only| only == kind)
    };
    if let Some((_, _, instead)) = GONE.iter().find(is_gone) {
        let reason = if instead.is_empty() {
            format!("no API server has a {kind} any more; remove it")
        } else {
            format!("no API server serves {version} any more; write apiVersion: {instead}")
        };
        let name = known.clone().find(|known| *known == (*instead, kind));
        return (
            name.map_or(Kind::Other, |(_, name)| Kind::Known(name)),
            Some(reason),
        );
    }
    let others = OTHERS.iter().find(|(of, _)| *of == version);
    let Some((_, others)) = others else {
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let is_known = known.clone().any(|(of, _)| of == version);
        let reason = WHOLE.contains(&group) && !is_known;
        let reason = reason.then(|| format!("there is no apiVersion {version}"));
        return (Kind::Other, reason);
    };
    if others.contains(&kind) {
        return (Kind::Other, None);
    }
    let all = known.filter(|(of, _)| *of == version).map(|(_, name)| name);
    let all: Vec<&str> = all.chain(others.iter().copied()).collect();
    let like = all.iter().find(|name| name.eq_ignore_ascii_case(kind));
    let hint = match like {
        Some(name) => format!("; did you mean {name}?"),
        None => keys::hint(kind, all.iter().copied()),
    };
    (
        Kind::Other,
        Some(format!("there is no kind {kind} in {version}{hint}")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_that_of_its_group_and_version() {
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
            (
                "policy/v1",
                "PodDisruptionBudget",
                Kind::Known("PodDisruptionBudget"),
                None,
            ),
            ("storage.k8s.io/v1", "StorageClass", Kind::Other, None),
            (
                "storage.k8s.io/v1beta1",
                "StorageClass",
                Kind::Other,
                Some("write apiVersion: storage.k8s.io/v1"),
            ),
            (
                "apps/v1beta",
                "Deployment",
                Kind::Other,
                Some("there is no apiVersion apps/v1beta"),
            ),
            ("v2", "Pod", Kind::Other, Some("there is no apiVersion v2")),
            ("v1", "Namespace", Kind::Other, None),
            (
                "extensions/v1beta1",
                "Deployment",
                Kind::Known("Deployment"),
                Some("write apiVersion: apps/v1"),
            ),
            (
                "batch/v1beta1",
                "CronJob",
                Kind::Known("CronJob"),
                Some("write apiVersion: batch/v1"),
            ),
            (
                "policy/v1beta1",
                "PodSecurityPolicy",
                Kind::Other,
                Some("remove it"),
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
                Some("there is no kind Deployment in v1"),
            ),
        ] {
            let (found, refused) = kind(Some(version), name);
            assert_eq!(found, expected, "{version} {name}");
            match (part, &refused) {
                (None, None) => {}
                (Some(part), Some(reason)) if reason.contains(part) => {}
                _ => panic!("{version} {name}: {refused:?}"),
            }
        }
    }

    #[test]
    fn a_missing_version_is_told_and_the_kind_speaks_for_itself() {
        let (found, refused) = kind(None, "StatefulSet");
        assert_eq!(found, Kind::Known("StatefulSet"));
        assert!(refused.is_some_and(|reason| reason.ends_with("add apiVersion: apps/v1")));
    }
}
