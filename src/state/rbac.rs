//! Lists the API permissions that kubesup uses, and selects the RBAC rules that a set of settings requires.

use std::collections::BTreeMap;
use std::fmt;

pub use kubesup_common::settings::lease_name;
use kubesup_common::settings::{Bind, ObjectKind, Settings, Topology};

/// A permission for a kind of API call. Functions that make the call declare the permission in their docs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Right {
    /// The feature that needs the permission.
    pub part: Part,
    /// The API group. Empty for the core group.
    pub group: &'static str,
    /// The resource and optional subresource, such as `pods/status`.
    pub resource: &'static str,
    /// The verbs, in the order used in doc comments.
    pub verbs: &'static [&'static str],
}

/// The feature that needs a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Basic operation.
    All,
    /// A feature that the Pod opts in to.
    OptIn,
    /// Leader election.
    Leader,
    /// Binds to other services.
    Bind,
}

const fn right(
    part: Part,
    group: &'static str,
    resource: &'static str,
    verbs: &'static [&'static str],
) -> Right {
    Right {
        part,
        group,
        resource,
        verbs,
    }
}

/// kube's watcher lists objects before watching them.
const WATCH: &[&str] = &["list", "watch"];
/// Watch this Pod.
pub const PODS: Right = right(Part::All, "", "pods", WATCH);
/// Discover peers and monitor the drain.
pub const ENDPOINT_SLICES: Right = right(Part::All, "discovery.k8s.io", "endpointslices", WATCH);
/// Read configuration, hooks, templates and files.
pub const CONFIG_MAPS: Right = right(Part::All, "", "configmaps", WATCH);
/// Read ConfigMaps selected by label.
pub const LABELLED_CONFIG_MAPS: Right = right(Part::OptIn, "", "configmaps", WATCH);
/// Read configuration and files from Secrets.
pub const SECRETS: Right = right(Part::OptIn, "", "secrets", WATCH);
/// Set the readiness gate condition.
pub const POD_STATUS: Right = right(Part::OptIn, "", "pods/status", &["patch"]);
/// Record Events on this Pod.
pub const EVENTS: Right = right(Part::OptIn, "events.k8s.io", "events", &["create", "patch"]);
/// Set the role label on this Pod.
pub const POD_ROLE: Right = right(Part::OptIn, "", "pods", &["patch"]);
/// Watch the group's Lease.
pub const LEASES: Right = right(Part::Leader, "coordination.k8s.io", "leases", WATCH);
/// Update the group's Lease.
pub const LEASE_WRITES: Right = right(Part::Leader, "coordination.k8s.io", "leases", &["update"]);
/// Watch the endpoints of bound Services.
pub const BOUND_SLICES: Right = right(Part::Bind, "discovery.k8s.io", "endpointslices", WATCH);
/// Read the exports of bound Services.
pub const BOUND_SERVICES: Right = right(Part::Bind, "", "services", WATCH);
/// Watch the leaders of bound Services.
pub const BOUND_LEASES: Right = right(Part::Bind, "coordination.k8s.io", "leases", WATCH);

/// All permissions that kubesup can require.
pub const ALL: &[Right] = &[
    PODS,
    ENDPOINT_SLICES,
    CONFIG_MAPS,
    LABELLED_CONFIG_MAPS,
    SECRETS,
    POD_STATUS,
    EVENTS,
    POD_ROLE,
    LEASES,
    LEASE_WRITES,
    BOUND_SLICES,
    BOUND_SERVICES,
    BOUND_LEASES,
];

impl Right {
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
impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = match self.part {
            Part::All => "",
            Part::OptIn => ", opt-in",
            Part::Leader => ", leader",
            Part::Bind => ", bind",
        };
        let (group, resource, verbs) = (self.group, self.resource, self.verbs.join(","));
        write!(f, "rbac{part}: {group:?} {resource} {verbs}")
    }
}

/// A rule of a Role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The permission that the rule grants.
    pub right: Right,
    /// The namespace, or `None` for the Pod's namespace.
    pub namespace: Option<String>,
    /// The `resourceNames`. Empty if Kubernetes cannot restrict the rule by name.
    pub names: Vec<String>,
    /// The purpose of the rule.
    pub why: &'static str,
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
    /// Describes the rule for messages, for example `list, watch on configmaps demo-config`.
    pub fn text(&self) -> String {
        let resource = self.right.qualified();
        let names = if self.names.is_empty() {
            String::new()
        } else {
            format!(" {}", self.names.join(", "))
        };
        let namespace = self.namespace.as_ref();
        let place = namespace.map(|namespace| format!(" in namespace {namespace}"));
        let verbs = self.right.verbs.join(", ");
        format!("{verbs} on {resource}{names}{}", place.unwrap_or_default())
    }
}

/// Features that the Pod spec enables in addition to the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Facts {
    /// Whether the Pod declares the readiness gate `kubesup.dev/healthy`.
    pub readiness_gate: bool,
}

/// Returns the minimal rules for these settings.
pub fn rules(settings: &Settings, facts: Facts) -> Vec<Rule> {
    let rule = |right, names, why| Rule {
        right,
        namespace: None,
        names,
        why,
        need: Need::Required,
    };
    let mut rules = vec![
        rule(
            PODS,
            vec![],
            "watching this Pod (cannot be restricted by name)",
        ),
        rule(
            ENDPOINT_SLICES,
            vec![],
            "peer discovery and draining",
        ),
    ];
    let config_maps = names(settings, ObjectKind::ConfigMap);
    if settings.labels().next().is_some() {
        rules.push(rule(
            LABELLED_CONFIG_MAPS,
            vec![],
            "selecting ConfigMaps by label, which requires access to every ConfigMap in the namespace",
        ));
    } else if !config_maps.is_empty() {
        rules.push(rule(CONFIG_MAPS, config_maps, "reading the referenced ConfigMaps"));
    }
    let secrets = names(settings, ObjectKind::Secret);
    if !secrets.is_empty() {
        rules.push(rule(SECRETS, secrets, "reading the referenced ConfigMaps"));
    }
    if let (Topology::Leader, Some(service)) = (settings.topology, &settings.service) {
        let lease = vec![lease_name(service, &settings.group)];
        rules.push(rule(LEASES, lease.clone(), "watching the leader"));
        rules.push(rule(LEASE_WRITES, lease, "acquiring, renewing and releasing the Lease"));
    }
    rules.extend(binds(settings));
    if facts.readiness_gate {
        rules.push(rule(
            POD_STATUS,
            vec![],
            "setting the readiness gate kubesup.dev/healthy",
        ));
    }
    if settings.keeps_role_label() {
        rules.push(rule(POD_ROLE, vec![], "setting the label kubesup.dev/role"));
    }
    if settings.events {
        rules.push(Rule {
            need: Need::Optional,
            ..rule(
                EVENTS,
                vec![],
                "recording Events on this Pod",
            )
        });
    }
    rules
}

/// Returns the rules for bound Services, grouped by namespace.
fn binds(settings: &Settings) -> Vec<Rule> {
    let mut binds: BTreeMap<Option<String>, Vec<&Bind>> = BTreeMap::new();
    for bind in &settings.binds {
        binds.entry(bind.namespace.clone()).or_default().push(bind);
    }
    let once = |names: Vec<String>| {
        let mut all = Vec::new();
        for name in names {
            if !all.contains(&name) {
                all.push(name);
            }
        }
        all
    };
    let rule = |right, namespace: &Option<String>, names, why| Rule {
        right,
        namespace: namespace.clone(),
        names,
        why,
        need: Need::Required,
    };
    binds
        .into_iter()
        .flat_map(|(namespace, binds)| {
            let services = binds.iter().map(|bind| bind.service.clone()).collect();
            let leases = binds.iter().map(|bind| bind.lease()).collect();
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
                once(services),
                "reading the exports of bound Services",
            );
            let leaders = Rule {
                need: Need::Optional,
                ..rule(
                    BOUND_LEASES,
                    &namespace,
                    once(leases),
                    "exposing the leaders of bound Services to templates",
                )
            };
            slices.into_iter().chain([exports, leaders])
        })
        .collect()
}

/// Returns the names of the referenced objects of this kind, in order and without duplicates.
pub fn names(settings: &Settings, kind: ObjectKind) -> Vec<String> {
    let files = settings.files.iter().filter(|files| files.kind == kind);
    let files = files.map(|files| &files.object);
    let env = settings.env.iter().filter(|env| env.kind == kind);
    let env = env.map(|env| &env.object);
    let live: Vec<_> = match kind {
        ObjectKind::Secret => settings.secrets.iter().collect(),
        ObjectKind::ConfigMap => {
            let all = [&settings.config, &settings.hooks, &settings.templates];
            all.into_iter().flatten().collect()
        }
    };
    let mut names: Vec<String> = Vec::new();
    for object in live.into_iter().chain(files).chain(env) {
        if let Some(name) = object.name()
            && !names.iter().any(|known| known == name)
        {
            names.push(name.to_owned());
        }
    }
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
