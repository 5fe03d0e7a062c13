//! Lists the API permissions that kubesup uses, and selects the RBAC rules that a set of settings requires.

use std::collections::BTreeMap;
use std::fmt;

pub use kubesup_common::settings::lease_name;
use kubesup_common::settings::{Bind, ObjectKind, Settings, Topology};

/// One kind of call, as the docs of the functions that make it mark it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Right {
    /// Who needs it.
    pub part: Part,
    /// The API group; empty for the core.
    pub group: &'static str,
    /// The resource, with its subresource if it has one: `pods/status`.
    pub resource: &'static str,
    /// The verbs, in the order of the marks.
    pub verbs: &'static [&'static str],
}

/// Who needs a right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Everybody.
    All,
    /// Who asks for it in the Pod.
    OptIn,
    /// A group with a leader.
    Leader,
    /// Who binds.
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

/// kube's watcher lists first.
const WATCH: &[&str] = &["list", "watch"];
/// The own Pod.
pub const PODS: Right = right(Part::All, "", "pods", WATCH);
/// The peers, and the drain.
pub const ENDPOINT_SLICES: Right = right(Part::All, "discovery.k8s.io", "endpointslices", WATCH);
/// Configuration, hooks, templates, files.
pub const CONFIG_MAPS: Right = right(Part::All, "", "configmaps", WATCH);
/// The same, chosen by a label.
pub const LABELLED_CONFIG_MAPS: Right = right(Part::OptIn, "", "configmaps", WATCH);
/// Secret configuration and files.
pub const SECRETS: Right = right(Part::OptIn, "", "secrets", WATCH);
/// The readiness gate.
pub const POD_STATUS: Right = right(Part::OptIn, "", "pods/status", &["patch"]);
/// Events on the own Pod.
pub const EVENTS: Right = right(Part::OptIn, "events.k8s.io", "events", &["create", "patch"]);
/// The label that says who leads.
pub const POD_ROLE: Right = right(Part::OptIn, "", "pods", &["patch"]);
/// Following the group's Lease.
pub const LEASES: Right = right(Part::Leader, "coordination.k8s.io", "leases", WATCH);
/// Writing it.
pub const LEASE_WRITES: Right = right(Part::Leader, "coordination.k8s.io", "leases", &["update"]);
/// The endpoints of bound Services.
pub const BOUND_SLICES: Right = right(Part::Bind, "discovery.k8s.io", "endpointslices", WATCH);
/// The exports of bound Services.
pub const BOUND_SERVICES: Right = right(Part::Bind, "", "services", WATCH);
/// Who leads them.
pub const BOUND_LEASES: Right = right(Part::Bind, "coordination.k8s.io", "leases", WATCH);

/// Every right that a rule can be made of.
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
    /// The resource with its group, if it has one: `discovery.k8s.io/endpointslices`.
    pub fn qualified(&self) -> String {
        match self.group {
            "" => self.resource.to_owned(),
            group => format!("{group}/{}", self.resource),
        }
    }

    /// The rule of a Role that grants it for these objects, or for all: a line of YAML to copy.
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

    /// What to do when it is missing, for messages.
    pub fn grant(&self, names: &[String]) -> String {
        format!(
            "grant {} (kubesup rbac prints the whole Role)",
            self.rule(names)
        )
    }
}

/// As the docs mark it: `rbac, opt-in: "" secrets list,watch`.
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

/// One rule of a Role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// What it allows.
    pub right: Right,
    /// Where; `None`: in the own namespace.
    pub namespace: Option<String>,
    /// `resourceNames`; empty where Kubernetes cannot narrow by name.
    pub names: Vec<String>,
    /// What for.
    pub why: &'static str,
    /// What it means to go without.
    pub need: Need,
}

/// What it means to go without a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// It does not work.
    Required,
    /// Less is told; everything works.
    Optional,
}

impl Rule {
    /// `list, watch on configmaps demo-config`, for messages.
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

/// What the own Pod asks for beside the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Facts {
    /// It declares the readiness gate `kubesup.dev/healthy`.
    pub readiness_gate: bool,
}

/// The rules that these settings need, no more.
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
            "the own Pod; Kubernetes cannot narrow it by name",
        ),
        rule(
            ENDPOINT_SLICES,
            vec![],
            "the peers, and the drain at the stop",
        ),
    ];
    let config_maps = names(settings, ObjectKind::ConfigMap);
    if settings.labels().next().is_some() {
        rules.push(rule(
            LABELLED_CONFIG_MAPS,
            vec![],
            "what the annotations choose by a label: Kubernetes cannot narrow that, so that it is every ConfigMap of the namespace",
        ));
    } else if !config_maps.is_empty() {
        rules.push(rule(CONFIG_MAPS, config_maps, "what the annotations name"));
    }
    let secrets = names(settings, ObjectKind::Secret);
    if !secrets.is_empty() {
        rules.push(rule(SECRETS, secrets, "what the annotations name"));
    }
    if let (Topology::Leader, Some(service)) = (settings.topology, &settings.service) {
        let lease = vec![lease_name(service, &settings.group)];
        rules.push(rule(LEASES, lease.clone(), "who leads"));
        rules.push(rule(LEASE_WRITES, lease, "standing, renewing, releasing"));
    }
    rules.extend(binds(settings));
    if facts.readiness_gate {
        rules.push(rule(
            POD_STATUS,
            vec![],
            "the readiness gate kubesup.dev/healthy",
        ));
    }
    if settings.keeps_role_label() {
        rules.push(rule(POD_ROLE, vec![], "the label kubesup.dev/role"));
    }
    if settings.events {
        rules.push(Rule {
            need: Need::Optional,
            ..rule(
                EVENTS,
                vec![],
                "Events on the own Pod; without it there are none",
            )
        });
    }
    rules
}

/// The Services that are bound, by their namespace.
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
            // In the own namespace the peers' rule covers them.
            let slices = namespace.is_some().then(|| {
                rule(
                    BOUND_SLICES,
                    &namespace,
                    vec![],
                    "the members of bound Services",
                )
            });
            let exports = rule(
                BOUND_SERVICES,
                &namespace,
                once(services),
                "the exports of bound Services",
            );
            let leaders = Rule {
                need: Need::Optional,
                ..rule(
                    BOUND_LEASES,
                    &namespace,
                    once(leases),
                    "who leads them, where a template reads that; without it nobody does",
                )
            };
            slices.into_iter().chain([exports, leaders])
        })
        .collect()
}

/// The objects of a kind that the settings name, each once, in order.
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

/// A name such as `1` or `no` is a text too. JSON's texts are YAML's.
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
