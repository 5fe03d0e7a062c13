//! Converts a Deployment, StatefulSet or DaemonSet to the facts that kubesup uses.
//!
//! The comments describe the controllers of Kubernetes 1.37.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet, StatefulSetStatus};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kube::core::Selector;
use kubesup_rollout::{Owner, TemplateId, Update, Workload, WorkloadKind, WorkloadRef};

/// The label of a StatefulSet's Pod that contains the name of its `ControllerRevision`.
const REVISION_LABEL: &str = "controller-revision-hash";

/// A Deployment, StatefulSet or DaemonSet.
#[derive(Debug, Clone, PartialEq)]
pub struct WorkloadObject {
    /// The facts for the rollout protocol.
    pub workload: Workload,
    /// The label selector of the Pods, in API syntax.
    pub selector: String,
    /// An unnamed Pod with the current template.
    pub pod: Pod,
    /// The number of ready Pods, according to the status.
    pub ready: usize,
    /// The progress deadline of a Deployment whose rolling update has exceeded it.
    pub exceeded_deadline: Option<Duration>,
    /// The progress of a rolling update, or `None` while the status describes an earlier spec.
    pub pod_counts: Option<PodCounts>,
    /// The label selector of the Pods with another template, if the status does not prove that such a Pod exists.
    pub(super) outdated_pods: Option<String>,
    /// Whether the status describes the current spec.
    is_observed: bool,
    /// A DaemonSet's Pods on nodes where it wants none, as after a `NoSchedule` taint. They keep running.
    misscheduled: usize,
    /// The nodes on which a DaemonSet wants a Pod, and has no available one.
    unavailable: usize,
}

/// The numbers of Pods in a workload's status, whether or not the Pods are ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodCounts {
    /// The Pods with the current template.
    pub new: usize,
    /// The Pods with another template.
    pub old: usize,
}

impl WorkloadObject {
    /// Returns how many Pods a rollout must reach, if this many are available.
    ///
    /// A Pod on a tainted node must not stand in for a desired Pod that is down. It can be on a dead node, so it counts
    /// only while it is available, unless every node has the taint.
    pub fn required_pods(&self, available: usize) -> usize {
        let desired = self.workload.replicas;
        let all = desired.saturating_add(self.misscheduled);
        if desired == 0 {
            return all;
        }
        available
            .saturating_add(self.unavailable)
            .clamp(desired, all)
    }

    /// Returns the facts, given those of the previous version of the object.
    ///
    /// Any change of the spec, such as scaling, outdates the status, but only a new template begins an update.
    pub(super) fn after(mut self, previous: Option<&Owner>) -> Workload {
        if let Some(Owner::Known(previous)) = previous
            && previous.template == self.workload.template
            && !self.is_observed
        {
            self.workload.update = previous.update;
        }
        self.workload
    }
}

/// The fields that all three kinds have.
struct Fields {
    kind: WorkloadKind,
    metadata: ObjectMeta,
    selector: LabelSelector,
    template: PodTemplateSpec,
    replicas: i32,
    min_ready_seconds: Option<i32>,
    observed_generation: Option<i64>,
    /// The number of Pods that the status counts.
    pods: i32,
    /// The number of those Pods that have the current template.
    updated_pods: Option<i32>,
    /// The number of those Pods that are ready.
    ready_pods: Option<i32>,
    /// The way in which the controller treats Pods with another template.
    strategy: Update,
}

impl From<Fields> for WorkloadObject {
    fn from(fields: Fields) -> WorkloadObject {
        let is_observed = fields.observed_generation >= fields.metadata.generation;
        let update = if !is_observed {
            Some(Update::Progressing)
        } else if fields.updated_pods.unwrap_or_default() < fields.pods
            // Users pause a Deployment to collect the changes of a release.
            || fields.strategy == Update::Paused
        {
            Some(fields.strategy)
        } else {
            None
        };
        let min_ready = u64::try_from(fields.min_ready_seconds.unwrap_or_default());
        let new = usize::try_from(fields.updated_pods.unwrap_or_default()).unwrap_or_default();
        let workload = Workload {
            reference: WorkloadRef {
                kind: fields.kind,
                name: fields.metadata.name.unwrap_or_default(),
            },
            template: TemplateId::of(serde_json::to_vec(&fields.template).unwrap_or_default()),
            replicas: usize::try_from(fields.replicas).unwrap_or_default(),
            min_ready: Duration::from_secs(min_ready.unwrap_or_default()),
            updated_replicas: (is_observed && fields.kind != WorkloadKind::Deployment)
                .then_some(new),
            update,
        };
        // The API server rejects an invalid selector.
        let selector = Selector::try_from(fields.selector).unwrap_or_default();
        let pod = Pod {
            metadata: ObjectMeta {
                namespace: fields.metadata.namespace,
                ..fields.template.metadata.unwrap_or_default()
            },
            spec: fields.template.spec,
            status: None,
        };
        let all = usize::try_from(fields.pods).unwrap_or_default();
        let old = all.saturating_sub(new);
        WorkloadObject {
            workload,
            selector: selector.to_string(),
            pod,
            ready: usize::try_from(fields.ready_pods.unwrap_or_default()).unwrap_or_default(),
            exceeded_deadline: None,
            pod_counts: is_observed.then_some(PodCounts { new, old }),
            outdated_pods: None,
            is_observed,
            misscheduled: 0,
            unavailable: 0,
        }
    }
}

impl From<Deployment> for WorkloadObject {
    fn from(deployment: Deployment) -> WorkloadObject {
        let spec = deployment.spec;
        let status = deployment.status.unwrap_or_default();
        let mut conditions = status.conditions.iter().flatten();
        let is_exceeded = status.observed_generation >= deployment.metadata.generation
            && conditions.any(|it| it.reason.as_deref() == Some("ProgressDeadlineExceeded"));
        let deadline = u64::try_from(spec.progress_deadline_seconds.unwrap_or_default());
        let object = WorkloadObject::from(Fields {
            kind: WorkloadKind::Deployment,
            metadata: deployment.metadata,
            selector: spec.selector,
            template: spec.template,
            replicas: spec.replicas.unwrap_or(1),
            min_ready_seconds: spec.min_ready_seconds,
            observed_generation: status.observed_generation,
            // Neither number includes terminating Pods.
            pods: status.replicas.unwrap_or_default(),
            updated_pods: status.updated_replicas,
            ready_pods: status.ready_replicas,
            strategy: if spec.paused == Some(true) {
                Update::Paused
            } else {
                Update::Progressing
            },
        });
        WorkloadObject {
            exceeded_deadline: is_exceeded
                .then(|| Duration::from_secs(deadline.unwrap_or_default())),
            ..object
        }
    }
}

impl From<DaemonSet> for WorkloadObject {
    fn from(set: DaemonSet) -> WorkloadObject {
        let spec = set.spec;
        let status = set.status.unwrap_or_default();
        let strategy = spec.update_strategy.unwrap_or_default();
        let object = WorkloadObject::from(Fields {
            kind: WorkloadKind::DaemonSet,
            metadata: set.metadata,
            selector: spec.selector,
            template: spec.template,
            replicas: status.desired_number_scheduled,
            min_ready_seconds: spec.min_ready_seconds,
            observed_generation: status.observed_generation,
            // Both numbers count the oldest Pod of each node, even if it is terminating. A new node without a Pod is
            // therefore no update.
            pods: status.current_number_scheduled,
            updated_pods: status.updated_number_scheduled,
            ready_pods: Some(status.number_ready),
            strategy: if strategy.type_.as_deref() == Some("OnDelete") {
                Update::OnDelete
            } else {
                Update::Progressing
            },
        });
        let count = |number: i32| usize::try_from(number).unwrap_or_default();
        WorkloadObject {
            misscheduled: count(status.number_misscheduled),
            unavailable: count(status.number_unavailable.unwrap_or_default()),
            ..object
        }
    }
}

impl From<StatefulSet> for WorkloadObject {
    fn from(set: StatefulSet) -> WorkloadObject {
        let spec = set.spec;
        let status = set.status.unwrap_or_default();
        let strategy = spec.update_strategy.unwrap_or_default();
        let partition = strategy.rolling_update.and_then(|update| update.partition);
        let mut template = spec.template;
        // The controller sets the subdomain, which is the default of the setting `service`.
        template.spec.get_or_insert_default().subdomain = spec.service_name;
        let mut object = WorkloadObject::from(Fields {
            kind: WorkloadKind::StatefulSet,
            metadata: set.metadata,
            selector: spec.selector,
            template,
            replicas: spec.replicas.unwrap_or(1),
            min_ready_seconds: spec.min_ready_seconds,
            observed_generation: status.observed_generation,
            // `currentRevision` cannot replace these numbers. With `OnDelete`, older controllers never advance it.
            pods: status.replicas,
            updated_pods: status.updated_replicas,
            ready_pods: status.ready_replicas,
            strategy: if strategy.type_.as_deref() == Some("OnDelete") {
                Update::OnDelete
            } else if partition > Some(0) {
                Update::Partition
            } else {
                Update::Progressing
            },
        });
        // `replicas` includes terminating Pods, but `updatedReplicas` does not. A scale-down or a Pod on a lost node
        // therefore looks like an update.
        if object.is_observed
            && object.workload.update.is_some()
            && !counts_previous_template(&status)
            && let Some(revision) = &status.update_revision
        {
            let selector = &object.selector;
            object.outdated_pods = Some(format!("{selector},{REVISION_LABEL}!={revision}"));
        }
        object
    }
}

fn counts_previous_template(status: &StatefulSetStatus) -> bool {
    status.current_revision != status.update_revision && status.current_replicas > Some(0)
}
