//! Evaluates the roles and bindings in manifests in the same way as the API server's RBAC authorizer.

use serde::Deserialize;
use serde_json::Value;

use super::{Permission, Rule};

/// The roles and bindings in the manifests.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Grants {
    roles: Vec<Role>,
    bindings: Vec<Binding>,
    /// The service accounts in the manifests, as `namespace/name`.
    accounts: Vec<String>,
}

/// Whether the manifests grant a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Granted {
    /// All verbs are granted.
    Yes,
    /// These verbs are not granted.
    Denied(Vec<String>),
    /// The manifests do not cover the service account in the rule's namespace.
    Unspecified,
    /// The service account is bound to this role, whose rules are not in the manifests.
    UnknownRole(String),
}

#[derive(Debug, Clone, PartialEq)]
struct Role {
    /// `Role` or `ClusterRole`.
    kind: String,
    /// Empty for a `ClusterRole`.
    namespace: String,
    name: String,
    /// `None` for an aggregated role.
    rules: Option<Vec<PolicyRule>>,
}

#[derive(Debug, Clone, PartialEq)]
struct Binding {
    /// `None` for a cluster-wide binding.
    namespace: Option<String>,
    role: Reference,
    subjects: Vec<Reference>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PolicyRule {
    api_groups: Vec<String>,
    resources: Vec<String>,
    resource_names: Vec<String>,
    verbs: Vec<String>,
}

/// A role reference or a subject.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Reference {
    kind: String,
    name: String,
    namespace: String,
}

impl Grants {
    /// Adds a role, binding or service account, and ignores other kinds. `namespace` is the object's effective
    /// namespace.
    pub fn add(&mut self, object: &Value, namespace: &str) {
        let kind = object.get("kind").and_then(Value::as_str);
        let name = text(object, "/metadata/name");
        match kind.unwrap_or_default() {
            kind @ ("Role" | "ClusterRole") => self.roles.push(Role {
                kind: kind.to_owned(),
                namespace: if kind == "Role" {
                    namespace.to_owned()
                } else {
                    String::new()
                },
                name,
                rules: object
                    .get("aggregationRule")
                    .is_none_or(Value::is_null)
                    .then(|| list(object, "rules")),
            }),
            kind @ ("RoleBinding" | "ClusterRoleBinding") => {
                let role = object.get("roleRef").cloned().unwrap_or_default();
                self.bindings.push(Binding {
                    namespace: (kind == "RoleBinding").then(|| namespace.to_owned()),
                    role: serde_json::from_value(role).unwrap_or_default(),
                    subjects: list(object, "subjects"),
                });
            }
            "ServiceAccount" => self.accounts.push(format!("{namespace}/{name}")),
            _ => {}
        }
    }

    /// Returns whether the rule is granted to the service account.
    pub fn evaluate(&self, rule: &Rule, namespace: &str, account: &str) -> Granted {
        let target_namespace = rule.namespace.as_deref().unwrap_or(namespace);
        let bound: Vec<&Binding> = self
            .bindings
            .iter()
            .filter(|binding| binding.is_for(namespace, account))
            .collect();
        let in_target_namespace = |binding: &&&Binding| {
            let namespace = binding.namespace.as_deref();
            namespace.is_none_or(|namespace| namespace == target_namespace)
        };
        let granted = bound.iter().filter(in_target_namespace).map(|binding| {
            let found = self.roles.iter().rev().find(|role| binding.grants(role));
            found
                .and_then(|found| found.rules.as_ref())
                .ok_or_else(|| format!("{} {}", binding.role.kind, binding.role.name))
        });
        let granted: Vec<Result<&Vec<PolicyRule>, String>> = granted.collect();
        let policy_rules = || granted.iter().flatten().copied().flatten();
        let names: Vec<Option<&str>> = match rule.names.as_slice() {
            [] => vec![None],
            names => names.iter().map(|name| Some(name.as_str())).collect(),
        };
        let missing = rule.permission.verbs.iter().filter(|verb| {
            let mut names = names.iter();
            !names.all(|name| {
                policy_rules()
                    .any(|policy_rules| policy_rules.allows(&rule.permission, verb, *name))
            })
        });
        let missing: Vec<String> = missing.map(|verb| (*verb).to_owned()).collect();
        // Manifests that define or bind the account presumably contain all of its permissions in its namespace.
        // Permissions in other namespaces may be managed separately.
        let is_defined = self.accounts.contains(&format!("{namespace}/{account}"));
        let is_covered = !granted.is_empty()
            || (target_namespace == namespace && (is_defined || !bound.is_empty()));
        let unknown_role = granted.into_iter().find_map(Result::err);
        match (missing.is_empty(), unknown_role) {
            (true, _) => Granted::Yes,
            (false, Some(unknown_role)) => Granted::UnknownRole(unknown_role),
            (false, None) if !is_covered => Granted::Unspecified,
            (false, None) => Granted::Denied(missing),
        }
    }
}

impl Binding {
    fn is_for(&self, namespace: &str, account: &str) -> bool {
        self.subjects
            .iter()
            .any(|subject| match subject.kind.as_str() {
                "ServiceAccount" => {
                    // The namespace defaults to that of the binding.
                    let target_namespace = if subject.namespace.is_empty() {
                        self.namespace.as_deref().unwrap_or_default()
                    } else {
                        &subject.namespace
                    };
                    subject.name == account && target_namespace == namespace
                }
                "User" => subject.name == format!("system:serviceaccount:{namespace}:{account}"),
                "Group" => {
                    ["system:serviceaccounts", "system:authenticated"]
                        .contains(&subject.name.as_str())
                        || subject.name == format!("system:serviceaccounts:{namespace}")
                }
                _ => false,
            })
    }

    fn grants(&self, role: &Role) -> bool {
        let namespace = match self.role.kind.as_str() {
            "Role" => self.namespace.as_deref().unwrap_or_default(),
            _ => "",
        };
        role.kind == self.role.kind && role.name == self.role.name && role.namespace == namespace
    }
}

impl PolicyRule {
    fn allows(&self, permission: &Permission, verb: &str, name: Option<&str>) -> bool {
        let has =
            |list: &[String], wanted: &str| list.iter().any(|item| item == "*" || item == wanted);
        let wildcard = permission
            .resource
            .split_once('/')
            .map(|(_, subresource)| format!("*/{subresource}"));
        let is_named = self.resource_names.is_empty()
            || name.is_some_and(|name| self.resource_names.iter().any(|item| item == name));
        has(&self.api_groups, permission.group)
            && (has(&self.resources, permission.resource)
                || wildcard.is_some_and(|all| self.resources.contains(&all)))
            && has(&self.verbs, verb)
            && is_named
    }
}

fn text(object: &Value, pointer: &str) -> String {
    let text = object.pointer(pointer).and_then(Value::as_str);
    text.unwrap_or_default().to_owned()
}

/// Parses a list field. Malformed items are skipped and grant no permissions.
fn list<T: for<'de> Deserialize<'de>>(object: &Value, field: &str) -> Vec<T> {
    let items = object.get(field).and_then(Value::as_array);
    let items = items.into_iter().flatten();
    items
        .filter_map(|item| serde_json::from_value(item.clone()).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::{CONFIG_MAPS, Need, POD_STATUS, PODS};
    use super::*;

    fn rule(permission: Permission, names: &[&str]) -> Rule {
        Rule {
            permission,
            namespace: None,
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            purpose: "",
            need: Need::Required,
        }
    }

    /// Evaluates a rule for `shop/demo`, given a role with `rules` that is bound to `subject`.
    fn evaluate_role(requested: &Rule, rules: Value, subject: Value) -> Granted {
        let mut grants = Grants::default();
        grants.add(
            &json!({"kind": "Role", "metadata": {"name": "r"}, "rules": rules}),
            "shop",
        );
        let binding = json!({"kind": "RoleBinding", "roleRef": {"kind": "Role", "name": "r"}, "subjects": [subject]});
        grants.add(&binding, "shop");
        grants.evaluate(requested, "shop", "demo")
    }

    fn demo() -> Value {
        json!({"kind": "ServiceAccount", "name": "demo"})
    }

    #[test]
    fn role_grants_rules_to_bound_subjects() {
        let pods = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]);
        let requested = rule(PODS, &[]);
        for subject in [
            demo(),
            json!({"kind": "ServiceAccount", "name": "demo", "namespace": "shop"}),
            json!({"kind": "User", "name": "system:serviceaccount:shop:demo"}),
            json!({"kind": "Group", "name": "system:serviceaccounts:shop"}),
        ] {
            assert_eq!(
                evaluate_role(&requested, pods.clone(), subject),
                Granted::Yes
            );
        }
        for subject in [
            json!({"kind": "ServiceAccount", "name": "demo", "namespace": "other"}),
            json!({"kind": "User", "name": "demo"}),
        ] {
            assert_eq!(
                evaluate_role(&requested, pods.clone(), subject),
                Granted::Unspecified
            );
        }
        let only_list = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}]);
        assert_eq!(
            evaluate_role(&requested, only_list, demo()),
            Granted::Denied(vec!["watch".to_owned()])
        );
    }

    #[test]
    fn names_and_subresources_restrict_grants() {
        let named = |names: Value| json!([{"apiGroups": [""], "resources": ["configmaps"], "resourceNames": names, "verbs": ["*"]}]);
        let evaluate = |requested: &[&str], names: Value| {
            evaluate_role(&rule(CONFIG_MAPS, requested), named(names), demo()) == Granted::Yes
        };
        assert!(evaluate(&["a"], json!(["a", "b"])) && evaluate(&["a", "b"], json!([])));
        assert!(!evaluate(&["a", "c"], json!(["a", "b"])) && !evaluate(&[], json!(["a"])));
        let status = |resource: &str| {
            let rules = json!([{"apiGroups": [""], "resources": [resource], "verbs": ["patch"]}]);
            evaluate_role(&rule(POD_STATUS, &[]), rules, demo()) == Granted::Yes
        };
        assert!(status("pods/status") && status("*/status") && status("*") && !status("pods"));
    }

    #[test]
    fn distinguishes_unbound_account_from_external_role() {
        let requested = rule(PODS, &[]);
        let mut grants = Grants::default();
        assert_eq!(
            grants.evaluate(&requested, "shop", "demo"),
            Granted::Unspecified
        );
        grants.add(
            &json!({"kind": "ServiceAccount", "metadata": {"name": "demo"}}),
            "shop",
        );
        let denied = Granted::Denied(vec!["list".to_owned(), "watch".to_owned()]);
        assert_eq!(grants.evaluate(&requested, "shop", "demo"), denied);
        let binding = json!({"kind": "ClusterRoleBinding", "roleRef": {"kind": "ClusterRole", "name": "view"},
            "subjects": [{"kind": "ServiceAccount", "name": "demo", "namespace": "shop"}]});
        grants.add(&binding, "shop");
        assert_eq!(
            grants.evaluate(&requested, "shop", "demo"),
            Granted::UnknownRole("ClusterRole view".to_owned())
        );
    }
}
