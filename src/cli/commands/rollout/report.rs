//! Formats the progress of a rollout. Other Pods write the state, so all text from it is escaped.

use std::time::Duration;

use kubesup_cluster::workload::WorkloadObject;
use kubesup_rollout::{
    ConfigMapRevision, Group, MemberSummary, Problem, RolloutError, RolloutPhase, Slot, Stage,
    Summary, Update, Verdict, Wait,
};
use kubesup_settings::{ObjectKind, Settings, printable};
use kubesup_state::rbac;
use serde_json::{Value, json};

use super::attention::{self, Counts, MAX_LISTED};
use super::changed_keys::{self, ChangedKeys};
use super::progress::{LONG_WAIT, POLL_INTERVAL};
use super::reason::Reason;
use super::step::{Obstacle, Step};
use super::unready::UnreadyPod;
use super::window;
use crate::commands::group_target::GroupFlags;
use crate::commands::live::arguments::Output;
use crate::commands::pod_settings::PodSettings;
use crate::display::table::{ColorMode, plain, table};

/// A group's rollout, compared with the live ConfigMaps and the workload.
pub(super) struct Report {
    pub(super) summary: Summary,
    /// The current content of the group's ConfigMaps.
    pub(super) latest: ConfigMapRevision,
    /// The current content of the ConfigMaps that the Pod template names, if it names any.
    pub(super) of_template: Option<ConfigMapRevision>,
    pub(super) owner: Owner,
    /// The names of the group's Secrets that do not exist.
    pub(super) absent_secrets: Vec<String>,
    /// The name of the canary's Pod.
    pub(super) canary: Option<String>,
    /// Whether the group is large, or has so many desired Pods that it must become large.
    pub(super) is_large: bool,
    /// The flags with which the caller has selected the group.
    pub(super) flags: GroupFlags,
    pub(super) details: Details,
}

/// The result of the command's own read of the workload.
pub(super) enum Owner {
    Known(Box<WorkloadObject>),
    /// Neither the state nor the arguments name a workload.
    Unknown,
    Missing(RolloutError),
    Forbidden(RolloutError),
}

impl Owner {
    pub(super) fn object(&self) -> Option<&WorkloadObject> {
        match self {
            Owner::Known(object) => Some(object),
            Owner::Unknown | Owner::Missing(_) | Owner::Forbidden(_) => None,
        }
    }

    /// Returns the settings of the workload's Pod template, unless they are unknown or invalid.
    pub(super) fn settings(&self) -> Option<Settings> {
        PodSettings::of(self.object()?.pod.clone()).parsed()
    }
}

/// The facts that are too expensive for each poll.
#[derive(Default)]
pub(super) struct Details {
    /// The stored copy of the stable revision, if it is usable.
    pub(super) stable: Option<ConfigMapRevision>,
    /// The error that the program or its hook printed on the failed Pod.
    pub(super) program_error: Vec<String>,
    /// Whether the failed Pod has responded with a history that lacks the failed revision.
    pub(super) denies_attempt: bool,
    pub(super) unready: Option<UnreadyPod>,
    /// The names of the binds whose Service has no serving endpoint.
    pub(super) empty_binds: Vec<String>,
}

/// A rejection that can end by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TemporaryRejection {
    pub(super) pod: String,
    pub(super) reason: String,
}

impl TemporaryRejection {
    /// Returns the escaped progress line.
    pub(super) fn line(&self) -> String {
        let line = format!("waiting for {} to recover: {}", self.pod, self.reason);
        printable::line(&line).into_owned()
    }
}

const NO_WORKLOAD: &str = "the members cannot read a Deployment, StatefulSet or DaemonSet that owns them, so edits do \
                           not wait for a rolling update; if there is one, apply the output of kubesup rbac";

/// The number of Pods of a large group for which `--wait` polls one [`POLL_INTERVAL`] less often.
///
/// A poll reads about 350 bytes for each Pod, so the command receives less than 200 kB per second.
const PODS_PER_INTERVAL: usize = 500;

impl Report {
    /// Returns the time until the next poll.
    pub(super) fn poll_interval(&self) -> Duration {
        if !self.is_large {
            return POLL_INTERVAL;
        }
        let extra = self.summary.members.len().div_ceil(PODS_PER_INTERVAL);
        POLL_INTERVAL.saturating_mul(u32::try_from(extra + 1).unwrap_or(u32::MAX))
    }

    /// Returns the result for the current ConfigMaps and Secrets.
    pub(super) fn verdict(&self) -> Verdict {
        self.summary.verdict(self.latest.id())
    }

    pub(super) fn phase(&self) -> RolloutPhase {
        self.verdict().phase()
    }

    /// Returns whether the settings of the members or of the Pod template name a Secret.
    pub(super) fn uses_secrets(&self) -> bool {
        let names_secret = |it: Settings| !rbac::names(&it, ObjectKind::Secret).is_empty();
        self.summary.group.iter().any(|it| !it.secrets.is_empty())
            || self.owner.settings().is_some_and(names_secret)
    }

    /// Returns whether the Pod template has the `watch` setting.
    fn watches_files(&self) -> bool {
        self.owner.settings().is_some_and(|it| !it.watch.is_empty())
    }

    /// Returns the differences between the stable revision and the latest, or `None` without the stored copy.
    pub(super) fn changed_keys(&self) -> Option<Vec<ChangedKeys>> {
        let stable = self.details.stable.as_ref()?;
        Some(changed_keys::between(stable, &self.latest))
    }

    /// Returns the progress deadline that the Deployment has exceeded, and the message about it.
    pub(super) fn exceeded_deadline(&self) -> Option<(Duration, String)> {
        let object = self.owner.object()?;
        let deadline = object.exceeded_deadline?;
        let message = format!(
            "{} exceeded its progress deadline of {deadline:?}; check the log of its new Pods",
            object.workload.reference
        );
        Some((deadline, message))
    }

    /// Returns the lines of `--wait`: the warnings, the progress, and the details of a step that has taken `elapsed`.
    pub(super) fn lines(&self, elapsed: Duration) -> Vec<String> {
        let mut lines = self.warning_lines();
        lines.extend(self.unusual_canary());
        lines.extend(self.restart_cause());
        if self.phase() == RolloutPhase::Progressing {
            let window = self.longer_window();
            lines.extend(window.map(|it| format!("the stability window is {it}")));
        }
        if let Some(pod) = &self.details.unready
            && elapsed >= pod.diagnosis.condition.normal_duration()
        {
            lines.extend(pod.output());
            lines.push(pod.line());
        }
        if elapsed >= LONG_WAIT
            && let Some(advice) = self.summary.waiting.as_ref().and_then(Wait::advice)
        {
            lines.push(format!("if this takes longer than you expect, {advice}"));
        }
        lines.push(self.progress());
        lines
    }

    /// Returns the length of the members' stability window and its cause, if it is longer than the setting.
    fn longer_window(&self) -> Option<String> {
        // The Pods of the previous template can have another setting.
        if matches!(self.summary.waiting, Some(Wait::Update(..))) {
            return None;
        }
        let rows = self.summary.members.iter().filter_map(|it| it.row);
        let length = rows.map(|row| row.settings.stability_window).max()?;
        window::explain(length, &self.owner.object()?.pod)
    }

    /// Returns the setting because of which the latest revision restarts the programs.
    fn startup_change(&self) -> Option<&str> {
        let (group, latest) = (self.summary.group.as_ref()?, self.latest.id());
        let mut rows = self.summary.members.iter().filter_map(|it| it.row);
        // After the revert of a failed edit, the members still report why the stable revision once restarted them.
        let is_changing = group.stable != latest || rows.any(|row| row.revision != latest);
        let setting = group.startup_change.as_deref();
        setting.filter(|_| group.target == latest && is_changing)
    }

    /// Returns why the latest revision restarts the programs instead of reloading them.
    pub(super) fn restart_cause(&self) -> Option<String> {
        let (latest, setting) = (self.latest.id(), printable::line(self.startup_change()?));
        Some(format!(
            "revision {latest} needs a restart, because a reload cannot apply {setting}"
        ))
    }

    /// Returns why the latest revision has no canary, or why its canary restarts.
    fn unusual_canary(&self) -> Option<String> {
        let (group, latest) = (self.summary.group.as_ref()?, self.latest.id());
        let reason = if group.target != latest || group.stable == latest {
            return None;
        } else if self.summary.is_testing_start() {
            return Some(format!(
                "the canary restarts its program, to test whether new Pods can start with revision {latest}"
            ));
        } else if group.stage == Stage::Promoted {
            "it was promoted"
        } else if self.summary.is_reverting() {
            "it is the previous stable revision"
        } else {
            return None;
        };
        Some(format!(
            "revision {latest} skips the canary, because {reason}"
        ))
    }

    /// Returns a rejection that can end by itself, and the members' `rollout-timeout`.
    pub(super) fn temporary_rejection(&self) -> Option<(TemporaryRejection, Duration)> {
        let Verdict::Rejected { pod, rejection } = self.verdict() else {
            return None;
        };
        if rejection.is_final {
            return None;
        }
        let row = self.summary.group.as_ref()?.rows.values().next()?;
        let reason = rejection.reason;
        Some((TemporaryRejection { pod, reason }, row.settings.timeout))
    }

    /// Returns the problem of a group that is too large for an edit, unless new Pods may be about to fix it.
    pub(super) fn size_problem(&self) -> Option<&Problem> {
        let is_updating = matches!(
            self.summary.waiting,
            Some(Wait::Update(Update::Progressing, _))
        );
        if is_updating || !self.summary.members.iter().any(|it| it.available) {
            return None;
        }
        let mut problems = self.summary.problems.iter();
        problems.find(|problem| matches!(problem, Problem::TooManyMembers(_)))
    }

    /// Returns a ready Pod that has not joined, or that has not noticed the latest revision.
    pub(super) fn silent_pod(&self) -> Option<&str> {
        let target = self.summary.group.as_ref().map(|group| group.target);
        let is_noticed = target == Some(self.latest.id());
        let mut members = self.summary.members.iter();
        let member = members.find(|it| it.available && (it.row.is_none() || !is_noticed))?;
        Some(&member.name)
    }

    /// Returns one line with the result of the latest revision, or with the next step.
    pub(super) fn progress(&self) -> String {
        let latest = self.latest.id();
        let mut members = self.summary.members.iter();
        let line = match self.verdict() {
            Verdict::Complete if members.all(|it| it.row.is_some_and(|row| row.is_unchanged)) => {
                format!(
                    "revision {latest} successfully rolled out, but the last live edit changed no file"
                )
            }
            Verdict::Complete => format!("revision {latest} successfully rolled out"),
            Verdict::NoReplicas => {
                "the workload has no replicas, so no Pod can test an edit".to_owned()
            }
            // The `check` hook does not run for a watched file.
            Verdict::Unconfirmed(pods) if self.watches_files() => format!(
                "revision {latest} is unconfirmed, because {pods} of {} Pods have not confirmed a reload, or have not \
                 checked a changed Secret or watched file; use a reload that confirms and the check setting, or run \
                 kubectl rollout restart",
                self.summary.members.len()
            ),
            Verdict::Unconfirmed(pods) if !self.uses_secrets() => format!(
                "revision {latest} is unconfirmed, because {pods} of {} Pods have not confirmed a reload; use a reload \
                 that confirms, or run kubectl rollout restart",
                self.summary.members.len()
            ),
            Verdict::Unconfirmed(pods) => format!(
                "revision {latest} is unconfirmed, because {pods} of {} Pods have not confirmed a reload, or have not \
                 checked a changed Secret; use a reload that confirms and a check, or run kubectl rollout restart",
                self.summary.members.len()
            ),
            Verdict::CannotStart(revision, _) => {
                format!("new Pods cannot start with revision {revision}")
            }
            Verdict::Rejected { pod, .. } => format!("a change failed on {pod}"),
            Verdict::FailedCheck(pod) => format!("the files of {pod} fail the check"),
            Verdict::NoLeader(_) => "the group has no leader".to_owned(),
            Verdict::Progressing | Verdict::Held | Verdict::Failed => self.next_step().to_string(),
        };
        printable::line(&line).into_owned()
    }

    /// Returns the next step of the rollout or the rollback.
    pub(super) fn next_step(&self) -> Step {
        let Some(group) = &self.summary.group else {
            return Step::Waiting(Wait::Join.into());
        };
        let (latest, members) = (self.latest.id(), &self.summary.members);
        let waiting = self.summary.waiting.as_ref();
        let is_updating = matches!(waiting, Some(Wait::Update(..)));
        let next = waiting.map(|wait| self.obstacle(wait));
        if latest != group.target {
            let names = group.config_maps.iter();
            let absent = names.filter(|name| !self.latest.contents().contains_key(*name));
            return Step::Proposing {
                latest,
                update: if is_updating { next } else { None },
                absent_config_maps: absent.cloned().collect(),
            };
        }
        if let Some(failure) = group.failure() {
            return Step::Failed {
                target: latest,
                pod: failure.pod.clone(),
                reason: (self.verdict() != Verdict::Failed).then(|| failure.reason.clone()),
                next,
            };
        }
        match next {
            // The old Pods can have the same revision, so their number shows no progress.
            Some(next) if is_updating || members.is_empty() => Step::Waiting(next),
            next => Step::Updating {
                updated: self.counts().updated,
                members: members.len(),
                next,
            },
        }
    }

    fn counts(&self) -> Counts {
        let (latest, members) = (self.latest.id(), &self.summary.members);
        let rows = || members.iter().filter_map(|member| member.row);
        let workload = self.owner.object().map(|it| &it.workload);
        Counts {
            desired: workload.map_or(members.len(), |it| it.replicas),
            available: members.iter().filter(|it| it.available).count(),
            updated: rows()
                .filter(|row| row.revision == latest && row.slot.is_none())
                .count(),
            updating: rows().filter(|row| row.slot.is_some()).count(),
            unreported: members.len() - rows().count(),
        }
    }

    /// Adds the workload's progress or the missing Secrets to a wait.
    fn obstacle(&self, wait: &Wait) -> Obstacle {
        match wait {
            Wait::Update(Update::Progressing, unready)
                if let Some(object) = self.owner.object()
                    && let (Some(_), Some(counts)) =
                        (object.workload.update, object.pod_counts) =>
            {
                Obstacle::RollingUpdate {
                    counts,
                    replicas: object.workload.replicas,
                    unready: unready.len(),
                }
            }
            // This update waits for the user, so a change among its unready Pods is not a new step.
            Wait::Update(update, _) if *update != Update::Progressing => {
                Wait::Update(*update, Vec::new()).into()
            }
            Wait::Inputs(_) => Obstacle::Wait {
                wait: wait.clone(),
                absent_secrets: self.absent_secrets.clone(),
            },
            _ => wait.clone().into(),
        }
    }

    /// Returns the warnings as the command prints them.
    pub(super) fn warning_lines(&self) -> Vec<String> {
        let warnings = self.warnings().into_iter();
        warnings.map(|it| format!("warning: {it}")).collect()
    }

    /// Returns one line for each problem.
    fn warnings(&self) -> Vec<String> {
        let problems = self.summary.problems.iter();
        let mut warnings: Vec<String> = problems.map(ToString::to_string).collect();
        match &self.owner {
            Owner::Missing(error) => warnings.push(Problem::Workload(error.clone()).to_string()),
            Owner::Forbidden(error) => {
                warnings.push(format!("{error}; this status ignores any rolling update"));
            }
            Owner::Known(_) | Owner::Unknown => {}
        }
        warnings.extend(self.exceeded_deadline().map(|(_, message)| message));
        for bind in &self.details.empty_binds {
            warnings.push(format!(
                "bind {bind} has no ready endpoint, so the configuration for its members may be untested; run this \
                 command again when its Service has one"
            ));
        }
        let group = self.summary.group.as_ref();
        let read = self.owner.object().map(|it| &it.workload.reference);
        if group.is_some_and(|it| {
            it.workload.is_none() || read.is_some_and(|read| it.workload.as_ref() != Some(read))
        }) {
            warnings.push(NO_WORKLOAD.to_owned());
        }
        // The warnings can be those of the previous edit, or of a Pod that an update is about to replace.
        let is_updating = matches!(self.summary.waiting, Some(Wait::Update(..)));
        if let Some(group) = group.filter(|it| it.target == self.latest.id() && !is_updating) {
            warnings.extend_from_slice(&group.warnings);
        }
        let escape = |warning: &String| printable::line(warning).into_owned();
        warnings.iter().map(escape).collect()
    }

    /// Returns the revisions, the progress, the problems and a table of the members. In a large group, the table has
    /// only the Pods that need attention, unless the output is wide.
    pub(super) fn text(&self, object: &str, output: Output) -> String {
        let mut lines = Vec::new();
        if let Some(pod) = &self.details.unready {
            lines.extend(pod.output());
            lines.push(pod.line());
            lines.push(String::new());
        }
        if let Some(WorkloadObject { workload, .. }) = self.owner.object() {
            let (reference, replicas) = (&workload.reference, workload.replicas);
            let update = workload.update.map(|update| format!(", update {update}"));
            let update = update.unwrap_or_default();
            lines.push(format!("workload  {reference}, {replicas} desired{update}"));
        }
        lines.push(format!("state     {object}"));
        lines.push(format!("phase     {}", self.phase()));
        if let Some(group) = &self.summary.group {
            let promoted = match group.stage {
                Stage::Promoted if group.target == self.latest.id() => " (promoted)",
                _ => "",
            };
            lines.push(format!("latest    {}{promoted}", self.latest.id()));
            lines.push(format!("stable    {}", group.stable));
            if group.failure().is_some() {
                lines.push(format!("failed    {}", group.target));
            }
            // The failure message already has the keys.
            if self.verdict() != Verdict::Failed {
                for keys in self.changed_keys().unwrap_or_default() {
                    lines.push(format!("changed   {}", printable::line(&keys.to_string())));
                }
            }
        }
        lines.extend(self.longer_window().map(|it| format!("window    {it}")));
        if self.is_large {
            lines.push(format!("pods      {}", self.counts()));
        }
        lines.push(format!("status    {}", self.progress()));
        lines.extend(self.warning_lines());

        let table = if self.is_large && output != Output::Wide {
            self.attention_table()
        } else {
            self.table(self.summary.members.iter())
        };
        format!("{}\n\n{table}", lines.join("\n"))
    }

    fn attention_table(&self) -> String {
        let members = attention::members(&self.summary, |it| self.is_canary(it));
        let (listed, all) = (members.len().min(MAX_LISTED), self.summary.members.len());
        if listed == 0 {
            return format!("No Pod needs attention. To list all {all} Pods, use -o wide.\n");
        }
        format!(
            "{}Showing {listed} of {} that may need attention. To list all {all} Pods, use -o wide.\n",
            self.table(members.iter().copied().take(listed)),
            printable::count(members.len() as u64, "Pod"),
        )
    }

    fn table<'a>(&self, members: impl Iterator<Item = &'a MemberSummary>) -> String {
        let group = self.summary.group.as_ref();
        let row = |member: &MemberSummary| {
            let revision = member.row.map(|row| row.revision.to_string());
            vec![
                plain(&member.name),
                plain(if member.available { "yes" } else { "no" }),
                plain(&revision.unwrap_or_default()),
                plain(member.state(group).unwrap_or_default()),
                plain(&self.activity(member).join(", ")),
            ]
        };
        let rows: Vec<_> = members.map(row).collect();
        table(
            &["POD", "AVAILABLE", "REVISION", "STATE", "ACTIVITY"],
            &rows,
            ColorMode::None,
        )
    }

    pub(super) fn to_json(&self) -> Value {
        let group = self.summary.group.as_ref();
        let members = self.summary.members.iter().map(|member| {
            json!({
                "pod": member.name,
                "available": member.available,
                "revision": member.row.map(|row| row.revision),
                "state": member.state(group),
                "activity": self.activity(member),
            })
        });
        let workload = self.owner.object().map(|WorkloadObject { workload, .. }| {
            json!({
                "kind": workload.reference.kind,
                "name": workload.reference.name,
                "replicas": workload.replicas,
                "update": workload.update.map(|update| format!("{update:?}")),
            })
        });
        let failure = match self.verdict() {
            Verdict::Rejected { pod, rejection } => Some((pod, rejection.reason)),
            Verdict::FailedCheck(pod) => Some((pod, self.progress())),
            Verdict::CannotStart(_, failure) => Some((failure.pod, failure.reason)),
            Verdict::NoLeader(pods) => pods.into_iter().next().map(|pod| (pod, self.progress())),
            _ => group
                .and_then(Group::failure)
                .map(|it| (it.pod.clone(), it.reason.clone())),
        };
        let failure = failure.map(|(pod, reason)| json!({"pod": pod, "reason": reason, "output": self.details.program_error}));
        let mut document = json!({
            "phase": self.phase().to_string(),
            "reason": Reason::of(self),
            "message": self.progress(),
            "workload": workload,
            "latest": group.map(|_| self.latest.id()),
            "target": group.map(|group| group.target),
            "stable": group.map(|group| group.stable),
            "promoted": group.is_some_and(|group| group.stage == Stage::Promoted),
            "failure": failure,
            "startup_change": self.startup_change(),
            "longer_window": self.longer_window(),
            "members": members.collect::<Vec<_>>(),
            "errors": self.warnings(),
        });
        if self.is_large
            && let Some(fields) = document.as_object_mut()
        {
            fields.insert("counts".to_owned(), json!(self.counts()));
        }
        document
    }

    fn activity(&self, member: &MemberSummary) -> Vec<&'static str> {
        let Some(row) = member.row else {
            let has_reports = self.summary.progress.is_some();
            return vec![if has_reports { "no report" } else { "joining" }];
        };
        let is_unready = self
            .details
            .unready
            .as_ref()
            .is_some_and(|pod| pod.name == member.name);
        let slot = row.slot.map(|slot| match slot {
            _ if is_unready => "not ready",
            Slot::Reload => "updating",
            Slot::Restart => "restarting",
        });
        let canary = self.is_canary(member).then_some("canary");
        canary.into_iter().chain(slot).collect()
    }

    fn is_canary(&self, member: &MemberSummary) -> bool {
        let phase = self.summary.group.as_ref().map(Group::phase);
        self.canary.as_ref() == Some(&member.name) && phase != Some(RolloutPhase::Complete)
    }
}
