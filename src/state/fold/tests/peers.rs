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

fn tell(delta: Delta<EndpointSlice>) -> Observation {
    WatchKey::EndpointSlices {
        service: "demo".into(),
    }
    .saw(Change::EndpointSlices(delta))
}

fn put(slice: EndpointSlice) -> Observation {
    tell(Delta::Apply(Box::new(slice)))
}

fn gone(name: &str) -> Observation {
    tell(Delta::Delete(Box::new(slice(name, &[]))))
}

/// Returns a store for a Pod whose Service has these slices.
fn seen(slices: Vec<EndpointSlice>) -> Fold {
    let mut fold = fold();
    fold.apply(pods("1", json!({})));
    fold.apply(tell(Delta::Reset(slices)));
    fold
}

fn members(fold: &mut Fold) -> Vec<String> {
    let world = fold.view().world.expect("a cluster state");
    world.members.keys().map(ToString::to_string).collect()
}

#[test]
fn waits_for_service_created_later() {
    let mut fold = seen(vec![]);
    let view = fold.view();
    assert_eq!(view.world, None);
    assert_eq!(view.problems.len(), 1, "{:#?}", view.problems);
    assert!(
        view.problems[0].starts_with("Service shop/demo has no EndpointSlices: ")
            && view.problems[0].contains("kubesup.dev/service"),
        "{:#?}",
        view.problems
    );
    fold.apply(put(slice("x", &[])));
    assert_eq!(fold.view().problems, Vec::<String>::new());
    assert_eq!(members(&mut fold), ["1"], "an empty slice counts as existing");
    fold.apply(put(slice("x", &["1", "2"])));
    assert_eq!(members(&mut fold), ["1", "2"]);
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
        tell(Delta::Reset(vec![
            slice("z", &["1", "2"]),
            slice("x", &["1", "2"]),
            slice("y", &["4", "3"]),
        ])),
        gone("x"),
        put(slice("z", &["1", "2", "3", "4"])),
        put(slice("y", &[])),
        gone("y"),
    ];
    let mut fold = seen(before);
    let world = fold.view().world.expect("a cluster state");
    assert_eq!(world.members.len(), 4);
    for (number, step) in steps.into_iter().enumerate() {
        fold.apply(step);
        let view = fold.view();
        assert_eq!(view.problems, Vec::<String>::new(), "step {number}");
        let now = view.world.expect("a cluster state");
        assert!(
            Arc::ptr_eq(&world, &now),
            "step {number}: {:?}",
            now.members
        );
    }
}

#[test]
fn deleted_service_reports_problem_and_keeps_self() {
    let mut fold = seen(vec![slice("x", &["1", "2"])]);
    assert_eq!(members(&mut fold), ["1", "2"]);
    fold.apply(gone("x"));
    let problems = fold.view().problems;
    assert!(
        problems[0].contains("has no EndpointSlices"),
        "{problems:#?}"
    );
    assert_eq!(members(&mut fold), ["1"]);
    fold.apply(put(slice("x-anew", &["2", "3"])));
    assert_eq!(fold.view().problems, Vec::<String>::new());
    assert_eq!(members(&mut fold), ["1", "2", "3"]);
}

#[test]
fn skips_invalid_endpoints_and_keeps_valid_endpoints() {
    let odd = object(json!({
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
    let mut fold = seen(vec![fqdn, odd, slice("x", &["2"])]);
    let view = fold.view();
    assert_eq!(view.problems, Vec::<String>::new());
    let world = view.world.expect("a cluster state");
    let ips: BTreeSet<_> = world
        .members
        .values()
        .map(|member| member.names.unpack().ip)
        .collect();
    assert_eq!(
        ips,
        BTreeSet::from(["10.0.0.1", "10.0.0.2", "10.0.0.6", "10.0.0.7", "10.0.0.8"])
    );
    let six = world
        .members
        .values()
        .find(|member| member.names.unpack().ip == "10.0.0.6");
    let six = six.expect("a member");
    assert_eq!(six.member_id.len(), 32, "{six:?}");
    assert_eq!(
        *six.ports,
        BTreeMap::from([("port".to_owned(), 8080), ("http".to_owned(), 8080)])
    );
}

#[test]
fn invalid_slice_values_produce_one_warning_until_fixed() {
    let odd = |name: &str| {
        object(json!({"metadata": {"name": name}, "addressType": "IPv4",
            "endpoints": [{"addresses": ["$(reboot)"]}, {"addresses": ["10.0.0.9"], "zone": "a\nb"}]}))
    };
    let mut fold = seen(vec![odd("demo-a"), odd("demo-b")]);
    let warnings = fold.view().warnings;
    let line = "EndpointSlices of Service shop/demo: ignoring 4 invalid values, starting with address \"$(reboot)\"";
    assert_eq!(warnings, [line]);
    assert_eq!(
        members(&mut fold).len(),
        2,
        "this Pod and the endpoint with a valid address"
    );
    fold.apply(tell(Delta::Reset(vec![slice("demo-a", &["2"])])));
    assert_eq!(fold.view().warnings, Vec::<String>::new());
}
