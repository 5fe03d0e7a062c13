//! Owns who answers what the supervisor asks of the cluster: a drain is looked after here, the rest goes to the Lease's task. Never
//! lets one wait for the other.

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, FuturesUnordered, StreamExt as _};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use kubesup_cluster::drain::{self, Endpoints};
use kubesup_lifecycle::Drained;
use kubesup_service::LeaseRequest;
use kubesup_supervisor::ClusterRequest;

/// What is asked, and the drain that is under way.
pub(super) struct Requests {
    asked: mpsc::Receiver<ClusterRequest>,
    /// The supervisor waits for one at a time; one that it has given up ends by itself.
    drains: FuturesUnordered<BoxFuture<'static, ()>>,
    client: kube::Client,
    namespace: String,
    shutdown: CancellationToken,
}

impl Requests {
    /// After the `shutdown` no drain is waited for.
    pub(super) fn new(
        asked: mpsc::Receiver<ClusterRequest>,
        client: kube::Client,
        namespace: String,
        shutdown: CancellationToken,
    ) -> Requests {
        Requests {
            asked,
            drains: FuturesUnordered::new(),
            client,
            namespace,
            shutdown,
        }
    }

    /// Those that are about the Lease. The others are answered while this is polled.
    pub(super) fn of_the_lease(self) -> BoxStream<'static, LeaseRequest> {
        let next = |mut requests: Requests| async move {
            loop {
                tokio::select! {
                    Some(()) = requests.drains.next() => {}
                    asked = requests.asked.recv() => match asked? {
                        ClusterRequest::Lease(request) => return Some((*request, requests)),
                        ClusterRequest::Drain { uid, answer } => requests.drain(uid, answer),
                    },
                }
            }
        };
        stream::unfold(self, next).boxed()
    }

    /// Looks at the own endpoints for as long as somebody waits.
    fn drain(&self, uid: String, mut answer: oneshot::Sender<Drained>) {
        let (client, namespace) = (self.client.clone(), self.namespace.clone());
        let shutdown = self.shutdown.clone();
        self.drains.push(Box::pin(async move {
            let endpoints = tokio::select! {
                endpoints = drain::endpoints_gone(client, &namespace, &uid) => endpoints,
                () = answer.closed() => return,
                () = shutdown.cancelled() => return,
            };
            let _nobody_waits = answer.send(match endpoints {
                Endpoints::None => Drained::InNoService,
                Endpoints::Gone => Drained::Gone,
            });
        }));
    }
}
