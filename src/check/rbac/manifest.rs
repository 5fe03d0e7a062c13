//! Generates a commented Role and a `RoleBinding` for each namespace, and the other objects that a group needs.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::policy::policy_path;
use super::{ACCOUNT, Need, ROLLOUT_REPORTS, Rule, quoted};

/// The label of the generated service account and ConfigMap.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "kubesup");

/// The recipient of the permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// The Pod's namespace. If it is empty, the manifests omit it.
    pub namespace: String,
    /// The Pod's service account.
    pub service_account: String,
    /// `SERVICE.GROUP` as in the Lease name, or the service group if the Pod has no Service.
    ///
    /// Each pair of account and service gets a separate Role, so workloads do not overwrite each other's rules.
    pub service: String,
}

/// Returns the Roles and bindings, as one YAML document each.
pub fn roles(rules: &[Rule], subject: &Subject) -> Vec<String> {
    let mut namespaces: BTreeMap<Option<&str>, Vec<&Rule>> = BTreeMap::new();
    for rule in rules {
        let namespace = rule.namespace.as_deref();
        let other_namespace = namespace.filter(|namespace| *namespace != subject.namespace);
        namespaces.entry(other_namespace).or_default().push(rule);
    }
    let documents = namespaces.into_iter().flat_map(|(namespace, rules)| {
        let name = match namespace {
            None => format!("kubesup:{}:{}", subject.service_account, subject.service),
            // Include the Pod's namespace, because Pods in several namespaces may bind the same Service.
            Some(_) => format!(
                "kubesup:{}:{}:{}",
                subject.namespace, subject.service_account, subject.service
            ),
        };
        let namespace = namespace.unwrap_or(&subject.namespace);
        let metadata = metadata(&name, namespace);
        [role(&metadata, &rules), binding(&metadata, &name, subject)]
    });
    documents.collect()
}

/// Returns the ConfigMap for a group's rollout state.
pub fn rollout_state(name: &str, namespace: &str) -> String {
    let (key, value) = MANAGED_BY;
    format!(
        "# The Pods store the rollout state here. Applying this manifest again keeps the state.\napiVersion: v1\n\
         kind: ConfigMap\n{}  labels: {{{key}: {value}}}\n",
        metadata(name, namespace)
    )
}

/// Returns the subject's service account, with the label by which the admission policies select it.
pub fn account(subject: &Subject) -> String {
    let metadata = metadata(&subject.service_account, &subject.namespace);
    let labels = [MANAGED_BY, ACCOUNT].map(|(key, value)| format!("{key}: {value}"));
    format!(
        "apiVersion: v1\nkind: ServiceAccount\n{metadata}  labels: {{{}}}\n",
        labels.join(", ")
    )
}

fn metadata(name: &str, namespace: &str) -> String {
    format!(
        "metadata:\n  name: {}\n{}",
        quoted(name),
        namespace_line("  ", namespace)
    )
}

/// Without this line, an object is in kubectl's namespace, and a subject is in the namespace of its binding.
fn namespace_line(indent: &str, namespace: &str) -> String {
    if namespace.is_empty() {
        return String::new();
    }
    format!("{indent}namespace: {}\n", quoted(namespace))
}

fn role(metadata: &str, rules: &[&Rule]) -> String {
    let mut text =
        format!("apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\n{metadata}rules:\n");
    for rule in rules {
        let suffix = match (rule.need, policy_path(rule.permission)) {
            (Need::Optional, _) => " (optional)".to_owned(),
            (Need::Required, Some(path)) => format!("\n  # kubesup's {path} can restrict this."),
            (Need::Required, None) => String::new(),
        };
        // Writing to a String cannot fail.
        let _ = write!(
            text,
            "  # {}{suffix}\n  - apiGroups: [{}]\n    resources: [{}]\n",
            rule.purpose,
            quoted(rule.permission.group),
            rule.permission.resource
        );
        if !rule.names.is_empty() {
            let names: Vec<_> = rule.names.iter().map(|name| quoted(name)).collect();
            if rule.permission == ROLLOUT_REPORTS {
                // These names would fill a line of more than 1,000 characters.
                let _ = writeln!(
                    text,
                    "    resourceNames:\n      - {}",
                    names.join("\n      - ")
                );
            } else {
                let _ = writeln!(text, "    resourceNames: [{}]", names.join(", "));
            }
        }
        let _ = writeln!(text, "    verbs: [{}]", rule.permission.verbs.join(", "));
    }
    text
}

fn binding(metadata: &str, name: &str, subject: &Subject) -> String {
    format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: RoleBinding\n{metadata}roleRef:\n  \
         apiGroup: rbac.authorization.k8s.io\n  kind: Role\n  name: {}\nsubjects:\n  - kind: ServiceAccount\n    \
         name: {}\n{}",
        quoted(name),
        quoted(&subject.service_account),
        namespace_line("    ", &subject.namespace)
    )
}
