//! Runs the task that watches, patches and reads the group's rollout state on behalf of the service. The task also
//! watches the workload that owns this Pod.

use futures::StreamExt as _;
use kubesup_rollout::{Owner, Request, Response, RolloutWatchUpdate};
use kubesup_service::{RolloutEvent, RolloutRequest};
use tokio::sync::{mpsc, watch};

use super::client::Connection;
use super::freshness::Freshness;
use super::rollout::{ErrorKind, GroupRollout, RolloutError, StateUpdate, StoredState};
use super::workload::Workloads;

/// Serves rollout requests until the future is dropped. Does nothing unless the service requests the watch.
pub async fn run(
    connection: Connection,
    namespace: String,
    mut requests: mpsc::Receiver<RolloutRequest>,
    events: mpsc::Sender<RolloutEvent>,
    freshness: watch::Sender<Freshness>,
) {
    if let Some(RolloutRequest::Watch {
        service,
        group,
        owner,
    }) = requests.recv().await
    {
        let rollout = GroupRollout::new(connection.client(), &namespace, &service, &group);
        let mut updates = rollout.watch(connection.clone(), freshness.clone()).boxed();
        let report = |owner| async {
            let _service_exited = events.send(RolloutEvent::Workload(owner)).await;
        };
        let watching_owner = async {
            let Some(reference) = &owner else {
                return report(Owner::None).await;
            };
            let workloads = Workloads::new(connection.client(), &namespace);
            workloads
                .watch(reference, connection, freshness, report)
                .await;
        };
        let watching = async {
            while let Some(update) = updates.next().await {
                let _service_exited = events.send(event(update)).await;
            }
        };
        let serving = async {
            while let Some(RolloutRequest::Send {
                number,
                request,
                config_maps,
            }) = requests.recv().await
            {
                let response = send(&rollout, request, &config_maps).await;
                let _service_exited = events.send(RolloutEvent::Response(number, response)).await;
            }
        };
        // Boxed, so that a Pod without a rollout does not pay for the large futures.
        Box::pin(futures::future::join3(watching, watching_owner, serving)).await;
    }
    std::future::pending::<()>().await;
}

fn event(update: StateUpdate) -> RolloutEvent {
    match update {
        StateUpdate::Seen(Ok(StoredState { version, state })) => {
            RolloutEvent::Seen(RolloutWatchUpdate::Present { version, state })
        }
        StateUpdate::Seen(Err(error)) => RolloutEvent::Seen(RolloutWatchUpdate::Unusable(error)),
        StateUpdate::WatchError(error) => RolloutEvent::WatchError(error),
    }
}

async fn send(
    rollout: &GroupRollout,
    request: Request,
    config_maps: &[String],
) -> Result<Response, RolloutError> {
    Ok(match request {
        Request::Write(patch) => match rollout.patch(&patch).await {
            Ok(_) => Response::Written,
            Err(error) if error.kind == ErrorKind::Conflict => Response::Conflict,
            Err(error) => return Err(error),
        },
        // Without a required ConfigMap, the result differs from the latest revision of every member.
        Request::ConfigMaps => {
            Response::ConfigMaps(Some(rollout.read_config_maps(config_maps).await?.id()))
        }
        Request::Pods => {
            let peers = rollout.read_peers().await?;
            Response::Pods(peers.iter().map(|peer| peer.id).collect())
        }
        Request::StoredCopy(revision) => {
            let (version, copy) = rollout.read_stored_copy(revision).await?;
            Response::StoredCopy(version, copy)
        }
    })
}
