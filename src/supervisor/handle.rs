//! Owns the channels between the supervisor and all around it: it makes both ends, keeps one of each and hands out the other. Never sends
//! anything.

use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::orders::{Ordered, Orders};
use super::publish::Readers;
use kubesup_lifecycle::Drained;
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{LeaseNews, LeaseRequest};
use kubesup_state::{Observation, Wanted};

/// Observations that wait for the fold; when it is full the sources wait, and with them their watches.
///
/// Limit: more than a start brings at once.
/// At it: the sources wait, and with them their watches.
const OBSERVATIONS: usize = 256;

/// Requests to the cluster, and news of the group's Lease, that wait for whoever takes them.
///
/// Limit: there is one write, one read and one drain at a time, and a Lease changes every few seconds.
/// At it: a request counts as not answered, a stop does not drain, and the watch of the Lease waits.
const REQUESTS: usize = 16;

/// Orders of operators that wait for the supervisor.
///
/// Limit: it takes each within a moment.
/// At it: the next one is refused.
const ORDERS: usize = 16;

/// How others reach the supervisor. It is there before the supervisor runs, since HTTP answers before anything is read. What nobody
/// takes of it is dropped, and the supervisor does without: where there is no cluster nothing drains.
#[derive(Debug)]
pub struct Handle {
    /// Which watches are needed.
    pub wanted_rx: watch::Receiver<Wanted>,
    /// What they see. When nobody observes any more, the service is stopped.
    pub observations_tx: mpsc::Sender<Observation>,
    /// Where readers look.
    pub snapshots_rx: watch::Receiver<Snapshot>,
    /// What is asked of the cluster.
    pub requests_rx: mpsc::Receiver<ClusterRequest>,
    /// What is heard of the group's Lease: apart from the observations, a storm of which must not hold up a renewal.
    pub lease_tx: mpsc::Sender<LeaseNews>,
    /// What operators ask for.
    pub orders_tx: mpsc::Sender<Ordered>,
    /// Cancelled when no change of a file means anything any more.
    pub enough: CancellationToken,
}

/// The supervisor's own ends.
pub struct Ends {
    pub(super) readers: Readers,
    pub(super) observations_rx: mpsc::Receiver<Observation>,
    pub(super) requests_tx: mpsc::Sender<ClusterRequest>,
    pub(super) lease_rx: mpsc::Receiver<LeaseNews>,
    pub(super) orders: Orders,
    pub(super) enough: CancellationToken,
}

impl Handle {
    /// With the watches that are needed at first, and where what happens is counted.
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

/// What the supervisor asks of the cluster.
#[derive(Debug)]
pub enum ClusterRequest {
    /// Answered by [`LeaseNews`], in order with what the Lease's watch sees.
    Lease(Box<LeaseRequest>),
    /// What becomes of the own Pod's endpoints.
    Drain {
        /// The own Pod's UID.
        uid: String,
        /// Where to say so. Nobody waits any more when it is closed.
        answer: oneshot::Sender<Drained>,
    },
}
