//! Tests compare-and-swap writes of the Lease against a real API server.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kubesup_cluster::lease::{self, LeaseWriteResult};
use kubesup_election::{Purpose, Record, Write, WriteOutcome};

use crate::support::api_server::ApiServer;
use crate::support::namespace::Namespace;
use crate::support::{WAIT_TIMEOUT, block_on};

const NAME: &str = "kubesup.demo.default";

fn write(
    namespace: &Namespace<'_>,
    previous: Option<&Lease>,
    purpose: Purpose,
    record: Record,
) -> LeaseWriteResult {
    let write = Write {
        id: 1,
        purpose,
        record,
    };
    let client = namespace.server.client();
    let timeout = WAIT_TIMEOUT;
    block_on(lease::write(
        client,
        &namespace.name,
        NAME,
        previous,
        &write,
        timeout,
    ))
}

fn held(holder: &str, term: u64, version: &str) -> Record {
    Record {
        version: version.into(),
        holder: holder.into(),
        term,
        duration: Duration::from_secs(15),
        renewed: 1_700_000_000_000_001,
        ..Record::default()
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_one_write_per_resource_version_succeeds() {
    let namespace = Namespace::new(ApiServer::shared());
    let created = write(
        &namespace,
        None,
        Purpose::Acquire,
        held("a/demo/u/n", 1, ""),
    );
    let created = created.lease.expect("created");
    let first = lease::record(&created);
    assert_eq!((first.holder.as_str(), first.term), ("a/demo/u/n", 1));
    assert_eq!(
        first.renewed, 1_700_000_000_000_001,
        "microsecond precision"
    );

    let again = write(
        &namespace,
        None,
        Purpose::Acquire,
        held("b/demo/u/n", 1, ""),
    );
    assert_eq!(
        again.outcome,
        WriteOutcome::Conflict,
        "the Lease already exists"
    );

    let previous = Some(&created);
    let released = Record {
        holder: String::new(),
        released: Some(1),
        ..first.clone()
    };
    let released = write(&namespace, previous, Purpose::Release, released);
    let released = released.lease.expect("released");
    assert!(lease::record(&released).is_released());

    let late = write(
        &namespace,
        previous,
        Purpose::Renew,
        held("a/demo/u/n", 1, &first.version),
    );
    assert_eq!(
        late.outcome,
        WriteOutcome::Conflict,
        "a renewal from before the release"
    );

    let version = lease::record(&released).version;
    let acquired = write(
        &namespace,
        Some(&released),
        Purpose::Acquire,
        held("b/demo/u/n", 2, &version),
    );
    let acquired = acquired.lease.expect("acquired");
    assert_eq!(lease::record(&acquired).released, None);
    let losing_write = write(
        &namespace,
        Some(&released),
        Purpose::Acquire,
        held("c/demo/u/n", 2, &version),
    );
    assert_eq!(losing_write.outcome, WriteOutcome::Conflict);

    namespace.delete::<Lease>(NAME);
    let version = lease::record(&acquired).version;
    let gone = write(
        &namespace,
        Some(&acquired),
        Purpose::Renew,
        held("b/demo/u/n", 2, &version),
    );
    assert_eq!(
        gone.outcome,
        WriteOutcome::Conflict,
        "the Lease does not exist"
    );
}
