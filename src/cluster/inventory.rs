//! Reads the workloads that use kubesup and the objects of their groups, for one namespace or for all.
//!
//! The number of lists does not depend on the number of workloads. A list waits only for those that determine its
//! selector:
//!
//! ```text
//! Deployments, StatefulSets, DaemonSets ─▶ Pods
//! metadata of the ConfigMaps (the states) ─▶ content of the groups' ConfigMaps and reports, EndpointSlices
//! ```

mod groups;
mod list;
mod pods;
mod selectors;

use futures::future::join3;
use futures::{StreamExt as _, TryStreamExt as _, stream, try_join};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::ListParams;
use kube::core::ObjectMeta;
use kube::{Client, Resource};
use kubesup_rollout::StateError;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use groups::GroupObjects;
pub use list::ListError;
pub use pods::StuckPod;

use self::groups::Groups;
use self::list::{Lister, Metadata};
use self::pods::Pods;
use crate::workload::{WorkloadObject, uses_kubesup};

/// The number of namespaces that are read at the same time. Each has about four open requests.
const CONCURRENT_NAMESPACES: usize = 8;

/// The objects of one namespace, or of all namespaces.
pub struct Inventory {
    /// The namespace, or `None` for all.
    pub namespace: Option<String>,
    /// The workloads that use kubesup.
    pub workloads: Vec<WorkloadObject>,
    /// The sorted resources that the caller may not list, such as `configmaps`.
    pub forbidden: Vec<String>,
    /// `None` if a list is forbidden.
    groups: Option<Groups>,
    pods: Pods,
}

/// The result of [`Inventory::group`].
#[derive(Debug)]
pub enum GroupLookup {
    /// The state is valid.
    Found(Box<GroupObjects>),
    /// The state object does not exist.
    Missing,
    /// The state cannot be used.
    Invalid(StateError),
    /// The caller may not list the objects of the group.
    Forbidden,
}

impl Inventory {
    /// Reads a namespace, or all namespaces. Fails after any error other than a missing permission.
    pub async fn read(client: &Client, namespace: Option<&str>) -> Result<Inventory, ListError> {
        let lister = Lister::new(client, namespace);
        let workloads_and_pods = async {
            let workloads = workloads(&lister).await?;
            let pods = Pods::read(&lister, &workloads).await?;
            Ok((workloads, pods))
        };
        let ((workloads, pods), groups) = try_join!(workloads_and_pods, Groups::read(&lister))?;
        let mut forbidden = lister.into_forbidden();
        if workloads.is_empty() {
            // The other objects matter only for a workload.
            let kinds = [Deployment::plural, StatefulSet::plural, DaemonSet::plural];
            forbidden.retain(|resource| kinds.iter().any(|plural| plural(&()) == *resource));
        }
        Ok(Inventory {
            namespace: namespace.map(str::to_owned),
            workloads,
            forbidden,
            groups,
            pods,
        })
    }

    /// Reads all namespaces. If that is forbidden and the caller may list the namespaces, reads each of them instead.
    pub async fn read_all(client: &Client) -> Result<Vec<Inventory>, ListError> {
        let all = Inventory::read(client, None).await?;
        if all.forbidden.is_empty() {
            return Ok(vec![all]);
        }
        let mut names = Vec::new();
        let add = |metadata: Metadata| names.push(metadata.name);
        let lister = Lister::new(client, None);
        if !lister.metadata::<Namespace>(add).await?.is_granted() {
            return Ok(vec![all]);
        }
        let each = stream::iter(&names).map(|name| Inventory::read(client, Some(name)));
        each.buffered(CONCURRENT_NAMESPACES).try_collect().await
    }

    /// Returns the objects of the group whose state has this name.
    pub fn group(&self, namespace: &str, state_name: &str) -> GroupLookup {
        match &self.groups {
            Some(groups) => groups.get(namespace, state_name, &self.pods),
            None => GroupLookup::Forbidden,
        }
    }

    /// Returns whether the caller could read the Pods. Otherwise, a row can describe a previous container.
    pub fn has_pods(&self) -> bool {
        !self.forbidden.iter().any(|it| *it == Pod::plural(&()))
    }
}

/// A workload without the metadata that is expensive to decode.
#[derive(Clone, Deserialize)]
struct Workload<Spec, Status> {
    metadata: Metadata,
    spec: Spec,
    status: Option<Status>,
}

async fn workloads(lister: &Lister<'_>) -> Result<Vec<WorkloadObject>, ListError> {
    let (deployments, stateful_sets, daemon_sets) = join3(
        of_kind(lister, |metadata, spec, status| Deployment {
            metadata,
            spec,
            status,
        }),
        of_kind(lister, |metadata, spec, status| StatefulSet {
            metadata,
            spec,
            status,
        }),
        of_kind(lister, |metadata, spec, status| DaemonSet {
            metadata,
            spec,
            status,
        }),
    )
    .await;
    let all = [deployments?, stateful_sets?, daemon_sets?];
    Ok(all.into_iter().flatten().collect())
}

async fn of_kind<K, Spec, Status>(
    lister: &Lister<'_>,
    build: fn(ObjectMeta, Spec, Option<Status>) -> K,
) -> Result<Vec<WorkloadObject>, ListError>
where
    K: Resource<DynamicType = ()> + Into<WorkloadObject>,
    Spec: Clone + DeserializeOwned,
    Status: Clone + DeserializeOwned,
{
    let mut workloads = Vec::new();
    let add = |it: Workload<Spec, Status>| {
        let object: WorkloadObject = build(it.metadata.into(), it.spec, it.status).into();
        if uses_kubesup(&object.pod) {
            workloads.push(object);
        }
    };
    lister.objects::<K, _>(ListParams::default(), add).await?;
    Ok(workloads)
}
