//! Follows one version of the named ConfigMaps from its selection until the next selection.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::ReloadError;
use kubesup_rollout::{self as protocol, ConfigMapSnapshot, Progress};
use kubesup_settings::private::Audience;
use kubesup_state::{Inputs, Sources};

use super::sources;
use crate::error::RevisionError;
use crate::revisions::{Revision, Revisions};

/// The number of failed reloads that fails a revision in a rollout.
///
/// A single failure can have another cause, such as a program that is busy.
const MAX_RELOAD_FAILURES: u32 = 2;

/// The attempt to run the program with one version of the named ConfigMaps.
#[derive(Debug)]
pub(super) struct Attempt {
    snapshot: ConfigMapSnapshot,
    /// The inputs that `Revisions` last received.
    inputs: Option<Arc<Inputs>>,
    is_written: bool,
    run: Run,
}

/// The results since the attempt began, or since the service last rolled it back by its own rules.
#[derive(Debug, Default)]
struct Run {
    is_verified: bool,
    reload_failures: u32,
    /// An exit or a repeated reload failure. It counts until the program passes the stability window.
    incident: Option<RevisionError>,
    /// A rejection, bad health or a timeout. It counts only while it lasts.
    error: Option<RevisionError>,
    /// When the program must be healthy, and whether that time has passed.
    deadline: Option<(Duration, bool)>,
}

impl Attempt {
    pub(super) fn new(snapshot: ConfigMapSnapshot) -> Attempt {
        Attempt {
            snapshot,
            inputs: None,
            is_written: false,
            run: Run::default(),
        }
    }

    pub(super) fn revision(&self) -> protocol::SnapshotId {
        self.snapshot.revision()
    }

    pub(super) fn is_written(&self) -> bool {
        self.is_written
    }

    pub(super) fn has_references(&self, sources: &Sources) -> bool {
        let inputs = self.inputs.as_ref();
        inputs.is_some_and(|inputs| inputs.sources.references == sources.references)
    }

    pub(super) fn failure(&self) -> Option<&RevisionError> {
        self.run.incident.as_ref().or(self.run.error.as_ref())
    }

    pub(super) fn report(&self) -> (ConfigMapSnapshot, Progress) {
        let progress = match self.failure() {
            // Other Pods read the reason, so it must not quote the output of a hook.
            Some(error) => Progress::Failed(
                protocol::Cause::Exit,
                Audience::Public.view(&error.to_string()).into_owned(),
            ),
            None if self.run.is_verified => Progress::Verified,
            None => Progress::Applying,
        };
        (self.snapshot.clone(), progress)
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let (at, has_passed) = self.run.deadline?;
        (!has_passed).then_some(at)
    }

    /// Returns the latest revision with this attempt's ConfigMaps. `snapshot` has the ConfigMaps of `latest`.
    pub(super) fn permit(
        &mut self,
        latest: &Revision,
        snapshot: &ConfigMapSnapshot,
        revisions: &Revisions,
    ) -> Revision {
        let mut permitted = latest.clone();
        if *snapshot != self.snapshot {
            let known = [revisions.selected(), revisions.target(), Some(latest)];
            let known = known.map(|it| it.map(|it| &it.inputs.sources));
            let mut sources = latest.inputs.sources.clone();
            sources::replace(&mut sources, &self.snapshot, &known);
            let same = self.inputs.take().filter(|it| it.sources == sources);
            permitted.inputs = same.unwrap_or_else(|| Arc::new(sources.into()));
        }
        self.inputs = Some(Arc::clone(&permitted.inputs));
        permitted
    }

    /// Records whether the selected revision has this attempt's ConfigMaps. Returns the result if it has changed.
    pub(super) fn track_disk(&mut self, selected: Option<&Revision>) -> Option<bool> {
        let both = selected.zip(self.inputs.as_ref());
        let is_written =
            both.is_some_and(|(it, own)| sources::is_same(&it.inputs.sources, &own.sources));
        if std::mem::replace(&mut self.is_written, is_written) == is_written {
            return None;
        }
        if !is_written {
            self.run = Run::default();
        }
        Some(is_written)
    }

    /// Records the current error, if any. `timeout` is `None` while the program is not supposed to run.
    pub(super) fn update(
        &mut self,
        error: Option<RevisionError>,
        is_healthy: bool,
        timeout: Option<Duration>,
        now: Duration,
    ) {
        let run = &mut self.run;
        let is_timed = !run.is_verified && (self.is_written || error.is_none());
        run.deadline = timeout.filter(|_| is_timed).map(|timeout| {
            let at = run.deadline.map_or(now + timeout, |(at, _)| at);
            (at, at <= now)
        });
        let is_overdue =
            matches!(run.deadline, Some((_, true))) && !(is_healthy && self.is_written);
        run.error = error.or_else(|| {
            let timeout = timeout.filter(|_| is_overdue)?;
            Some(RevisionError::Timeout(timeout))
        });
    }

    pub(super) fn exited(&mut self, error: &RevisionError) {
        if self.is_written {
            self.run.incident = Some(error.clone());
        }
    }

    pub(super) fn reload_failed(&mut self, error: &ReloadError) {
        if self.is_written && !self.run.is_verified {
            self.run.reload_failures += 1;
            if self.run.reload_failures >= MAX_RELOAD_FAILURES {
                self.run.incident = Some(RevisionError::Reload(error.clone()));
            }
        }
    }

    pub(super) fn verified(&mut self) {
        if self.is_written {
            self.run = Run {
                is_verified: true,
                ..Run::default()
            };
        }
    }
}
