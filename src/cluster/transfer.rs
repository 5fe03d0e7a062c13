//! API server calls for `kubesup leader`: reads a group's Lease, requests a leadership transfer and waits for the
//! result. Never changes the holder directly.

use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{ListParams, PostParams, WatchParams};
use kube::{Api, Client};
use kubesup_election::transfer::{Obstacle, Request, Successor, outcome, request};
use kubesup_election::{HolderIdentity, Transfer};
use kubesup_os::clock;
use kubesup_state::rbac::{LEASE_WRITES, LEASES, Permission};
use tokio::time::{Instant, sleep, timeout};

use super::access::{self, AccessError, classify_error};
use super::decode::Decoded;
use super::lease::{self, TRANSFER};
use super::timeouts::CALL;

/// Retry delay after a failed request while waiting for a transfer.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Interval between checks for a Lease renewal.
///
/// The leader renews every few seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time that `kubesup leader` waits for the renewal of a Lease that appears to be expired.
///
/// A user is waiting, and a Lease can specify any duration.
const MAX_RENEWAL_WAIT: Duration = Duration::from_secs(60);
/// Maximum number of attempts to write a leadership transfer request if the Lease update conflicts.
///
/// The leader writes only every few seconds, so repeated conflicts are rare.
const MAX_ATTEMPTS: usize = 10;

/// An error from showing or transferring a group's leadership.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The Lease does not exist.
    #[error(
        "cannot find Lease {0}: the name has the format kubesup.SERVICE.GROUP, and the first leader creates the \
         Lease; check with kubectl get leases"
    )]
    Absent(String),
    /// The state of the Lease does not allow a transfer request.
    #[error("Lease {0}: {1}")]
    Obstacle(String, Obstacle),
    /// A permission is missing.
    #[error("cannot {verb} the Lease: {lease}: 403 forbidden; {grant}")]
    Forbidden {
        /// The attempted operation.
        verb: &'static str,
        /// The Lease, as `namespace/name`.
        lease: String,
        /// The RBAC rule to grant.
        grant: String,
    },
    /// Another API error.
    #[error("cannot {verb} the Lease: {lease}: {reason}")]
    Failed {
        /// The attempted operation.
        verb: &'static str,
        /// The Lease, as `namespace/name`.
        lease: String,
        /// The cause.
        reason: AccessError,
    },
    /// No member acquired a new term before the timeout.
    #[error("Lease {lease}: no new leader after {waited:?}: {state}")]
    TimedOut {
        /// The Lease, as `namespace/name`.
        lease: String,
        /// The time waited.
        waited: Duration,
        /// A description of the last observed state.
        state: String,
    },
}

impl TransferError {
    /// Returns whether the error describes the state of the group, rather than a failure to access the Lease.
    pub fn is_group_state(&self) -> bool {
        matches!(
            self,
            TransferError::Obstacle(..) | TransferError::TimedOut { .. }
        )
    }
}

/// A handle to a service group's Lease.
pub struct GroupLease {
    /// The API client.
    pub client: Client,
    /// The Lease's namespace.
    pub namespace: String,
    /// The Lease's name.
    pub lease: String,
}

/// A submitted transfer request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingTransfer {
    /// The request that was written to the Lease.
    pub transfer: Transfer,
    /// The leader that is requested to step down.
    pub from: HolderIdentity,
    renewed: i64,
}

impl GroupLease {
    /// Returns `namespace/name`, such as `shop/kubesup.demo.default`.
    pub fn object(&self) -> String {
        format!("{}/{}", self.namespace, self.lease)
    }

    /// Reads the Lease. Lists by name, which kubesup's Role already allows.
    ///
    /// # RBAC
    ///
    /// rbac, leader: "coordination.k8s.io" leases list,watch
    pub async fn read(&self) -> Result<Lease, TransferError> {
        let named = ListParams::default().fields(&self.selector());
        let found = self
            .with_timeout("read", &LEASES, self.api().list(&named))
            .await?;
        let lease = found.items.into_iter().next();
        lease.ok_or_else(|| TransferError::Absent(self.object()))
    }

    /// Returns the Lease and whether its holder renews it. Node clocks can differ, so a Lease that appears expired is
    /// polled for up to its duration.
    pub async fn read_with_liveness(&self) -> Result<(Lease, bool), TransferError> {
        let lease = self.read().await?;
        let record = lease::record(&lease);
        let renewed = |lease: &Lease| Some(lease.spec.as_ref()?.renew_time.as_ref()?.0);
        let age = renewed(&lease).map(|time| clock::wall().duration_since(time).unsigned_abs());
        if record.holder.is_empty() || age.is_some_and(|age| age <= record.duration) {
            return Ok((lease, true));
        }
        let until = Instant::now() + record.duration.min(MAX_RENEWAL_WAIT);
        while Instant::now() < until {
            sleep(POLL_INTERVAL).await;
            let now = self.read().await?;
            if renewed(&now) != renewed(&lease) || lease::record(&now).holder != record.holder {
                return Ok((now, true));
            }
        }
        Ok((lease, false))
    }

    /// Requests that the leader step down, in favor of the Pod `to` if specified. The inner `Err` holds the leader and
    /// term if that Pod is already the leader.
    pub async fn request_transfer(
        &self,
        to: Option<&str>,
    ) -> Result<Result<PendingTransfer, (HolderIdentity, u64)>, TransferError> {
        let mut remaining = MAX_ATTEMPTS;
        loop {
            let lease = self.read().await?;
            if let Some(holder) = lease::foreign(&lease) {
                let obstacle = Obstacle::Foreign(holder);
                return Err(TransferError::Obstacle(self.object(), obstacle));
            }
            let record = lease::record(&lease);
            let pending = match request(&record, to) {
                Ok(Request::StepDown(transfer, from)) => PendingTransfer {
                    transfer,
                    from,
                    renewed: record.renewed,
                },
                Ok(Request::AlreadyLeader(identity, term)) => return Ok(Err((identity, term))),
                Err(obstacle) => return Err(TransferError::Obstacle(self.object(), obstacle)),
            };
            remaining -= 1;
            match self.write(lease, &pending.transfer).await {
                Err(kube::Error::Api(status)) if status.code == 409 && remaining > 0 => {}
                Err(error) => {
                    let update = Permission {
                        verbs: &["update"],
                        ..LEASE_WRITES
                    };
                    return Err(self.failed("write", &update, classify_error(&error)));
                }
                Ok(()) => return Ok(Ok(pending)),
            }
        }
    }

    /// Writes the transfer annotation with compare-and-swap.
    ///
    /// The caller needs `update` on the Lease.
    async fn write(&self, mut lease: Lease, transfer: &Transfer) -> Result<(), kube::Error> {
        let text = lease::transfer_text(transfer);
        let annotations = lease.metadata.annotations.get_or_insert_default();
        annotations.insert(TRANSFER.to_owned(), text);
        let parameters = PostParams::default();
        let (api, name) = (self.api(), self.lease.as_str());
        match timeout(CALL, api.replace(name, &parameters, &lease)).await {
            Ok(written) => written.map(drop),
            Err(elapsed) => Err(kube::Error::Service(Box::new(elapsed))),
        }
    }

    /// Waits up to `longest` for a member to acquire a new term.
    pub async fn wait(
        &self,
        pending: &PendingTransfer,
        longest: Duration,
    ) -> Result<Successor, TransferError> {
        let until = Instant::now() + longest;
        let mut seen = None;
        loop {
            let version = match self.read().await {
                Ok(lease) => {
                    let record = lease::record(&lease);
                    if let Some(outcome) = outcome(&pending.transfer, &pending.from, &record) {
                        return Ok(outcome);
                    }
                    let version = record.version.clone();
                    seen = Some(record);
                    Some(version)
                }
                Err(TransferError::Failed { .. }) => None,
                Err(error) => return Err(error),
            };
            let remaining = until.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                let state = match seen {
                    None => "the Lease cannot be read".to_owned(),
                    Some(record) if record.holder.is_empty() => format!(
                        "term {} was released, but no other member is eligible; check /readyz?verbose on the members",
                        record.term
                    ),
                    Some(record) if record.renewed == pending.renewed => format!(
                        "{} holds term {} but has stopped renewing; the Lease expires after its lease-duration",
                        pending.from.pod, record.term
                    ),
                    Some(record) => format!(
                        "{} still holds term {}; check its log",
                        pending.from.pod, record.term
                    ),
                };
                return Err(TransferError::TimedOut {
                    lease: self.object(),
                    waited: longest,
                    state,
                });
            }
            match version {
                Some(version) => drop(timeout(remaining, self.changed(&version)).await),
                None => sleep(remaining.min(RETRY_DELAY)).await,
            }
        }
    }

    /// Waits for the next change or the end of the watch.
    async fn changed(&self, version: &str) {
        let parameters = WatchParams::default().fields(&self.selector());
        let api: Api<Decoded<Lease>> = Api::namespaced(self.client.clone(), &self.namespace);
        match api.watch(&parameters, version).await {
            Ok(stream) => drop(Box::pin(stream).next().await),
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }

    fn selector(&self) -> String {
        format!("metadata.name={}", self.lease)
    }

    fn api(&self) -> Api<Lease> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    async fn with_timeout<T>(
        &self,
        verb: &'static str,
        permission: &Permission,
        call: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, TransferError> {
        access::with_timeout(call)
            .await
            .map_err(|reason| self.failed(verb, permission, reason))
    }

    fn failed(
        &self,
        verb: &'static str,
        permission: &Permission,
        reason: AccessError,
    ) -> TransferError {
        let lease = self.object();
        match reason {
            AccessError::Forbidden(_) => TransferError::Forbidden {
                verb,
                lease,
                grant: permission.grant(std::slice::from_ref(&self.lease)),
            },
            reason => TransferError::Failed {
                verb,
                lease,
                reason,
            },
        }
    }
}
