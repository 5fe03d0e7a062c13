//! Reads and watches the Deployment, StatefulSet or DaemonSet of a group, and detects its own rolling update.

mod convert;
#[cfg(test)]
mod tests;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::api::{ListParams, ObjectList};
use kube::{Api, Client, ResourceExt as _};
use kubesup_rollout::{ErrorKind, Owner, RolloutError, WorkloadKind, WorkloadRef};
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_state::{
    PodIdentity, TypedDelta, WatchError, WatchErrorKind, WatchKey, WatchUpdate, rbac,
};
use tokio::sync::{mpsc, watch};

pub use convert::{PodCounts, WorkloadObject};

use super::access::{Object, with_timeout};
use super::client::Connection;
use super::freshness::Freshness;
use super::paging::for_each_page;
use super::rollout::call;
use super::sanitize::sanitize;
use super::watch::watch_one;

/// Maximum number of workloads that an error message suggests.
const MAX_SUGGESTIONS: usize = 20;

/// A handle to the workloads of a namespace.
#[derive(Clone)]
pub struct Workloads {
    client: Client,
    namespace: String,
}

impl Workloads {
    /// Creates a handle.
    pub fn new(client: Client, namespace: &str) -> Workloads {
        Workloads {
            client,
            namespace: namespace.to_owned(),
        }
    }

    /// Reads a workload. Needs the same permission as the watch.
    pub async fn read(&self, reference: &WorkloadRef) -> Result<WorkloadObject, RolloutError> {
        let named = ListParams::default().fields(&format!("metadata.name={}", reference.name));
        // The name can come from the rollout state, which other Pods write.
        let grant = rbac::workload(reference.kind).grant(&[sanitize(&reference.name)]);
        let operation = format!("read {}", self.describe(reference));
        let found = call(&operation, grant, self.list(reference.kind, &named)).await?;
        let found = found
            .into_iter()
            .find(|object| object.workload.reference == *reference);
        match found {
            Some(object) => Ok(self.confirm_update(object).await),
            None => Err(self.missing(reference)),
        }
    }

    /// Reads a workload that the user named. If it does not exist, the error lists the groups in the namespace.
    pub async fn find(&self, reference: &WorkloadRef) -> Result<WorkloadObject, RolloutError> {
        match self.read(reference).await {
            Err(error) if error.kind == ErrorKind::Missing => {
                let groups = self.suggestion().await;
                let message = format!("cannot find {}; {groups}", self.describe(reference));
                Err(RolloutError::new(ErrorKind::Missing, message))
            }
            other => other,
        }
    }

    /// Returns the matching workloads in the syntax of the commands, and whether every list has succeeded.
    pub async fn select(&self, matches: impl Fn(&WorkloadObject) -> bool) -> (Vec<String>, bool) {
        let (mut names, mut is_complete) = (Vec::new(), true);
        for kind in [
            WorkloadKind::Deployment,
            WorkloadKind::StatefulSet,
            WorkloadKind::DaemonSet,
        ] {
            let list = |page| async move { with_timeout(self.list(kind, &page)).await };
            let listing = for_each_page(ListParams::default(), list, |objects| {
                let matching = objects.iter().filter(|object| matches(object));
                names.extend(matching.map(|object| argument(&object.workload.reference)));
            });
            is_complete &= listing.await.is_ok();
        }
        (names, is_complete)
    }

    /// Returns a clause for an error message that lists the workloads that use kubesup, in the syntax of the commands.
    pub async fn suggestion(&self) -> String {
        let namespace = &self.namespace;
        let (mut names, is_complete) = self.select(|object| uses_kubesup(&object.pod)).await;
        if names.is_empty() && is_complete {
            return format!("no workload in namespace {namespace} uses kubesup");
        }
        if names.is_empty() {
            return format!(
                "list the workloads with kubectl get deployments,statefulsets,daemonsets -n {namespace}"
            );
        }
        if names.len() > MAX_SUGGESTIONS {
            let more = names.split_off(MAX_SUGGESTIONS).len();
            names.push(format!("and {more} more"));
        }
        format!(
            "the groups in namespace {namespace} are {}",
            names.join(", ")
        )
    }

    /// Watches a workload, and calls `report` with each change, until the future is dropped.
    pub async fn watch<F: Future<Output = ()>>(
        &self,
        reference: &WorkloadRef,
        connection: Connection,
        freshness: watch::Sender<Freshness>,
        report: impl Fn(Owner) -> F,
    ) {
        let identity = PodIdentity {
            namespace: self.namespace.clone(),
            ..PodIdentity::default()
        };
        let key = WatchKey::Workload(reference.clone());
        let (sender, mut receiver) = mpsc::channel(1);
        let reporting = async {
            let mut reported = None;
            while let Some(update) = receiver.recv().await {
                let owner = match update {
                    WatchUpdate::Changed { change, .. } => {
                        Some(self.owner(reference, change, reported.as_ref()).await)
                    }
                    WatchUpdate::Error {
                        error: Some(error), ..
                    } => after_error(error, reported.as_ref()),
                    // A watch lists the object again before it recovers.
                    WatchUpdate::Error { error: None, .. } | WatchUpdate::ServerUnreachable => None,
                };
                if let Some(owner) = owner
                    && reported.as_ref() != Some(&owner)
                {
                    reported = Some(owner.clone());
                    report(owner).await;
                }
            }
        };
        let watching = watch_one(connection, identity, key, sender, freshness);
        futures::future::join(watching, reporting).await;
    }

    async fn owner(
        &self,
        reference: &WorkloadRef,
        change: TypedDelta,
        previous: Option<&Owner>,
    ) -> Owner {
        let object = match change {
            TypedDelta::Deployments(delta) => delta.into_current().map(WorkloadObject::from),
            TypedDelta::StatefulSets(delta) => delta.into_current().map(WorkloadObject::from),
            TypedDelta::DaemonSets(delta) => delta.into_current().map(WorkloadObject::from),
            _ => None,
        };
        match object {
            Some(object) => Owner::Known(self.confirm_update(object).await.after(previous)),
            None => Owner::Unreadable(self.missing(reference)),
        }
    }

    /// Clears an update that the status cannot tell from a terminating Pod, if no Pod has another template.
    ///
    /// # RBAC
    ///
    /// rbac: "" pods list,watch
    async fn confirm_update(&self, mut object: WorkloadObject) -> WorkloadObject {
        let Some(selector) = &object.outdated_pods else {
            return object;
        };
        let api: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        // One Pod is enough, and a large group can have thousands.
        let outdated = ListParams::default().labels(selector).limit(1);
        let pods = with_timeout(api.list_metadata(&outdated)).await;
        if let Ok(pods) = pods
            && pods.items.is_empty()
            && pods.metadata.continue_.is_none_or(|token| token.is_empty())
        {
            object.workload.update = None;
        }
        object
    }

    async fn list(
        &self,
        kind: WorkloadKind,
        parameters: &ListParams,
    ) -> kube::Result<ObjectList<WorkloadObject>> {
        match kind {
            WorkloadKind::Deployment => self.list_as::<Deployment>(parameters).await,
            WorkloadKind::StatefulSet => self.list_as::<StatefulSet>(parameters).await,
            WorkloadKind::DaemonSet => self.list_as::<DaemonSet>(parameters).await,
        }
    }

    async fn list_as<K: Object + Into<WorkloadObject>>(
        &self,
        parameters: &ListParams,
    ) -> kube::Result<ObjectList<WorkloadObject>> {
        let api: Api<K> = Api::namespaced(self.client.clone(), &self.namespace);
        let list = api.list(parameters).await?;
        Ok(ObjectList {
            types: list.types,
            metadata: list.metadata,
            items: list.items.into_iter().map(Into::into).collect(),
        })
    }

    /// Describes a workload, as in `Deployment shop/web`.
    fn describe(&self, reference: &WorkloadRef) -> String {
        let name = sanitize(&reference.name);
        format!("{:?} {}/{name}", reference.kind, self.namespace)
    }

    fn missing(&self, reference: &WorkloadRef) -> RolloutError {
        let message = format!(
            "cannot find {}; create it again, or delete its Pods",
            self.describe(reference)
        );
        RolloutError::new(ErrorKind::Missing, message)
    }
}

/// Formats a workload as a command-line argument, as in `deployment/web`.
pub fn argument(reference: &WorkloadRef) -> String {
    let kind = format!("{:?}", reference.kind).to_lowercase();
    format!("{kind}/{}", sanitize(&reference.name))
}

/// Returns the owner after a watch error, or `None` if the reported owner remains in effect.
fn after_error(error: WatchError, reported: Option<&Owner>) -> Option<Owner> {
    let kind = match (error.kind, reported) {
        (WatchErrorKind::Forbidden, _) => ErrorKind::Rejected,
        (_, None) => ErrorKind::Unknown,
        (_, Some(_)) => return None,
    };
    Some(Owner::Unreadable(RolloutError::new(kind, error.message)))
}

/// Returns whether a Pod template has an annotation, a label or a container that belongs to kubesup.
pub(super) fn uses_kubesup(pod: &Pod) -> bool {
    let mut names = pod.annotations().keys().chain(pod.labels().keys());
    names.any(|name| name.contains(ANNOTATION_PREFIX))
        || kubesup_state::pod::containers(pod).any(runs_kubesup)
}

/// Returns whether the container's command or environment shows that it runs kubesup.
pub(super) fn runs_kubesup(container: &Container) -> bool {
    let mut words = container.command.iter().chain(&container.args).flatten();
    let mut variables = container.env.iter().flatten();
    words.any(|word| word.rsplit('/').next() == Some("kubesup"))
        || variables.any(|variable| {
            variable.name.starts_with("KUBESUP_") || variable.name == "HAB_LISTEN_HTTP"
        })
}
