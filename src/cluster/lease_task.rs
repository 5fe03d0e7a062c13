//! Runs the task that watches, writes and reads the group's Lease on behalf of the service.
//!
//! The task has its own watch and channel, so a burst of other watch updates cannot delay a renewal.

#[cfg(test)]
mod tests;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _};
use k8s_openapi::api::coordination::v1::Lease as ApiLease;
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, warn};

use super::access;
use super::announce;
use super::client::Connection;
use super::freshness::Freshness;
use super::lease::{self, Written};
use super::other_groups;
use super::watch::follow_lease;
use kubesup_election::{Label, Lease, Purpose, Record, Sighting, Stand, Write, WriteOutcome, role};
use kubesup_service::snapshot::Snapshot;
use kubesup_service::{LeaseNews, LeaseRequest, Sight};
use kubesup_state::rbac::{LEASE_WRITES, Need, Rule};
use kubesup_state::{Change, Delta, Observation, PodIdentity};

/// Number of recent Lease objects that are cached as the base for a write.
///
/// Rationale: covers the versions before and after the Lease is recreated, twice.
const VERSIONS: usize = 4;
/// Number of lease durations between permission checks after a forbidden Lease write (30 s by default).
///
/// Rationale: a follower does not write, so it would not otherwise notice a new permission.
const LEASES: u32 = 2;
/// Capacity of the channel for Lease watch updates.
///
/// Rationale: a Lease changes only every few seconds.
const SIGHTINGS: usize = 16;

/// Serves Lease requests and keeps the role label in sync with `snapshots`. Returns when the request stream ends.
pub async fn run(
    connection: Connection,
    identity: PodIdentity,
    requests: BoxStream<'static, LeaseRequest>,
    news: mpsc::Sender<LeaseNews>,
    snapshots: watch::Receiver<Snapshot>,
    freshness: watch::Sender<Freshness>,
) {
    let (label, labelling) = announce::keep_label(connection.client(), snapshots);
    tokio::select! {
        () = serve(connection, identity, requests, news, label, freshness) => {}
        () = labelling => {}
    }
}

/// Serves Lease requests. A release first waits for `label` to show that the leader label is removed.
async fn serve(
    connection: Connection,
    identity: PodIdentity,
    mut requests: BoxStream<'static, LeaseRequest>,
    news: mpsc::Sender<LeaseNews>,
    label: watch::Receiver<Label>,
    freshness: watch::Sender<Freshness>,
) {
    let stand = loop {
        match requests.next().await {
            Some(LeaseRequest::Follow(stand)) => break stand,
            Some(_) => {}
            None => return,
        }
    };
    info!(lease = %stand.lease, "joining leader election");
    let (sender, sightings) = mpsc::channel(SIGHTINGS);
    let client = connection.client();
    let task = Task {
        client: client.clone(),
        namespace: identity.namespace.clone(),
        versions: Vec::new(),
        writing: None,
        reading: None,
        asking: None,
        looking: Some(Box::pin(other_groups::tell(
            client,
            identity.namespace.clone(),
            stand.lease.clone(),
        ))),
        has_renewed: false,
        refusal: None,
        label,
        news,
        stand: stand.clone(),
    };
    tokio::select! {
        () = follow_lease(connection, identity, stand.lease, sender, freshness) => {}
        () = task.run(requests, sightings) => {}
    }
}

/// The result of reading the Lease.
type Read = Result<Option<ApiLease>, kube::Error>;

struct Task {
    stand: Stand,
    client: kube::Client,
    namespace: String,
    /// The most recent Lease objects, used as the base for writes.
    versions: Vec<ApiLease>,
    writing: Option<BoxFuture<'static, (u64, Written)>>,
    reading: Option<BoxFuture<'static, (u64, Read)>>,
    /// The pending permission check after a forbidden write.
    asking: Option<BoxFuture<'static, bool>>,
    /// The check for other groups. Runs once, after the first renewal, so it adds no cost to startup or to followers.
    looking: Option<BoxFuture<'static, ()>>,
    has_renewed: bool,
    /// The last write error. kubesup logs each distinct error once, and logs the recovery.
    refusal: Option<String>,
    label: watch::Receiver<Label>,
    news: mpsc::Sender<LeaseNews>,
}

impl Task {
    async fn run(
        mut self,
        mut requests: BoxStream<'static, LeaseRequest>,
        mut sightings: mpsc::Receiver<Observation>,
    ) {
        loop {
            let news = tokio::select! {
                Some(seen) = sightings.recv() => self.see(seen).into_iter().collect(),
                (id, written) = under_way(&mut self.writing) => self.written(id, written),
                (number, read) = under_way(&mut self.reading) => vec![self.read(number, read)],
                granted = under_way(&mut self.asking) => self.asked(granted),
                () = under_way(&mut self.looking), if self.has_renewed => {
                    self.looking = None;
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
            for news in news {
                if self.news.send(news).await.is_err() {
                    return;
                }
            }
        }
    }

    fn begin(&mut self, request: LeaseRequest) {
        let (client, namespace) = (self.client.clone(), self.namespace.clone());
        let (lease, timeouts) = (self.stand.lease.clone(), self.stand.times.retry_period);
        match request {
            // The task is already watching the Lease.
            LeaseRequest::Follow(_) => {}
            LeaseRequest::Read(number) => {
                self.reading = Some(Box::pin(async move {
                    let read = lease::read(client, &namespace, &lease, timeouts).await;
                    (number, read)
                }));
            }
            LeaseRequest::Write { write, fence } => {
                self.has_renewed |= write.purpose == Purpose::Renew;
                let over = self.over(&write, fence);
                let releases = self.stand.labelled && write.purpose == Purpose::Release;
                let label = releases.then(|| self.label.clone());
                self.writing = Some(Box::pin(async move {
                    if let Some(label) = label {
                        gone(label).await;
                    }
                    let over = over.as_ref();
                    let written =
                        lease::write(client, &namespace, &lease, over, &write, timeouts).await;
                    (write.id, written)
                }));
            }
        }
    }

    /// Returns the base object for a write, annotated with the acquire version.
    fn over(&self, write: &Write, fence: Option<(u64, String)>) -> Option<ApiLease> {
        let version = Some(&write.record.version);
        let is_it = |lease: &&ApiLease| lease.metadata.resource_version.as_ref() == version;
        let mut over = self.versions.iter().find(is_it).cloned()?;
        if let Some((term, fence)) = fence {
            lease::note_fence(&mut over, term, &fence);
        }
        Some(over)
    }

    fn see(&mut self, seen: Observation) -> Option<LeaseNews> {
        let (lease, sighting) = match seen {
            Observation::Changed {
                change: Change::Leases(delta),
                ..
            } => match delta {
                Delta::Reset(all) => (all.into_iter().next(), Sighting::Listed),
                Delta::Apply(lease) => (Some(*lease), Sighting::Changed),
                Delta::Delete(_) => (None, Sighting::Changed),
            },
            Observation::Trouble { problem, .. } => return Some(LeaseNews::Watch(problem)),
            _ => return None,
        };
        Some(LeaseNews::Seen(self.sight(lease, sighting)))
    }

    fn sight(&mut self, lease: Option<ApiLease>, sighting: Sighting) -> Sight {
        let fence = lease.as_ref().and_then(lease::fence);
        let lease = match lease {
            None => Lease::Absent,
            Some(lease) => Lease::Present(self.note(lease)),
        };
        Sight {
            lease,
            fence,
            sighting,
        }
    }

    fn note(&mut self, lease: ApiLease) -> Record {
        let record = lease::record(&lease);
        if self.versions.len() == VERSIONS {
            self.versions.remove(0);
        }
        self.versions.push(lease);
        record
    }

    fn written(&mut self, id: u64, written: Written) -> Vec<LeaseNews> {
        self.writing = None;
        let mut news = Vec::new();
        match (&written.error, &written.outcome) {
            (Some(error), WriteOutcome::Conflict) => {
                debug!(%error, "Lease write conflict");
            }
            (Some(error), _) => {
                let refusal = lease::refusal(&self.namespace, &self.stand.lease, error);
                if lease::is_lasting(error) {
                    news.push(LeaseNews::Refused(Some(refusal.clone())));
                }
                if lease::is_forbidden(error) && self.asking.is_none() {
                    self.ask();
                }
                if self.refusal.as_ref() != Some(&refusal) {
                    warn!(problem = refusal, %error, "Lease write failed");
                    self.refusal = Some(refusal);
                }
            }
            (None, WriteOutcome::Ok(_)) => {
                self.asking = None;
                if let Some(problem) = self.refusal.take() {
                    info!(problem, "Lease write recovered");
                    news.push(LeaseNews::Refused(None));
                }
            }
            (None, _) => {}
        }
        if let Some(lease) = written.lease {
            self.note(lease);
        }
        news.push(LeaseNews::Written(id, written.outcome));
        news
    }

    fn read(&mut self, number: u64, read: Read) -> LeaseNews {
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
                LeaseNews::Read(number, Some(self.sight(lease, Sighting::Listed)))
            }
            Err(error) => {
                debug!(%error, "cannot read the Lease");
                LeaseNews::Read(number, None)
            }
        }
    }

    /// Schedules a check of the write permission, which a follower would not otherwise exercise.
    fn ask(&mut self) {
        let (client, namespace) = (self.client.clone(), self.namespace.clone());
        let rule = Rule {
            right: LEASE_WRITES,
            namespace: None,
            names: vec![self.stand.lease.clone()],
            why: "",
            need: Need::Required,
        };
        let after = LEASES * self.stand.times.lease_duration;
        self.asking = Some(Box::pin(async move {
            tokio::time::sleep(after).await;
            let denied = access::denied(&client, &namespace, &rule).await;
            denied.is_ok_and(|denied| denied.is_empty())
        }));
    }

    fn asked(&mut self, granted: bool) -> Vec<LeaseNews> {
        self.asking = None;
        if !granted {
            self.ask();
            return Vec::new();
        }
        if let Some(problem) = self.refusal.take() {
            info!(problem, "permission to write the Lease was granted");
        }
        vec![LeaseNews::Refused(None)]
    }
}

/// Waits briefly until this Pod's label is no longer `leader`, so that a Service does not select two leaders. A late
/// release is safe because it is a compare-and-swap.
async fn gone(mut label: watch::Receiver<Label>) {
    let settled = label.wait_for(|label| *label == Label::Settled);
    let _in_time: Result<_, _> = tokio::time::timeout(role::UNLABEL, settled).await;
}

async fn under_way<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
