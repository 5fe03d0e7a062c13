//! Creates the channels between the supervisor and the other components.

use kubesup_lifecycle::Drained;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{LeaseEvent, LeaseRequest, RolloutEvent, RolloutRequest};
use kubesup_state::{DesiredWatches, WatchUpdate};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::control::{ControlMessage, ControlRequests};
use super::publish::Publisher;

/// Capacity of the watch update channel. A full channel blocks the watches.
///
/// Larger than the burst at startup.
const UPDATE_CAPACITY: usize = 256;

/// Capacity of the channels for cluster requests and Lease events. If a channel is full, a request counts as
/// unanswered, shutdown skips the drain, or the Lease watch blocks.
///
/// At most one write, one read and one drain are in flight, and a Lease changes only every few seconds.
const REQUEST_CAPACITY: usize = 16;

/// Maximum number of queued control requests, such as `kubesup restart`.
///
/// At the limit, further requests are rejected.
const MAX_CONTROL_REQUESTS: usize = 16;

/// The channels through which other components reach the supervisor.
///
/// The handle exists before the supervisor runs, because the HTTP server starts first. Unused channels can be dropped.
/// For example, local mode has no drain.
#[derive(Debug)]
pub struct Handle {
    /// The required watches.
    pub watches_rx: watch::Receiver<DesiredWatches>,
    /// The sender for watch updates. The service stops if all senders are dropped.
    pub updates_tx: mpsc::Sender<WatchUpdate>,
    /// The published snapshots of the service.
    pub snapshots_rx: watch::Receiver<Snapshot>,
    /// The supervisor's requests to the cluster.
    pub requests_rx: mpsc::Receiver<ClusterRequest>,
    /// The sender for Lease events. The channel is separate, so that a burst of watch updates cannot delay a renewal.
    pub lease_tx: mpsc::Sender<LeaseEvent>,
    /// The requests for the rollout state.
    pub rollout_requests_rx: mpsc::Receiver<RolloutRequest>,
    /// The sender for rollout events.
    pub rollout_tx: mpsc::Sender<RolloutEvent>,
    /// The sender for control requests.
    pub control_tx: mpsc::Sender<ControlMessage>,
    /// Canceled when file changes are no longer needed.
    pub stop_watching: CancellationToken,
}

/// The supervisor's ends of the channels.
pub struct SupervisorChannels {
    pub(super) publisher: Publisher,
    pub(super) updates_rx: mpsc::Receiver<WatchUpdate>,
    pub(super) requests_tx: mpsc::Sender<ClusterRequest>,
    pub(super) lease_rx: mpsc::Receiver<LeaseEvent>,
    pub(super) rollout_requests_tx: mpsc::Sender<RolloutRequest>,
    pub(super) rollout_rx: mpsc::Receiver<RolloutEvent>,
    pub(super) control: ControlRequests,
    pub(super) stop_watching: CancellationToken,
}

impl Handle {
    /// Creates the channels with the initial watches and the metrics registry.
    pub fn new(wanted: DesiredWatches, metrics: Metrics) -> (Handle, SupervisorChannels) {
        let (watches_tx, watches_rx) = watch::channel(wanted);
        let (updates_tx, updates_rx) = mpsc::channel(UPDATE_CAPACITY);
        let (snapshots_tx, snapshots_rx) = watch::channel(Snapshot::default());
        let (requests_tx, requests_rx) = mpsc::channel(REQUEST_CAPACITY);
        let (lease_tx, lease_rx) = mpsc::channel(REQUEST_CAPACITY);
        let (rollout_requests_tx, rollout_requests_rx) = mpsc::channel(REQUEST_CAPACITY);
        let (rollout_tx, rollout_rx) = mpsc::channel(REQUEST_CAPACITY);
        let (control_tx, control_rx) = mpsc::channel(MAX_CONTROL_REQUESTS);
        let stop_watching = CancellationToken::new();
        let handle = Handle {
            watches_rx,
            updates_tx,
            snapshots_rx,
            requests_rx,
            lease_tx,
            rollout_requests_rx,
            rollout_tx,
            control_tx,
            stop_watching: stop_watching.clone(),
        };
        let channels = SupervisorChannels {
            publisher: Publisher {
                snapshots_tx,
                watches_tx,
                metrics,
            },
            updates_rx,
            requests_tx,
            lease_rx,
            rollout_requests_tx,
            rollout_rx,
            control: ControlRequests::new(control_rx),
            stop_watching,
        };
        (handle, channels)
    }
}

/// A request from the supervisor to the cluster.
#[derive(Debug)]
pub enum ClusterRequest {
    /// A Lease request. The response is a Lease event, ordered with the events of the Lease watch.
    Lease(Box<LeaseRequest>),
    /// Watches the endpoints of this Pod during a drain.
    Drain {
        /// The UID of this Pod.
        uid: String,
        /// The response channel. The supervisor closes the channel when it stops waiting.
        response: oneshot::Sender<Drained>,
    },
}
