//! Handles the rules that apply only before the first start: binds, `min-members`, the leader and the first check.

use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, ContainerStatus};
use kubesup_lifecycle::Lifecycle;
use kubesup_render::package::{BasePackage, binds};
use kubesup_settings::{BindingMode, Hook, Settings};
use kubesup_state::ClusterState;
use kubesup_state::Problem::{HeadlessService, ServiceDeleted};

use super::binds::status_changes;
use super::message::{Facts, Output};
use super::min_members;
use super::start_gate::{LeaderWait, StartGate};
use crate::{LogRecord, Write};

/// The exit status for usage errors, from `sysexits.h`.
pub(super) const EX_USAGE: i32 = 64;

/// The exit status of a task whose configuration is rejected or incomplete, from `sysexits.h`.
pub(crate) const EX_CONFIG: i32 = 78;

/// When the `check` hook runs. Before the first start, the hook can need links and files that `init` creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum FirstCheck {
    /// The hook runs before changed files are written.
    #[default]
    Normal,
    /// The hook failed. It runs again after the files are written and `init` has run.
    Deferred,
    /// `init` has run, and the program starts when the hook succeeds.
    Required,
}

/// The conditions of the first start.
#[derive(Debug, Default)]
pub(super) struct Startup {
    gate: StartGate,
    binds: Vec<binds::Status>,
    /// Why `min-members` delays the first start.
    missing_members: Option<String>,
    first_check: FirstCheck,
    /// The image that this container started with.
    image: String,
}

impl Startup {
    pub(super) fn gate(&self) -> StartGate {
        self.gate
    }

    pub(super) fn binds(&self) -> &[binds::Status] {
        &self.binds
    }

    /// Returns why a bind blocks the first start, or would block that of a new Pod.
    pub(super) fn blocking_bind(&self, settings: &Settings, facts: &Facts<'_>) -> Option<String> {
        if settings.binding_mode == BindingMode::Relaxed {
            return None;
        }
        let unsatisfied = self.binds.iter().find_map(|it| it.unsatisfied.clone());
        if unsatisfied.is_some() || self.gate.is_first() {
            return unsatisfied;
        }
        // Only this Pod still knows the address of such a Service.
        let mut problems = facts.observed.problems.iter();
        let lost = problems.find(|it| matches!(it, ServiceDeleted { .. } | HeadlessService { .. }));
        lost.map(ToString::to_string)
    }

    pub(super) fn missing_members(&self) -> Option<&String> {
        self.missing_members.as_ref()
    }

    pub(super) fn first_check(&self) -> FirstCheck {
        self.first_check
    }

    pub(super) fn image(&self) -> &str {
        &self.image
    }

    /// Returns whether nothing delays the main process any more.
    pub(super) fn is_over(&self) -> bool {
        self.gate == StartGate::Open && self.first_check == FirstCheck::Normal
    }

    /// Returns whether binds or missing members keep the first files off the disk.
    pub(super) fn blocks_writes(&self) -> bool {
        self.gate == StartGate::WaitsForBinds || self.missing_members.is_some()
    }

    /// Records the image at startup. The Pod shows a new image before the kubelet replaces the container.
    pub(super) fn record_image(&mut self, facts: &Facts<'_>) {
        let (Some(pod), Some(state)) = (facts.store.source(), &facts.observed.state) else {
            return;
        };
        let own =
            kubesup_state::pod::containers(pod).find(|own| own.name == state.pod.container.name);
        self.image = own.and_then(|own| own.image.clone()).unwrap_or_default();
    }

    /// Evaluates the binds and `min-members` in a rendered cluster state.
    pub(super) fn evaluate(
        &mut self,
        state: &ClusterState,
        base: &BasePackage,
        settings: &Settings,
        facts: &Facts<'_>,
        outputs: &mut Vec<Output>,
    ) {
        // A restored state shows that the program has run before, and does not change until the API server returns.
        let may_wait = self.gate.is_first() && !facts.is_offline();
        self.missing_members = if may_wait {
            min_members::missing(settings.min_members, state)
        } else {
            None
        };
        let Ok(base) = base else { return };
        let statuses = binds::statuses(state, &base.metadata);
        let mut lines = status_changes(&self.binds, &statuses);
        self.binds = statuses;
        if may_wait && self.blocking_bind(settings, facts).is_some() {
            self.gate = StartGate::WaitsForBinds;
        } else if self.gate == StartGate::WaitsForBinds {
            self.gate = StartGate::WaitsForState;
        }
        if self.gate == StartGate::WaitsForBinds && !lines.is_empty() {
            lines.push(LogRecord::info("Waiting for service binds..."));
        }
        outputs.extend(lines.into_iter().map(Output::Log));
    }

    /// Records that files are on disk.
    pub(super) fn written(&mut self, leader: LeaderWait) {
        self.gate = self.gate.after_writing(leader);
    }

    /// Returns whether to write files although their check failed, and to repeat the check before the start.
    pub(super) fn defer_check(&mut self, write: &Write, outputs: &mut Vec<Output>) -> bool {
        let has_hook = |hook: Hook| write.config.files.contains_key(hook.path());
        let can_help =
            has_hook(Hook::Init) || has_hook(Hook::Install) || !write.settings.links.is_empty();
        if !can_help || self.is_over() {
            return false;
        }
        outputs.push(Output::Log(LogRecord::info(
            "the check failed, running it again after the files, the links and init are ready",
        )));
        self.first_check = FirstCheck::Deferred;
        true
    }

    /// Requires a deferred check once `init` has run. Returns whether this call required it.
    pub(super) fn resume_check(&mut self, program: &Lifecycle) -> bool {
        let resumes = self.first_check == FirstCheck::Deferred && program.is_ready_for_check();
        if resumes {
            self.first_check = FirstCheck::Required;
        }
        resumes
    }

    /// Lets the program start if the repeated check was required, because an update has passed it.
    pub(super) fn check_passed(&mut self) {
        if self.first_check == FirstCheck::Required {
            self.first_check = FirstCheck::Normal;
        }
    }
}

/// Returns the kubelet's status of this container.
fn container_status<'a>(facts: &Facts<'a>) -> Option<&'a ContainerStatus> {
    let (pod, state) = (facts.store.source()?, facts.observed.state.as_ref()?);
    kubesup_state::pod::container_status(pod, &state.pod.container.name)
}

/// Returns whether the state describes a container that started together with this process. Both use the node's clock.
fn is_this_container(state: &ContainerState, facts: &Facts<'_>) -> bool {
    let Some(started) = state.running.as_ref().and_then(|it| it.started_at.as_ref()) else {
        return false;
    };
    let started = u64::try_from(started.0.as_second()).unwrap_or_default();
    let age = facts.clocks.lifecycle.wall.saturating_sub(started);
    // Allow one second for rounding, and one for loading the executable.
    age <= facts.now().as_secs() + 2
}

fn is_oom_kill(ended: &ContainerStateTerminated) -> bool {
    ended.reason.as_deref() == Some("OOMKilled")
}

/// The likely cause of the previous container's exit.
pub(crate) struct ContainerExit {
    /// A clause such as `it was OOM-killed`.
    pub(crate) text: String,
    /// Whether the container was OOM-killed, or has a memory limit and no reported cause yet.
    pub(crate) may_be_memory: bool,
}

/// Returns the likely cause of the previous container's exit. `was_stopping` is whether
/// that container had begun its shutdown.
pub(crate) fn exit_cause(facts: &Facts<'_>, was_stopping: bool) -> Option<ContainerExit> {
    if was_stopping {
        return Some(ContainerExit {
            text: "it was stopped, probably because its liveness probe failed".to_owned(),
            may_be_memory: false,
        });
    }
    let ended = container_status(facts).and_then(|own| {
        let state = own.state.as_ref()?;
        // The status can still show the previous container as running, and `lastState` is then an even earlier exit.
        let latest = if state.waiting.is_some() || is_this_container(state, facts) {
            own.last_state.as_ref()?
        } else {
            state
        };
        latest.terminated.as_ref()
    });
    let limit = facts
        .observed
        .pod
        .as_ref()?
        .container
        .resources
        .limits
        .memory_bytes;
    let limit = limit.map(|bytes| format!("its memory limit of {} MiB", bytes >> 20));
    let text = match (ended, limit) {
        (Some(ended), _) if !is_oom_kill(ended) => format!("its status was {}", ended.exit_code),
        (Some(_), Some(limit)) => format!("it was OOM-killed at {limit}"),
        (Some(_), None) => "it was OOM-killed".to_owned(),
        (None, limit) => format!(
            "kubectl describe pod shows the cause, such as a failed probe or {}",
            limit?
        ),
    };
    let may_be_memory = ended.is_none_or(is_oom_kill);
    Some(ContainerExit {
        text,
        may_be_memory,
    })
}
