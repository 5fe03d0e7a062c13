//! Finds the objects in the current namespace that a new project would overwrite.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ApiResource;
use kubesup_cluster::lookup::{self, LookupError};
use kubesup_recipes::workload::Kind;
use kubesup_settings::truncate;
use serde_json::{Value, json};

use super::arguments::Arguments;
use crate::StartError;
use crate::commands::failure::print_error;

/// The longest time for which `init` waits for a cluster, which it does not need otherwise.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The purpose of an object in a project.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Workload,
    Service,
    DisruptionBudget,
    /// Only kubesup uses this name, so the object is never a conflict.
    RolloutState,
    /// An object that does not show who created it.
    Other,
}

/// An object that exists in the namespace.
struct Existing<'a> {
    role: Role,
    kind: &'a str,
    name: &'a str,
    spec: Value,
}

/// Fails if the project would overwrite an object of another application. Succeeds if the cluster cannot be queried.
pub(super) async fn ensure_unused(
    arguments: &Arguments,
    project: &str,
    kind: Kind,
    environment: &BTreeMap<String, String>,
) -> Result<(), StartError> {
    let note = |cause: &dyn std::error::Error| {
        let cause = truncate::line(&cause.to_string());
        print_error(&format!(
            "note: cannot check whether the cluster already uses the name {project}: {cause}"
        ));
    };
    let wanted = objects(arguments, project, kind);
    let requests = wanted
        .iter()
        .map(|(_, it, name)| (it.clone(), name.clone()));
    let found = match lookup::objects(environment, requests.collect(), TIMEOUT).await {
        Ok(found) => found,
        Err(LookupError::NoKubeconfig) => return Ok(()),
        Err(error) => {
            note(&error);
            return Ok(());
        }
    };
    let results = wanted.iter().zip(&found.objects);
    let existing = results.filter_map(|((role, resource, name), result)| {
        let object = result.as_ref().ok()?.as_ref()?;
        Some(Existing {
            role: *role,
            kind: &resource.kind,
            name,
            spec: object.data.get("spec").cloned().unwrap_or_default(),
        })
    });
    let conflicts = conflicts(&existing.collect::<Vec<_>>(), project);
    if conflicts.is_empty() {
        if let Some(error) = found.objects.iter().find_map(|it| it.as_ref().err()) {
            note(error);
        }
        return Ok(());
    }
    Err(StartError::Problems(vec![
        format!(
            "cannot create the project {project}: namespace {} already has {}, which the project would overwrite or \
             conflict with",
            found.namespace,
            conflicts.join(", ")
        ),
        "to add kubesup to that workload, run kubesup adopt with its manifests; for a new workload, choose another name"
            .to_owned(),
        "if the project is for another namespace or cluster, switch the context, or set KUBECONFIG=/dev/null to skip \
         this check"
            .to_owned(),
    ]))
}

/// Returns each object of the project that has a fixed name, and the workloads of the other kinds.
fn objects(arguments: &Arguments, project: &str, kind: Kind) -> Vec<(Role, ApiResource, String)> {
    let own = |role, resource| (role, resource, project.to_owned());
    let config_map = |role, name| (role, ApiResource::erase::<ConfigMap>(&()), name);
    let mut objects = vec![
        own(Role::Workload, ApiResource::erase::<Deployment>(&())),
        own(Role::Workload, ApiResource::erase::<StatefulSet>(&())),
        own(Role::Workload, ApiResource::erase::<DaemonSet>(&())),
        own(Role::Service, ApiResource::erase::<Service>(&())),
        own(Role::Other, ApiResource::erase::<ServiceAccount>(&())),
        config_map(
            Role::RolloutState,
            format!("kubesup.{project}.default.rollout"),
        ),
    ];
    if kind != Kind::DaemonSet {
        let resource = ApiResource::erase::<PodDisruptionBudget>(&());
        objects.push(own(Role::DisruptionBudget, resource));
    }
    if !arguments.files.is_empty() {
        objects.push(config_map(Role::Other, format!("{project}-files")));
    }
    if arguments.has_package() {
        objects.push(config_map(Role::Other, format!("{project}-values")));
    }
    objects
}

/// Returns the kind and the name of each object that is not part of an earlier project with this name.
fn conflicts(existing: &[Existing<'_>], project: &str) -> Vec<String> {
    let with_role = |role| existing.iter().filter(move |it| it.role == role);
    // The user can have deleted only the workload.
    let has_remains = with_role(Role::Workload).next().is_none()
        && with_role(Role::RolloutState).next().is_some()
        && with_role(Role::Service).any(|it| it.fits(project));
    let has_project = has_remains || with_role(Role::Workload).any(|it| it.fits(project));
    let foreign = existing
        .iter()
        .filter(|it| it.role != Role::RolloutState && !(has_project && it.fits(project)));
    foreign
        .map(|it| format!("{} {}", it.kind, it.name))
        .collect()
}

impl Existing<'_> {
    /// Returns whether `init` can have written the object.
    fn fits(&self, project: &str) -> bool {
        let labels =
            json!({"app.kubernetes.io/name": project, "app.kubernetes.io/instance": project});
        let has = |pointer, value: &Value| self.spec.pointer(pointer) == Some(value);
        let selector = json!({"matchLabels": labels});
        match self.role {
            // A Helm release with the name of its chart has the same selector, and can also run kubesup.
            Role::Workload => {
                let containers = self.spec.pointer("/template/spec/containers");
                let mut containers = containers.and_then(Value::as_array).into_iter().flatten();
                has("/selector", &selector)
                    && has(
                        "/template/metadata/annotations/kubesup.dev~1service",
                        &json!(project),
                    )
                    && containers.any(|it| it.get("name").is_some_and(|name| name == "main"))
            }
            Role::Service => has("/selector", &labels),
            Role::DisruptionBudget => has("/selector", &selector),
            Role::RolloutState | Role::Other => true,
        }
    }
}
