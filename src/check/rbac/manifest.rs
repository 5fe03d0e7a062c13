//! Generates RBAC manifests: a commented Role and a `RoleBinding` for each namespace, plus any required admission
//! policies and the labeled service account.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::{ACCOUNT, Need, Rule, policies, quoted};

/// The recipient of the permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// The Pod's namespace.
    pub namespace: String,
    /// The Pod's service account.
    pub service_account: String,
    /// `SERVICE.GROUP` as in the Lease name, or the service group if the Pod has no Service.
    ///
    /// Each pair of account and service gets a separate Role, so workloads do not overwrite each other's rules.
    pub service: String,
}

/// Returns the Roles and bindings as YAML documents, followed by the service account and policies if required.
pub fn manifest(rules: &[Rule], subject: &Subject) -> String {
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
    let mut documents: Vec<String> = documents.collect();
    let policy_documents: Vec<String> = policies(rules)
        .map(|policy| policy.text.to_owned())
        .collect();
    if !policy_documents.is_empty() {
        documents.push(account(subject));
    }
    documents.extend(policy_documents);
    documents.join("---\n")
}

fn account(subject: &Subject) -> String {
    let metadata = metadata(&subject.service_account, &subject.namespace);
    let (key, value) = ACCOUNT;
    format!(
        "# The policies below select this service account by its label.\napiVersion: v1\nkind: \
         ServiceAccount\n{metadata}  labels: {{{key}: {value}}}\n"
    )
}

fn metadata(name: &str, namespace: &str) -> String {
    let (name, namespace) = (quoted(name), quoted(namespace));
    format!("metadata:\n  name: {name}\n  namespace: {namespace}\n")
}

fn role(metadata: &str, rules: &[&Rule]) -> String {
    let mut text =
        format!("apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\n{metadata}rules:\n");
    for rule in rules {
        let suffix = match rule.need {
            Need::Required => "",
            Need::Optional => " (optional)",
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
            let _ = writeln!(text, "    resourceNames: [{}]", names.join(", "));
        }
        let _ = writeln!(text, "    verbs: [{}]", rule.permission.verbs.join(", "));
    }
    text
}

fn binding(metadata: &str, name: &str, subject: &Subject) -> String {
    format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: RoleBinding\n{metadata}roleRef:\n  \
         apiGroup: rbac.authorization.k8s.io\n  kind: Role\n  name: {}\nsubjects:\n  - kind: ServiceAccount\n    \
         name: {}\n    namespace: {}\n",
        quoted(name),
        quoted(&subject.service_account),
        quoted(&subject.namespace)
    )
}
