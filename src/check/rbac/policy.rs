//! Defines the admission policies for permissions that RBAC cannot restrict, and verifies that they are enforced.

#[cfg(test)]
mod tests;

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{LEASE_WRITES, POD_ROLE, POD_STATUS, Permission, ROLLOUT_WRITES, Rule};

/// The label by which the policies select a `ServiceAccount`.
pub const ACCOUNT: (&str, &str) = ("kubesup.dev/account", "self-only");

/// An admission policy that restricts a permission.
#[derive(Debug, PartialEq, Eq)]
pub struct Policy {
    /// The restricted permission.
    pub permission: Permission,
    /// Describes the actions that the account's token allows without the policy.
    pub risk: &'static str,
    /// The policy and its binding, as YAML.
    pub text: &'static str,
}

/// All policies that kubesup ships.
pub const POLICIES: &[Policy] = &[
    Policy {
        permission: LEASE_WRITES,
        risk: "can make any Pod the leader",
        text: include_str!("../../../manifests/leader/policy.yaml"),
    },
    Policy {
        permission: POD_STATUS,
        risk: "can change the status of every Pod in the namespace",
        text: include_str!("../../../manifests/readiness-gate/policy.yaml"),
    },
    Policy {
        permission: POD_ROLE,
        risk: "can modify every Pod in the namespace",
        text: include_str!("../../../manifests/role-label/policy.yaml"),
    },
    Policy {
        permission: ROLLOUT_WRITES,
        risk: "can give the rollout state a label that another workload selects",
        text: include_str!("../../../manifests/rollout/policy.yaml"),
    },
];

/// Returns the policies that these rules require.
pub fn policies(rules: &[Rule]) -> impl Iterator<Item = &'static Policy> {
    let permissions: Vec<Permission> = rules.iter().map(|rule| rule.permission).collect();
    POLICIES
        .iter()
        .filter(move |policy| permissions.contains(&policy.permission))
}

/// The existing admission objects, as API JSON.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Admission {
    /// `ValidatingAdmissionPolicies`.
    pub policies: Vec<Value>,
    /// `ValidatingAdmissionPolicyBindings`.
    pub bindings: Vec<Value>,
    /// The service accounts in the Pod's namespace.
    pub accounts: Vec<Value>,
}

/// Whether a policy is enforced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The named policy exists, is bound and applies to the service account.
    Enforced(String),
    /// No policy covers the permission.
    Missing,
    /// The named policy covers the same resources but differs from kubesup's policy.
    Other(String),
    /// No binding with the `Deny` action applies the named policy to the labeled accounts.
    Unbound(String),
    /// The service account lacks the label.
    Unlabeled,
    /// The service account was not found.
    AccountUnknown,
}

impl Policy {
    /// Returns whether the existing objects enforce this policy for the service account.
    pub fn evaluate(&self, existing: &Admission, account: &str) -> Verdict {
        let shipped = documents(self.text).into_iter().next().unwrap_or_default();
        let same = |policy: &&Value| normalize(policy) == normalize(&shipped);
        let Some(policy) = existing.policies.iter().find(same) else {
            let other = existing
                .policies
                .iter()
                .find(|policy| resources(policy) == resources(&shipped));
            return other.map_or(Verdict::Missing, |other| Verdict::Other(name(other)));
        };
        let name = name(policy);
        if !existing
            .bindings
            .iter()
            .any(|binding| binds(binding, &name))
        {
            return Verdict::Unbound(name);
        }
        let mut accounts = existing.accounts.iter();
        let Some(account) = accounts.find(|existing| self::name(existing) == account) else {
            return Verdict::AccountUnknown;
        };
        let (key, value) = ACCOUNT;
        let label = at(account, "/metadata/labels").get(key);
        if label.is_some_and(|label| label == value) {
            Verdict::Enforced(name)
        } else {
            Verdict::Unlabeled
        }
    }
}

fn documents(text: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text);
    documents
        .filter_map(|document| Value::deserialize(document).ok())
        .collect()
}

fn at<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

fn name(object: &Value) -> String {
    let name = at(object, "/metadata/name").as_str();
    name.unwrap_or_default().to_owned()
}

/// Returns the resources that a policy matches.
fn resources(policy: &Value) -> Vec<&Value> {
    let rules = at(policy, "/spec/matchConstraints/resourceRules").as_array();
    rules
        .into_iter()
        .flatten()
        .map(|rule| at(rule, "/resources"))
        .collect()
}

/// Normalizes a policy for comparison, ignoring its name, server defaults and whitespace.
fn normalize(policy: &Value) -> Value {
    let spec = at(policy, "/spec");
    let expressions = |list: &str| -> Vec<Value> {
        let all = spec
            .get(list)
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let normalize_item = |item: &Value| {
            let words = at(item, "/expression").as_str().unwrap_or_default();
            let words: Vec<&str> = words.split_whitespace().collect();
            json!([at(item, "/name").as_str(), words])
        };
        let unnamed = |item: &Value| at(&normalize_item(item), "/1").clone();
        if list == "variables" {
            all.map(normalize_item).collect()
        } else {
            all.map(unnamed).collect()
        }
    };
    let rules = at(spec, "/matchConstraints/resourceRules").as_array();
    let rules: Vec<Value> = rules
        .into_iter()
        .flatten()
        .map(|rule| {
            json!([
                at(rule, "/apiGroups"),
                at(rule, "/apiVersions"),
                at(rule, "/operations"),
                at(rule, "/resources")
            ])
        })
        .collect();
    json!([
        *at(spec, "/failurePolicy") == "Ignore",
        at(spec, "/paramKind"),
        rules,
        expressions("matchConditions"),
        expressions("variables"),
        expressions("validations"),
    ])
}

/// Returns whether the binding enforces the policy for labeled accounts in all namespaces.
fn binds(binding: &Value, policy: &str) -> bool {
    let spec = at(binding, "/spec");
    let denies = at(spec, "/validationActions").as_array();
    let denies = denies.is_some_and(|actions| actions.contains(&json!("Deny")));
    let (key, value) = ACCOUNT;
    let selector = at(spec, "/paramRef/selector");
    let has_selector = |field: &str| {
        at(at(spec, "/matchResources"), field)
            .as_object()
            .is_some_and(|map| !map.is_empty())
    };
    *at(spec, "/policyName") == policy
        && denies
        && *at(selector, "/matchLabels") == json!({ key: value })
        && at(selector, "/matchExpressions")
            .as_array()
            .is_none_or(Vec::is_empty)
        && at(spec, "/paramRef/namespace").is_null()
        && !has_selector("/namespaceSelector")
        && !has_selector("/objectSelector")
        && at(spec, "/matchResources/excludeResourceRules").is_null()
}
