//! Runs the task that watches, patches and reads the group's rollout state on behalf of the service. The task also
//! watches the workload that owns this Pod.

mod activity;
mod probe;

use std::ops::Range;
use std::time::Duration;

use futures::StreamExt as _;
use kubesup_rollout::{Owner, Request, Response, RolloutWatchUpdate, WorkloadRef};
use kubesup_service::{RolloutEvent, RolloutRequest};
use kubesup_state::WatchKey;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, timeout};

use self::activity::Activity;
use super::client::Connection;
use super::freshness::{Freshness, Recorder};
use super::rollout::{ErrorKind, GroupRollout, RolloutError, StateUpdate, StoredState};
use super::workload::Workloads;

/// The random delay between two reads of a state that changes quickly, in milliseconds.
/// A failure must reach every member within five seconds, and the leader waits only that long for its followers.
const READ_DELAY_MILLIS: Range<u64> = 1_000..2_000;

/// Serves rollout requests until the future is dropped. Does nothing until the service sends a request.
pub async fn run(
    connection: Connection,
    namespace: String,
    mut requests: mpsc::Receiver<RolloutRequest>,
    events: mpsc::Sender<RolloutEvent>,
    freshness: watch::Sender<Freshness>,
) {
    let mut next = requests.recv().await;
    while let Some(request) = next {
        if let RolloutRequest::Probe { service, group } = &request {
            let name = kubesup_settings::rollout_state_name(service, group);
            next = tokio::select! {
                access = Box::pin(probe::access(&connection, &namespace, name)) => {
                    let _service_exited = events.send(RolloutEvent::Access(access)).await;
                    requests.recv().await
                }
                next = requests.recv() => next,
            };
            continue;
        }
        let RolloutRequest::Watch {
            service,
            group,
            owner,
        } = request
        else {
            next = requests.recv().await;
            continue;
        };
        let rollout = GroupRollout::new(connection.client(), &namespace, &service, &group);
        let (has_written, owner) = (Notify::new(), owner.as_ref());
        let (wants_owner_tx, wants_owner) = watch::channel(true);
        let watching_owner = observe_owner(
            owner,
            wants_owner,
            &connection,
            &namespace,
            &freshness,
            &events,
        );
        let watching = observe(&rollout, &connection, &freshness, &has_written, &events);
        let serving = serve(
            &rollout,
            owner,
            &mut requests,
            &wants_owner_tx,
            &has_written,
            &events,
        );
        // Boxed, so that a Pod without a rollout does not pay for the large futures.
        next = tokio::select! {
            _ = Box::pin(futures::future::join(watching, watching_owner)) => None,
            next = Box::pin(serving) => next,
        };
        forget_watch(&freshness, &rollout.watch_key());
        if let Some(reference) = owner {
            forget_watch(&freshness, &WatchKey::Workload(reference.clone()));
        }
    }
    std::future::pending::<()>().await;
}

/// Serves the requests for one group. Returns the request that replaces the group, or `None` if the service has exited.
async fn serve(
    rollout: &GroupRollout,
    owner: Option<&WorkloadRef>,
    requests: &mut mpsc::Receiver<RolloutRequest>,
    wants_owner: &watch::Sender<bool>,
    has_written: &Notify,
    events: &mpsc::Sender<RolloutEvent>,
) -> Option<RolloutRequest> {
    loop {
        match requests.recv().await? {
            RolloutRequest::Send {
                number,
                request,
                config_maps,
            } => {
                let is_write = matches!(request, Request::Write(_));
                let response = send(rollout, request, &config_maps, owner).await;
                let _service_exited = events.send(RolloutEvent::Response(number, response)).await;
                if is_write {
                    has_written.notify_one();
                }
            }
            RolloutRequest::WatchWorkload(is_wanted) => _ = wants_owner.send_replace(is_wanted),
            next @ (RolloutRequest::Probe { .. }
            | RolloutRequest::Watch { .. }
            | RolloutRequest::Unwatch) => return Some(next),
        }
    }
}

/// Reports the workload while `is_wanted` is true. Each change of that value starts a new watch, or stops the watch.
async fn observe_owner(
    owner: Option<&WorkloadRef>,
    mut is_wanted: watch::Receiver<bool>,
    connection: &Connection,
    namespace: &str,
    freshness: &watch::Sender<Freshness>,
    events: &mpsc::Sender<RolloutEvent>,
) {
    let workloads = Workloads::new(connection.client(), namespace);
    let report = |owner| async {
        let _service_exited = events.send(RolloutEvent::Workload(owner)).await;
    };
    loop {
        let watches = *is_wanted.borrow_and_update();
        let watching = async {
            match (owner, watches) {
                (Some(reference), true) => {
                    let (connection, freshness) = (connection.clone(), freshness.clone());
                    workloads
                        .watch(reference, connection, freshness, report)
                        .await;
                }
                (Some(reference), false) => {
                    forget_watch(freshness, &WatchKey::Workload(reference.clone()));
                }
                (None, true) => report(Owner::None).await,
                (None, false) => {}
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = watching => {}
            changed = is_wanted.changed() => if changed.is_err() { return },
        }
    }
}

/// Removes a stopped watch from the status and the metrics, which would otherwise report it as stale.
fn forget_watch(freshness: &watch::Sender<Freshness>, key: &WatchKey) {
    freshness.send_if_modified(|all| all.watches.remove(key).is_some());
}

/// Reports the state until the future is dropped. While the [`Activity`] is high, periodic reads replace the watch.
///
/// Each read and each new watch is consistent, so the reported versions never decrease.
async fn observe(
    rollout: &GroupRollout,
    connection: &Connection,
    freshness: &watch::Sender<Freshness>,
    has_written: &Notify,
    events: &mpsc::Sender<RolloutEvent>,
) {
    let recorder = Recorder::new(rollout.watch_key(), freshness.clone());
    loop {
        let mut activity = Activity::default();
        let mut updates = rollout.watch(connection.clone(), freshness.clone()).boxed();
        // Only the watch that reported an error reports the recovery, and its states can arrive first.
        let mut has_error = false;
        while (has_error || !activity.is_high())
            && let Some(update) = updates.next().await
        {
            if let StateUpdate::WatchError(error) = &update {
                has_error = error.is_some();
            }
            report(update, &mut activity, events).await;
        }
        drop(updates);
        while activity.is_high() {
            // After a write, the member waits for the result, or for the state that caused the conflict.
            let delay = Duration::from_millis(fastrand::u64(READ_DELAY_MILLIS));
            let _elapsed = timeout(delay, has_written.notified()).await;
            let Ok(state) = rollout.read().await else {
                // The watch reports the error, and retries with backoff.
                break;
            };
            // Otherwise, the status and the metrics would report a stale watch during a long rollout.
            recorder.record_contact();
            report(StateUpdate::Seen(Ok(state)), &mut activity, events).await;
        }
    }
}

async fn report(update: StateUpdate, activity: &mut Activity, events: &mpsc::Sender<RolloutEvent>) {
    if let StateUpdate::Seen(Ok(stored)) = &update
        && let Ok(state) = &stored.state
        && let Some(group) = &state.group
    {
        activity.record(&group.rows, Instant::now());
    } else {
        *activity = Activity::default();
    }
    let _service_exited = events.send(event(update)).await;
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
    owner: Option<&WorkloadRef>,
) -> Result<Response, RolloutError> {
    Ok(match request {
        Request::Write(patch) => write_response(rollout.patch(&patch).await)?,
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
        Request::Predecessors {
            revision,
            is_edit,
            started,
        } => {
            let stable = (!is_edit).then_some(revision);
            let older = rollout.read_predecessors(stable, started).await?;
            Response::Predecessors(revision, older)
        }
        Request::State => {
            let state = rollout.read().await?.state.map_err(|error| {
                let message = format!("cannot read {}: {error}", rollout.object());
                RolloutError::new(ErrorKind::Rejected, message)
            })?;
            Response::State(Box::new(state))
        }
        Request::ReadShard(id) => Response::Shard(rollout.read_shard(id).await?),
        Request::CreateShard(id) => {
            rollout.create_shard(id).await?;
            Response::Written
        }
        Request::PatchShard(patch) => write_response(rollout.patch_shard(&patch).await)?,
        Request::Survey => Response::Survey(Box::new(rollout.survey(owner).await?)),
    })
}

/// Converts the result of a conditional write. A conflict is a normal response.
fn write_response<T>(result: Result<T, RolloutError>) -> Result<Response, RolloutError> {
    match result {
        Ok(_) => Ok(Response::Written),
        Err(error) if error.kind == ErrorKind::Conflict => Ok(Response::Conflict),
        Err(error) => Err(error),
    }
}
