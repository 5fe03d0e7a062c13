//! Describes the Deployment, StatefulSet or DaemonSet that owns a group's Pods.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Group, Peer, RolloutError, Row, TemplateId};

/// The result of watching the workload that owns a Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// The last observed state of the workload.
    Known(Workload),
    /// No Deployment, StatefulSet or DaemonSet owns the Pod.
    None,
    /// The workload cannot be read.
    Unreadable(RolloutError),
}

/// The facts about a workload that a rollout depends on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Workload {
    /// The kind and the name.
    pub reference: WorkloadRef,
    /// The hash of `spec.template`.
    pub template: TemplateId,
    /// The desired number of Pods.
    pub replicas: usize,
    /// `spec.minReadySeconds`.
    pub min_ready: Duration,
    /// The number of Pods with the current template, if the status is current and also counts terminating Pods. That of
    /// a Deployment does not.
    #[serde(skip)]
    pub updated_replicas: Option<usize>,
    /// `Some` while the status may be older than the template, or counts Pods of another template. Decisions use
    /// [`Workload::unfinished_update`].
    pub update: Option<Update>,
}

impl Workload {
    /// Returns the update, unless only terminating Pods have an old template, and a Pod of the new one is available.
    ///
    /// A Pod on a dead node terminates forever, and the status of a DaemonSet or a StatefulSet still counts it. The rows
    /// already show the template of each running Pod, so no member has to list the Pods.
    pub fn unfinished_update(&self, group: Option<&Group>, peers: &[Peer]) -> Option<Update> {
        let update = self.update?;
        let (Some(updated), Some(group)) = (self.updated_replicas, group) else {
            return Some(update);
        };
        // A DaemonSet's Pod that was assigned to a dead node terminates without ever having had an endpoint.
        let may_have_terminating_pod = self.reference.kind == WorkloadKind::DaemonSet
            || peers.iter().any(|peer| peer.terminating);
        let has_ended = may_have_terminating_pod && self.is_template_of_all(group, peers, updated);
        (!has_ended).then_some(update)
    }

    /// Returns whether all peers that are not terminating have the current template, and one of them is available.
    fn is_template_of_all(&self, group: &Group, peers: &[Peer], updated: usize) -> bool {
        let running = || peers.iter().filter(|peer| !peer.terminating);
        let row = |peer: &Peer| group.rows.get(&peer.id);
        let Some(available) = running().filter(|peer| peer.serving).find_map(row) else {
            return false;
        };
        // A Pod that starts between two releases can report the later template, but its label then differs.
        let is_current = |row: &Row| {
            row.template == Some(self.template) && row.template_hash == available.template_hash
        };
        // A Pod that has never been healthy has no row, so only the status can account for it.
        let is_counted = updated >= running().count();
        running().all(|peer| row(peer).map_or(is_counted, is_current))
    }
}

/// The state of a workload's unfinished update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum Update {
    /// The controller is replacing the Pods.
    #[display("is in progress")]
    Progressing,
    /// The Deployment is paused.
    #[display("is paused")]
    Paused,
    /// The update strategy is `OnDelete`.
    #[display("has the strategy OnDelete")]
    OnDelete,
    /// The StatefulSet has a partition.
    #[display("has a partition")]
    Partition,
}

/// The identity of a workload in the Pod's namespace.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display,
)]
#[display("{kind:?} {name}")]
pub struct WorkloadRef {
    /// The kind.
    pub kind: WorkloadKind,
    /// The name.
    pub name: String,
}

/// The kind of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum WorkloadKind {
    /// A Deployment.
    Deployment,
    /// A StatefulSet.
    StatefulSet,
    /// A DaemonSet.
    DaemonSet,
}

impl WorkloadKind {
    /// Returns the label with which the controller identifies the template of a Pod.
    pub fn template_label(self) -> &'static str {
        match self {
            WorkloadKind::Deployment => "pod-template-hash",
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => "controller-revision-hash",
        }
    }
}
