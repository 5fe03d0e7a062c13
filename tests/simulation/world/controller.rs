//! Models the controller of the workload.

use std::time::Duration;

use super::World;
use super::program::Template;
use kubesup_rollout::{
    ErrorKind, Owner, RolloutError, Update, Workload, WorkloadKind, WorkloadRef,
};

/// How the controller replaces the Pods of an old template.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Strategy {
    /// It adds one Pod, and keeps the desired number available, as a small Deployment does.
    Surge,
    /// It deletes one Pod before it adds the next, as a DaemonSet or a StatefulSet does.
    Replace,
    Recreate,
    OnDelete,
}

/// The workload's object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Spec {
    pub template: Template,
    pub replicas: usize,
    /// Whether the controller has yet to observe a new template.
    pub is_outdated: bool,
    pub is_readable: bool,
}

/// One step of the controller.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    Observe,
    Create,
    Delete(usize),
}

impl World {
    /// Returns the Pods that the controller counts, with the unavailable Pods first.
    fn owned(&self, is_current: bool) -> Vec<usize> {
        let pods = self.active().rev();
        let mut owned: Vec<_> = pods
            .filter(|(_, pod)| (pod.template == self.spec.template) == is_current)
            .map(|(index, _)| index)
            .collect();
        owned.sort_by_key(|index| self.pods[*index].is_available());
        owned
    }

    pub fn is_updating(&self) -> bool {
        let mut pods = self.active();
        self.spec.is_outdated || pods.any(|(_, pod)| pod.template != self.spec.template)
    }

    pub(super) fn controller_step(&self) -> Option<Step> {
        if self.spec.is_outdated {
            return Some(Step::Observe);
        }
        let replicas = self.spec.replicas;
        if !self.is_updating() && self.active().count() == replicas {
            return None;
        }
        let (new, old) = (self.owned(true), self.owned(false));
        let count = |pods: &[usize]| {
            let pods = pods.iter();
            pods.filter(|it| self.pods[**it].is_available()).count()
        };
        let (total, available) = (new.len() + old.len(), count(&new) + count(&old));
        let is_stopping = self.pods.iter().any(|pod| pod.stops_at.is_some());
        let has_unavailable_old = count(&old) < old.len();
        let delete_old = old.first().copied().map(Step::Delete);
        match self.setup.strategy {
            _ if new.len() > replicas => Some(Step::Delete(new[0])),
            Strategy::Surge if new.len() < replicas && total <= replicas => Some(Step::Create),
            Strategy::Surge if has_unavailable_old && old.len() + count(&new) > replicas => {
                delete_old
            }
            Strategy::Surge if available > replicas || replicas == 0 => delete_old,
            Strategy::Surge => None,
            Strategy::Recreate if !old.is_empty() => delete_old,
            _ if total > replicas => delete_old,
            _ if is_stopping => None,
            _ if total < replicas => Some(Step::Create),
            Strategy::Replace if has_unavailable_old || available == replicas => delete_old,
            _ => None,
        }
    }

    pub fn workload(&self) -> Workload {
        let update = match self.setup.strategy {
            Strategy::OnDelete => Update::OnDelete,
            _ => Update::Progressing,
        };
        Workload {
            reference: WorkloadRef {
                kind: match self.setup.strategy {
                    Strategy::Replace | Strategy::OnDelete => WorkloadKind::StatefulSet,
                    Strategy::Surge | Strategy::Recreate => WorkloadKind::Deployment,
                },
                name: "web".into(),
            },
            template: self.spec.template.id(),
            replicas: self.spec.replicas + self.pending_replicas,
            min_ready: Duration::from_secs(self.setup.min_ready_seconds),
            updated_replicas: None,
            update: self.is_updating().then_some(update),
        }
    }

    pub(super) fn owner(&self) -> Owner {
        if self.spec.is_readable {
            Owner::Known(self.workload())
        } else {
            Owner::Unreadable(RolloutError::new(ErrorKind::Rejected, "403 Forbidden"))
        }
    }
}
