//! Reports whether kubesup has the required permissions, based on access reviews or on the Roles in the manifests.

use super::{Finding, Rule as Id, Subject};
use crate::rbac::{Granted, Grants, Need, Rule};

/// The result of an access review for a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Review {
    /// All verbs are allowed.
    Granted,
    /// These verbs are denied.
    Denied(Vec<String>),
    /// The review was inconclusive for this reason.
    Unknown(String),
}

/// Converts access review results into findings.
pub fn review_findings(subject: &Subject, reviews: &[(Rule, Review)]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = reviews
        .iter()
        .map(|(rule, review)| {
            let permission = rule.text();
            let (id, text) = match (review, rule.need) {
                (Review::Granted, _) => return Finding::ok(Id::PermissionMissing, permission),
                (Review::Unknown(reason), _) => (Id::PermissionUnknown, reason.clone()),
                (Review::Denied(_), Need::Optional) => {
                    let text = format!(
                        "{permission}: not granted (optional), used for: {}",
                        rule.purpose
                    );
                    return Finding::ok(Id::PermissionMissing, text);
                }
                (Review::Denied(verbs), Need::Required) => {
                    let text = format!(
                        "{} not granted, required for: {}",
                        verbs.join(", "),
                        rule.purpose
                    );
                    (Id::PermissionMissing, text)
                }
            };
            let finding = Finding::violation(id, format!("{permission}: {text}"));
            finding
                .with_field("/spec/serviceAccountName")
                .with_suggestion(&suggestion(rule))
        })
        .collect();
    subject.attach_to(&mut findings);
    findings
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

/// Checks the permissions that the manifests grant to the service account.
pub fn granted(
    subject: &Subject,
    rules: Vec<Rule>,
    grants: &Grants,
    (namespace, account): (&str, &str),
) -> Vec<Finding> {
    let evaluated = rules.into_iter().map(|rule| {
        let granted = grants.evaluate(&rule, namespace, account);
        (rule, granted)
    });
    let (unmentioned, mentioned): (Vec<_>, Vec<_>) =
        evaluated.partition(|(_, granted)| *granted == Granted::Unspecified);
    let reviews: Vec<(Rule, Review)> = mentioned
        .into_iter()
        .map(|(rule, granted)| {
            let review = match granted {
                Granted::Yes => Review::Granted,
                Granted::Denied(verbs) => Review::Denied(verbs),
                Granted::UnknownRole(role) => Review::Unknown(format!(
                    "cannot determine whether {role} grants this permission: the role is not in the manifests"
                )),
                Granted::Unspecified => Review::Unknown(String::new()),
            };
            (rule, review)
        })
        .collect();
    let mut findings = review_findings(subject, &reviews);
    let needed: Vec<String> = unmentioned
        .iter()
        .filter(|(rule, _)| rule.need == Need::Required)
        .map(|(rule, _)| rule.text())
        .collect();
    if !needed.is_empty() {
        let text = format!(
            "the manifests do not grant ServiceAccount {namespace}/{account} the required permissions: {}",
            needed.join("; ")
        );
        let command =
            "to grant exactly these permissions, run: kubesup rbac -f … | kubectl apply -f -";
        let mut suggestion = vec![command];
        if account == "default" {
            suggestion.insert(
                0,
                "spec: {serviceAccountName: NAME}   # other Pods in the namespace share the default account",
            );
        }
        let finding =
            Finding::violation(Id::PermissionUnknown, text).with_field("/spec/serviceAccountName");
        let mut unmentioned = [finding.with_suggestion(&suggestion)];
        subject.attach_to(&mut unmentioned);
        findings.extend(unmentioned);
    }
    findings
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
        granted(&Subject::default(), rules(), &grants, ("shop", "demo"))
    }

    #[test]
    fn missing_permission_is_error_with_suggested_rule() {
        let binding = json!({"kind": "RoleBinding", "roleRef": {"kind": "Role", "name": "r"},
            "subjects": [{"kind": "ServiceAccount", "name": "demo"}]});
        let role = json!({"kind": "Role", "metadata": {"name": "r"},
            "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}]});
        let findings = check_objects(&[binding.clone(), role]);
        let severities: Vec<Severity> = findings
            .iter()
            .map(|check_objects| check_objects.severity)
            .collect();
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
                .all(|check_objects| check_objects.rule == Id::PermissionUnknown)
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
