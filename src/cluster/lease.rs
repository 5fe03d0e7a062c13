//! Reads and writes the service group's Lease with compare-and-swap, and maps its fields and annotations. The elector
//! decides when to write.
//!
//! Existing Lease crates do not fit: kubesup measures expiry on the observer's clock, and stores terms, acquire
//! versions and bids in the Lease.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, PostParams};
use kube::{Api, Client};
use kubesup_election::acquire_version::is_acquire_version;
use kubesup_election::{HolderIdentity, Purpose, Record, Transfer, Write, WriteOutcome};
use kubesup_settings::names::is_name;
use kubesup_state::rbac::LEASE_WRITES;

use super::sanitize::sanitize;
use super::status::{invalid_field, lacks_permission};

/// The annotation for the term that the holder released.
pub const RELEASED_TERM: &str = "kubesup.dev/released-term";
/// The annotation for the candidates' bids for the next term.
pub const BIDS: &str = "kubesup.dev/bids";
/// The annotation that requests a leadership transfer: `<term> [<pod>]`.
pub const TRANSFER: &str = "kubesup.dev/transfer";

/// The annotation for the holder's acquire version: `<term> <resourceVersion>`. The acquiring write cannot know this
/// version, so a renewal records it.
pub const ACQUIRE_VERSION: &str = "kubesup.dev/acquire-version";

/// Number of characters to show of a holder identity that kubesup did not write.
const MAX_HOLDER_CHARS: usize = 100;

/// Returns the holder, escaped and truncated, if the holder is not a kubesup member.
pub fn foreign(lease: &Lease) -> Option<String> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    let foreign = !holder.is_empty() && HolderIdentity::parse(holder).is_none();
    foreign.then(|| holder.escape_debug().take(MAX_HOLDER_CHARS).collect())
}

/// Parses a Lease. Ignores values that are not in kubesup's format, so that untrusted edits never reach templates, logs
/// or responses.
pub fn record(lease: &Lease) -> Record {
    let empty = LeaseSpec::default();
    let spec = lease.spec.as_ref().unwrap_or(&empty);
    let annotation = |name: &str| {
        let annotations = lease.metadata.annotations.as_ref()?;
        annotations.get(name).map(String::as_str)
    };
    let seconds = spec.lease_duration_seconds.unwrap_or_default();
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    let is_ours = HolderIdentity::parse(holder).is_some();
    // A Lease with an unrecognized holder does not count as released.
    let released = if is_ours || holder.is_empty() {
        annotation(RELEASED_TERM).and_then(|term| term.trim().parse().ok())
    } else {
        None
    };
    Record {
        version: lease.metadata.resource_version.clone().unwrap_or_default(),
        uid: lease.metadata.uid.clone().unwrap_or_default(),
        holder: if is_ours { holder } else { "" }.to_owned(),
        term: spec
            .lease_transitions
            .and_then(|term| u64::try_from(term).ok())
            .unwrap_or_default(),
        duration: Duration::from_secs(u64::try_from(seconds).unwrap_or_default()),
        renewed: spec
            .renew_time
            .as_ref()
            .map_or_default(|time| time.0.as_microsecond()),
        released,
        bids: annotation(BIDS)
            .unwrap_or_default()
            .parse()
            .unwrap_or_default(),
        transfer: annotation(TRANSFER).and_then(transfer),
    }
}

/// Returns the term and the acquire version that the holder recorded.
pub fn acquire_version(lease: &Lease) -> Option<(u64, String)> {
    let text = lease.metadata.annotations.as_ref()?.get(ACQUIRE_VERSION)?;
    let (term, acquire_version) = text.split_once(' ')?;
    let acquire_version = acquire_version.trim();
    is_acquire_version(acquire_version).then_some((term.parse().ok()?, acquire_version.to_owned()))
}

/// Records the acquire version in the Lease that the holder is about to renew.
pub fn set_acquire_version(lease: &mut Lease, term: u64, acquire_version: &str) {
    let annotations = lease.metadata.annotations.get_or_insert_default();
    annotations.insert(
        ACQUIRE_VERSION.to_owned(),
        format!("{term} {acquire_version}"),
    );
}

fn transfer(text: &str) -> Option<Transfer> {
    let mut words = text.split_whitespace();
    let term = words.next()?.parse().ok()?;
    let to = words.next().unwrap_or_default();
    (to.is_empty() || is_name(to)).then(|| Transfer {
        term,
        to: to.to_owned(),
    })
}

/// Formats the value of the transfer annotation.
pub fn transfer_text(transfer: &Transfer) -> String {
    let text = format!("{} {}", transfer.term, transfer.to);
    text.trim().to_owned()
}

/// Builds the Lease to send by applying the write's record to `base`, or to a new object.
fn object(name: &str, base: Option<&Lease>, write: &Write) -> Lease {
    let record = &write.record;
    let mut lease = base.cloned().unwrap_or_default();
    lease.metadata.name = Some(name.to_owned());
    lease.metadata.resource_version = (!record.version.is_empty()).then(|| record.version.clone());
    // Without the UID as a precondition, an update of a deleted Lease would create the Lease again.
    if !record.version.is_empty() && !record.uid.is_empty() {
        lease.metadata.uid.get_or_insert_with(|| record.uid.clone());
    }
    let annotations = lease.metadata.annotations.get_or_insert_default();
    let mut set = |name: &str, value: Option<String>| match value {
        Some(value) => drop(annotations.insert(name.to_owned(), value)),
        None => drop(annotations.remove(name)),
    };
    set(RELEASED_TERM, record.released.map(|term| term.to_string()));
    let bids = &record.bids;
    set(BIDS, (!bids.bids.is_empty()).then(|| bids.to_string()));
    let transfer = record.transfer.as_ref();
    set(TRANSFER, transfer.map(transfer_text));
    let spec = lease.spec.get_or_insert_default();
    if write.purpose == Purpose::Bid {
        // A bid must not look like a renewal, so leave the spec unchanged.
        return lease;
    }
    spec.holder_identity = Some(record.holder.clone());
    // The API field has 32 bits, which allows 2,147,483,647 terms.
    spec.lease_transitions = Some(i32::try_from(record.term).unwrap_or(i32::MAX));
    // Round up to whole seconds.
    let millis = record.duration.as_millis();
    spec.lease_duration_seconds = Some(
        i32::try_from(millis.div_ceil(1000))
            .unwrap_or(i32::MAX)
            .max(1),
    );
    spec.renew_time = Timestamp::from_microsecond(record.renewed)
        .ok()
        .map(MicroTime);
    if write.purpose == Purpose::Acquire {
        spec.acquire_time = spec.renew_time.clone();
    }
    lease
}

/// The result of a Lease write.
#[derive(Debug)]
pub struct LeaseWriteResult {
    /// The outcome to report to the elector.
    pub outcome: WriteOutcome,
    /// The updated Lease, which is the base for the next write.
    pub lease: Option<Lease>,
    /// The error to log if the write failed or may have failed.
    pub error: Option<kube::Error>,
}

/// Updates the Lease if its `resourceVersion` is unchanged, or creates the Lease if the write has no version. `base` is
/// the object at that version. Fields that other clients set are preserved.
///
/// A timeout results in [`WriteOutcome::Unknown`], because the write may still take effect.
///
/// # RBAC
///
/// rbac, leader: "coordination.k8s.io" leases create,update
///
/// kubesup creates the Lease with PUT, because `resourceNames` cannot restrict a POST.
pub async fn write(
    client: Client,
    namespace: &str,
    name: &str,
    base: Option<&Lease>,
    write: &Write,
    time_limit: Duration,
) -> LeaseWriteResult {
    let api: Api<Lease> = Api::namespaced(client, namespace);
    let lease = object(name, base, write);
    let parameters = PostParams::default();
    let call = api.replace(name, &parameters, &lease);
    match tokio::time::timeout(time_limit, call).await {
        Ok(Ok(response)) => match confirmed_version(&lease, &response) {
            Some(version) => LeaseWriteResult {
                outcome: WriteOutcome::Ok(version),
                lease: Some(response),
                error: None,
            },
            None => LeaseWriteResult {
                outcome: WriteOutcome::Unknown,
                lease: None,
                error: Some(kube::Error::Service(Box::new(ResponseMismatch))),
            },
        },
        Ok(Err(error)) => LeaseWriteResult {
            outcome: outcome(&error),
            lease: None,
            error: Some(error),
        },
        Err(_elapsed) => LeaseWriteResult {
            outcome: WriteOutcome::Unknown,
            lease: None,
            error: None,
        },
    }
}

/// The server or a proxy returned a different object, so the write is unconfirmed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the response does not match the Lease that was sent; check the API server and any proxies in front of it"
)]
struct ResponseMismatch;

/// Returns the new version if the response matches the sent Lease in name, holder, duration, term, renew time and
/// kubesup annotations.
fn confirmed_version(sent: &Lease, response: &Lease) -> Option<String> {
    let owned_fields = |lease: &Lease| {
        let spec = lease.spec.clone().unwrap_or_default();
        let lease_annotations = lease.metadata.annotations.as_ref();
        let lease_annotations = [RELEASED_TERM, BIDS, TRANSFER, ACQUIRE_VERSION].map(|name| {
            lease_annotations
                .and_then(|lease_annotations| lease_annotations.get(name))
                .cloned()
        });
        (
            lease.metadata.name.clone(),
            spec.holder_identity,
            spec.lease_transitions,
            spec.lease_duration_seconds,
            spec.renew_time,
            lease_annotations,
        )
    };
    let version = response.metadata.resource_version.clone()?;
    let is_new =
        is_acquire_version(&version) && Some(&version) != sent.metadata.resource_version.as_ref();
    (is_new && owned_fields(sent) == owned_fields(response)).then_some(version)
}

/// Reads the Lease with a consistent read that bypasses caches. Returns `None` if the Lease does not exist. Lists by
/// name, which needs the same permission as the watch.
///
/// # RBAC
///
/// rbac, leader: "coordination.k8s.io" leases list,watch
pub async fn read(
    client: Client,
    namespace: &str,
    name: &str,
    time_limit: Duration,
) -> Result<Option<Lease>, kube::Error> {
    let api: Api<Lease> = Api::namespaced(client, namespace);
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    let call = tokio::time::timeout(time_limit, api.list(&named));
    let list = call
        .await
        .map_err(|elapsed| kube::Error::Service(Box::new(elapsed)))??;
    let version = list.metadata.resource_version.as_deref();
    let is_list = version.is_some_and(is_acquire_version);
    let has_name = |lease: &Lease| lease.metadata.name.as_deref() == Some(name);
    if !is_list || !list.items.iter().all(has_name) {
        return Err(kube::Error::Service(Box::new(UnexpectedList)));
    }
    Ok(list.items.into_iter().next())
}

/// The response is not a valid list, so it does not prove that the Lease is absent.
#[derive(Debug, thiserror::Error)]
#[error(
    "the response is not a list of the requested Lease; check the API server and any proxies in front of it"
)]
struct UnexpectedList;

/// Formats a write error, such as `cannot write Lease: shop/x: 403 forbidden; grant {…}`.
pub fn write_error_message(namespace: &str, name: &str, error: &kube::Error) -> String {
    let cause = match error {
        kube::Error::Api(status) if lacks_permission(status) => {
            let grant = LEASE_WRITES.grant(&[name.to_owned()]);
            format!("403 forbidden; {grant}")
        }
        kube::Error::Api(status) => format!("{} {}", status.code, sanitize(&status.message)),
        other => other.to_string(),
    };
    format!("cannot write Lease: {namespace}/{name}: {cause}")
}

/// Returns whether the error persists until an operator fixes it.
pub fn is_permanent(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 400 | 403 | 422))
}

/// Returns whether a permission is missing (403).
pub fn is_forbidden(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 403)
}

/// Maps an error to an outcome. A changed, existing or missing Lease is a conflict, which the watch or a read resolves.
fn outcome(error: &kube::Error) -> WriteOutcome {
    match error {
        kube::Error::Api(status) if matches!(status.code, 404 | 409) => WriteOutcome::Conflict,
        // A PUT without a version is invalid if the Lease exists.
        kube::Error::Api(status) if invalid_field(status, "metadata.resourceVersion").is_some() => {
            WriteOutcome::Conflict
        }
        kube::Error::Api(status) if matches!(status.code, 400 | 401 | 403 | 405 | 422) => {
            WriteOutcome::Forbidden
        }
        _ => WriteOutcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::mock_server::{Server, short_timeouts};

    fn lease(value: Value) -> Lease {
        serde_json::from_value(value).expect("a Lease")
    }

    fn acquire(version: &str) -> Write {
        Write {
            id: 1,
            purpose: Purpose::Acquire,
            record: Record {
                version: version.into(),
                holder: "db-0/db/u-0/x".into(),
                term: 4,
                duration: Duration::from_millis(14_500),
                renewed: 1_700_000_000_123_456,
                ..Record::default()
            },
        }
    }

    #[test]
    fn record_round_trips_through_lease() {
        let mut write = acquire("7");
        write.record.bids = "4 1@a/b/c/d".parse().expect("always");
        write.record.released = Some(3);
        write.record.transfer = Some(Transfer {
            term: 4,
            to: "db-1".into(),
        });
        let read = record(&object("x", None, &write));
        let whole_seconds = Record {
            duration: Duration::from_secs(15),
            ..write.record
        };
        assert_eq!(read, whole_seconds);
    }

    #[test]
    fn write_preserves_foreign_fields_and_clears_old_annotations() {
        let base = lease(json!({
            "metadata": {"name": "x", "resourceVersion": "7", "labels": {"team": "db"},
                "annotations": {"note": "mine", RELEASED_TERM: "3", BIDS: "4 1@a", TRANSFER: "3"}},
            "spec": {"leaseTransitions": 3},
        }));
        let new = object("x", Some(&base), &acquire("7"));
        assert_eq!(new.metadata.labels, base.metadata.labels);
        let annotations = new.metadata.annotations.expect("annotations");
        assert_eq!(annotations.keys().collect::<Vec<_>>(), ["note"]);
        let spec = new.spec.expect("a spec");
        assert_eq!(spec.lease_transitions, Some(4));
        assert_eq!(spec.acquire_time, spec.renew_time);
    }

    #[test]
    fn bid_changes_only_bids() {
        let base = lease(json!({
            "metadata": {"name": "x", "resourceVersion": "7"},
            "spec": {"holderIdentity": "a", "leaseTransitions": 3, "leaseDurationSeconds": 15},
        }));
        let bid = Write {
            purpose: Purpose::Bid,
            record: Record {
                bids: "4 1@b/c/u/n".parse().expect("always"),
                ..record(&base)
            },
            ..acquire("7")
        };
        let new = object("x", Some(&base), &bid);
        assert_eq!(new.spec, base.spec);
        assert_eq!(record(&new).bids, bid.record.bids);
    }

    #[test]
    fn invalid_values_are_ignored() {
        let odd = lease(json!({
            "metadata": {"name": "x", "annotations": {RELEASED_TERM: "yes", BIDS: "?", TRANSFER: "soon"}},
            "spec": {"leaseTransitions": -3, "leaseDurationSeconds": -1},
        }));
        assert_eq!(record(&odd), Record::default());
        assert_eq!(record(&Lease::default()), Record::default());
    }

    #[test]
    fn values_with_shell_syntax_are_ignored() {
        let odd = lease(json!({
            "metadata": {"name": "x", "annotations": {
                RELEASED_TERM: "3", BIDS: "4 9@$(id)/db/u/x 1@a/b/c/d 8@a/b/c/d", TRANSFER: "3 $(id)", ACQUIRE_VERSION: "3 $(id)",
            }},
            "spec": {"leaseTransitions": 3, "holderIdentity": "$(touch x)/db/u/x"},
        }));
        let record = record(&odd);
        assert_eq!(record.holder, "");
        assert!(
            !record.is_released(),
            "a Lease with a foreign holder is not released"
        );
        assert_eq!(record.transfer, None);
        assert_eq!(
            record.bids.to_string(),
            "4 1@a/b/c/d",
            "one bid per candidate"
        );
        assert_eq!(acquire_version(&odd), None);
    }

    #[tokio::test]
    async fn mismatched_response_has_unknown_outcome() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let write = acquire("7");
        let sent = serde_json::to_value(object("x", None, &write)).expect("JSON");
        let with = |pointer: &str, value: Value| {
            let mut response = sent.clone();
            response["metadata"]["resourceVersion"] = json!("8");
            match response.pointer_mut(pointer) {
                Some(place) => *place = value,
                None => response["metadata"]["annotations"] = value,
            }
            response
        };
        let cases = [
            (json!({}), false),
            (with("/spec/holderIdentity", json!("another")), false),
            (with("/spec/leaseTransitions", json!(3)), false),
            (
                with("/spec/renewTime", json!("2020-01-01T00:00:00.000000Z")),
                false,
            ),
            (with("/spec/leaseDurationSeconds", json!(1)), false),
            (with("/metadata/name", json!("y")), false),
            (with("/metadata/resourceVersion", json!("$(id)")), false),
            (with("/metadata/resourceVersion", json!("8")), true),
        ];
        for (response, is_confirmed) in cases {
            let time_limit = Duration::from_secs(5);
            let (written, ()) = tokio::join!(
                super::write(client.clone(), "shop", "x", None, &write, time_limit),
                async { server.call().await.object(&response).await }
            );
            let confirmed = WriteOutcome::Ok("8".into());
            let expected = if is_confirmed {
                &confirmed
            } else {
                &WriteOutcome::Unknown
            };
            assert_eq!(&written.outcome, expected, "{response}");
            assert_eq!(written.error.is_none(), is_confirmed);
        }
    }

    #[tokio::test]
    async fn timeout_has_unknown_outcome() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let write = acquire("7");
        let short = Duration::from_millis(50);
        // The kernel accepts the connection, but the server never responds.
        let began = tokio::time::Instant::now();
        let written = super::write(client, "shop", "x", None, &write, short).await;
        assert!(began.elapsed() >= short, "{:?}", written.error);
        assert_eq!(written.outcome, WriteOutcome::Unknown);
    }
}
