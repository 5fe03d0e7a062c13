//! Publishes the state of the service as snapshots, desired watches and metrics.

use std::sync::Arc;

use kubesup_os::metrics::Metrics;
use kubesup_service::history::History;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{MetricUpdate, Service};
use kubesup_state::DesiredWatches;
use tokio::sync::watch;

/// The channels and metrics through which the state is published.
pub(super) struct Publisher {
    pub(super) snapshots_tx: watch::Sender<Snapshot>,
    pub(super) watches_tx: watch::Sender<DesiredWatches>,
    pub(super) metrics: Metrics,
}

impl Publisher {
    /// Publishes the current state, and notifies subscribers only of changes.
    pub(super) fn publish(&self, service: &Service, health_output: Option<Arc<[String; 2]>>) {
        self.watches_tx.send_if_modified(|published| {
            let changed = published != service.desired_watches();
            if changed {
                published.clone_from(service.desired_watches());
            }
            changed
        });
        let snapshot = Snapshot {
            health_output,
            ..service.snapshot()
        };
        self.snapshots_tx.send_if_modified(|published| {
            let changed = !published.is_same(&snapshot);
            *published = snapshot;
            changed
        });
    }

    /// Returns the published history.
    pub(super) fn history(&self) -> Arc<History> {
        Arc::clone(&self.snapshots_tx.borrow().history)
    }

    pub(super) fn measure(&self, measure: MetricUpdate) {
        let metrics = &self.metrics;
        match measure {
            MetricUpdate::Rendered { result, duration } => metrics.rendered(result, duration),
            MetricUpdate::Action(reaction) => metrics.record_action(reaction),
            MetricUpdate::HookExited {
                hook,
                code,
                duration,
            } => metrics.record_hook_exit(hook, code, duration),
            MetricUpdate::Restarted(reason) => metrics.restarted(reason),
            MetricUpdate::Leadership(change) => metrics.record_leadership_change(change),
            MetricUpdate::OutOfMemory(kills) => metrics.out_of_memory(kills),
        }
    }

    /// Reports the total number of reaped orphans.
    pub(super) fn orphans_reaped(&self, count: u64) {
        self.metrics.orphans_reaped(count);
    }
}
