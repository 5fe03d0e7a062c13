use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::stable_id;

fn binds(texts: &[&str]) -> Vec<Bind> {
    let parse = |text: &&str| Bind::parse(text).expect("a bind");
    texts.iter().map(parse).collect()
}

fn own() -> LocalPod {
    LocalPod {
        name: "web-0".into(),
        uid: "a-0".into(),
        ip: "10.0.0.1".into(),
        ips: vec!["10.0.0.1".into(), "fd00::1".into()],
        ..LocalPod::default()
    }
}

fn slice(name: &str, service: &str, family: &str, endpoints: Value) -> EndpointSlice {
    let value = json!({
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": service}},
        "addressType": family, "endpoints": endpoints, "ports": [{"name": "sql", "port": 5432}],
    });
    serde_json::from_value(value).expect("a slice")
}

fn pod(uid: &str, address: &str, conditions: Value) -> Value {
    json!({"addresses": [address], "conditions": conditions, "targetRef": {"kind": "Pod", "name": uid, "uid": uid}})
}

fn slices_of(services: &[&str]) -> WatchKey {
    WatchKey::BoundSlices {
        namespace: None,
        services: services.iter().map(|name| (*name).to_owned()).collect(),
    }
}

fn service_of(service: &str) -> WatchKey {
    WatchKey::BoundService {
        namespace: None,
        service: service.to_owned(),
    }
}

fn service(value: Value) -> Service {
    serde_json::from_value(value).expect("a Service")
}

/// Returns a store with the Service `pg`, without annotations or slices.
fn bound() -> BindStore {
    let mut bound = BindStore::default();
    bound.apply_slices(slices_of(&["pg"]), Delta::Reset(vec![]));
    let pg = service(json!({"metadata": {"name": "pg"}}));
    bound.apply_service(service_of("pg"), Delta::Reset(vec![pg]));
    bound
}

fn db_group(bound: &BindStore) -> BoundGroup {
    let mut problems = Vec::new();
    let watch_errors = BTreeMap::new();
    let mut groups = bound.groups(
        &binds(&["db:pg"]),
        &own(),
        "shop",
        &watch_errors,
        &mut problems,
    );
    assert_eq!(problems, []);
    groups.remove("db").expect("the bind")
}

#[test]
fn watches_slices_per_namespace_and_each_service() {
    let wanted = BindStore::desired_watches(
        &binds(&["db:pg", "cache:shop/redis", "again:pg.blue", "far:data/pg"]),
        "shop",
    );
    let names: Vec<_> = wanted.iter().map(ToString::to_string).collect();
    assert_eq!(
        names,
        [
            "EndpointSlices of bound Service pg, redis",
            "EndpointSlices of bound Service data/pg",
            "bound Service pg",
            "bound Service redis",
            "bound Service data/pg",
        ]
    );
}

#[test]
fn unsynced_watch_blocks_but_failing_watch_does_not() {
    let bound = BindStore::default();
    let mut problems = Vec::new();
    let mut watch_errors = BTreeMap::new();
    let all = binds(&["db:pg"]);
    drop(bound.groups(&all, &own(), "shop", &watch_errors, &mut problems));
    assert_eq!(
        problems.iter().map(Problem::to_string).collect::<Vec<_>>(),
        [
            "bind db: EndpointSlices of bound Service pg has not been read yet",
            "bind db: bound Service pg has not been read yet",
        ]
    );
    problems.clear();
    watch_errors.insert(slices_of(&["pg"]), WatchError::other("403 forbidden"));
    watch_errors.insert(service_of("pg"), WatchError::other("404"));
    let groups = bound.groups(&all, &own(), "shop", &watch_errors, &mut problems);
    assert_eq!(problems, []);
    assert_eq!(groups["db"].unread.as_deref(), Some("403 forbidden; 404"));
}

#[test]
fn service_created_later_starts_without_endpoints() {
    let mut bound = BindStore::default();
    bound.apply_slices(slices_of(&["pg"]), Delta::Reset(vec![]));
    bound.apply_service(service_of("pg"), Delta::Reset(vec![]));
    assert!(!db_group(&bound).exists);
    let pg = service(json!({"metadata": {"name": "pg", "annotations": {
        "kubesup.dev/export.user": "\"app\"", "other": "x",
    }}, "spec": {"type": "ExternalName", "externalName": "pg.example.com"}}));
    bound.apply_service(service_of("pg"), Delta::Apply(Box::new(pg.clone())));
    let group = db_group(&bound);
    assert!(group.exists && group.members.is_empty());
    assert_eq!(
        group.exports,
        [("user".to_owned(), "\"app\"".to_owned())].into()
    );
    assert_eq!(group.external_name.as_deref(), Some("pg.example.com"));
    bound.apply_service(service_of("pg"), Delta::Delete(Box::new(pg)));
    assert!(!db_group(&bound).exists);
}

#[test]
fn binds_matching_slices_without_service_object() {
    let mut bound = BindStore::default();
    bound.apply_service(service_of("pg"), Delta::Reset(vec![]));
    let endpoints = json!([{"addresses": ["192.0.2.1"]}]);
    let mut unlabeled = slice("x", "pg", "IPv4", endpoints.clone());
    unlabeled.metadata.labels = None;
    let all = vec![
        slice("pg-1", "pg", "IPv4", endpoints.clone()),
        slice(
            "redis-1",
            "redis",
            "IPv4",
            json!([{"addresses": ["192.0.2.9"]}]),
        ),
        unlabeled,
    ];
    bound.apply_slices(slices_of(&["pg"]), Delta::Reset(all));
    let group = db_group(&bound);
    assert!(group.exists);
    assert_eq!(
        group
            .members
            .keys()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        [stable_id("192.0.2.1", "pg")],
        "an endpoint without a Pod has a stable ID, and this member is not included"
    );
}

#[test]
fn endpoint_survives_move_between_slices() {
    let mut bound = bound();
    let key = || slices_of(&["pg"]);
    let one = json!([pod("b", "10.0.0.2", json!({}))]);
    let apply = |slice| Delta::Apply(Box::new(slice));
    bound.apply_slices(key(), apply(slice("pg-1", "pg", "IPv4", one.clone())));
    assert_eq!(db_group(&bound).members.len(), 1);
    bound.apply_slices(key(), apply(slice("pg-2", "pg", "IPv4", one.clone())));
    assert_eq!(
        db_group(&bound).members.len(),
        1,
        "an endpoint in both slices is one member"
    );
    bound.apply_slices(key(), apply(slice("pg-1", "pg", "IPv4", json!([]))));
    assert_eq!(db_group(&bound).members.len(), 1);
    bound.apply_slices(
        key(),
        Delta::Delete(Box::new(slice("pg-1", "pg", "IPv4", json!([])))),
    );
    assert_eq!(db_group(&bound).members.len(), 1);
    bound.apply_slices(key(), apply(slice("pg-2", "pg", "IPv4", json!([]))));
    assert_eq!(db_group(&bound).members.len(), 0);
    assert!(
        db_group(&bound).exists,
        "a Service without endpoints still exists"
    );
}

#[test]
fn dual_stack_member_prefers_local_address_family() {
    let mut bound = bound();
    let all = vec![
        slice("v6", "pg", "IPv6", json!([pod("b", "fd00::2", json!({}))])),
        slice("v4", "pg", "IPv4", json!([pod("b", "10.0.0.2", json!({}))])),
    ];
    bound.apply_slices(slices_of(&["pg"]), Delta::Reset(all));
    let group = db_group(&bound);
    assert_eq!(group.members.len(), 1);
    assert_eq!(group.members["b"].names.unpack().ip, "10.0.0.2");
    let addresses: Vec<_> = group.members["b"].names.addresses().collect();
    assert_eq!(addresses, ["10.0.0.2", "fd00::2"]);
}

#[test]
fn skips_invalid_endpoints_and_keeps_valid_endpoints() {
    let mut bound = bound();
    let all = vec![
        slice("none", "pg", "IPv4", json!([{"addresses": []}])),
        slice(
            "fqdn",
            "pg",
            "FQDN",
            json!([{"addresses": ["pg.example.com"]}]),
        ),
        slice(
            "odd",
            "pg",
            "Odd",
            json!([pod("c", "not an address", json!({}))]),
        ),
        slice(
            "good",
            "pg",
            "IPv4",
            json!([
                pod("b", "10.0.0.2", json!({"ready": false})),
                pod("b", "10.0.0.2", json!({"ready": true})),
                pod("d", "10.0.0.3", json!({"terminating": true})),
            ]),
        ),
    ];
    bound.apply_slices(slices_of(&["pg"]), Delta::Reset(all));
    let members = db_group(&bound).members;
    assert_eq!(
        members.keys().map(|id| &**id).collect::<Vec<_>>(),
        ["b", "d"]
    );
    let warnings: Vec<_> = bound.invalid_values().collect();
    let line = "EndpointSlices of bound Service pg: ignoring invalid address \"not an address\"";
    assert_eq!(warnings, [line]);
    assert!(
        members["b"].ready,
        "a duplicate endpoint is ready if either copy is ready"
    );
    assert!(members["d"].terminating);
}

fn lease_of_pg() -> WatchKey {
    WatchKey::BoundLease {
        namespace: None,
        name: "kubesup.pg.default".to_owned(),
    }
}

#[test]
fn bound_group_leader_is_lease_holder() {
    let all = binds(&["db:pg", "again:shop/pg", "blue:pg.blue", "far:data/pg"]);
    let names: Vec<_> = BindStore::leases(&all, "shop")
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        names,
        [
            "Lease kubesup.pg.blue of a bound group",
            "Lease kubesup.pg.default of a bound group",
            "Lease data/kubesup.pg.default of a bound group",
        ]
    );

    let mut bound = bound();
    assert_eq!(db_group(&bound).leader, BoundLeader::NotRead);
    let mut seen = |delta: Delta<Value>| {
        let lease = |value| serde_json::from_value(value).expect("a Lease");
        let delta = match delta {
            Delta::Reset(all) => Delta::Reset(all.into_iter().map(lease).collect()),
            Delta::Apply(value) => Delta::Apply(Box::new(lease(*value))),
            Delta::Delete(value) => Delta::Delete(Box::new(lease(*value))),
        };
        bound.apply_lease(lease_of_pg(), delta);
        db_group(&bound).leader
    };
    let held = |holder: Value| Box::new(json!({"spec": {"holderIdentity": holder}}));
    assert_eq!(seen(Delta::Reset(vec![])), BoundLeader::NoElection);
    assert_eq!(seen(Delta::Reset(vec![json!({})])), BoundLeader::Vacant);
    let holder = held(json!("pg-0/pg/a-b-c/nonce"));
    assert_eq!(
        seen(Delta::Apply(holder.clone())),
        BoundLeader::Member("abc".to_owned())
    );
    for invalid in [
        json!(""),
        json!(null),
        json!("pg-0"),
        json!("a/b//d"),
        json!("a/b/c/d/e"),
    ] {
        assert_eq!(seen(Delta::Apply(held(invalid))), BoundLeader::Vacant);
    }
    assert_eq!(seen(Delta::Delete(holder)), BoundLeader::NoElection);
}

#[test]
fn unreadable_lease_is_unknown_until_first_read() {
    let mut bound = bound();
    let watch_errors = BTreeMap::from([(lease_of_pg(), WatchError::other("403 forbidden"))]);
    let leader = |bound: &BindStore| {
        let mut problems = Vec::new();
        let groups = bound.groups(
            &binds(&["db:pg"]),
            &own(),
            "shop",
            &watch_errors,
            &mut problems,
        );
        assert_eq!(problems, [], "a Lease error does not block the sync");
        groups["db"].leader.clone()
    };
    assert_eq!(leader(&bound), BoundLeader::Unknown);
    bound.apply_lease(lease_of_pg(), Delta::Reset(vec![Lease::default()]));
    assert_eq!(leader(&bound), BoundLeader::Vacant);
}

#[test]
fn discards_data_of_removed_watches() {
    let mut bound = bound();
    bound.apply_lease(lease_of_pg(), Delta::Reset(vec![]));
    bound.retain(&BindStore::desired_watches(&binds(&["db:other"]), "shop"));
    assert!(bound.slices.is_empty() && bound.services.is_empty() && bound.leaders.is_empty());
}

proptest! {
    #[test]
    fn result_is_independent_of_slice_order(order in Just((0..4usize).collect::<Vec<_>>()).prop_shuffle()) {
        let all = [
            slice("v6", "pg", "IPv6", json!([pod("b", "fd00::2", json!({"ready": false}))])),
            slice("v4", "pg", "IPv4", json!([pod("b", "10.0.0.2", json!({})), pod("c", "10.0.0.3", json!({}))])),
            slice("old", "pg", "IPv4", json!([pod("c", "10.0.0.3", json!({"terminating": true}))])),
            slice("free", "pg", "IPv4", json!([{"addresses": ["192.0.2.1"]}])),
        ];
        let mut expected = bound();
        expected.apply_slices(slices_of(&["pg"]), Delta::Reset(all.to_vec()));
        let mut shuffled = bound();
        for index in order {
            shuffled.apply_slices(slices_of(&["pg"]), Delta::Apply(Box::new(all[index].clone())));
        }
        prop_assert_eq!(db_group(&shuffled), db_group(&expected));
    }
}
