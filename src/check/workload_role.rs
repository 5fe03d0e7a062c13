//! Finds a Role that lets the Pods take part in a canary rollout, but not read their own workload or form a large
//! group.

use kubesup_rollout::{MAX_MEMBERS, WorkloadKind};
use kubesup_settings::Settings;
use serde_json::Value;

use crate::finding::Finding;
use crate::manifests::Manifests;
use crate::rbac::{self, Permission};
use crate::rule::Rule;
use crate::subject::Subject;

/// Warns if the Role for the rollout state does not match the workload, for example after a change of its kind.
///
/// Manifests without that Role have no finding, because an administrator may provide the permissions.
pub fn workload_role(
    subject: &Subject,
    settings: &Settings,
    manifests: &Manifests,
) -> Option<Finding> {
    let (state, workload) = (
        settings.rollout_state_name()?,
        manifests.find(&subject.object)?,
    );
    let permission =
        rbac::workload(serde_json::from_value::<WorkloadKind>(workload.kind().into()).ok()?);
    let name = workload.text("/metadata/name")?;
    let roles = Roles::of(subject, manifests)?;
    if roles.rules(permission, name).next().is_some() {
        return None;
    }
    let role = roles.naming(&state)?;
    let text = format!(
        "the Role does not let the Pods read {}, so an edit does not wait for a rolling update",
        subject.object
    );
    Some(
        Finding::new(Rule::WorkloadRole, text)
            .with_object(role)
            .with_suggestion(&[permission.grant(&[name.to_owned()])]),
    )
}

/// Reports that the Role for the rollout state lacks the permission for a large group, if the group can be large.
///
/// The size of a DaemonSet is unknown, and a small one does not need the permission. Its finding is only a note.
pub fn large_group_role(
    subject: &Subject,
    settings: &Settings,
    manifests: &Manifests,
) -> Option<Finding> {
    let state = settings.rollout_state_name()?;
    let (rule, text) = if subject.exceeds_small_group() {
        let text = format!(
            "{} can have {} Pods, but with this Role, no edit is rolled out to more than {MAX_MEMBERS}",
            subject.object, subject.max_replicas
        );
        (Rule::LargeGroupRole, text)
    } else if manifests.find(&subject.object)?.kind() == "DaemonSet" {
        let text = format!(
            "the number of nodes of {} is unknown; with this Role, no edit is rolled out to more than {MAX_MEMBERS}",
            subject.object
        );
        (Rule::NotChecked, text)
    } else {
        return None;
    };
    let roles = Roles::of(subject, manifests)?;
    let rbac::Rule {
        permission, names, ..
    } = rbac::rollout_reports(&state);
    let is_granted = |name: &str, verb: &str| {
        let mut granted = roles.rules(permission, name);
        granted.any(|rule| covers(rule, "verbs", verb))
    };
    let mut names = names.iter();
    if names.all(|name| permission.verbs.iter().all(|verb| is_granted(name, verb))) {
        return None;
    }
    let fix = [
        "replace the Role with the output of kubesup rbac --large-group",
        "or, with kubesup's chart or kustomize base, add the large-group component",
    ];
    let finding = Finding::new(rule, text).with_object(roles.naming(&state)?);
    Some(finding.with_suggestion(&fix))
}

/// The Roles in a Pod's namespace and the `ClusterRole`s.
struct Roles<'a> {
    manifests: &'a Manifests,
    namespace: &'a str,
}

impl<'a> Roles<'a> {
    fn of(subject: &'a Subject, manifests: &'a Manifests) -> Option<Roles<'a>> {
        let namespace = subject.pod.metadata.namespace.as_deref()?;
        Some(Roles {
            manifests,
            namespace,
        })
    }

    /// Returns the rules that apply to the permission's resource with this name. Ignores the verbs.
    fn rules(&self, permission: Permission, name: &str) -> impl Iterator<Item = &Value> {
        let named = self.manifests.rules(self.namespace, Some(name));
        let all = named.chain(self.manifests.rules(self.namespace, None));
        all.map(|(_, rule)| rule).filter(move |rule| {
            covers(rule, "apiGroups", permission.group)
                && covers(rule, "resources", permission.resource)
        })
    }

    /// Returns the name of the first Role that has a rule for the object with this name.
    fn naming(&self, name: &str) -> Option<&str> {
        let (role, _) = self.manifests.rules(self.namespace, Some(name)).next()?;
        Some(role)
    }
}

/// Returns whether a list in a rule has this value or a wildcard.
fn covers(rule: &Value, field: &str, value: &str) -> bool {
    lists(rule, field, value) || lists(rule, field, "*")
}

/// Returns whether a list in a rule has this value.
fn lists(rule: &Value, field: &str, value: &str) -> bool {
    let values = rule.get(field).and_then(Value::as_array);
    values.into_iter().flatten().any(|it| it == value)
}
