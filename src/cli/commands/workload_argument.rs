//! Parses a workload in kubectl's syntax, such as `deployment/web`.

use kubesup_rollout::{WorkloadKind, WorkloadRef};
use kubesup_state::validate;

/// Parses `KIND/NAME`. Accepts the singular, plural and short names of the kinds, optionally with the API group.
pub(super) fn parse(text: &str) -> Result<WorkloadRef, String> {
    let invalid = || {
        format!(
            "invalid workload {text:?}: expected deployment/NAME, statefulset/NAME or daemonset/NAME"
        )
    };
    let (resource, name) = text.split_once('/').ok_or_else(invalid)?;
    let resource = resource.to_lowercase();
    let kind = match resource.split_once('.') {
        None => resource.as_str(),
        Some((kind, "apps" | "v1.apps")) => kind,
        Some(_) => return Err(invalid()),
    };
    let kind = match kind {
        "deployment" | "deployments" | "deploy" => WorkloadKind::Deployment,
        "statefulset" | "statefulsets" | "sts" => WorkloadKind::StatefulSet,
        "daemonset" | "daemonsets" | "ds" => WorkloadKind::DaemonSet,
        _ => return Err(invalid()),
    };
    if !validate::is_name(name) {
        return Err(invalid());
    }
    Ok(WorkloadRef {
        kind,
        name: name.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_kubectl_names_of_each_kind() {
        for (text, kind) in [
            ("deployment/web", WorkloadKind::Deployment),
            ("deploy/web", WorkloadKind::Deployment),
            ("Deployment.v1.apps/web", WorkloadKind::Deployment),
            ("statefulsets.apps/web", WorkloadKind::StatefulSet),
            ("sts/web", WorkloadKind::StatefulSet),
            ("daemonset.apps/web", WorkloadKind::DaemonSet),
            ("ds/web", WorkloadKind::DaemonSet),
        ] {
            let name = "web".to_owned();
            assert_eq!(parse(text), Ok(WorkloadRef { kind, name }), "{text}");
        }
    }

    #[test]
    fn rejects_other_kinds_and_invalid_names() {
        for text in [
            "web",
            "job/web",
            "deploy/",
            "deploy/a,b",
            "statefulset.apps.kruise.io/web",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
