//! Finds the groups of each workload in an inventory, and decides the workload's row.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kubesup_cluster::inventory::{GroupLookup, Inventory};
use kubesup_cluster::workload::WorkloadObject;
use kubesup_rollout::{Update, WorkloadRef};
use kubesup_settings::Settings;

use super::condition::{Condition, Reason, State};
use crate::commands::group_target::GroupName;
use crate::commands::pod_settings::PodSettings;
use crate::commands::rollout::condition::of_group;

/// The row of a workload.
pub(super) struct Row<'a> {
    pub(super) object: &'a WorkloadObject,
    /// The condition of the workload's worst group.
    pub(super) condition: Condition,
    /// That group, unless the workload's name selects it. Each container that runs kubesup has its own group.
    pub(super) other_group: Option<GroupName>,
}

impl Row<'_> {
    pub(super) fn namespace(&self) -> &str {
        namespace(self.object)
    }
}

fn namespace(object: &WorkloadObject) -> &str {
    object.pod.metadata.namespace.as_deref().unwrap_or_default()
}

/// Returns the rows, sorted by namespace, kind and name.
pub(super) fn rows(inventories: &[Inventory]) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    for inventory in inventories {
        let entry = |it| ((namespace(it), &it.workload.reference), it);
        let workloads = inventory.workloads.iter().map(entry).collect();
        let index = Index {
            inventory,
            workloads,
        };
        rows.extend(index.workloads.values().filter_map(|it| index.row(it)));
    }
    rows
}

/// An inventory, with its workloads by namespace and name.
struct Index<'a> {
    inventory: &'a Inventory,
    workloads: BTreeMap<(&'a str, &'a WorkloadRef), &'a WorkloadObject>,
}

impl<'a> Index<'a> {
    fn row(&self, object: &'a WorkloadObject) -> Option<Row<'a>> {
        let containers = PodSettings::of_each_supervisor(&object.pod).enumerate();
        let rows = containers.map(|(position, settings)| {
            let (invalid_keys, settings) = (settings.invalid_keys(), settings.parsed());
            let condition = self.condition(object, settings.as_ref(), &invalid_keys);
            let other_group = match settings {
                Some(Settings {
                    service: Some(service),
                    group,
                    ..
                }) if position > 0 => Some(GroupName { service, group }),
                _ => None,
            };
            Row {
                object,
                condition,
                other_group,
            }
        });
        rows.min_by_key(|row| Reverse(row.condition.state()))
    }

    /// Combines the condition of a group with the workload's settings and readiness, which its rollout does not show.
    fn condition(
        &self,
        object: &WorkloadObject,
        settings: Option<&Settings>,
        invalid_keys: &[String],
    ) -> Condition {
        let invalid = invalid_settings(invalid_keys);
        let Some(settings) = settings else {
            return Condition::new(Reason::InvalidSettings, invalid);
        };
        let mut condition = self.of_rollout(object, settings);
        if !invalid_keys.is_empty() {
            return condition.unless(State::Failed, Reason::InvalidSettings, invalid);
        }
        let explains_outage = matches!(
            condition.reason,
            Reason::StateMissing | Reason::StateInvalid
        );
        let (ready, desired) = (object.ready, object.workload.replicas);
        if ready == 0 && desired > 0 && !explains_outage {
            let message = format!("no Pod is ready; {}", condition.message);
            condition = condition.unless(State::Failed, Reason::NoReadyPods, message);
        } else if ready < desired && object.workload.update != Some(Update::Progressing) {
            let message = format!("{ready} of {desired} Pods are ready");
            condition = condition.unless(State::Progressing, Reason::PodsUnavailable, message);
        }
        if !self.inventory.has_pods() {
            let message = "cannot list the Pods, so a report can describe a previous container";
            condition = condition.unless(State::Untracked, Reason::Forbidden, message);
        }
        condition
    }

    fn of_rollout(&self, object: &WorkloadObject, settings: &Settings) -> Condition {
        let required = settings.rollout_state_name();
        let Some(name) = required.clone().or(settings.default_rollout_state_name()) else {
            return without_canary(object);
        };
        let namespace = namespace(object);
        match self.inventory.group(namespace, &name) {
            GroupLookup::Found(objects) => {
                // `kubesup rollout status` also prefers the workload that the members have recorded.
                let group = objects.state.group.as_ref();
                let recorded = group.and_then(|it| it.workload.clone());
                let owner = (recorded.as_ref())
                    .and_then(|it| self.workloads.get(&(namespace, it)).copied());
                of_group(*objects, owner.unwrap_or(object))
            }
            GroupLookup::Missing if required.is_none() => without_canary(object),
            GroupLookup::Missing => Condition::new(
                Reason::StateMissing,
                format!(
                    "cannot find the rollout state: ConfigMap {name} does not exist; apply the output of kubesup rbac"
                ),
            ),
            GroupLookup::Invalid(error) => {
                Condition::new(Reason::StateInvalid, format!("ConfigMap {name}: {error}"))
            }
            GroupLookup::Forbidden => Condition::new(
                Reason::Forbidden,
                "cannot list the ConfigMaps or the EndpointSlices",
            ),
        }
    }
}

fn invalid_settings(keys: &[String]) -> String {
    let keys = match keys {
        [] => String::new(),
        keys => format!(" ({})", keys.join(", ")),
    };
    format!("the Pod template has invalid settings{keys}; run kubesup check on its manifests")
}

/// Describes a group without a rollout state, about which only the workload's status is known.
fn without_canary(object: &WorkloadObject) -> Condition {
    const UNKNOWN: &str = "the group has no canary, so only its Pods know their revision";
    if object.exceeded_deadline.is_some() {
        let message = format!("the workload has exceeded its progress deadline; {UNKNOWN}");
        Condition::new(Reason::ProgressDeadlineExceeded, message)
    } else {
        Condition::new(Reason::NoCanary, UNKNOWN)
    }
}
