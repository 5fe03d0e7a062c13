//! Defines the part of the state that only a large group has.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::Digest;
use crate::{
    ConfigMapRevisionId, Group, Outcome, PodId, RolloutPhase, RolloutState, Row, SecretsId, Stage,
    TemplateHash, TemplateId, Workload,
};

/// The content of the [waves annotation](crate::WAVES_ANNOTATION).
///
/// It is separate from the state annotation, because kubesup 0.1.0 would drop unknown fields from that. A release that
/// cannot parse the annotation replaces it, so give each new field a default.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Waves {
    pub(crate) era: Era,
    /// Increases whenever a wave opens or closes, and whenever a member becomes the planner.
    pub(crate) number: u64,
    /// How often a member has become the planner.
    pub(crate) term: u64,
    /// How often the test of a target has begun.
    #[serde(default)]
    pub(crate) round: u64,
    /// Increases when a report is missing. Each member then reads its own report, and repairs it if necessary.
    pub(crate) audit: u64,
    pub(crate) planner: PlannerRole,
    pub(crate) wave: Option<Wave>,
    pub(crate) overview: Overview,
}

/// The identity of one period in which a group is large. A report of another era is out of date, because its member has
/// kept its row in the state since then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Era(Digest);

impl Era {
    /// Returns the era that this member begins by replacing this `resourceVersion` of the state object.
    pub fn new(member: PodId, version: &str) -> Era {
        Era(Digest::of([member.to_string().as_str(), version]))
    }
}

/// Whether the group has a planner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PlannerRole {
    /// The last planner has found no work. A member claims the role when it has work.
    Vacant,
    /// There is work, so any member claims the role.
    Wanted,
    /// A member has the role. Another member may claim it if this value does not change for the duration of the lease.
    Held {
        pod: PodId,
        lease: Duration,
        renewals: u64,
    },
}

/// The lease of a planner while the group makes progress.
/// A planner renews its lease after half of this time, so a survey may take up to the other half.
pub const SHORT_LEASE: Duration = Duration::from_secs(20);

/// The members that may take a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Wave {
    /// The lowest ID in the range.
    pub first: PodId,
    /// The highest ID in the range.
    pub last: PodId,
    /// The number of members that are expected to take a slot. They spread their writes accordingly.
    pub size: usize,
    pub permit: Permit,
}

/// The time that a wave allows for the write of each of its members. An API server then needs about two cores.
const WRITE_INTERVAL: Duration = Duration::from_millis(4);

impl Wave {
    pub fn contains(&self, id: PodId) -> bool {
        (self.first..=self.last).contains(&id)
    }

    /// Returns the time over which the members spread their writes.
    pub fn spread(&self) -> Duration {
        WRITE_INTERVAL.saturating_mul(u32::try_from(self.size).unwrap_or(u32::MAX))
    }
}

/// The changes that a wave allows, or that a member waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Permit {
    pub access: Access,
    /// The edit that members may begin. A return, a Secret and a planned restart need none.
    pub edit: Option<ConfigMapRevisionId>,
}

/// How much a member may disrupt its program. A wave with one value also serves the members that wait for a lower one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Access {
    /// Only a member that is down may take a slot.
    Repair,
    /// A member may reload its program. Only a member that is down may restart it.
    Reload,
    /// No other member holds a slot, so a restart that has waited for `rollout-timeout` may also proceed.
    Alone,
    /// The group can spare the member, so it may restart its program.
    Restart,
}

/// The facts about the whole group that the rules of a member need, as the last planner has seen them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The workload. Its `update` is already the result of [`Workload::unfinished_update`].
    pub workload: Workload,
    /// The kinds of members that are available.
    pub examples: Vec<Example>,
    /// Whether a Secret has broken a member.
    pub is_harmed: bool,
    /// Whether the planner lacks the permission for its survey or its report. The other fields are then out of date.
    #[serde(default)]
    pub is_forbidden: bool,
    /// The value of the [phase annotation](crate::PHASE_ANNOTATION).
    pub phase: RolloutPhase,
    pub progress: Progress,
}

/// The fields of a row that the rules of other members read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Example {
    pub revision: ConfigMapRevisionId,
    pub outcome: Outcome,
    pub secrets: SecretsId,
    pub template: Option<TemplateId>,
    pub template_hash: Option<TemplateHash>,
}

impl Example {
    pub fn of(row: &Row) -> Example {
        Example {
            revision: row.revision,
            outcome: row.outcome,
            secrets: row.secrets,
            template: row.template,
            template_hash: row.template_hash,
        }
    }
}

/// The number of Pods of a large group in each condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The number of Pods that the workload wants.
    pub desired: usize,
    /// The number of available Pods.
    pub available: usize,
    /// The number of Pods that have the target revision.
    pub updated: usize,
}

/// The parts of the state that must not change while a member takes a slot, or while the planner surveys the group.
///
/// The target and the stage are included because kubesup 0.1.0 can change them without closing the wave.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Mark {
    pub era: Era,
    pub number: u64,
    target: ConfigMapRevisionId,
    stage: Stage,
}

impl Mark {
    /// Returns the mark of a large group.
    pub fn of(state: &RolloutState) -> Option<Mark> {
        let (group, waves) = state.large()?;
        Some(Mark {
            era: waves.era,
            number: waves.number,
            target: group.target,
            stage: group.stage.clone(),
        })
    }
}

impl Waves {
    /// Returns the waves of a group that has just become large.
    pub(crate) fn new(era: Era, group: &Group, workload: Workload) -> Waves {
        Waves {
            era,
            number: 0,
            term: 0,
            round: 0,
            audit: 0,
            planner: PlannerRole::Wanted,
            wave: None,
            overview: Overview {
                progress: Progress {
                    desired: workload.replicas,
                    ..Progress::default()
                },
                workload,
                // The rows of the small group stay in the state until their members have reported.
                examples: Vec::new(),
                is_harmed: false,
                is_forbidden: false,
                phase: group.phase(),
            },
        }
    }

    /// Returns whether this member is the planner.
    pub(crate) fn is_planned_by(&self, id: PodId) -> bool {
        matches!(self.planner, PlannerRole::Held { pod, .. } if pod == id)
    }

    pub(crate) fn open(&mut self, wave: Wave) {
        self.number = self.number.saturating_add(1);
        self.wave = Some(wave);
    }

    /// Closes the wave, if one is open, and invalidates every survey that has begun.
    pub(crate) fn close(&mut self) {
        self.number = self.number.saturating_add(1);
        self.wave = None;
    }

    /// Begins a round if the target changes, or gets another canary.
    pub(crate) fn follow_stage(&mut self, before: &Group, after: &Group) {
        if after.target != before.target || (after.stage == Stage::Canary && !before.is_in_trial())
        {
            self.round = self.round.wrapping_add(1);
        }
    }

    /// Makes a member the planner.
    pub(crate) fn claim(&mut self, pod: PodId) {
        self.close();
        self.term = self.term.saturating_add(1);
        self.planner = PlannerRole::Held {
            pod,
            lease: SHORT_LEASE,
            renewals: 0,
        };
    }

    /// Asks for a planner's attention. A planner that has died is then replaced soon.
    pub(crate) fn summon(&mut self) {
        self.close();
        match &mut self.planner {
            PlannerRole::Held { lease, .. } => *lease = SHORT_LEASE,
            role => *role = PlannerRole::Wanted,
        }
    }
}
