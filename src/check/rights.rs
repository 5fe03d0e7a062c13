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
pub fn reviewed(subject: &Subject, reviews: &[(Rule, Review)]) -> Vec<Finding> {
    let mut findings: Vec<Finding> = reviews
        .iter()
        .map(|(rule, review)| {
            let right = rule.text();
            let (id, text) = match (review, rule.need) {
                (Review::Granted, _) => return Finding::ok(Id::RightMissing, right),
                (Review::Unknown(reason), _) => (Id::RightUnknown, reason.clone()),
                (Review::Denied(_), Need::Optional) => {
                    let text = format!("{right}: not granted (optional), used for: {}", rule.why);
                    return Finding::ok(Id::RightMissing, text);
                }
                (Review::Denied(verbs), Need::Required) => {
                    let text = format!("{} not granted, required for: {}", verbs.join(", "), rule.why);
                    (Id::RightMissing, text)
                }
            };
            let finding = Finding::bad(id, format!("{right}: {text}"));
            finding.at("/spec/serviceAccountName").add(&remedy(rule))
        })
        .collect();
    subject.own(&mut findings);
    findings
}

fn remedy(rule: &Rule) -> [String; 3] {
    let place = rule.namespace.as_ref();
    let place = place.map(|namespace| format!("   # in a Role in namespace {namespace}"));
    [
        format!("rules:{}", place.unwrap_or_default()),
        format!("  - {}", rule.right.rule(&rule.names)),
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
    let judged = rules.into_iter().map(|rule| {
        let granted = grants.judge(&rule, namespace, account);
        (rule, granted)
    });
    let (silent, told): (Vec<_>, Vec<_>) =
        judged.partition(|(_, granted)| *granted == Granted::Silent);
    let reviews: Vec<(Rule, Review)> = told
        .into_iter()
        .map(|(rule, granted)| {
            let review = match granted {
                Granted::Yes => Review::Granted,
                Granted::Not(verbs) => Review::Denied(verbs),
                Granted::By(role) => Review::Unknown(format!(
                    "cannot determine whether {role} grants this permission: the role is not in the manifests"
                )),
                Granted::Silent => Review::Unknown(String::new()),
            };
            (rule, review)
        })
        .collect();
    let mut findings = reviewed(subject, &reviews);
    let needed: Vec<String> = silent
        .iter()
        .filter(|(rule, _)| rule.need == Need::Required)
        .map(|(rule, _)| rule.text())
        .collect();
    if !needed.is_empty() {
        let text = format!(
            "the manifests do not grant ServiceAccount {namespace}/{account} the required permissions: {}",
            needed.join("; ")
        );
        let own = "to grant exactly these permissions, run: kubesup rbac -f … | kubectl apply -f -";
        let mut remedy = vec![own];
        if account == "default" {
            remedy.insert(
                0,
                "spec: {serviceAccountName: NAME}   # other Pods in the namespace share the default account",
            );
        }
        let finding = Finding::bad(Id::RightUnknown, text).at("/spec/serviceAccountName");
        let mut silent = [finding.add(&remedy)];
        subject.own(&mut silent);
        findings.extend(silent);
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Severity;
    use super::*;
    use crate::rbac::{CONFIG_MAPS, EVENTS, PODS, Right};

    fn rule(right: Right, names: &[&str], need: Need) -> Rule {
        Rule {
            right,
            namespace: None,
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            why: "why",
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

    fn found(objects: &[serde_json::Value]) -> Vec<Finding> {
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
        let findings = found(&[binding.clone(), role]);
        let severities: Vec<Severity> = findings.iter().map(|found| found.severity).collect();
        assert_eq!(severities, [Severity::Ok, Severity::Error, Severity::Ok]);
        assert_eq!(
            findings[1].remedy[1],
            "  - {apiGroups: [\"\"], resources: [configmaps], resourceNames: [\"a\"], verbs: [list, watch]}"
        );
        assert!(findings[2].problem.contains("(optional)"));
        let unknown = found(&[binding]);
        assert!(unknown.iter().all(|found| found.rule == Id::RightUnknown));
    }

    #[test]
    fn account_without_roles_gets_single_warning() {
        let findings = found(&[]);
        assert_eq!(findings.len(), 1, "{findings:#?}");
        assert_eq!(findings[0].severity, Severity::Warning);
        assert!(findings[0].problem.contains("list, watch on configmaps a"));
    }
}
