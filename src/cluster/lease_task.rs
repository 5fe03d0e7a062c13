//! Runs the task that watches, writes and reads the group's Lease on behalf of the service.
//!
//! The task has its own watch and channel, so a burst of other watch updates cannot delay a renewal.

#[cfg(test)]
mod tests;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _};
use k8s_openapi::api::coordination::v1::Lease as ApiLease;
use kubesup_election::{
    ElectionConfig, Label, Lease, ObservedBy, Purpose, Record, Write, WriteOutcome, role,
};
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{LeaseEvent, LeaseRequest, LeaseSnapshot};
use kubesup_state::rbac::{LEASE_WRITES, Rule};
use kubesup_state::{Delta, PodIdentity, TypedDelta, WatchKey, WatchUpdate};
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use super::access;
use super::announce;
use super::client::Connection;
use super::freshness::Freshness;
use super::lease::{self, LeaseWriteResult};
use super::other_groups;
use super::watch::watch_one;

/// Number of recent Lease objects that are cached as the base for a write.
///
/// Covers the versions before and after the Lease is recreated, twice.
const VERSIONS: usize = 4;
/// Number of lease durations between permission checks after a forbidden Lease write (30 s by default).
///
/// A follower does not write, so it would not otherwise notice a new permission.
const PERMISSION_CHECK_LEASES: u32 = 2;
/// Capacity of the channel for Lease watch updates.
///
/// A Lease changes only every few seconds.
const UPDATE_QUEUE: usize = 16;

/// Serves Lease requests and keeps the role label in sync with `snapshots`. Returns when the request stream ends.
pub async fn run(
    connection: Connection,
    identity: PodIdentity,
    requests: BoxStream<'static, LeaseRequest>,
    events: mpsc::Sender<LeaseEvent>,
    snapshots: watch::Receiver<Snapshot>,
    freshness: watch::Sender<Freshness>,
) {
    let (label, labeling) = announce::sync_label(connection.client(), snapshots);
    tokio::select! {
        () = serve(connection, identity, requests, events, label, freshness) => {}
        () = labeling => {}
    }
}

/// Serves Lease requests. A release first waits for `label` to show that the leader label is removed.
async fn serve(
    connection: Connection,
    identity: PodIdentity,
    mut requests: BoxStream<'static, LeaseRequest>,
    events: mpsc::Sender<LeaseEvent>,
    label: watch::Receiver<Label>,
    freshness: watch::Sender<Freshness>,
) {
    let config = loop {
        match requests.next().await {
            Some(LeaseRequest::Watch(config)) => break config,
            Some(_) => {}
            None => return,
        }
    };
    info!(lease = %config.lease, "joining leader election");
    let (sender, updates) = mpsc::channel(UPDATE_QUEUE);
    let client = connection.client();
    let task = Task {
        connection: connection.clone(),
        client: client.clone(),
        spare_client: None,
        namespace: identity.namespace.clone(),
        versions: Vec::new(),
        writing: None,
        reading: None,
        permission_check: None,
        group_check: Some(Box::pin(other_groups::warn_if_shared(
            client,
            identity.namespace.clone(),
            config.lease.clone(),
        ))),
        has_renewed: false,
        write_error: None,
        label,
        events,
        config: config.clone(),
    };
    tokio::select! {
        () = watch_one(connection, identity, WatchKey::Lease { name: config.lease }, sender, freshness) => {}
        () = task.run(requests, updates) => {}
    }
}

/// The result of reading the Lease.
type Read = Result<Option<ApiLease>, kube::Error>;

struct Task {
    config: ElectionConfig,
    connection: Connection,
    client: kube::Client,
    /// Replaces `client` from a timeout until the watch shows that the shared connection works.
    spare_client: Option<kube::Client>,
    namespace: String,
    /// The most recent Lease objects, used as the base for writes.
    versions: Vec<ApiLease>,
    writing: Option<BoxFuture<'static, (u64, LeaseWriteResult)>>,
    reading: Option<BoxFuture<'static, (u64, Read)>>,
    /// The pending permission check after a forbidden write.
    permission_check: Option<BoxFuture<'static, bool>>,
    /// The check for other groups. Runs once, after the first renewal, so it adds no cost to startup or to followers.
    group_check: Option<BoxFuture<'static, ()>>,
    has_renewed: bool,
    /// The last write error. kubesup logs each distinct error once, and logs the recovery.
    write_error: Option<String>,
    label: watch::Receiver<Label>,
    events: mpsc::Sender<LeaseEvent>,
}

impl Task {
    async fn run(
        mut self,
        mut requests: BoxStream<'static, LeaseRequest>,
        mut updates: mpsc::Receiver<WatchUpdate>,
    ) {
        loop {
            let events = tokio::select! {
                Some(update) = updates.recv() => self.handle_update(update).into_iter().collect(),
                (id, written) = in_flight(&mut self.writing) => self.written(id, written),
                (number, read) = in_flight(&mut self.reading) => vec![self.read(number, read)],
                granted = in_flight(&mut self.permission_check) => self.permission_checked(granted),
                () = in_flight(&mut self.group_check), if self.has_renewed => {
                    self.group_check = None;
                    Vec::new()
                }
                request = requests.next() => match request {
                    Some(request) => {
                        self.begin(request);
                        Vec::new()
                    }
                    None => return,
                },
            };
            for events in events {
                if self.events.send(events).await.is_err() {
                    return;
                }
            }
        }
    }

    /// Sends the next request on another connection. The transport needs longer than the renew deadline to detect that
    /// a connection is dead. The shared one gets every second attempt, because a slow network may not allow a handshake.
    fn switch_connection(&mut self) {
        if self.spare_client.take().is_none() {
            self.spare_client = Some(self.connection.separate_client());
        }
    }

    fn begin(&mut self, request: LeaseRequest) {
        let client = self.spare_client.as_ref().unwrap_or(&self.client);
        let (client, namespace) = (client.clone(), self.namespace.clone());
        let (lease, time_limit) = (self.config.lease.clone(), self.config.times.retry_period);
        match request {
            // The task is already watching the Lease.
            LeaseRequest::Watch(_) => {}
            LeaseRequest::Read(number) => {
                self.reading = Some(Box::pin(async move {
                    let read = lease::read(client, &namespace, &lease, time_limit).await;
                    (number, read)
                }));
            }
            LeaseRequest::Write {
                write,
                fencing_token: acquire_version,
            } => {
                if write.purpose == Purpose::Renew {
                    self.has_renewed = true;
                }
                let base = self.base(&write, acquire_version);
                let releases = self.config.manages_role_label && write.purpose == Purpose::Release;
                let label = releases.then(|| self.label.clone());
                self.writing = Some(Box::pin(async move {
                    if let Some(label) = label {
                        wait_for_label_removal(label).await;
                    }
                    let base = base.as_ref();
                    let written =
                        lease::write(client, &namespace, &lease, base, &write, time_limit).await;
                    (write.id, written)
                }));
            }
        }
    }

    /// Returns the base object for a write, annotated with the acquire version.
    fn base(&self, write: &Write, acquire_version: Option<(u64, String)>) -> Option<ApiLease> {
        let version = Some(&write.record.version);
        let has_version = |lease: &&ApiLease| lease.metadata.resource_version.as_ref() == version;
        let mut base = self.versions.iter().find(has_version).cloned()?;
        if let Some((term, acquire_version)) = acquire_version {
            lease::set_acquire_version(&mut base, term, &acquire_version);
        }
        Some(base)
    }

    fn handle_update(&mut self, update: WatchUpdate) -> Option<LeaseEvent> {
        let (lease, observed_by) = match update {
            WatchUpdate::Changed {
                change: TypedDelta::Leases(delta),
                ..
            } => match delta {
                Delta::Reset(all) => (all.into_iter().next(), ObservedBy::Listed),
                Delta::Apply(lease) => (Some(*lease), ObservedBy::Changed),
                Delta::Delete(_) => (None, ObservedBy::Changed),
            },
            WatchUpdate::Error { error: problem, .. } => return Some(LeaseEvent::Watch(problem)),
            _ => return None,
        };
        self.spare_client = None;
        Some(LeaseEvent::Seen(self.lease_snapshot(lease, observed_by)))
    }

    fn lease_snapshot(
        &mut self,
        lease: Option<ApiLease>,
        observed_by: ObservedBy,
    ) -> LeaseSnapshot {
        let acquire_version = lease.as_ref().and_then(lease::acquire_version);
        let lease = match lease {
            None => Lease::Absent,
            Some(lease) => Lease::Present(self.cache_lease(lease)),
        };
        LeaseSnapshot {
            lease,
            fencing_token: acquire_version,
            observed_by,
        }
    }

    fn cache_lease(&mut self, lease: ApiLease) -> Record {
        let record = lease::record(&lease);
        if self.versions.len() == VERSIONS {
            self.versions.remove(0);
        }
        self.versions.push(lease);
        record
    }

    fn written(&mut self, id: u64, written: LeaseWriteResult) -> Vec<LeaseEvent> {
        self.writing = None;
        let mut events = Vec::new();
        match (&written.error, &written.outcome) {
            (Some(error), WriteOutcome::Conflict) => {
                debug!(%error, "Lease write conflict");
            }
            (Some(error), _) => {
                let write_error =
                    lease::write_error_message(&self.namespace, &self.config.lease, error);
                if lease::is_permanent(error) {
                    events.push(LeaseEvent::Rejected(Some(write_error.clone())));
                }
                if lease::is_forbidden(error) && self.permission_check.is_none() {
                    self.schedule_permission_check();
                }
                if self.write_error.as_ref() != Some(&write_error) {
                    warn!(error = write_error, cause = %error, "Lease write failed");
                    self.write_error = Some(write_error);
                }
            }
            (None, WriteOutcome::Ok(_)) => {
                self.permission_check = None;
                if let Some(problem) = self.write_error.take() {
                    info!(error = problem, "Lease write recovered");
                    events.push(LeaseEvent::Rejected(None));
                }
            }
            (None, _) => self.switch_connection(),
        }
        if let Some(lease) = written.lease {
            self.cache_lease(lease);
        }
        events.push(LeaseEvent::Written(id, written.outcome));
        events
    }

    fn read(&mut self, number: u64, read: Read) -> LeaseEvent {
        self.reading = None;
        match read {
            Ok(lease) => {
                let version = lease
                    .as_ref()
                    .and_then(|lease| lease.metadata.resource_version.as_deref());
                info!(
                    version,
                    "read the Lease directly because the watch sent no update after a conflict"
                );
                LeaseEvent::Read(number, Some(self.lease_snapshot(lease, ObservedBy::Listed)))
            }
            Err(error) => {
                debug!(%error, "cannot read the Lease");
                self.switch_connection();
                LeaseEvent::Read(number, None)
            }
        }
    }

    /// Schedules a check of the write permission, which a follower would not otherwise exercise.
    fn schedule_permission_check(&mut self) {
        let (client, namespace) = (self.client.clone(), self.namespace.clone());
        let rule = Rule::required(LEASE_WRITES, vec![self.config.lease.clone()], "");
        let after = PERMISSION_CHECK_LEASES * self.config.times.lease_duration;
        self.permission_check = Some(Box::pin(async move {
            tokio::time::sleep(after).await;
            let denied = access::denied(&client, &namespace, &rule).await;
            denied.is_ok_and(|denied| denied.is_empty())
        }));
    }

    fn permission_checked(&mut self, granted: bool) -> Vec<LeaseEvent> {
        self.permission_check = None;
        if !granted {
            self.schedule_permission_check();
            return Vec::new();
        }
        if let Some(problem) = self.write_error.take() {
            info!(error = problem, "permission to write the Lease was granted");
        }
        vec![LeaseEvent::Rejected(None)]
    }
}

/// Waits briefly until this Pod's label is no longer `leader`, so that a Service does not select two leaders. A late
/// release is safe because it is a compare-and-swap.
async fn wait_for_label_removal(mut label: watch::Receiver<Label>) {
    let settled = label.wait_for(|label| *label == Label::Settled);
    let _in_time: Result<_, _> = tokio::time::timeout(role::LABEL_UPDATE_TIMEOUT, settled).await;
}

async fn in_flight<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
