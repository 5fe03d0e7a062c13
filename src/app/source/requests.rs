//! Dispatches the supervisor's cluster requests. Drains run here, concurrently with the requests that go to the Lease
//! task.

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesUnordered, StreamExt as _};
use kubesup_cluster::drain::{self, Endpoints};
use kubesup_lifecycle::Drained;
use kubesup_service::LeaseRequest;
use kubesup_supervisor::ClusterRequest;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// The incoming requests and the drains in progress.
pub(super) struct Requests {
    incoming: mpsc::Receiver<ClusterRequest>,
    /// The supervisor awaits a single drain at a time. An abandoned drain cancels itself.
    drains: FuturesUnordered<BoxFuture<'static, ()>>,
    client: kube::Client,
    namespace: String,
    shutdown: CancellationToken,
}

impl Requests {
    /// Creates the dispatcher. `shutdown` cancels all drains.
    pub(super) fn new(
        incoming: mpsc::Receiver<ClusterRequest>,
        client: kube::Client,
        namespace: String,
        shutdown: CancellationToken,
    ) -> Requests {
        Requests {
            incoming,
            drains: FuturesUnordered::new(),
            client,
            namespace,
            shutdown,
        }
    }

    /// Returns the stream of Lease requests. Polling the stream also drives the drains.
    pub(super) fn into_lease_requests(self) -> BoxStream<'static, LeaseRequest> {
        let next = |mut requests: Requests| async move {
            loop {
                tokio::select! {
                    Some(()) = requests.drains.next() => {}
                    incoming = requests.incoming.recv() => match incoming? {
                        ClusterRequest::Lease(request) => return Some((*request, requests)),
                        ClusterRequest::Drain { uid, response: response_tx } => requests.drain(uid, response_tx),
                    },
                }
            }
        };
        stream::unfold(self, next).boxed()
    }

    /// Waits until the Pod's endpoints are removed or the caller stops waiting.
    fn drain(&self, uid: String, mut response_tx: oneshot::Sender<Drained>) {
        let (client, namespace) = (self.client.clone(), self.namespace.clone());
        let shutdown = self.shutdown.clone();
        self.drains.push(Box::pin(async move {
            let endpoints = tokio::select! {
                endpoints = drain::endpoints_gone(client, &namespace, &uid) => endpoints,
                () = response_tx.closed() => return,
                () = shutdown.cancelled() => return,
            };
            let _receiver_dropped = response_tx.send(match endpoints {
                Endpoints::None => Drained::InNoService,
                Endpoints::Gone => Drained::Gone,
            });
        }));
    }
}
