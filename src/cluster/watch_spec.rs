//! Owns what each watch looks at and what it must be allowed to do, in the words that messages use. Never calls the
//! API server.

use kubesup_state::rbac::{self, Part, Right};
use kubesup_state::{PodIdentity, Selector, WatchKey, WatchSpec};

/// What one watch looks at, and where.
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

    /// Where it is: binds may be elsewhere.
    pub(super) fn namespace(&self) -> &str {
        &self.spec.namespace
    }

    /// What Kubernetes calls it.
    pub(super) fn kind(&self) -> &'static str {
        self.spec.kind
    }

    /// Which objects.
    pub(super) fn selector(&self) -> &Selector {
        &self.spec.selector
    }

    /// Which one, as messages name it.
    pub(super) fn object(&self) -> String {
        let namespace = self.namespace();
        match &self.spec.selector {
            Selector::Name(name) => format!("{namespace}/{name}"),
            Selector::Labels { meaning, .. } => format!("namespace {namespace}, {meaning}"),
        }
    }

    /// A parser's reason may quote what it read: of a Secret it is neither told nor logged.
    pub(super) fn is_secret(&self) -> bool {
        matches!(self.key, WatchKey::Secret { .. })
    }

    /// The Lease of a group.
    pub(super) fn is_lease(&self) -> bool {
        matches!(self.key, WatchKey::Lease { .. })
    }

    /// What it must be allowed to do.
    pub(super) fn right(&self) -> Right {
        match self.key {
            WatchKey::Pod => rbac::PODS,
            WatchKey::EndpointSlices { .. } => rbac::ENDPOINT_SLICES,
            WatchKey::BoundSlices { .. } => rbac::BOUND_SLICES,
            WatchKey::ConfigMap { .. } => rbac::CONFIG_MAPS,
            WatchKey::LabelledConfigMaps { .. } => rbac::LABELLED_CONFIG_MAPS,
            WatchKey::Secret { .. } => rbac::SECRETS,
            WatchKey::BoundService { .. } => rbac::BOUND_SERVICES,
            WatchKey::Lease { .. } => rbac::LEASES,
            WatchKey::BoundLease { .. } => rbac::BOUND_LEASES,
        }
    }

    /// What to do when it may not: the rule to grant, as a Role has it.
    pub(super) fn grant(&self) -> String {
        let right = self.right();
        let names = match &self.spec.selector {
            Selector::Name(name) if self.key != WatchKey::Pod => vec![name.clone()],
            // Kubernetes cannot narrow these by name.
            _ => Vec::new(),
        };
        let grant = right.grant(&names);
        match right.part {
            Part::Bind => format!("in namespace {} {grant}", self.namespace()),
            _ => grant,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kubesup_common::settings::Label;

    fn of_each_kind() -> Vec<Target> {
        let service = || "db".to_owned();
        let keys = [
            WatchKey::Pod,
            WatchKey::EndpointSlices { service: service() },
            WatchKey::ConfigMap { name: "c".into() },
            WatchKey::LabelledConfigMaps {
                label: Label::parse("part=dashboard").expect("a label"),
            },
            WatchKey::Secret { name: "s".into() },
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
        ];
        let target = |key| Target::new(key, &PodIdentity::default(), "api:443".into());
        keys.into_iter().map(target).collect()
    }

    /// The doc lines are what the manifests are checked against, and this is what messages say.
    #[test]
    fn each_right_stands_in_the_docs_of_the_watch_that_needs_it() {
        let source = include_str!("watch.rs");
        let lines = source.lines().map(str::trim);
        let documented: Vec<_> = lines
            .filter_map(|line| {
                line.strip_prefix("/// ")
                    .filter(|mark| mark.starts_with("rbac"))
            })
            .collect();
        let rights: Vec<_> = of_each_kind()
            .iter()
            .map(|target| target.right().to_string())
            .collect();
        assert_eq!(documented, rights);
    }

    #[test]
    fn a_message_has_the_rule_that_a_role_needs() {
        let grants: Vec<String> = of_each_kind().iter().map(Target::grant).collect();
        let end = " (kubesup rbac prints the whole Role)";
        assert_eq!(
            grants[2],
            format!(
                "grant {{apiGroups: [\"\"], resources: [configmaps], resourceNames: [\"c\"], verbs: [list, watch]}}{end}"
            )
        );
        for (target, grant) in of_each_kind().iter().zip(&grants) {
            let rule = grant.split_once("grant ").expect("a rule").1;
            let rule: serde_json::Value =
                serde_yaml::from_str(rule.strip_suffix(end).expect("its end")).expect("YAML");
            assert_eq!(rule["resources"][0], target.right().resource);
        }
    }
}
