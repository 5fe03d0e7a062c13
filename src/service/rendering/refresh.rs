//! Applies the cluster state to the current inputs while an edit is rejected.
//!
//! Such a render is called a refresh. It takes priority over another attempt with the rejected edit.

use std::sync::Arc;
use std::time::Duration;

use kubesup_common::truncate;
use kubesup_render::package::BasePackage;
use kubesup_state::{ClusterState, Inputs};

use super::{PendingRender, Purpose, Work};
use crate::{Clocks, LogRecord, Service};

/// An edit that was rejected while other inputs are on disk.
#[derive(Debug)]
pub(super) struct RejectedEdit {
    inputs: Arc<Inputs>,
    base: BasePackage,
    failed_refresh: Option<FailedRefresh>,
}

/// The last refresh, if it failed.
#[derive(Debug)]
struct FailedRefresh {
    state: Arc<ClusterState>,
    errors: Vec<String>,
    /// Set if the same refresh can succeed later, for example after a write error.
    retry_at: Option<Duration>,
}

impl super::Rendering {
    fn failed_refresh(&self) -> Option<&FailedRefresh> {
        self.rejected.as_ref()?.failed_refresh.as_ref()
    }

    /// Returns the errors of the last refresh.
    pub(crate) fn refresh_errors(&self) -> &[String] {
        self.failed_refresh().map_or(&[], |failed| &failed.errors)
    }

    pub(super) fn refresh_retry_at(&self) -> Option<Duration> {
        self.failed_refresh()?.retry_at
    }
}

impl Service {
    /// Starts a refresh if the inputs of `latest` are rejected and its cluster state is not on disk.
    /// Returns whether it started one.
    pub(super) fn refresh(
        &mut self,
        latest: &ClusterState,
        base: &BasePackage,
        clocks: Clocks,
    ) -> bool {
        let (Some(rejected), Some(current), Some(current_base)) = (
            &mut self.rendering.rejected,
            self.current.service(),
            self.current.base(),
        ) else {
            return false;
        };
        let is_stale = !latest.has_same_cluster_state(&current.cluster_state);
        rejected.failed_refresh.take_if(|failed| {
            !is_stale
                || failed
                    .retry_at
                    .is_some_and(|at| at <= clocks.lifecycle.mono)
        });
        let failed = rejected.failed_refresh.as_ref();
        if !is_stale
            || rejected.inputs.revision != latest.inputs.revision
            || rejected.base != *base
            || failed.is_some_and(|failed| failed.state.has_same_cluster_state(latest))
        {
            return false;
        }
        let state = Arc::new(ClusterState {
            inputs: Arc::clone(&current.cluster_state.inputs),
            ..latest.clone()
        });
        let base = current_base.clone();
        // The check of the rejected edit can hang.
        if matches!(&self.rendering.work, Work::Checking(asked, _) if asked.purpose == Purpose::Change)
        {
            self.cancel_check(clocks);
        }
        self.request_render(state, base, Purpose::Refresh, clocks);
        true
    }

    /// Records a rejected render, and schedules a refresh if the render contained new cluster state.
    pub(super) fn record_rejected_edit(&mut self, asked: &PendingRender, clocks: Clocks) {
        let previous = self.rendering.rejected.take();
        let (Some(current), Some(base)) = (self.current.service(), self.current.base()) else {
            return;
        };
        if asked.cluster_state.inputs.revision == current.cluster_state.inputs.revision
            && asked.base == *base
        {
            return;
        }
        let failed_refresh = previous.and_then(|previous| previous.failed_refresh);
        let attempted = failed_refresh.as_ref();
        let attempted = attempted.map_or(&current.cluster_state, |failed| &failed.state);
        if !asked.cluster_state.has_same_cluster_state(attempted) {
            self.debouncer.changed(clocks.lifecycle.mono);
        }
        self.rendering.rejected = Some(RejectedEdit {
            inputs: Arc::clone(&asked.cluster_state.inputs),
            base: asked.base.clone(),
            failed_refresh,
        });
    }

    /// Records the result of a refresh. An empty `errors` means success.
    pub(super) fn finish_refresh(
        &mut self,
        asked: &PendingRender,
        errors: &[String],
        clocks: Clocks,
    ) {
        let errors = truncate::lines(errors);
        if errors != self.rendering.refresh_errors() {
            for error in &errors {
                self.log(LogRecord::warn("cannot apply the cluster state").with("error", error));
            }
        }
        let retry_at = self.rendering.retry_at.take();
        if let Some(rejected) = &mut self.rendering.rejected {
            rejected.failed_refresh = (!errors.is_empty()).then(|| FailedRefresh {
                state: Arc::clone(&asked.cluster_state),
                errors,
                retry_at,
            });
        }
        // The edit can be valid with the new cluster state.
        self.debouncer.changed(clocks.lifecycle.mono);
    }
}
