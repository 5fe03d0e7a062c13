//! Owns the channels between the supervisor and all around it: it makes both ends, keeps one of each and hands out the other. Never sends
//! anything.

use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::orders::{Ordered, Orders};
use super::publish::Readers;
use crate::core::lifecycle::Drained;
use crate::core::service::{LeaseNews, LeaseRequest};
use crate::core::snapshot::Snapshot;
use crate::core::world::{Observation, Wanted};
use crate::shell::metrics::Metrics;

/// Observations that wait for the fold; when it is full the sources wait, and with them their watches.
///
/// Limit: more than a start brings at once.
/// At it: the sources wait, and with them their watches.
const OBSERVATIONS: usize = 256;

/// Requests about the group's Lease, and news of it, that wait for whoever takes them.
///
/// Limit: there is one write and one read at a time, and a Lease changes every few seconds.
/// At it: a request counts as not answered, and the watch of the Lease waits.
const LEASE: usize = 16;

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
    /// What is to be done with the group's Lease.
    pub lease_rx: mpsc::Receiver<LeaseRequest>,
    /// What is heard of it: apart from the observations, a storm of which must not hold up a renewal.
    pub lease_tx: mpsc::Sender<LeaseNews>,
    /// The question of a stop.
    pub drains_rx: mpsc::Receiver<DrainRequest>,
    /// What operators ask for.
    pub orders_tx: mpsc::Sender<Ordered>,
    /// Cancelled when no change of a file means anything any more.
    pub enough: CancellationToken,
}

/// The supervisor's own ends.
pub struct Ends {
    pub(super) readers: Readers,
    pub(super) observations_rx: mpsc::Receiver<Observation>,
    pub(super) lease_tx: mpsc::Sender<LeaseRequest>,
    pub(super) lease_rx: mpsc::Receiver<LeaseNews>,
    pub(super) drains_tx: mpsc::Sender<DrainRequest>,
    pub(super) orders: Orders,
    pub(super) enough: CancellationToken,
}

impl Handle {
    /// With the watches that are needed at first, and where what happens is counted.
    pub fn new(wanted: Wanted, metrics: Metrics) -> (Handle, Ends) {
        let (wanted_tx, wanted_rx) = watch::channel(wanted);
        let (observations_tx, observations_rx) = mpsc::channel(OBSERVATIONS);
        let (snapshots_tx, snapshots_rx) = watch::channel(Snapshot::default());
        let (requests_tx, requests_rx) = mpsc::channel(LEASE);
        let (news_tx, news_rx) = mpsc::channel(LEASE);
        let (drains_tx, drains_rx) = mpsc::channel(1);
        let (orders_tx, orders_rx) = mpsc::channel(ORDERS);
        let enough = CancellationToken::new();
        let handle = Handle {
            wanted_rx,
            observations_tx,
            snapshots_rx,
            lease_rx: requests_rx,
            lease_tx: news_tx,
            drains_rx,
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
            lease_tx: requests_tx,
            lease_rx: news_rx,
            drains_tx,
            orders: Orders::new(orders_rx),
            enough,
        };
        (handle, ends)
    }
}

/// Asks what becomes of the own Pod's endpoints. Nobody waits any more when `answer` is closed.
#[derive(Debug)]
pub struct DrainRequest {
    /// The own Pod's UID.
    pub uid: String,
    /// Where to say so.
    pub answer: oneshot::Sender<Drained>,
}
