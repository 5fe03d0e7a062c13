//! Describes the target of each watch and the permission that the watch requires, for use in messages.

use kubesup_state::rbac::{self, Feature, Permission};
use kubesup_state::{PodIdentity, Selector, WatchKey, WatchSpec};

/// The objects and the server that a watch targets.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) key: WatchKey,
    /// `host:port` of the API server.
    pub(super) server: String,
    spec: WatchSpec,
}

impl Target {
    pub(super) fn new(key: WatchKey, identity: &PodIdentity, server: String) -> Target {
        let spec = key.spec(identity);
        Target { key, server, spec }
    }

    /// Returns the namespace, which can differ from this Pod's namespace for binds.
    pub(super) fn namespace(&self) -> &str {
        &self.spec.namespace
    }

    /// Returns the Kubernetes kind.
    pub(super) fn kind(&self) -> &'static str {
        self.spec.kind
    }

    /// Returns the object selector.
    pub(super) fn selector(&self) -> &Selector {
        &self.spec.selector
    }

    /// Describes the watched objects for messages.
    pub(super) fn object(&self) -> String {
        let namespace = self.namespace();
        match &self.spec.selector {
            Selector::Name(name) => format!("{namespace}/{name}"),
            Selector::Labels {
                description: meaning,
                ..
            } => format!("namespace {namespace}, {meaning}"),
        }
    }

    /// Returns whether the watch targets a Secret. Parser errors may quote Secret data, so they must not be reported.
    pub(super) fn is_secret(&self) -> bool {
        matches!(self.key, WatchKey::Secret { .. })
    }

    /// Returns whether the watch targets the group's Lease.
    pub(super) fn is_lease(&self) -> bool {
        matches!(self.key, WatchKey::Lease { .. })
    }

    /// Returns the required permission.
    pub(super) fn permission(&self) -> Permission {
        match self.key {
            WatchKey::Pod => rbac::PODS,
            WatchKey::EndpointSlices { .. } => rbac::ENDPOINT_SLICES,
            WatchKey::BoundSlices { .. } => rbac::BOUND_SLICES,
            WatchKey::ConfigMap { .. } => rbac::CONFIG_MAPS,
            WatchKey::Secret { .. } => rbac::SECRETS,
            WatchKey::StatefulSet { .. } => rbac::STATEFUL_SETS,
            WatchKey::BoundService { .. } => rbac::BOUND_SERVICES,
            WatchKey::Lease { .. } => rbac::LEASES,
            WatchKey::BoundLease { .. } => rbac::BOUND_LEASES,
            WatchKey::RolloutState { .. } => rbac::ROLLOUT_STATE,
            WatchKey::Workload(ref reference) => rbac::workload(reference.kind),
        }
    }

    /// Returns the suggested fix for a 403: the RBAC rule to add to the Role.
    pub(super) fn grant(&self) -> String {
        let permission = self.permission();
        let names = match &self.spec.selector {
            Selector::Name(name) if self.key != WatchKey::Pod => vec![name.clone()],
            // `resourceNames` cannot restrict these watches.
            _ => Vec::new(),
        };
        let grant = permission.grant(&names);
        match permission.feature {
            Feature::Bind => format!("in namespace {} {grant}", self.namespace()),
            _ => grant,
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::{WorkloadKind, WorkloadRef};

    use super::*;

    fn of_each_kind() -> Vec<Target> {
        let service = || "db".to_owned();
        let workload = |kind| {
            WatchKey::Workload(WorkloadRef {
                kind,
                name: service(),
            })
        };
        let keys = [
            WatchKey::Pod,
            WatchKey::EndpointSlices { service: service() },
            WatchKey::ConfigMap { name: "c".into() },
            WatchKey::Secret { name: "s".into() },
            WatchKey::StatefulSet { name: service() },
            WatchKey::BoundSlices {
                namespace: None,
                services: [service()].into(),
            },
            WatchKey::BoundService {
                namespace: None,
                service: service(),
            },
            WatchKey::BoundLease {
                namespace: None,
                name: "l".into(),
            },
            WatchKey::Lease { name: "l".into() },
            WatchKey::RolloutState { name: "r".into() },
            workload(WorkloadKind::Deployment),
            workload(WorkloadKind::StatefulSet),
            workload(WorkloadKind::DaemonSet),
        ];
        let target = |key| Target::new(key, &PodIdentity::default(), "api:443".into());
        keys.into_iter().map(target).collect()
    }

    /// The manifests are checked against the RBAC doc lines, so the messages must match those lines.
    #[test]
    fn permissions_match_rbac_doc_lines() {
        let source = include_str!("watch.rs");
        let lines = source.lines().map(str::trim);
        let documented: Vec<_> = lines
            .filter_map(|line| {
                line.strip_prefix("/// ")
                    .filter(|mark| mark.starts_with("rbac"))
            })
            .collect();
        let permissions: Vec<_> = of_each_kind()
            .iter()
            .map(|target| target.permission().to_string())
            .collect();
        assert_eq!(documented, permissions);
    }

    #[test]
    fn message_contains_required_rbac_rule() {
        let grants: Vec<String> = of_each_kind().iter().map(Target::grant).collect();
        let end = " (kubesup rbac prints the complete Role)";
        assert_eq!(
            grants[2],
            format!(
                "grant {{apiGroups: [\"\"], resources: [configmaps], resourceNames: [\"c\"], verbs: [list, watch]}}{end}"
            )
        );
        for (target, grant) in of_each_kind().iter().zip(&grants) {
            let rule = grant.split_once("grant ").expect("a rule").1;
            let rule: serde_json::Value =
                serde_yaml::from_str(rule.strip_suffix(end).expect("the suffix")).expect("YAML");
            assert_eq!(rule["resources"][0], target.permission().resource);
        }
    }
}
