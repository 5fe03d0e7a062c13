//! Defines the inputs and outputs of the configuration lifecycle.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::{Command, Delivery, Event, Files, Lifecycle};
use kubesup_render::package::redaction::Secrets;
use kubesup_render::package::{BasePackage, UserToml};
use kubesup_rollout::Grant;
use kubesup_settings::StartupChange;
use kubesup_state::{ClusterState, ObservedState, RevisionId, Store};

use crate::cache::PreviousContainer;
use crate::error::{DiskError, UpdateError};
use crate::leadership::Leadership;
use crate::request::{RenderRequest, RenderResult};
use crate::snapshot::RevisionInfo;
use crate::{Clocks, LogRecord, Write, WriteError, WriteReport};

/// A read-only view of the other components, as of one step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) clocks: Clocks,
    pub(crate) observed: &'a Arc<ObservedState>,
    pub(crate) store: &'a Store,
    pub(crate) program: &'a Lifecycle,
    pub(crate) leadership: &'a Leadership,
    /// Whether this Pod is terminating or shutdown has begun.
    pub(crate) is_ending: bool,
    /// Whether the cache or the history of a previous container is still loading.
    pub(crate) is_loading: bool,
}

impl Facts<'_> {
    /// Returns the time since kubesup started.
    pub(crate) fn now(&self) -> Duration {
        self.clocks.lifecycle.mono
    }

    /// Returns whether the cluster state comes from the cache.
    pub(crate) fn is_offline(&self) -> bool {
        self.observed.restored_at.is_some()
    }
}

/// An event that the configuration lifecycle handles.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "an input is handled once and never stored, so a box would only add an allocation"
)]
pub(crate) enum Input {
    /// The facts or the time may have changed. Only this input starts new work.
    Tick,
    /// The cache of a previous container was loaded.
    Cache(Box<PreviousContainer>),
    /// The package directory changed.
    Package(BasePackage),
    /// `user.toml` changed.
    UserToml(UserToml),
    /// The digests of the watched files changed.
    WatchedFiles(Arc<Files>),
    /// A user asked for a new render, and `user.toml` was read again.
    Rescanned(UserToml),
    /// The member's decisions changed.
    Grant(Grant),
    /// The rollout lets this member load its changed Secrets and watched files.
    AdmitSecrets,
    /// The response to [`Output::Render`].
    Rendered(RenderResult),
    /// The response to [`Output::Check`], with the Secret values that the hook could read.
    Checked(Result<Event, Vec<DiskError>>, Secrets),
    /// The response to [`Output::Write`].
    Written(Result<WriteReport, WriteError>),
    /// Another process has changed these files and links.
    Drifted(Vec<String>),
    /// The response to [`Output::RestartRequired`]. After `Wait`, the response `Now` follows when the restart may begin.
    Restart(RestartTurn),
    /// The lifecycle issued this command.
    Command(Command),
    /// Leadership ends in this term. The files must be rendered without it, ahead of any other change.
    Demote(u64),
    /// Leadership ends before any leader files have reached the disk.
    CancelPromotion,
    /// The `check` hook must not delay a shutdown.
    StopCheck,
    /// The kernel has killed the program for lack of memory.
    OutOfMemory(OutOfMemory),
}

/// Whether a planned restart may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestartTurn {
    Now,
    Wait,
}

/// An action or an event for the other components, which must handle the outputs in order.
#[derive(Debug)]
pub(crate) enum Output {
    /// The startup settings are fixed.
    Pinned,
    /// From now on, the latest revision comes from the API server, without any cached object.
    Live,
    /// These values of kubesup's environment come from Secrets.
    SecretVariables(Secrets),
    Render(Box<RenderRequest>),
    CancelRender,
    Check(Write),
    KillCheck,
    /// An edit is valid, but needs a planned restart. Respond with [`Input::Restart`] immediately.
    RestartRequired,
    Write(Write),
    /// See [`Event::Restored`].
    Restored(Vec<String>),
    /// The write succeeded or failed. See [`Event::WriteEnded`].
    WriteEnded {
        is_torn: bool,
        is_stray_promotion: bool,
    },
    /// Whether the templates need the leaders of the bound groups.
    ReadLeaders(bool),
    /// Whether the package needs the replica count.
    ReadReplicas(bool),
    /// An update was accepted or rejected.
    Concluded(Box<Conclusion>),
    /// A rollback has begun.
    RolledBack {
        failed: RevisionId,
        fallback: RevisionId,
    },
    /// The files on disk have a new leader, which affects the program.
    LeaderChanged,
    /// The current configuration changed, other than for a demotion.
    CurrentChanged,
    /// The lifecycle must make the program load the files on disk.
    Deliver(Delivery),
    /// The program has loaded the attempted ConfigMaps, so a health check is due.
    CheckHealth,
    /// The files for the demotion in this term cannot be written, and the program may be running.
    DemotionFailed(u64, UpdateError),
    /// kubesup must exit with this status before the first start.
    CannotStart {
        errors: Vec<String>,
        code: i32,
    },
    /// The configuration of a task is still incomplete after this time.
    StartTimedOut(Duration),
    /// The revision no longer changes.
    Frozen,
    Log(LogRecord),
}

/// An accepted or rejected update, for the history.
#[derive(Debug)]
pub(crate) struct Conclusion {
    /// The cause, if the update was not triggered by an edit or by the cluster state.
    pub(crate) cause: Option<String>,
    /// Whether the revision is the own copy after a rollback, or the group's stored copy.
    pub(crate) restores_revision: bool,
    pub(crate) info: RevisionInfo,
    pub(crate) cluster_state: Arc<ClusterState>,
    pub(crate) base: BasePackage,
    /// The files on disk before the update.
    pub(crate) before: Arc<Files>,
    pub(crate) on_disk: Arc<Files>,
    /// The setting because of which the written files restart the program.
    pub(crate) startup_change: Option<StartupChange>,
    /// Why the update was rejected.
    pub(crate) error: Option<UpdateError>,
    /// Whether the update reused the accepted revision, although the latest revision differs.
    pub(crate) keeps_inputs: bool,
    pub(crate) duration: Duration,
}
