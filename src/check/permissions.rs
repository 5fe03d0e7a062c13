//! Reports whether the Roles in the manifests grant the permissions that kubesup requires.

use super::{Finding, Rule as Id, Subject};
use crate::rbac::{Granted, Grants, Need, Rule};

/// Checks the permissions that the manifests grant to the service account.
pub fn granted(
    subject: &Subject,
    rules: &[Rule],
    grants: &Grants,
    (namespace, account): (&str, &str),
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut unspecified = Vec::new();
    for rule in rules {
        let (permission, purpose) = (rule.text(), rule.purpose);
        match (grants.evaluate(rule, namespace, account), rule.need) {
            (Granted::Yes, _) => findings.push(Finding::ok(Id::PermissionMissing, permission)),
            (Granted::Denied(_), Need::Optional) => {
                let text = format!("{permission}: not granted (optional), used for: {purpose}");
                findings.push(Finding::ok(Id::PermissionMissing, text));
            }
            (Granted::Denied(verbs), Need::Required) => {
                let text = format!("{} not granted, required for: {purpose}", verbs.join(", "));
                findings.push(violation(Id::PermissionMissing, rule, &text));
            }
            (Granted::UnknownRole(role), _) => {
                let text = format!(
                    "cannot determine whether {role} grants this permission: the role is not in the manifests"
                );
                findings.push(violation(Id::PermissionUnknown, rule, &text));
            }
            (Granted::Unspecified, Need::Required) => unspecified.push(permission),
            (Granted::Unspecified, Need::Optional) => {}
        }
    }
    if !unspecified.is_empty() {
        findings.push(unspecified_account(namespace, account, &unspecified));
    }
    subject.attach_to(&mut findings);
    findings
}

fn violation(id: Id, rule: &Rule, text: &str) -> Finding {
    Finding::violation(id, format!("{}: {text}", rule.text()))
        .with_field("/spec/serviceAccountName")
        .with_suggestion(&suggestion(rule))
}

fn suggestion(rule: &Rule) -> [String; 3] {
    let comment = rule.namespace.as_ref();
    let comment = comment.map(|namespace| format!("   # in a Role in namespace {namespace}"));
    [
        format!("rules:{}", comment.unwrap_or_default()),
        format!("  - {}", rule.permission.rule(&rule.names)),
        "kubesup rbac prints the complete Role and RoleBinding".to_owned(),
    ]
}

/// Returns one warning for all permissions of a service account that the manifests do not cover.
fn unspecified_account(namespace: &str, account: &str, permissions: &[String]) -> Finding {
    let text = format!(
        "the manifests do not grant ServiceAccount {namespace}/{account} the required permissions: {}",
        permissions.join("; ")
    );
    let mut suggestion = Vec::new();
    if account == "default" {
        suggestion.push(
            "spec: {serviceAccountName: NAME}   # other Pods in the namespace share the default account",
        );
    }
    suggestion
        .push("to grant exactly these permissions, run: kubesup rbac -f … | kubectl apply -f -");
    Finding::violation(Id::PermissionUnknown, text)
        .with_field("/spec/serviceAccountName")
        .with_suggestion(&suggestion)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Severity;
    use super::*;
    use crate::rbac::{CONFIG_MAPS, EVENTS, PODS, Permission};

    fn rule(permission: Permission, names: &[&str], need: Need) -> Rule {
        Rule {
            permission,
            namespace: None,
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            purpose: "why",
            need,
        }
    }

    fn rules() -> Vec<Rule> {
        vec![
            rule(PODS, &[], Need::Required),
            rule(CONFIG_MAPS, &["a"], Need::Required),
            rule(EVENTS, &[], Need::Optional),
        ]
    }

    fn check_objects(objects: &[serde_json::Value]) -> Vec<Finding> {
        let mut grants = Grants::default();
        for object in objects {
            grants.add(object, "shop");
        }
        granted(&Subject::default(), &rules(), &grants, ("shop", "demo"))
    }

    #[test]
    fn missing_permission_is_error_with_suggested_rule() {
        let binding = json!({"kind": "RoleBinding", "roleRef": {"kind": "Role", "name": "r"},
            "subjects": [{"kind": "ServiceAccount", "name": "demo"}]});
        let role = json!({"kind": "Role", "metadata": {"name": "r"},
            "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]});
        let findings = check_objects(&[binding.clone(), role]);
        let severities: Vec<Severity> = findings.iter().map(|finding| finding.severity).collect();
        assert_eq!(severities, [Severity::Ok, Severity::Error, Severity::Ok]);
        assert_eq!(
            findings[1].suggestion[1],
            "  - {apiGroups: [\"\"], resources: [configmaps], resourceNames: [\"a\"], verbs: [list, watch]}"
        );
        assert!(findings[2].message.contains("(optional)"));
        let unknown = check_objects(&[binding]);
        assert!(
            unknown
                .iter()
                .all(|finding| finding.rule == Id::PermissionUnknown)
        );
    }

    #[test]
    fn account_without_roles_gets_single_warning() {
        let findings = check_objects(&[]);
        assert_eq!(findings.len(), 1, "{findings:#?}");
        assert_eq!(findings[0].severity, Severity::Warning);
        assert!(findings[0].message.contains("list, watch on configmaps a"));
    }
}
