//! Fuzzes a forged Lease. The input has the holder, the annotations and the numeric fields on separate lines.
//!
//! The election tests cover how a group reacts to such a Lease.

use k8s_openapi::api::coordination::v1::Lease;
use kubesup_cluster::lease;
use kubesup_election::{Bids, HolderIdentity, Record};
use kubesup_settings::names::is_name;
use serde_json::{Map, Value, json};

use super::assert_single_line;

/// Checks that a Lease yields only valid names and printable messages.
pub fn check_invariants(input: &[u8]) {
    let mut lines = input.split(|byte| *byte == b'\n');
    let mut line = || String::from_utf8_lossy(lines.next().unwrap_or_default()).into_owned();
    let holder = line();
    let annotations = [
        lease::RELEASED_TERM,
        lease::BIDS,
        lease::TRANSFER,
        lease::ACQUIRE_VERSION,
    ];
    let annotations = annotations.map(|name| (name.to_owned(), Value::from(line())));
    let annotations: Map<String, Value> = annotations.into_iter().collect();
    let mut number = || line().parse::<i32>().unwrap_or_default();
    let object = json!({
        "metadata": {"name": "x", "resourceVersion": "1", "annotations": annotations},
        "spec": {"holderIdentity": holder, "leaseTransitions": number(), "leaseDurationSeconds": number()},
    });
    let object: Lease = serde_json::from_value(object).expect("a Lease");
    let record = lease::record(&object);
    assert_sanitized(&record);
    if let Some(foreign) = lease::foreign(&object) {
        assert_single_line(&foreign);
    }
    if let Some((_, acquire_version)) = lease::acquire_version(&object) {
        assert!(
            acquire_version.bytes().all(|byte| byte.is_ascii_digit()),
            "{acquire_version}"
        );
    }
}

/// Asserts that templates, logs and responses receive only valid names from the record.
fn assert_sanitized(record: &Record) {
    let bidders = record.bids.bids.iter().map(|(_, member)| member);
    for identity in bidders
        .chain([&record.holder])
        .filter(|member| !member.is_empty())
    {
        assert!(identity.split('/').all(is_name), "{identity}");
        assert_eq!(
            HolderIdentity::parse(identity)
                .map(|member| member.to_string())
                .as_ref(),
            Some(identity)
        );
    }
    assert_eq!(
        record.bids.to_string().parse::<Bids>().as_ref(),
        Ok(&record.bids)
    );
    let to = record.transfer.as_ref().map_or("", |transfer| &transfer.to);
    assert!(to.is_empty() || is_name(to), "{to}");
}
