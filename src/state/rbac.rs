//! Lists the API permissions that kubesup uses, and selects the RBAC rules that a set of settings requires.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kubesup_rollout::{ShardId, WorkloadKind, WorkloadRef};
pub use kubesup_settings::lease_name;
use kubesup_settings::{Bind, ObjectKind, Settings, Topology};

use crate::References;

/// A permission for a kind of API call. Functions that make the call declare the permission in their docs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permission {
    /// The feature that needs the permission.
    pub feature: Feature,
    /// The API group. Empty for the core group.
    pub group: &'static str,
    /// The resource, such as `pods`.
    pub resource: &'static str,
    /// The verbs, in the order used in doc comments.
    pub verbs: &'static [&'static str],
}

/// The feature that needs a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Basic operation.
    All,
    /// A feature that the Pod opts in to.
    OptIn,
    /// Leader election.
    Leader,
    /// Binds to other services.
    Bind,
    /// Canary rollouts.
    Rollout,
    /// Canary rollouts in a large group.
    LargeGroup,
}

const fn permission(
    feature: Feature,
    group: &'static str,
    resource: &'static str,
    verbs: &'static [&'static str],
) -> Permission {
    Permission {
        feature,
        group,
        resource,
        verbs,
    }
}

/// kube's watcher lists objects before watching them.
const WATCH: &[&str] = &["list", "watch"];
/// Watch this Pod.
pub const PODS: Permission = permission(Feature::All, "", "pods", WATCH);
/// Discover peers and monitor the drain.
pub const ENDPOINT_SLICES: Permission =
    permission(Feature::All, "discovery.k8s.io", "endpointslices", WATCH);
/// Read configuration, hooks, templates and files.
pub const CONFIG_MAPS: Permission = permission(Feature::All, "", "configmaps", WATCH);
/// Read configuration and files from Secrets.
pub const SECRETS: Permission = permission(Feature::OptIn, "", "secrets", WATCH);
/// Read the replica count of this Pod's StatefulSet.
pub const STATEFUL_SETS: Permission = permission(Feature::OptIn, "apps", "statefulsets", WATCH);
/// Record Events on this Pod.
pub const EVENTS: Permission = permission(Feature::OptIn, "", "events", &["create", "patch"]);
/// Set the role label on this Pod.
pub const POD_ROLE: Permission = permission(Feature::OptIn, "", "pods", &["patch"]);
/// Watch the group's Lease.
pub const LEASES: Permission = permission(Feature::Leader, "coordination.k8s.io", "leases", WATCH);
/// Create and update the group's Lease.
pub const LEASE_WRITES: Permission = permission(
    Feature::Leader,
    "coordination.k8s.io",
    "leases",
    &["create", "update"],
);
/// Watch the endpoints of bound Services.
pub const BOUND_SLICES: Permission =
    permission(Feature::Bind, "discovery.k8s.io", "endpointslices", WATCH);
/// Read the addresses, ports and exports of bound Services.
pub const BOUND_SERVICES: Permission = permission(Feature::Bind, "", "services", WATCH);
/// Watch the leaders of bound Services.
pub const BOUND_LEASES: Permission =
    permission(Feature::Bind, "coordination.k8s.io", "leases", WATCH);
/// Watch the group's rollout state, and read its stored copy.
pub const ROLLOUT_STATE: Permission = permission(Feature::Rollout, "", "configmaps", WATCH);
/// Update the group's rollout state.
pub const ROLLOUT_WRITES: Permission = permission(Feature::Rollout, "", "configmaps", &["patch"]);
/// Read, create and update the ConfigMaps with the reports of a large group.
pub const ROLLOUT_REPORTS: Permission = permission(
    Feature::LargeGroup,
    "",
    "configmaps",
    &["get", "create", "patch"],
);

/// Returns the permission to watch the workload that owns this Pod.
pub const fn workload(kind: WorkloadKind) -> Permission {
    let resource = match kind {
        WorkloadKind::Deployment => "deployments",
        WorkloadKind::StatefulSet => "statefulsets",
        WorkloadKind::DaemonSet => "daemonsets",
    };
    permission(Feature::Rollout, "apps", resource, WATCH)
}

/// All permissions that kubesup can require.
pub const ALL: &[Permission] = &[
    PODS,
    ENDPOINT_SLICES,
    CONFIG_MAPS,
    SECRETS,
    STATEFUL_SETS,
    EVENTS,
    POD_ROLE,
    LEASES,
    LEASE_WRITES,
    BOUND_SLICES,
    BOUND_SERVICES,
    BOUND_LEASES,
    ROLLOUT_STATE,
    ROLLOUT_WRITES,
    ROLLOUT_REPORTS,
    workload(WorkloadKind::Deployment),
    workload(WorkloadKind::StatefulSet),
    workload(WorkloadKind::DaemonSet),
];

impl Permission {
    /// Returns the resource with its API group, such as `discovery.k8s.io/endpointslices`.
    pub fn qualified(&self) -> String {
        match self.group {
            "" => self.resource.to_owned(),
            group => format!("{group}/{}", self.resource),
        }
    }

    /// Returns a single-line YAML rule that grants the permission for `names`, or for all objects if `names` is empty.
    pub fn rule(&self, names: &[String]) -> String {
        let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
        let names = if names.is_empty() {
            String::new()
        } else {
            format!(", resourceNames: [{}]", names.join(", "))
        };
        format!(
            "{{apiGroups: [{}], resources: [{}]{names}, verbs: [{}]}}",
            quoted(self.group),
            self.resource,
            self.verbs.join(", ")
        )
    }

    /// Returns the suggested fix for a missing permission.
    pub fn grant(&self, names: &[String]) -> String {
        format!(
            "grant {} (kubesup rbac prints the complete Role)",
            self.rule(names)
        )
    }
}

/// Uses the doc comment format, for example `rbac, opt-in: "" secrets list,watch`.
impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let feature = match self.feature {
            Feature::All => "",
            Feature::OptIn => ", opt-in",
            Feature::Leader => ", leader",
            Feature::Bind => ", bind",
            Feature::Rollout => ", rollout",
            Feature::LargeGroup => ", large",
        };
        let (group, resource, verbs) = (self.group, self.resource, self.verbs.join(","));
        write!(f, "rbac{feature}: {group:?} {resource} {verbs}")
    }
}

/// A rule of a Role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The permission that the rule grants.
    pub permission: Permission,
    /// The namespace, or `None` for the Pod's namespace.
    pub namespace: Option<String>,
    /// The `resourceNames`. Empty if Kubernetes cannot restrict the rule by name.
    pub names: Vec<String>,
    /// The purpose of the rule.
    pub purpose: &'static str,
    /// Whether the rule is required.
    pub need: Need,
}

/// Whether kubesup can work without a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// kubesup does not work without the rule.
    Required,
    /// kubesup works without the rule but provides less information.
    Optional,
}

impl Rule {
    /// Returns a required rule for the Pod's namespace.
    pub fn required(permission: Permission, names: Vec<String>, purpose: &'static str) -> Rule {
        Rule {
            permission,
            namespace: None,
            names,
            purpose,
            need: Need::Required,
        }
    }

    /// Describes the rule for messages, for example `list, watch on configmaps demo-config`.
    pub fn text(&self) -> String {
        let resource = self.permission.qualified();
        let names = if self.names.is_empty() {
            String::new()
        } else {
            format!(" {}", self.names.join(", "))
        };
        let namespace = self.namespace.as_ref();
        let location = namespace.map(|namespace| format!(" in namespace {namespace}"));
        let verbs = self.permission.verbs.join(", ");
        format!(
            "{verbs} on {resource}{names}{}",
            location.unwrap_or_default()
        )
    }
}

/// Returns the minimal rules for these settings. `owner` is the workload that owns the Pod.
pub fn rules(settings: &Settings, owner: Option<&WorkloadRef>) -> Vec<Rule> {
    let rule = Rule::required;
    let mut rules = vec![
        rule(
            PODS,
            vec![],
            "watching this Pod (cannot be restricted by name)",
        ),
        rule(ENDPOINT_SLICES, vec![], "peer discovery and draining"),
    ];
    let config_maps = names(settings, ObjectKind::ConfigMap);
    if !config_maps.is_empty() {
        rules.push(rule(
            CONFIG_MAPS,
            config_maps,
            "reading the referenced ConfigMaps",
        ));
    }
    let secrets = names(settings, ObjectKind::Secret);
    if !secrets.is_empty() {
        rules.push(rule(SECRETS, secrets, "reading the referenced Secrets"));
    }
    if let (Topology::Leader, Some(service)) = (settings.topology, &settings.service) {
        let lease = vec![lease_name(service, &settings.group)];
        rules.push(rule(LEASES, lease.clone(), "watching the leader"));
        rules.push(rule(
            LEASE_WRITES,
            lease,
            "creating, acquiring, renewing and releasing the Lease",
        ));
    }
    if let Some(state) = settings.rollout_state_name() {
        rules.push(rule(
            ROLLOUT_STATE,
            vec![state.clone()],
            "watching the rollout state",
        ));
        rules.push(rule(
            ROLLOUT_WRITES,
            vec![state],
            "coordinating rollouts with the other members",
        ));
        if let Some(owner) = owner {
            rules.push(rule(
                workload(owner.kind),
                vec![owner.name.clone()],
                "delaying edits during the workload's own rolling update, and reading its replica count",
            ));
        }
    }
    rules.extend(binds(settings));
    if settings.manages_role_label() {
        rules.push(rule(POD_ROLE, vec![], "setting the label kubesup.dev/role"));
    }
    if settings.events {
        rules.push(Rule {
            need: Need::Optional,
            ..rule(EVENTS, vec![], "recording Events on this Pod")
        });
    }
    rules
}

/// Returns the rule for a Pod that needs the replica count of the StatefulSet with this name.
pub fn stateful_set(name: String) -> Rule {
    Rule::required(
        STATEFUL_SETS,
        vec![name],
        "reading the replica count for kube.replicas, min-members or the pre-stop hook",
    )
}

/// Returns the rule for a group that can be large, given the name of its state object.
pub fn rollout_reports(state: &str) -> Rule {
    Rule::required(
        ROLLOUT_REPORTS,
        ShardId::all().map(|shard| shard.name(state)).collect(),
        "reporting each member's progress while the group is large",
    )
}

/// Returns the rules for bound Services, grouped by namespace.
fn binds(settings: &Settings) -> Vec<Rule> {
    let mut binds: BTreeMap<Option<String>, Vec<&Bind>> = BTreeMap::new();
    for bind in &settings.binds {
        binds.entry(bind.namespace.clone()).or_default().push(bind);
    }
    let rule = |permission, namespace: &Option<String>, names, purpose| Rule {
        namespace: namespace.clone(),
        ..Rule::required(permission, names, purpose)
    };
    binds
        .into_iter()
        .flat_map(|(namespace, binds)| {
            let services = binds.iter().map(|bind| bind.service.clone()).collect();
            let of_endpoints = binds.iter().filter(|bind| !bind.is_address);
            let leases: Vec<_> = of_endpoints.map(|bind| bind.lease()).collect();
            let reads_endpoints = !leases.is_empty();
            // In the Pod's namespace, the peer discovery rule already covers these slices.
            let slices = namespace.is_some().then(|| {
                rule(
                    BOUND_SLICES,
                    &namespace,
                    vec![],
                    "discovering the members of bound Services",
                )
            });
            let exports = rule(
                BOUND_SERVICES,
                &namespace,
                deduplicate(services),
                "reading the addresses, ports and exports of bound Services",
            );
            let leaders = Rule {
                need: Need::Optional,
                ..rule(
                    BOUND_LEASES,
                    &namespace,
                    deduplicate(leases),
                    "exposing the leaders of bound Services to templates",
                )
            };
            if reads_endpoints {
                slices.into_iter().chain([exports, leaders]).collect()
            } else {
                vec![exports]
            }
        })
        .collect()
}

/// Returns the names of the referenced objects of this kind, in order and without duplicates.
pub fn names(settings: &Settings, kind: ObjectKind) -> Vec<String> {
    let references = References::of(settings);
    let objects = references.iter().filter(|(_, of, _)| *of == kind);
    deduplicate(objects.map(|(.., object)| object.name.clone()).collect())
}

/// Keeps the first occurrence of each name.
fn deduplicate(mut names: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// Quotes a string that YAML could parse as another type, such as `1` or `no`.
pub fn quoted(text: &str) -> String {
    if text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.contains(['-', '.'])
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
    {
        return text.to_owned();
    }
    format!("{text:?}")
}
