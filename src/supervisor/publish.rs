//! Publishes the state of the service as snapshots, desired watches and metrics.

use std::sync::Arc;

use tokio::sync::watch;

use kubesup_os::metrics::Metrics;
use kubesup_service::history::History;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{Measure, Service};
use kubesup_state::Wanted;

/// The channels and metrics through which the state is published.
pub(super) struct Readers {
    pub(super) snapshots_tx: watch::Sender<Snapshot>,
    pub(super) wanted_tx: watch::Sender<Wanted>,
    pub(super) metrics: Metrics,
}

impl Readers {
    /// Publishes the current state, and notifies subscribers only of changes.
    pub(super) fn publish(&self, service: &Service) {
        self.wanted_tx.send_if_modified(|known| {
            let changed = known != service.wanted();
            if changed {
                known.clone_from(service.wanted());
            }
            changed
        });
        let snapshot = service.snapshot();
        self.snapshots_tx.send_if_modified(|known| {
            let changed = !known.is_same(&snapshot);
            *known = snapshot;
            changed
        });
    }

    /// Returns the published history.
    pub(super) fn history(&self) -> Arc<History> {
        Arc::clone(&self.snapshots_tx.borrow().history)
    }

    pub(super) fn measure(&self, measure: Measure) {
        let metrics = &self.metrics;
        match measure {
            Measure::Rendered { result, took } => metrics.rendered(result, took),
            Measure::Reacted(reaction) => metrics.reacted(reaction),
            Measure::HookEnded { hook, code, took } => metrics.hook_ended(hook, code, took),
            Measure::Restarted(reason) => metrics.restarted(reason),
            Measure::Led(change) => metrics.led(change),
            Measure::OutOfMemory(kills) => metrics.out_of_memory(kills),
        }
    }

    /// Reports the total number of reaped orphans.
    pub(super) fn orphans_reaped(&self, count: u64) {
        self.metrics.orphans_reaped(count);
    }
}
