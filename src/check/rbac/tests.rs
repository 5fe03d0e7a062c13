use kubesup_settings::{Key, Layer, Layers, Origin, Settings, Topology, load, resolve};

use super::*;

fn settings(values: &[(Key, &str)]) -> Settings {
    let layer = values
        .iter()
        .fold(Layer::new(Origin::Flag), |layer, (key, value)| {
            layer.with(*key, *value)
        });
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![layer],
    };
    resolve(&layers, None).expect("settings")
}

fn descriptions(settings: &Settings) -> Vec<String> {
    rules(settings, None).iter().map(Rule::text).collect()
}

const BASE_RULES: [&str; 2] = [
    "list, watch on pods",
    "list, watch on discovery.k8s.io/endpointslices",
];
const EVENT_RULE: &str = "create, patch on events";

#[test]
fn default_settings_need_pod_peer_and_event_rules() {
    let descriptions = descriptions(&settings(&[]));
    assert_eq!(descriptions, [&BASE_RULES[..], &[EVENT_RULE]].concat());
}

#[test]
fn disabled_events_need_no_permission() {
    let settings = settings(&[(Key::Events, "false")]);
    assert_eq!(descriptions(&settings), BASE_RULES);
}

#[test]
fn grants_each_object_once_by_name() {
    let settings = settings(&[
        (Key::Config, "a,b?"),
        (Key::Hooks, "a"),
        (Key::Secrets, "s"),
        (Key::Files, "c, secret/s, secret/t"),
        (Key::Env, "c, A=d/k, secret/u"),
    ]);
    assert_eq!(
        descriptions(&settings)[2..4],
        [
            "list, watch on configmaps a, b, c, d",
            "list, watch on secrets s, t, u"
        ]
    );
}

#[test]
fn leader_topology_needs_only_group_lease() {
    let mut settings = settings(&[(Key::Service, "db"), (Key::Group, "blue")]);
    settings.topology = Topology::Leader;
    assert_eq!(
        descriptions(&settings)[2..4],
        [
            "list, watch on coordination.k8s.io/leases kubesup.db.blue",
            "create, update on coordination.k8s.io/leases kubesup.db.blue"
        ]
    );
}

#[test]
fn binds_need_named_services_and_remote_slices() {
    let settings = settings(&[(Key::Bind, "db:data/pg,queue:nats,again:data/pg.blue")]);
    assert_eq!(
        descriptions(&settings)[2..7],
        [
            "list, watch on services nats",
            "list, watch on coordination.k8s.io/leases kubesup.nats.default",
            "list, watch on discovery.k8s.io/endpointslices in namespace data",
            "list, watch on services pg in namespace data",
            "list, watch on coordination.k8s.io/leases kubesup.pg.default, kubesup.pg.blue in namespace data",
        ]
    );
}

#[test]
fn pod_patch_permissions_are_opt_in() {
    let mut settings = settings(&[(Key::RoleLabel, "true"), (Key::Service, "db")]);
    let label = "patch on pods";
    assert_eq!(
        descriptions(&settings)[2..],
        [EVENT_RULE],
        "the standalone topology has no leader"
    );
    settings.topology = Topology::Leader;
    assert_eq!(descriptions(&settings)[4..], [label, EVENT_RULE]);
}

#[test]
fn manifest_has_role_and_binding_per_namespace() {
    let settings = settings(&[(Key::Bind, "db:data/pg"), (Key::Config, "1")]);
    let subject = Subject {
        namespace: "shop".into(),
        service_account: "demo".into(),
        service: "demo-peers.default".into(),
    };
    let text = roles(&rules(&settings, None), &subject).join("---\n");
    insta::assert_snapshot!(text);
}
