//! Creates the channels between the supervisor and the other components.

use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::orders::{Ordered, Orders};
use super::publish::Readers;
use kubesup_lifecycle::Drained;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{LeaseNews, LeaseRequest};
use kubesup_state::{Observation, Wanted};

/// Capacity of the watch update channel. A full channel blocks the watches.
///
/// Rationale: larger than the burst at startup.
const OBSERVATIONS: usize = 256;

/// Capacity of the channels for cluster requests and Lease events. If a channel is full, a request counts as
/// unanswered, shutdown skips the drain, or the Lease watch blocks.
///
/// Rationale: at most one write, one read and one drain are in flight, and a Lease changes only every few seconds.
const REQUESTS: usize = 16;

/// Maximum number of queued control requests, such as `kubesup restart`.
///
/// Rationale: the supervisor takes each request almost immediately.
/// At the limit: further requests are rejected.
const ORDERS: usize = 16;

/// The channels through which other components reach the supervisor.
///
/// The handle exists before the supervisor runs, because the HTTP server starts first. Unused channels can be dropped.
/// For example, local mode has no drain.
#[derive(Debug)]
pub struct Handle {
    /// The required watches.
    pub wanted_rx: watch::Receiver<Wanted>,
    /// The sender for watch updates. The service stops if all senders are dropped.
    pub observations_tx: mpsc::Sender<Observation>,
    /// The published snapshots of the service.
    pub snapshots_rx: watch::Receiver<Snapshot>,
    /// The supervisor's requests to the cluster.
    pub requests_rx: mpsc::Receiver<ClusterRequest>,
    /// The sender for Lease events. The channel is separate, so that a burst of watch updates cannot delay a renewal.
    pub lease_tx: mpsc::Sender<LeaseNews>,
    /// The sender for control requests.
    pub orders_tx: mpsc::Sender<Ordered>,
    /// Canceled when file changes are no longer needed.
    pub enough: CancellationToken,
}

/// The supervisor's ends of the channels.
pub struct Ends {
    pub(super) readers: Readers,
    pub(super) observations_rx: mpsc::Receiver<Observation>,
    pub(super) requests_tx: mpsc::Sender<ClusterRequest>,
    pub(super) lease_rx: mpsc::Receiver<LeaseNews>,
    pub(super) orders: Orders,
    pub(super) enough: CancellationToken,
}

impl Handle {
    /// Creates the channels with the initial watches and the metrics registry.
    pub fn new(wanted: Wanted, metrics: Metrics) -> (Handle, Ends) {
        let (wanted_tx, wanted_rx) = watch::channel(wanted);
        let (observations_tx, observations_rx) = mpsc::channel(OBSERVATIONS);
        let (snapshots_tx, snapshots_rx) = watch::channel(Snapshot::default());
        let (requests_tx, requests_rx) = mpsc::channel(REQUESTS);
        let (news_tx, news_rx) = mpsc::channel(REQUESTS);
        let (orders_tx, orders_rx) = mpsc::channel(ORDERS);
        let enough = CancellationToken::new();
        let handle = Handle {
            wanted_rx,
            observations_tx,
            snapshots_rx,
            requests_rx,
            lease_tx: news_tx,
            orders_tx,
            enough: enough.clone(),
        };
        let ends = Ends {
            readers: Readers {
                snapshots_tx,
                wanted_tx,
                metrics,
            },
            observations_rx,
            requests_tx,
            lease_rx: news_rx,
            orders: Orders::new(orders_rx),
            enough,
        };
        (handle, ends)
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
        answer: oneshot::Sender<Drained>,
    },
}
