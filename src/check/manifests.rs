//! Indexes the objects in the manifests by name, and finds the file of each finding.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_manifests::Document;
use serde_json::Value;

use crate::finding::Finding;

/// All objects in the manifests, by names such as `StatefulSet shop/demo`.
#[derive(Debug, Clone, Default)]
pub struct Manifests {
    objects: BTreeMap<String, Document>,
    /// The names of the autoscalers, by the name of their workload.
    autoscalers: BTreeMap<String, Vec<String>>,
    /// The name of the role and the index of each RBAC rule. Equal rules without resource names appear only once.
    rules: BTreeMap<RuleScope, Vec<(String, usize)>>,
    /// The name of a binding to a role that is not kubesup's, by the name of each service account in it.
    other_bindings: BTreeMap<String, String>,
}

/// The objects to which an RBAC rule can apply.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RuleScope {
    /// `None` for a `ClusterRole`.
    namespace: Option<String>,
    /// `None` if the rule has no resource names.
    name: Option<String>,
}

impl Manifests {
    /// Indexes the objects. The last duplicate takes precedence. `namespace` is the default namespace.
    pub fn new(objects: impl IntoIterator<Item = Document>, namespace: &str) -> Manifests {
        let named = |object: Document| {
            let namespace = object.text("/metadata/namespace").unwrap_or(namespace);
            let name = object.text("/metadata/name").unwrap_or("?");
            (format!("{} {namespace}/{name}", object.kind()), object)
        };
        let objects: BTreeMap<String, Document> = objects.into_iter().map(named).collect();
        let mut autoscalers: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, object) in &objects {
            if let Some(workload) = object.text("/spec/scaleTargetRef/name") {
                autoscalers
                    .entry(workload.to_owned())
                    .or_default()
                    .push(name.clone());
            }
        }
        Manifests {
            rules: index_rules(&objects, namespace),
            other_bindings: index_other_bindings(&objects),
            objects,
            autoscalers,
        }
    }

    /// Returns the objects that scale a workload with the name of this one.
    pub(crate) fn autoscalers(&self, workload: &Document) -> impl Iterator<Item = &Document> {
        let name = workload.text("/metadata/name");
        let names = name.and_then(|name| self.autoscalers.get(name));
        names.into_iter().flatten().filter_map(|it| self.find(it))
    }

    /// Returns the rules that list a resource name, or that list none, with the name of their role. The rules of the
    /// `ClusterRole`s precede those of the Roles in the namespace.
    pub(crate) fn rules(
        &self,
        namespace: &str,
        name: Option<&str>,
    ) -> impl Iterator<Item = (&str, &Value)> {
        let found = [None, Some(namespace)].map(|namespace| {
            self.rules.get(&RuleScope {
                namespace: namespace.map(str::to_owned),
                name: name.map(str::to_owned),
            })
        });
        let found = found.into_iter().flatten().flatten();
        found.filter_map(|(role, index)| {
            Some((
                role.as_str(),
                self.find(role)?.value.get("rules")?.get(index)?,
            ))
        })
    }

    /// Returns the name of a binding that gives the service account a role that is not kubesup's.
    pub(crate) fn other_binding(&self, account: &str) -> Option<&String> {
        self.other_bindings.get(account)
    }

    /// Returns each object with its name.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (&String, &Document)> {
        self.objects.iter()
    }

    /// Returns the object with this name.
    pub fn find(&self, name: &str) -> Option<&Document> {
        self.objects.get(name)
    }

    /// Sets the file of each finding whose object is in the manifests.
    pub fn locate(&self, findings: &mut [Finding]) {
        for finding in findings {
            if finding.file.is_none()
                && let Some(object) = finding.object.as_ref().and_then(|name| self.find(name))
            {
                finding.file = Some(object.file.clone());
            }
        }
    }
}

/// The roles that kubesup generates have `kubesup` in their names.
fn index_other_bindings(objects: &BTreeMap<String, Document>) -> BTreeMap<String, String> {
    let mut index = BTreeMap::new();
    for (binding, object) in objects {
        if object
            .text("/roleRef/name")
            .is_none_or(|role| role.contains("kubesup"))
        {
            continue;
        }
        let subjects = object.value.get("subjects").and_then(Value::as_array);
        for subject in subjects.into_iter().flatten() {
            let text = |field: &str| subject.get(field).and_then(Value::as_str);
            if let (Some("ServiceAccount"), Some(account)) = (text("kind"), text("name")) {
                index.insert(account.to_owned(), binding.clone());
            }
        }
    }
    index
}

fn index_rules(
    objects: &BTreeMap<String, Document>,
    default_namespace: &str,
) -> BTreeMap<RuleScope, Vec<(String, usize)>> {
    let mut index: BTreeMap<RuleScope, Vec<(String, usize)>> = BTreeMap::new();
    let mut unrestricted = BTreeSet::new();
    for (role, object) in objects {
        let namespace = match object.kind() {
            "Role" => Some(
                object
                    .text("/metadata/namespace")
                    .unwrap_or(default_namespace),
            ),
            "ClusterRole" => None,
            _ => continue,
        };
        let rules = object.value.get("rules").and_then(Value::as_array);
        for (position, rule) in rules.into_iter().flatten().enumerate() {
            let mut add = |name: Option<&str>| {
                let scope = RuleScope {
                    namespace: namespace.map(str::to_owned),
                    name: name.map(str::to_owned),
                };
                index
                    .entry(scope)
                    .or_default()
                    .push((role.clone(), position));
            };
            match rule.get("resourceNames").and_then(Value::as_array) {
                Some(names) if !names.is_empty() => {
                    for name in names.iter().filter_map(Value::as_str) {
                        add(Some(name));
                    }
                }
                _ if unrestricted.insert((namespace, rule.to_string())) => add(None),
                _ => {}
            }
        }
    }
    index
}
