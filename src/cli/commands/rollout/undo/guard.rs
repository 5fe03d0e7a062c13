//! Decides whether an undo may write its ConfigMaps, without any I/O.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kubesup_rollout::{ConfigMapRevision, RECOVERY_STEPS};
use kubesup_settings::{ObjectKind, Settings};
use kubesup_state::References;

/// A tool that keeps applying the manifests in Git.
struct GitOpsTool {
    name: &'static str,
    /// The labels and annotations with which it tracks an object.
    markers: &'static [&'static str],
    /// Its field managers.
    managers: &'static [&'static str],
    /// The labels and annotations, with their values, that stop it from updating an object.
    exemptions: &'static [(&'static str, &'static str)],
}

const GITOPS_TOOLS: [GitOpsTool; 2] = [
    GitOpsTool {
        name: "Argo CD",
        markers: &[
            "argocd.argoproj.io/tracking-id",
            "argocd.argoproj.io/instance",
        ],
        managers: &["argocd-controller", "argocd-application-controller"],
        exemptions: &[],
    },
    GitOpsTool {
        name: "Flux",
        markers: &[
            "kustomize.toolkit.fluxcd.io/name",
            "helm.toolkit.fluxcd.io/name",
        ],
        managers: &["kustomize-controller", "helm-controller"],
        exemptions: &[
            ("kustomize.toolkit.fluxcd.io/reconcile", "disabled"),
            ("kustomize.toolkit.fluxcd.io/ssa", "Ignore"),
            ("kustomize.toolkit.fluxcd.io/ssa", "IfNotPresent"),
        ],
    },
];

impl GitOpsTool {
    fn manages(&self, object: &ConfigMap) -> bool {
        let value = |name: &str| object.annotations().get(name).or(object.labels().get(name));
        let mut managers = object
            .managed_fields()
            .iter()
            .filter_map(|it| it.manager.as_deref());
        let is_tracked = self.markers.iter().any(|name| value(name).is_some())
            || managers.any(|it| self.managers.contains(&it));
        let is_exempt = (self.exemptions.iter())
            .any(|(name, exempt)| value(name).is_some_and(|it| it.eq_ignore_ascii_case(exempt)));
        is_tracked && !is_exempt
    }
}

/// The reason why an undo writes nothing.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Objection {
    #[error(
        "cannot undo: the revision differs in ConfigMap {0}, which the Pod template does not name; if the image or the \
         previous Pod template names it, restore it yourself; otherwise, the history may be forged, so read {RECOVERY_STEPS}"
    )]
    Unnamed(String),
    #[error(
        "cannot undo: the revision lacks ConfigMap {0}, which the Pod template requires; pass another revision with \
         --to-revision"
    )]
    Required(String),
    #[error(
        "cannot undo: {tool} manages ConfigMap {config_map}, and would apply the edit from Git again; revert the \
         commit, or suspend the automatic sync and pass --force"
    )]
    GitOps {
        tool: &'static str,
        config_map: String,
    },
}

/// Fails unless the Pod template names every ConfigMap that differs. A Pod can write any name into a stored copy.
pub(super) fn check_names(
    settings: &Settings,
    latest: &ConfigMapRevision,
    wanted: &ConfigMapRevision,
) -> Result<(), Objection> {
    let references = References::of(settings);
    for name in latest.changed_config_maps(wanted) {
        let named: Vec<_> = (references.iter())
            .filter(|(_, kind, object)| *kind == ObjectKind::ConfigMap && object.name == *name)
            .map(|(.., object)| object)
            .collect();
        if named.is_empty() {
            return Err(Objection::Unnamed(name.clone()));
        }
        if !wanted.contents().contains_key(name) && named.iter().any(|it| !it.optional) {
            return Err(Objection::Required(name.clone()));
        }
    }
    Ok(())
}

/// Fails if Argo CD or Flux manages one of the ConfigMaps.
pub(super) fn check_gitops<'a>(
    objects: impl Iterator<Item = &'a ConfigMap>,
) -> Result<(), Objection> {
    for object in objects {
        if let Some(tool) = GITOPS_TOOLS.iter().find(|tool| tool.manages(object)) {
            return Err(Objection::GitOps {
                tool: tool.name,
                config_map: object.name_any(),
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recognizes_argo_cd_and_flux_unless_object_is_exempt() {
        let flux = json!({"kustomize.toolkit.fluxcd.io/name": "shop"});
        let disabled = json!({"kustomize.toolkit.fluxcd.io/reconcile": "disabled"});
        for (metadata, expected) in [
            (
                json!({"annotations": {"argocd.argoproj.io/tracking-id": "a"}}),
                Some("Argo CD"),
            ),
            (
                json!({"managedFields": [{"manager": "argocd-controller"}]}),
                Some("Argo CD"),
            ),
            (json!({"labels": flux}), Some("Flux")),
            (
                json!({"labels": {"helm.toolkit.fluxcd.io/name": "shop"}}),
                Some("Flux"),
            ),
            (json!({"labels": flux, "annotations": disabled}), None),
            (
                json!({"labels": {"app.kubernetes.io/instance": "shop"}}),
                None,
            ),
        ] {
            let object =
                serde_json::from_value(json!({"metadata": metadata})).expect("a ConfigMap");
            let tool = GITOPS_TOOLS.iter().find(|it| it.manages(&object));
            assert_eq!(tool.map(|it| it.name), expected, "{metadata}");
        }
    }
}
