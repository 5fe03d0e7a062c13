//! Reads the revisions of a workload, for `kubesup rollout history`, `kubesup rollout undo` and `kubesup diff`.

use kubesup_cluster::rollout::{ErrorKind, GroupRollout, LiveConfigMaps};
use kubesup_cluster::workload::{self, WorkloadObject, Workloads};
use kubesup_rollout::{Group, MemberSummary, Wait, WorkloadRef};
use kubesup_settings::Settings;

use super::selected::SelectedGroup;
use super::timeline::Timeline;
use crate::ProcessEnv;
use crate::commands::failure::Failure;
use crate::commands::group_target::{self, GroupName, GroupTarget, WorkloadFlags};
use crate::commands::pod_settings::PodSettings;

/// The revisions of a workload's group, and the objects that they were read from.
pub(in crate::commands) struct Revisions {
    pub(in crate::commands) workload: WorkloadObject,
    /// The settings of the Pod template. Unlike the rollout state, no Pod can write them.
    pub(in crate::commands) settings: Settings,
    pub(in crate::commands) rollout: GroupRollout,
    pub(in crate::commands) group: Group,
    pub(in crate::commands) members: Vec<MemberSummary>,
    /// Whether a Pod may still have a previous Pod template.
    pub(in crate::commands) is_updating: bool,
    pub(in crate::commands) live: LiveConfigMaps,
    pub(in crate::commands) timeline: Timeline,
}

impl Revisions {
    /// Connects to the cluster, and reads the revisions of the workload in the arguments.
    pub(super) async fn of_arguments(
        flags: &WorkloadFlags,
        process_env: &ProcessEnv,
    ) -> Result<(GroupTarget, Revisions), Failure> {
        let target = group_target::connect(&flags.cluster_options(), process_env).await?;
        let reading = async {
            let workloads = Workloads::new(target.client.clone(), &target.namespace);
            let workload = workloads.find(&flags.workload).await?;
            let has_group = |it: &Settings| Some(&it.group) == flags.group.as_ref();
            Revisions::read(&target, workload, has_group, flags, process_env).await
        };
        let revisions = Box::pin(reading)
            .await
            .map_err(|it| target.name_server(it))?;
        Ok((target, revisions))
    }

    /// Reads the revisions of the container whose settings match, or otherwise of the first that runs kubesup. Fails with
    /// [`Failure::Unsuccessful`] if it has no history.
    pub(in crate::commands) async fn read(
        target: &GroupTarget,
        workload: WorkloadObject,
        matches: impl Fn(&Settings) -> bool,
        flags: &WorkloadFlags,
        process_env: &ProcessEnv,
    ) -> Result<Revisions, Failure> {
        let reference = &workload.workload.reference;
        let all: Vec<_> = PodSettings::of_each_supervisor(&workload.pod)
            .map(PodSettings::parsed)
            .collect();
        let matching = all.iter().flatten().find(|it| matches(it));
        let Some(settings) = matching.or(all.first().and_then(Option::as_ref)).cloned() else {
            return Err(Failure::Unsuccessful(format!(
                "cannot read the history of {}: its Pod template has invalid settings; run kubesup check on its \
                 manifest, or restore the previous template with kubectl rollout undo",
                workload::argument(reference)
            )));
        };
        let state = (settings.rollout_state_name()).or(settings.default_rollout_state_name());
        let (Some(_), Some(service)) = (state, settings.service.clone()) else {
            return Err(without_canary(
                reference,
                "its Pod template sets rollout to parallel, or names no Service",
            ));
        };
        let group = flags.group.as_ref().unwrap_or(&settings.group).clone();
        let name = GroupName { service, group };
        let selected = SelectedGroup::of(target.clone(), &name, flags.clone().into(), process_env);
        // The state is read after the history, so its stable revision is never the older one.
        let data = match selected.rollout.read_data().await {
            Err(error) if error.kind == ErrorKind::Missing => {
                let cause = format!("{} does not exist", selected.rollout.object());
                return Err(without_canary(reference, &cause));
            }
            result => result?.1,
        };
        let report = Box::pin(selected.report()).await?;
        let Some(group) = report.summary.group.clone() else {
            return Err(Failure::Unsuccessful(format!(
                "{} has no history yet, because none of its Pods has become healthy with the canary",
                workload::argument(reference)
            )));
        };
        let live = selected.rollout.read_live(&group.config_maps).await?;
        let verdict = report.summary.verdict(live.revision.id());
        let timeline = Timeline::new(
            group.stable,
            &data,
            (&live.revision, live.origin(&data)),
            &verdict,
        );
        // A paused Deployment counts as an update, even without old Pods.
        let is_updating = matches!(report.summary.waiting, Some(Wait::Update(..)))
            && workload.pod_counts.is_none_or(|counts| counts.old > 0);
        Ok(Revisions {
            is_updating,
            workload,
            settings,
            rollout: selected.rollout,
            group,
            members: report.summary.members,
            live,
            timeline,
        })
    }
}

fn without_canary(reference: &WorkloadRef, cause: &str) -> Failure {
    Failure::Unsuccessful(format!(
        "{} has no history, because it does not use the canary: {cause}; kubesup history shows the edits that each \
         running Pod has received",
        workload::argument(reference)
    ))
}
