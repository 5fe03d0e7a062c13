//! Tests for membership changes in the EndpointSlices of the group's Service.

use super::*;

/// Returns a slice of the group's Service with an endpoint for each Pod UID.
fn slice(name: &str, uids: &[&str]) -> EndpointSlice {
    let endpoint = |uid: &&str| {
        let target = json!({"kind": "Pod", "name": format!("demo-{uid}"), "uid": uid});
        json!({"addresses": [format!("10.0.0.{uid}")], "conditions": {"ready": true}, "targetRef": target})
    };
    let endpoints: Vec<_> = uids.iter().map(endpoint).collect();
    object(json!({"metadata": {"name": name}, "addressType": "IPv4", "endpoints": endpoints}))
}

fn update(delta: Delta<EndpointSlice>) -> WatchUpdate {
    WatchKey::EndpointSlices {
        service: "demo".into(),
    }
    .update(TypedDelta::EndpointSlices(delta))
}

fn put(slice: EndpointSlice) -> WatchUpdate {
    update(Delta::Apply(Box::new(slice)))
}

fn delete(name: &str) -> WatchUpdate {
    update(Delta::Delete(Box::new(slice(name, &[]))))
}

/// Returns a store for a Pod whose Service has these slices.
fn synced_store(slices: Vec<EndpointSlice>) -> Store {
    let mut store = store();
    store.apply(pods("1", json!({})));
    store.apply(update(Delta::Reset(slices)));
    store
}

fn members(store: &mut Store) -> Vec<String> {
    let state = store.observed_state().state.expect("a cluster state");
    state.members.keys().map(ToString::to_string).collect()
}

#[test]
fn waits_for_service_created_later() {
    let mut store = synced_store(vec![]);
    let observed = store.observed_state();
    assert_eq!(observed.state, None);
    assert_eq!(
        observed.problems.len(),
        1,
        "{:#?}",
        observed.problem_lines()
    );
    assert!(
        observed.problem_lines()[0].starts_with("Service shop/demo has no EndpointSlices: ")
            && observed.problem_lines()[0].contains("kubesup.dev/service"),
        "{:#?}",
        observed.problem_lines()
    );
    store.apply(put(slice("x", &[])));
    assert_eq!(store.observed_state().problem_lines(), Vec::<String>::new());
    assert_eq!(
        members(&mut store),
        ["1"],
        "an empty slice counts as existing"
    );
    store.apply(put(slice("x", &["1", "2"])));
    assert_eq!(members(&mut store), ["1", "2"]);
}

#[test]
fn endpoint_survives_stepwise_move_between_slices() {
    let before = vec![slice("x", &["1", "2", "3"]), slice("y", &["4"])];
    let steps = [
        // The controller writes the destination slice before the source slice, and the watch preserves that order.
        put(slice("y", &["4", "3"])),
        put(slice("x", &["1", "2"])),
        put(slice("z", &["1", "2"])),
        // A watch gap occurs during the move.
        update(Delta::Reset(vec![
            slice("z", &["1", "2"]),
            slice("x", &["1", "2"]),
            slice("y", &["4", "3"]),
        ])),
        delete("x"),
        put(slice("z", &["1", "2", "3", "4"])),
        put(slice("y", &[])),
        delete("y"),
    ];
    let mut store = synced_store(before);
    let state = store.observed_state().state.expect("a cluster state");
    assert_eq!(state.members.len(), 4);
    for (number, step) in steps.into_iter().enumerate() {
        store.apply(step);
        let observed = store.observed_state();
        assert_eq!(
            observed.problem_lines(),
            Vec::<String>::new(),
            "step {number}"
        );
        let now = observed.state.expect("a cluster state");
        assert!(
            Arc::ptr_eq(&state, &now),
            "step {number}: {:?}",
            now.members
        );
    }
}

#[test]
fn deleted_service_reports_problem_and_keeps_self() {
    let mut store = synced_store(vec![slice("x", &["1", "2"])]);
    assert_eq!(members(&mut store), ["1", "2"]);
    store.apply(delete("x"));
    let problems = store.observed_state().problem_lines();
    assert!(
        problems[0].contains("has no EndpointSlices"),
        "{problems:#?}"
    );
    assert_eq!(members(&mut store), ["1"]);
    store.apply(put(slice("x-anew", &["2", "3"])));
    assert_eq!(store.observed_state().problem_lines(), Vec::<String>::new());
    assert_eq!(members(&mut store), ["1", "2", "3"]);
}

#[test]
fn skips_invalid_endpoints_and_keeps_valid_endpoints() {
    let invalid = object(json!({
        "metadata": {"name": "odd"}, "addressType": "Odd",
        "endpoints": [
            {"addresses": []},
            {"addresses": ["", ""]},
            {"addresses": ["10.0.0.6"], "targetRef": {"kind": "Pod", "name": "six", "uid": ""}},
            {"addresses": ["10.0.0.7"], "targetRef": {"kind": "Pod", "name": "seven", "uid": ""}},
            {"addresses": ["10.0.0.8"], "targetRef": {"kind": "Node", "name": "n", "uid": "8"}},
        ],
        "ports": [{}, {"name": "none"}, {"name": "http", "port": 8080}],
    }));
    let fqdn = object(
        json!({"metadata": {}, "addressType": "FQDN", "endpoints": [{"addresses": ["demo.example.com"]}]}),
    );
    let mut store = synced_store(vec![fqdn, invalid, slice("x", &["2"])]);
    let observed = store.observed_state();
    assert_eq!(observed.problem_lines(), Vec::<String>::new());
    let state = observed.state.expect("a cluster state");
    let ips: BTreeSet<_> = state
        .members
        .values()
        .map(|member| member.names.unpack().ip)
        .collect();
    assert_eq!(
        ips,
        BTreeSet::from(["10.0.0.1", "10.0.0.2", "10.0.0.6", "10.0.0.7", "10.0.0.8"])
    );
    let six = state
        .members
        .values()
        .find(|member| member.names.unpack().ip == "10.0.0.6");
    let six = six.expect("a member");
    assert_eq!(six.member_id.len(), 32, "{six:?}");
    assert_eq!(*six.ports, BTreeMap::from([("http".to_owned(), 8080)]));
}

#[test]
fn invalid_slice_values_produce_one_warning_until_fixed() {
    let invalid = |name: &str| {
        object(json!({"metadata": {"name": name}, "addressType": "IPv4",
            "endpoints": [{"addresses": ["$(reboot)"]}, {"addresses": ["10.0.0.9"], "zone": "a\nb"}]}))
    };
    let mut store = synced_store(vec![invalid("demo-a"), invalid("demo-b")]);
    let warnings = store.observed_state().warning_lines();
    let line = "EndpointSlices of Service shop/demo: ignoring 4 invalid values, starting with address \"$(reboot)\"";
    assert_eq!(warnings, [line]);
    assert_eq!(
        members(&mut store).len(),
        2,
        "this Pod and the endpoint with a valid address"
    );
    store.apply(update(Delta::Reset(vec![slice("demo-a", &["2"])])));
    assert_eq!(store.observed_state().warning_lines(), Vec::<String>::new());
}
