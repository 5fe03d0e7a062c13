//! Evaluates the roles and bindings in manifests in the same way as the API server's RBAC authorizer.

use serde::Deserialize;
use serde_json::Value;

use super::{Right, Rule};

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
    Not(Vec<String>),
    /// The manifests do not cover the service account in the rule's namespace.
    Silent,
    /// The service account is bound to this role, whose rules are not in the manifests.
    By(String),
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
    pub fn judge(&self, rule: &Rule, namespace: &str, account: &str) -> Granted {
        let there = rule.namespace.as_deref().unwrap_or(namespace);
        let own = self.bindings.iter();
        let own = own.filter(|binding| binding.is_for(namespace, account));
        let bound: Vec<&Binding> = own.collect();
        let is_there = |binding: &&&Binding| {
            let namespace = binding.namespace.as_deref();
            namespace.is_none_or(|namespace| namespace == there)
        };
        let granted = bound.iter().filter(is_there).map(|binding| {
            let found = self.roles.iter().rev().find(|role| binding.grants(role));
            found
                .and_then(|found| found.rules.as_ref())
                .ok_or_else(|| format!("{} {}", binding.role.kind, binding.role.name))
        });
        let granted: Vec<Result<&Vec<PolicyRule>, String>> = granted.collect();
        let given = || granted.iter().flatten().copied().flatten();
        let names: Vec<Option<&str>> = match rule.names.as_slice() {
            [] => vec![None],
            names => names.iter().map(|name| Some(name.as_str())).collect(),
        };
        let missing = rule.right.verbs.iter().filter(|verb| {
            let mut names = names.iter();
            !names.all(|name| given().any(|given| given.allows(&rule.right, verb, *name)))
        });
        let missing: Vec<String> = missing.map(|verb| (*verb).to_owned()).collect();
        // Manifests that define or bind the account presumably contain all of its permissions in its namespace.
        // Permissions in other namespaces may be managed separately.
        let is_known = self.accounts.contains(&format!("{namespace}/{account}"));
        let is_told =
            !granted.is_empty() || (there == namespace && (is_known || !bound.is_empty()));
        let unseen = granted.into_iter().find_map(Result::err);
        match (missing.is_empty(), unseen) {
            (true, _) => Granted::Yes,
            (false, Some(unseen)) => Granted::By(unseen),
            (false, None) if !is_told => Granted::Silent,
            (false, None) => Granted::Not(missing),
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
                    let there = if subject.namespace.is_empty() {
                        self.namespace.as_deref().unwrap_or_default()
                    } else {
                        &subject.namespace
                    };
                    subject.name == account && there == namespace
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
    fn allows(&self, right: &Right, verb: &str, name: Option<&str>) -> bool {
        let has =
            |list: &[String], wanted: &str| list.iter().any(|one| one == "*" || one == wanted);
        let of_all = right
            .resource
            .split_once('/')
            .map(|(_, subresource)| format!("*/{subresource}"));
        let is_named = self.resource_names.is_empty()
            || name.is_some_and(|name| self.resource_names.iter().any(|one| one == name));
        has(&self.api_groups, right.group)
            && (has(&self.resources, right.resource)
                || of_all.is_some_and(|all| self.resources.contains(&all)))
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

    fn rule(right: Right, names: &[&str]) -> Rule {
        Rule {
            right,
            namespace: None,
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            why: "",
            need: Need::Required,
        }
    }

    /// Evaluates a rule for `shop/demo`, given a role with `rules` that is bound to `subject`.
    fn judged(asked: &Rule, rules: Value, subject: Value) -> Granted {
        let mut grants = Grants::default();
        grants.add(
            &json!({"kind": "Role", "metadata": {"name": "r"}, "rules": rules}),
            "shop",
        );
        let binding = json!({"kind": "RoleBinding", "roleRef": {"kind": "Role", "name": "r"}, "subjects": [subject]});
        grants.add(&binding, "shop");
        grants.judge(asked, "shop", "demo")
    }

    fn demo() -> Value {
        json!({"kind": "ServiceAccount", "name": "demo"})
    }

    #[test]
    fn role_grants_rules_to_bound_subjects() {
        let pods = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]);
        let asked = rule(PODS, &[]);
        for subject in [
            demo(),
            json!({"kind": "ServiceAccount", "name": "demo", "namespace": "shop"}),
            json!({"kind": "User", "name": "system:serviceaccount:shop:demo"}),
            json!({"kind": "Group", "name": "system:serviceaccounts:shop"}),
        ] {
            assert_eq!(judged(&asked, pods.clone(), subject), Granted::Yes);
        }
        for subject in [
            json!({"kind": "ServiceAccount", "name": "demo", "namespace": "other"}),
            json!({"kind": "User", "name": "demo"}),
        ] {
            assert_eq!(judged(&asked, pods.clone(), subject), Granted::Silent);
        }
        let only_list = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}]);
        assert_eq!(
            judged(&asked, only_list, demo()),
            Granted::Not(vec!["watch".to_owned()])
        );
    }

    #[test]
    fn names_and_subresources_restrict_grants() {
        let named = |names: Value| json!([{"apiGroups": [""], "resources": ["configmaps"], "resourceNames": names, "verbs": ["*"]}]);
        let judge = |asked: &[&str], names: Value| {
            judged(&rule(CONFIG_MAPS, asked), named(names), demo()) == Granted::Yes
        };
        assert!(judge(&["a"], json!(["a", "b"])) && judge(&["a", "b"], json!([])));
        assert!(!judge(&["a", "c"], json!(["a", "b"])) && !judge(&[], json!(["a"])));
        let status = |resource: &str| {
            let rules = json!([{"apiGroups": [""], "resources": [resource], "verbs": ["patch"]}]);
            judged(&rule(POD_STATUS, &[]), rules, demo()) == Granted::Yes
        };
        assert!(status("pods/status") && status("*/status") && status("*") && !status("pods"));
    }

    #[test]
    fn distinguishes_unbound_account_from_external_role() {
        let asked = rule(PODS, &[]);
        let mut grants = Grants::default();
        assert_eq!(grants.judge(&asked, "shop", "demo"), Granted::Silent);
        grants.add(
            &json!({"kind": "ServiceAccount", "metadata": {"name": "demo"}}),
            "shop",
        );
        let nothing = Granted::Not(vec!["list".to_owned(), "watch".to_owned()]);
        assert_eq!(grants.judge(&asked, "shop", "demo"), nothing);
        let binding = json!({"kind": "ClusterRoleBinding", "roleRef": {"kind": "ClusterRole", "name": "view"},
            "subjects": [{"kind": "ServiceAccount", "name": "demo", "namespace": "shop"}]});
        grants.add(&binding, "shop");
        assert_eq!(
            grants.judge(&asked, "shop", "demo"),
            Granted::By("ClusterRole view".to_owned())
        );
    }
}
