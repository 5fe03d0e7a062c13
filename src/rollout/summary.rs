//! Describes a rollout for status output, and decides the result of `kubesup rollout status --wait`.
//!
//! `Summary::verdict` decides from the rows and the live objects, for a group of any size. The phase annotation is the
//! verdict for the rows alone, and `Group::phase` describes only the ConfigMaps. The warnings in the state, and a row's
//! `is_unchanged`, affect only the output. A row's `check` affects the verdict, but no member's revision. The summary
//! ignores a row whose `restarts` is lower than its Pod's, because a previous container may have written that row.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::large::Overview;
use crate::{
    CheckResult, ConfigMapRevisionId, Failure, Group, Load, Outcome, PodId, Progress, Rejection,
    Role, RolloutError, RolloutPhase, RolloutSettings, RolloutState, Row, SHARDS, SecretsId, Stage,
    StateError, StoredCopyError, Survey, Update, Workload,
};

/// The maximum number of desired Pods in a group whose members all watch each other.
/// A rollout sends about 2N writes to each of N members, so its traffic grows faster than the group.
/// At the limit, the group becomes large. If it cannot, the members report an error and apply no edit, but they still
/// roll back.
pub const MAX_MEMBERS: usize = 200;

/// The size of the largest group whose members always watch the state. Its rollout causes about 16 MB of traffic.
/// In a larger group, a member can read the state instead, with up to two seconds between reads.
pub const MAX_ALWAYS_WATCHING: usize = 50;

/// The longest time from the change of a ConfigMap or Secret until every member that watches its volume reports it.
/// With its default settings, the kubelet updates a volume within 90 seconds. The rest is for the member's report.
pub const KUBELET_DELAY: Duration = Duration::from_secs(120);

/// The location of the steps that remove a forged rollout state.
pub const RECOVERY_STEPS: &str =
    "SECURITY.md#recover-from-a-forged-rollout-state in kubesup's repository";

/// A Pod in the EndpointSlices of the peer Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The Pod's name.
    pub name: String,
    /// The Pod's ID.
    pub id: PodId,
    /// The endpoint's `serving` condition.
    pub serving: bool,
    /// The endpoint's `terminating` condition.
    pub terminating: bool,
    /// The Pod's current [`Row::restarts`], if the caller has read the Pod. The members know only their own.
    pub restarts: Option<u32>,
}

impl Peer {
    /// Returns whether the Pod is serving and not terminating.
    pub fn is_available(&self) -> bool {
        self.serving && !self.terminating
    }
}

/// The progress of a group's rollout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The group, or `None` if no member has joined.
    pub group: Option<Group>,
    /// The Pods that are not terminating, sorted by name. A member of a large group lists only itself.
    pub members: Vec<MemberSummary>,
    /// The counts of a large group, or `None` for a small group.
    pub progress: Option<Progress>,
    /// The next step of the rollout or rollback, or `None` if it has ended.
    pub waiting: Option<Wait>,
    /// The problems that the state and the peers reveal.
    pub problems: Vec<Problem>,
    /// Whether the workload wants no Pods.
    is_scaled_to_zero: bool,
}

/// The number of members whose promotion must fail before `kubesup rollout status --wait` fails.
///
/// A single failure can be specific to that Pod.
pub(crate) const FAILED_PROMOTIONS: usize = 2;

/// The result of `kubesup rollout status --wait`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The result is not final.
    Progressing,
    /// The revision is stable, and the desired number of Pods is available with it and with the current Secrets. No
    /// Pod has a rejection or fails its check, and a group that elects a leader has a promoted one.
    Complete,
    /// The workload wants no Pods, so there is nothing to wait for.
    NoReplicas,
    /// The rollout has ended, but this many programs have not confirmed the revision, or have [`Load::Unconfirmed`].
    Unconfirmed(usize),
    /// The revision has failed.
    Failed,
    /// The revision is stable, but a new program could not start with it, or with this earlier revision.
    CannotStart(ConfigMapRevisionId, Failure),
    /// The revision waits for the user, because its release was undone.
    Held,
    /// A member has [`Load::Rejected`].
    Rejected {
        /// The name of the Pod.
        pod: String,
        /// The error.
        rejection: Rejection,
    },
    /// The rollout has ended, but the files of this Pod have [`CheckResult::Failed`].
    FailedCheck(String),
    /// No member is promoted, and the promotion of these Pods has failed.
    NoLeader(Vec<String>),
}

impl Verdict {
    /// Returns the phase that `kubesup rollout status` shows.
    pub fn phase(&self) -> RolloutPhase {
        match self {
            Verdict::Progressing | Verdict::Held => RolloutPhase::Progressing,
            Verdict::Complete | Verdict::NoReplicas => RolloutPhase::Complete,
            Verdict::Unconfirmed(_) => RolloutPhase::Unconfirmed,
            Verdict::Failed
            | Verdict::CannotStart(..)
            | Verdict::Rejected { .. }
            | Verdict::FailedCheck(_)
            | Verdict::NoLeader(_) => RolloutPhase::Failed,
        }
    }
}

/// The progress of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberSummary {
    /// The Pod's name.
    pub name: String,
    /// The Pod's ID.
    pub id: PodId,
    /// Whether the Pod is serving.
    pub available: bool,
    /// The member's row, or `None` if its current container has not joined.
    pub row: Option<Row>,
}

impl MemberSummary {
    /// Returns the state that users see, or `None` if the member has not joined. See [`Group::revision_state`].
    pub fn state(&self, group: Option<&Group>) -> Option<&'static str> {
        let (group, row) = (group?, self.row?);
        // The row of a Pod that hangs still shows its last success.
        if !self.available && row.slot.is_none() {
            return Some("unavailable");
        }
        group.revision_state(row)
    }
}

/// The condition that a rollout is waiting for. The strings are Pod names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// No member has joined.
    Join,
    /// The workload is replacing its Pods, and these Pods are unavailable.
    Update(Update, Vec<String>),
    /// The target arrived with a Pod template that the workload no longer has.
    Undone,
    /// These Pods have not joined, so their revision is unknown.
    Newcomers(Vec<String>),
    /// These members hold slots.
    Slots(Vec<String>),
    /// The previous programs of these members are still stopping, which can take this long.
    Drain(Vec<String>, Duration),
    /// These members hold slots, and are unavailable.
    Health(Vec<String>),
    /// The canary has not passed the stability window.
    Canary(String),
    /// These members are unavailable.
    Unavailable(Vec<String>),
    /// Fewer Pods exist than the workload specifies.
    Replicas {
        /// The number of available Pods.
        available: usize,
        /// The desired number of Pods.
        desired: usize,
    },
    /// These members have the target's files, but their program has not worked with them.
    Load(Vec<String>),
    /// These members have not loaded the current Secrets, watched files or cluster state.
    Inputs(Vec<String>),
    /// The kubelet may not have written the last change of this object, such as `Secret tls`, to every watched volume.
    /// Only a command can detect this, because the members may not read the object.
    Kubelet(String),
    /// No available leader has passed a stability window with the target.
    Leader,
    /// A Secret has broken these Pods, so no other member changes.
    Secret(Vec<String>),
    /// These members can apply the target.
    Claim(Vec<String>),
    /// These members still run the failed target.
    Rollback(Vec<String>),
    /// Every available member has the target, which must now pass a stability window.
    Completion,
    /// These members have [`CheckResult::Pending`].
    Check(Vec<String>),
    /// These available Pods of a large group have no report.
    Reports(Vec<String>),
    /// These members of a large group have followed the canary, and have not passed the stability window.
    Trial(Vec<String>),
    /// A large group is rolling out or rolling back. Its members know only these counts.
    Waves(Progress),
}

/// Formats up to three Pod names.
fn list(pods: &[String]) -> String {
    kubesup_settings::truncate::list(pods.iter().cloned(), 3)
}

impl Wait {
    /// Returns how to find the cause of a long wait. Returns `None` if the wait ends by itself, or names its own fix.
    pub fn advice(&self) -> Option<&'static str> {
        match self {
            Wait::Canary(_) | Wait::Completion | Wait::Undone | Wait::Kubelet(_) => None,
            Wait::Waves(_) => Some("run kubesup rollout status for details"),
            Wait::Reports(_) => Some(
                "check the Pods' logs, the namespace's quota for ConfigMaps, and that the Role is the current output of \
                 kubesup rbac",
            ),
            Wait::Trial(_) => Some(
                "check whether the edit has disconnected these Pods from the API server; revert it, or delete the Pods \
                 with --force if their nodes have failed",
            ),
            Wait::Secret(_) => Some("fix that change, or run kubesup rollout promote"),
            Wait::Update(update, _) if *update != Update::Progressing => None,
            Wait::Drain(..) => {
                Some("set kubesup.dev/shutdown-timeout, or deliver such edits with a release")
            }
            Wait::Replicas { .. } => Some(
                "check the workload's Events and the nodes; missing Pods can also delay an edit that needs a restart",
            ),
            Wait::Unavailable(_) => Some(
                "check the Pod's log, and fix or delete the Pod; it can also delay an edit that needs a restart",
            ),
            _ => Some("run kubesup status, and check the logs and the Events of the Pods"),
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("waiting for ")?;
        match self {
            Wait::Join => f.write_str("the first Pod to become healthy and join"),
            Wait::Update(Update::Progressing, pods) if pods.is_empty() => {
                f.write_str("the workload's rolling update")
            }
            Wait::Update(Update::Progressing, pods) => write!(
                f,
                "the workload's rolling update, and for {} to become available",
                list(pods)
            ),
            Wait::Update(Update::Paused, _) => {
                f.write_str("the workload's update, which is paused; run kubectl rollout resume")
            }
            Wait::Update(update, _) => write!(
                f,
                "the workload's update, which {update}; finish the update, or run kubesup rollout promote to apply \
                 the edit to the old Pods"
            ),
            Wait::Undone => f.write_str(
                "a decision, because the edit arrived during a rolling update that was undone; run kubesup rollout \
                 retry to apply the edit, or revert the ConfigMap",
            ),
            Wait::Newcomers(pods) => write!(f, "{} to become healthy and join", list(pods)),
            Wait::Slots(pods) => write!(f, "{} to finish updating or restarting", list(pods)),
            Wait::Drain(pods, timeout) => write!(
                f,
                "the previous program on {} to finish its work and exit, for up to {timeout:?}",
                list(pods)
            ),
            Wait::Health(pods) => write!(f, "{} to become healthy and ready", list(pods)),
            Wait::Canary(pod) => write!(f, "the canary {pod} to pass the stability window"),
            Wait::Load(pods) => write!(f, "{} to load the revision", list(pods)),
            Wait::Inputs(pods) => write!(f, "{} to load the current endpoints, Secrets or files", list(pods)),
            Wait::Kubelet(object) => write!(
                f,
                "the kubelet to deliver {object}, until {KUBELET_DELAY:?} after its last change"
            ),
            Wait::Leader => f.write_str("a leader to be promoted and to pass the stability window"),
            Wait::Secret(pods) => write!(
                f,
                "{} to recover from a change to a Secret or a watched file",
                if pods.is_empty() { "a Pod".to_owned() } else { list(pods) }
            ),
            Wait::Unavailable(pods) => write!(f, "{} to become available", list(pods)),
            Wait::Replicas { available, desired } => write!(
                f,
                "the workload's Pods, of which {available} of {desired} are available"
            ),
            Wait::Claim(pods) => write!(f, "{} to start updating", list(pods)),
            Wait::Rollback(pods) => write!(f, "{} to roll back", list(pods)),
            Wait::Completion => f.write_str("the last stability window to end"),
            Wait::Check(pods) => write!(f, "{} to repeat the check", list(pods)),
            Wait::Reports(pods) => write!(f, "{} to report", list(pods)),
            Wait::Trial(pods) => write!(
                f,
                "{} to pass the stability window, as part of the first tenth of the Pods",
                list(pods)
            ),
            Wait::Waves(Progress { desired, updated, .. }) => write!(
                f,
                "the group, in which {updated} of {desired} Pods have the target revision"
            ),
        }
    }
}

/// A condition that stops a rollout or weakens its guarantees.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The state annotation cannot be used.
    #[error(transparent)]
    State(#[from] StateError),
    /// A request failed.
    #[error(transparent)]
    Request(RolloutError),
    /// The stored copy of the stable revision cannot be used.
    #[error(
        "cannot use the stored copy of stable revision {0}: {1}; new Pods start with the latest revision until a rollout stores a new copy"
    )]
    StoredCopy(ConfigMapRevisionId, StoredCopyError),
    /// See [`Starts::failure`](crate::Starts::failure).
    #[error(
        "new Pods cannot start with revision {}, and fall back to an older one; on Pod {}, {}; fix or revert the ConfigMap",
        .0, .1.pod, .1.reason
    )]
    CannotStart(ConfigMapRevisionId, Failure),
    /// See [`Starts::is_last_discarded`](crate::Starts::is_last_discarded).
    #[error(
        "the rollout state has no room for the last revision with which a program has started, so a new Pod may have \
         nothing to fall back to; to test a start with revision {0}, delete one Pod"
    )]
    StartedCopy(ConfigMapRevisionId),
    /// See [`Group::is_failure_disputed`].
    #[error(
        "revision {0} was stable, but the rollout state reports it as failed; the state may be forged, so replace no Pod before you have read {RECOVERY_STEPS}"
    )]
    DisputedFailure(ConfigMapRevisionId),
    /// The state describes these ConfigMaps, and this member's annotations name others.
    #[error(
        "cannot join the rollout: the other members use different ConfigMaps ({}); this Pod joins when they are replaced",
        .0.join(", ")
    )]
    OtherConfigMaps(Vec<String>),
    /// The workload cannot be read.
    #[error("{0}; kubesup assumes that no rolling update is in progress")]
    Workload(RolloutError),
    /// A Secret waits, because this Pod has an old template.
    #[error(
        "a change to a Secret or a watched file waits, because the rolling update replaces this Pod; if the change is not a part of that release, it proceeds after rollout-timeout; otherwise, finish or undo the update, or run kubesup rollout promote"
    )]
    SecretHeld,
    /// The caller cannot read the Pods.
    #[error("cannot verify that no container has restarted since its last report: {0}")]
    UnreadablePods(RolloutError),
    /// The caller cannot read a Secret.
    #[error("cannot verify that the Pods have the current Secrets: {0}")]
    UnreadableSecret(RolloutError),
    /// The caller cannot read the ConfigMap or the Secret of a watched volume.
    #[error("cannot verify that the Pods have the current content of a watched volume: {0}")]
    UnreadableVolume(RolloutError),
    /// Some members name other Secrets than the state does.
    #[error(
        "cannot verify that the Pods have the current Secrets, because they use different Secrets"
    )]
    OtherSecrets,
    /// Two members have these settings.
    #[error(
        "members have different rollout settings ({0}, and {1}), so the lowest rollout-max-unavailable applies; use the same settings in all Pods"
    )]
    Settings(RolloutSettings, RolloutSettings),
    /// The group has this many desired Pods, and cannot become large.
    #[error(
        "cannot roll out edits to {0} members: above {MAX_MEMBERS}, the Pods need the Role from kubesup rbac --large-group and quota for {SHARDS} more ConfigMaps, and cannot use a leader, min-members or a template that lists their peers; run kubesup check to see which applies, and restart the Pods after you have fixed a template"
    )]
    TooManyMembers(usize),
}

impl Summary {
    /// Describes `state`. A caller that has read `binaryData` should also check the stable revision's stored copy, and
    /// add a [`Problem::StoredCopy`] if [`Group::stored_size`] is set and the stored copy is missing or cannot be
    /// decoded. `secrets` is the current content of [`Group::secrets`], if the caller has read it.
    pub fn new(
        state: &RolloutState,
        peers: &[Peer],
        workload: Option<&Workload>,
        secrets: Option<SecretsId>,
    ) -> Summary {
        let group = state.group.as_ref();
        // Two Pods with one ID share a row, so it proves nothing about either.
        let mut users = BTreeMap::<PodId, usize>::new();
        for peer in peers.iter().filter(|peer| !peer.terminating) {
            *users.entry(peer.id).or_default() += 1;
        }
        let row = |peer: &Peer| {
            let row = group?.rows.get(&peer.id)?;
            (users.get(&peer.id) == Some(&1) && !row.precedes_restart(peer)).then_some(*row)
        };
        let mut members: Vec<_> = peers
            .iter()
            .filter(|peer| !peer.terminating)
            .map(|peer| MemberSummary {
                name: peer.name.clone(),
                id: peer.id,
                available: peer.serving,
                row: row(peer),
            })
            .collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let desired = workload.map_or(members.len(), |workload| workload.replicas);
        let is_stuck = !state.is_large() && state.limit.is_exceeded_by(desired);
        let mut problems = problems(group, is_stuck.then_some(desired));
        let update = workload.and_then(|workload| workload.unfinished_update(group, peers));
        if let Some(secrets) = secrets {
            let rows = members.iter_mut().filter_map(|member| member.row.as_mut());
            for row in rows.filter(|row| row.secrets != secrets) {
                if row.secrets.has_same_names(secrets) {
                    row.load = Load::Pending;
                } else if update.is_none() && !problems.contains(&Problem::OtherSecrets) {
                    problems.push(Problem::OtherSecrets);
                }
            }
        }
        let waiting = match group {
            Some(group) => wait(group, &members, peers, workload),
            None => Some(Wait::Join),
        };
        Summary {
            group: group.cloned(),
            members,
            progress: None,
            waiting,
            problems,
            // The desired number of a DaemonSet is unknown until its controller has observed it.
            is_scaled_to_zero: workload.is_some_and(|it| it.replicas == 0)
                && update != Some(Update::Progressing),
        }
    }

    /// Describes a large group, as [`Summary::new`] describes a small one. Read `state` before the survey.
    pub fn of_large_group(
        state: &RolloutState,
        survey: &Survey,
        secrets: Option<SecretsId>,
    ) -> Summary {
        let workload = survey.workload.as_ref();
        let mut summary = Summary::new(&survey.merge(state), &survey.peers, workload, secrets);
        let (Some(group), reports) = (&summary.group, survey.reports(state)) else {
            return summary;
        };
        let members = &summary.members;
        let has_target =
            |it: &&MemberSummary| it.row.is_some_and(|row| row.revision == group.target);
        let desired = workload.map_or(members.len(), |it| it.replicas);
        summary.progress = Some(Progress {
            desired,
            available: members.iter().filter(|it| it.available).count(),
            updated: members.iter().filter(has_target).count(),
        });
        let needs_peers = |it: &MemberSummary| reports.get(&it.id).is_some_and(|it| it.needs_peers);
        let is_forbidden = state
            .large()
            .is_some_and(|(_, it)| it.overview.is_forbidden);
        if state.limit.is_exceeded_by(desired) && (is_forbidden || members.iter().any(needs_peers))
        {
            summary.problems.push(Problem::TooManyMembers(desired));
        }

        // A terminating Pod that still has a report may have been evicted because the edit disconnected it.
        let (mut has_verified, mut unverified) = (false, Vec::new());
        for peer in &survey.peers {
            match reports
                .get(&peer.id)
                .filter(|it| it.row.revision == group.target)
            {
                Some(report) if report.is_verified && peer.is_available() => has_verified = true,
                Some(report) if report.row.exit_fails || report.row.slot.is_some() => {
                    unverified.push(peer.name.clone());
                }
                _ => {}
            }
        }
        unverified.sort();
        let is_trial = group.is_in_trial() && has_verified;
        let broken = members
            .iter()
            .filter(|it| it.row.is_some_and(|row| row.outcome == Outcome::Broken));
        let broken: Vec<_> = broken.map(|it| it.name.clone()).collect();
        // Some nodes are always down, and they must not hide a rollout that is making progress.
        let behind = members
            .iter()
            .filter(|it| it.available && it.row.is_some() && !has_target(it));
        let behind: Vec<_> = behind.map(|it| it.name.clone()).collect();
        summary.waiting = match summary.waiting.take() {
            wait @ Some(Wait::Update(..) | Wait::Undone | Wait::Drain(..) | Wait::Rollback(_)) => {
                wait
            }
            Some(_) if !broken.is_empty() => Some(Wait::Secret(broken)),
            Some(_) if is_trial && !unverified.is_empty() => Some(Wait::Trial(unverified)),
            Some(Wait::Unavailable(_) | Wait::Replicas { .. })
                if !behind.is_empty() && !group.is_in_trial() =>
            {
                Some(Wait::Claim(behind))
            }
            Some(Wait::Newcomers(pods)) => Some(Wait::Reports(pods)),
            wait => wait,
        };
        summary
    }

    /// Describes a large group as one of its members knows it. `own` and `row` describe that member.
    pub(crate) fn of_overview(
        group: &Group,
        overview: &Overview,
        own: Option<&Peer>,
        row: Option<Row>,
    ) -> Summary {
        let member = own.filter(|it| !it.terminating).map(|own| MemberSummary {
            name: own.name.clone(),
            id: own.id,
            available: own.serving,
            row,
        });
        let waiting = match (overview.workload.update, group.phase()) {
            (Some(update), _) => Some(Wait::Update(update, Vec::new())),
            (None, RolloutPhase::Progressing) if group.is_undone(&overview.workload) => {
                Some(Wait::Undone)
            }
            _ if overview.is_harmed => Some(Wait::Secret(Vec::new())),
            (None, RolloutPhase::Progressing) => Some(Wait::Waves(overview.progress)),
            (None, RolloutPhase::Failed) if overview.progress.updated > 0 => {
                Some(Wait::Waves(overview.progress))
            }
            (None, _) => None,
        };
        Summary {
            group: Some(group.clone()),
            members: member.into_iter().collect(),
            progress: Some(overview.progress),
            waiting,
            problems: Vec::new(),
            is_scaled_to_zero: false,
        }
    }

    /// Returns whether the members are applying the target without a canary, because it is a revert.
    pub fn is_reverting(&self) -> bool {
        self.group.as_ref().is_some_and(|group| {
            // Otherwise, a canary has tested the start.
            let can_start = !group.starts.is_doubtful(group.target);
            group.stage == Stage::Proven && group.is_revert() && can_start
        })
    }

    /// Returns whether the canary restarts its program, to test whether a new Pod can start with the target.
    pub fn is_testing_start(&self) -> bool {
        (self.group.iter()).any(|it| it.stage == Stage::Canary && it.starts.is_doubtful(it.target))
    }

    /// Decides the result for `latest`, which is the current content of the ConfigMaps. No other function does.
    pub fn verdict(&self, latest: ConfigMapRevisionId) -> Verdict {
        // The update replaces the Pods, and a failed edit is tried again with the new Pod template.
        let is_updating = matches!(self.waiting, Some(Wait::Update(..)));
        let group = self
            .group
            .as_ref()
            .filter(|group| group.target == latest && !is_updating);
        if group.is_some_and(|group| group.failure().is_some()) {
            return Verdict::Failed;
        }
        if self.is_scaled_to_zero {
            return Verdict::NoReplicas;
        }
        let Some(group) = group else {
            return Verdict::Progressing;
        };
        if let Some((revision, failure)) = group.starts.failure.clone()
            && group.stable == latest
            && (revision == latest || self.waiting.is_none())
        {
            return Verdict::CannotStart(revision, failure);
        }
        let available = available_ids(&self.members);
        let pods = |matches: &dyn Fn(PodId, Row) -> bool| -> Vec<String> {
            let members = self
                .members
                .iter()
                .filter(|it| it.row.is_some_and(|row| matches(it.id, row)));
            members.map(|member| member.name.clone()).collect()
        };
        let failed = pods(&|_, row| {
            row.role == Some(Role::FailedLeader)
                && row.revision == latest
                && row.load != Load::Pending
        });
        if group.lacks_leader(latest, |id| available.contains(&id))
            && failed.len() >= FAILED_PROMOTIONS.min(self.members.len())
        {
            return Verdict::NoLeader(failed);
        }
        if let Some((rejecting, rejection)) = group.rejection.clone()
            && let Some(pod) =
                pods(&|id, row| id == rejecting && row.load == Load::Rejected(latest)).pop()
        {
            return Verdict::Rejected { pod, rejection };
        }
        // Until the rollout has ended, a row can describe the files that an edit or a Secret is about to fix.
        let failing = pods(&|id, row| row.check == CheckResult::Failed && available.contains(&id));
        if let (None, Some(pod)) = (&self.waiting, failing.first()) {
            return Verdict::FailedCheck(pod.clone());
        }
        let unconfirmed =
            pods(&|_, row| row.outcome == Outcome::Signaled || row.load == Load::Unconfirmed);
        match &self.waiting {
            Some(Wait::Undone) => Verdict::Held,
            Some(_) => Verdict::Progressing,
            None if !unconfirmed.is_empty() => Verdict::Unconfirmed(unconfirmed.len()),
            None => Verdict::Complete,
        }
    }
}

/// Returns the value of the [phase annotation](crate::PHASE_ANNOTATION): the verdict, if the members that have joined
/// are all Pods of the workload, and are available.
pub(crate) fn annotated_phase(state: &RolloutState) -> Option<RolloutPhase> {
    let group = state.group.as_ref()?;
    if group.rows.is_empty() {
        return Some(group.published_phase());
    }
    let peer = |id: &PodId| Peer {
        name: String::new(),
        id: *id,
        serving: true,
        terminating: false,
        restarts: None,
    };
    let peers: Vec<_> = group.rows.keys().map(peer).collect();
    Some(
        Summary::new(state, &peers, None, None)
            .verdict(group.target)
            .phase(),
    )
}

fn available_ids(members: &[MemberSummary]) -> BTreeSet<PodId> {
    let available = members.iter().filter(|it| it.available);
    available.map(|it| it.id).collect()
}

fn wait(
    group: &Group,
    members: &[MemberSummary],
    peers: &[Peer],
    workload: Option<&Workload>,
) -> Option<Wait> {
    let names = |filter: &dyn Fn(&MemberSummary) -> bool| -> Vec<String> {
        let matching = members.iter().filter(|member| filter(member));
        matching.map(|member| member.name.clone()).collect()
    };
    let has_target = |member: &MemberSummary| member.row.map(|row| row.revision == group.target);
    let unavailable = names(&|member| !member.available);
    if let Some(workload) = workload {
        if let Some(update) = workload.unfinished_update(Some(group), peers) {
            return Some(Wait::Update(update, unavailable));
        }
        if group.phase() == RolloutPhase::Failed && will_follow_template(group, workload) {
            return Some(Wait::Update(Update::Progressing, unavailable));
        }
        if group.is_undone(workload) && group.phase() == RolloutPhase::Progressing {
            return Some(Wait::Undone);
        }
    }
    let canary = group.canary.map(|canary| canary.pod);
    let canary = peers.iter().find(|peer| Some(peer.id) == canary);
    let desired = workload.map_or(members.len().max(1), |workload| workload.replicas);
    let outcome = |member: &MemberSummary| member.row.map(|row| row.outcome);
    let holders = names(&|member| member.row.is_some_and(|row| row.slot.is_some()));
    if let Some(timeout) = members.iter().filter_map(|it| it.row?.drain).max() {
        let draining = names(&|member| member.row.is_some_and(|row| row.drain.is_some()));
        return Some(Wait::Drain(draining, timeout));
    }
    if group.phase() == RolloutPhase::Failed {
        let affected = names(&|member| has_target(member) == Some(true));
        if !affected.is_empty() {
            return Some(Wait::Rollback(affected));
        }
        return (!holders.is_empty()).then_some(Wait::Slots(holders));
    }
    if !holders.is_empty() && (holders.iter()).all(|name| unavailable.binary_search(name).is_ok()) {
        return Some(Wait::Health(holders));
    }
    if !holders.is_empty() {
        return Some(Wait::Slots(holders));
    }
    if let (Stage::Canary | Stage::Repairing, Some(canary)) = (&group.stage, canary)
        && canary.is_available()
    {
        return Some(Wait::Canary(canary.name.clone()));
    }
    let (available, serving) = (members.len() - unavailable.len(), available_ids(members));
    let pending = names(&|member| member.available && outcome(member) == Some(Outcome::Pending));
    let behind = names(&|member| member.available && has_target(member) == Some(false));
    let newcomers = names(&|member| member.available && member.row.is_none());
    let is_loaded = |row: Row| matches!(row.load, Load::Loaded | Load::Unconfirmed);
    let outdated = names(&|member| member.available && !member.row.is_some_and(is_loaded));
    let unchecked = names(&|member| {
        member.available
            && member
                .row
                .is_some_and(|row| row.check == CheckResult::Pending)
    });
    if group.is_below_floor(peers, desired) {
        Some(Wait::Secret(names(&|member| {
            !member.available || outcome(member) == Some(Outcome::Broken)
        })))
    } else if available < desired && !unavailable.is_empty() {
        Some(Wait::Unavailable(unavailable))
    } else if available < desired {
        Some(Wait::Replicas { available, desired })
    } else if !behind.is_empty() {
        Some(Wait::Claim(behind))
    } else if !newcomers.is_empty() {
        Some(Wait::Newcomers(newcomers))
    } else if !pending.is_empty() {
        Some(Wait::Load(pending))
    } else if !outdated.is_empty() {
        Some(Wait::Inputs(outdated))
    } else if group.lacks_leader(group.target, |id| serving.contains(&id)) {
        Some(Wait::Leader)
    } else if group.phase() == RolloutPhase::Progressing {
        Some(Wait::Completion)
    } else if !unchecked.is_empty() {
        Some(Wait::Check(unchecked))
    } else {
        None
    }
}

/// Returns whether the members are about to record a new Pod template, which gives a failed edit another attempt.
/// Members that cannot read the workload never do.
fn will_follow_template(group: &Group, workload: &Workload) -> bool {
    let mut rows = group.rows.values();
    group.template.is_some_and(|it| it != workload.template)
        && (group.rows.is_empty() || rows.any(|row| row.template.is_some()))
}

/// Returns the problems of a group. `excess` is its number of desired Pods, if that is too high for its mode.
pub(crate) fn problems(group: Option<&Group>, excess: Option<usize>) -> Vec<Problem> {
    let mut problems = Vec::from_iter(excess.map(Problem::TooManyMembers));
    let Some(group) = group else {
        return problems;
    };
    let settings = || group.rows.values().map(|row| row.settings);
    if let (Some(low), Some(high)) = (settings().min(), settings().max())
        && low != high
    {
        problems.push(Problem::Settings(low, high));
    }
    if group.is_failure_disputed() {
        problems.push(Problem::DisputedFailure(group.target));
    }
    if let Some((revision, failure)) = group.starts.failure.clone() {
        problems.push(Problem::CannotStart(revision, failure));
    }
    if group.starts.is_last_discarded && group.stored_size.is_some() {
        problems.push(Problem::StartedCopy(group.stable));
    }
    if group.stored_size.is_none() {
        problems.push(Problem::StoredCopy(group.stable, StoredCopyError::TooLarge));
    }
    problems
}
