//! Reads the Pods of an inventory's workloads, and keeps their restarts and the reason why one is stuck.

use std::cell::RefCell;
use std::collections::BTreeMap;

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use kube::ResourceExt as _;
use kube::api::ListParams;
use serde::Deserialize;

use super::list::{ListError, Lister, Metadata, ObjectKey};
use super::selectors;
use crate::workload::WorkloadObject;

/// The reasons for which a container waits during a normal start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// A Pod with a container that the kubelet cannot start, or that keeps exiting. The text is not escaped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("container {container} of Pod {pod} is waiting: {reason}")]
pub struct StuckPod {
    pod: String,
    container: String,
    /// The kubelet's reason, such as `CrashLoopBackOff`.
    reason: String,
}

pub(super) struct PodSummary {
    /// See [`kubesup_state::pod::restarts`].
    pub(super) restarts: u32,
    pub(super) stuck: Option<StuckPod>,
}

#[derive(Clone, Deserialize)]
struct ListedPod {
    metadata: Metadata,
    #[serde(default)]
    status: Containers,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Containers {
    container_statuses: Vec<ContainerStatus>,
    init_container_statuses: Vec<ContainerStatus>,
}

impl From<ListedPod> for PodSummary {
    fn from(ListedPod { metadata, status }: ListedPod) -> PodSummary {
        let mut all = (status.init_container_statuses.iter()).chain(&status.container_statuses);
        let stuck = all.find_map(|container| {
            let reason = container
                .state
                .as_ref()?
                .waiting
                .as_ref()?
                .reason
                .as_ref()?;
            (!STARTING.contains(&reason.as_str())).then(|| StuckPod {
                pod: metadata.name.clone(),
                container: container.name.clone(),
                reason: reason.clone(),
            })
        });
        let status = PodStatus {
            container_statuses: Some(status.container_statuses),
            init_container_statuses: Some(status.init_container_statuses),
            ..PodStatus::default()
        };
        let restarts = kubesup_state::pod::restarts(&Pod {
            status: Some(status),
            ..Pod::default()
        });
        PodSummary { restarts, stuck }
    }
}

/// The Pods that have the labels of a workload's current template, and possibly others.
pub(super) struct Pods(BTreeMap<ObjectKey, PodSummary>);

impl Pods {
    pub(super) async fn read(
        lister: &Lister<'_>,
        workloads: &[WorkloadObject],
    ) -> Result<Pods, ListError> {
        let pods = RefCell::new(BTreeMap::new());
        let add = |pod: ListedPod| {
            let key = pod.metadata.key();
            pods.borrow_mut().insert(key, PodSummary::from(pod));
        };
        let labels: Vec<_> = workloads.iter().map(|it| it.pod.labels()).collect();
        let lists = selectors::covering(&labels)
            .into_iter()
            .map(|selector| lister.objects::<Pod, _>(ListParams::default().labels(&selector), add));
        try_join_all(lists).await?;
        Ok(Pods(pods.into_inner()))
    }

    pub(super) fn get(&self, namespace: &str, name: &str) -> Option<&PodSummary> {
        self.0.get(&(namespace.to_owned(), name.to_owned()))
    }
}
