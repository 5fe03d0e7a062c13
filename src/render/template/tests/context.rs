//! Tests that the context has Habitat's keys, key order and values.

use std::sync::Arc;

use kubesup_settings::paths::Paths;
use kubesup_settings::{Layer, Layers, Origin, Settings, load, resolve};
use kubesup_state::pod::{Quantities, Resources};
use kubesup_state::{BoundGroup, ClusterState, Container, LocalPod, Names, ServiceMember};
use serde_json::{Value, json};

use crate::contract;
use crate::package::{Package, PackageMetadata};
use crate::template::context::{Input, build};
use crate::template::{Bound, Reach};

fn settings() -> Settings {
    let flags = Layer::new(Origin::Flag).with(kubesup_settings::Key::Name, "db");
    let flags = flags.with(kubesup_settings::Key::Service, "peers");
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    };
    resolve(&layers, None).expect("settings")
}

pub(super) fn member(uid: &str, terminating: bool) -> ServiceMember {
    let hostname = &format!("db-{uid}");
    let names = Names {
        ip: "10.0.0.1",
        hostname,
        has_hostname: !terminating,
        pod_name: Some(hostname),
        node_name: "node",
        zone: "zone",
    };
    ServiceMember {
        member_id: uid.into(),
        names: names.pack(&[names.ip]),
        ready: true,
        serving: true,
        terminating,
        ports: Arc::new([("port".to_owned(), 5432)].into()),
    }
}

/// Member 0 is terminating, member 1 is this Pod, and member 2 is a peer.
fn context() -> Value {
    context_with(std::collections::BTreeMap::new())
}

/// Like [`context`], with the given binds.
pub(super) fn context_with(binds: std::collections::BTreeMap<String, BoundGroup>) -> Value {
    let members = [member("0", true), member("1", false), member("2", false)];
    let state = ClusterState {
        omits_peers: false,
        has_default_canary: false,
        watched: std::sync::Arc::default(),
        pod: LocalPod {
            name: "db-1".to_owned(),
            namespace: "shop".to_owned(),
            uid: "1".to_owned(),
            ip: "10.0.0.1".to_owned(),
            ips: vec!["10.0.0.1".to_owned(), "fd00::1".to_owned()],
            node_name: "node-7".to_owned(),
            labels: [("tier".to_owned(), "data".to_owned())].into(),
            annotations: [("note".to_owned(), "text".to_owned())].into(),
            container: Container {
                mounts: kubesup_state::pod::mounts::Mounts::default(),
                name: "main".to_owned(),
                is_task: false,
                ports: [("sql".to_owned(), 5432)].into(),
                resources: Resources {
                    limits: Quantities {
                        cpu_millis: Some(250),
                        memory_bytes: Some(1 << 20),
                    },
                    requests: Quantities {
                        cpu_millis: Some(9),
                        memory_bytes: None,
                    },
                },
                stop_signal: None,
                probe_grace: None,
                probes: kubesup_state::pod::probes::Probes::default(),
                variables: std::collections::BTreeSet::new(),
                secret_variables: std::collections::BTreeSet::new(),
                env_from: Vec::new(),
                inherited: std::collections::BTreeMap::new(),
            },
            ..LocalPod::default()
        },
        members: members
            .into_iter()
            .map(|member| (member.member_id.clone(), Arc::new(member)))
            .collect::<kubesup_state::Members>()
            .into(),
        inputs: std::sync::Arc::default(),
        binds,
        election: kubesup_state::Election::default(),
    };
    let package = Package {
        metadata: PackageMetadata {
            origin: "core".to_owned(),
            name: "db".to_owned(),
            version: "1.0".to_owned(),
            release: "20200101000000".to_owned(),
            ..PackageMetadata::default()
        },
        ..Package::default()
    };
    let paths = Paths {
        root: "/kubesup".into(),
        svc: "/kubesup/svc/db".into(),
        http: Some(([0, 0, 0, 0], 9631).into()),
    };
    let input = Input {
        state: &state,
        package: &package,
        settings: &settings(),
        cfg: &json!({"z": 1, "a": 2}),
        paths: &paths,
    };
    build(
        &input,
        Reach {
            svc: true,
            kube: true,
            bind: Bound::Leaders,
            peers: crate::template::PeerUse::Members,
            named: crate::template::NamedFields::default(),
        },
    )
}

pub(super) fn keys(tree: &Value) -> Vec<&str> {
    tree.as_object()
        .expect("a table")
        .keys()
        .map(String::as_str)
        .collect()
}

#[test]
fn context_has_habitat_trees_and_kube() {
    assert_eq!(
        keys(&context()),
        ["sys", "pkg", "cfg", "svc", "bind", "kube"]
    );
    assert_eq!(keys(&context()["cfg"]), ["z", "a"], "keys keep their order");
}

#[test]
fn sys_has_habitat_keys() {
    assert_eq!(keys(&context()["sys"]), contract::SYS);
}

#[test]
fn pkg_has_habitat_keys() {
    let pkg = &context()["pkg"];
    assert_eq!(keys(pkg), contract::PKG);
    assert_eq!(pkg["ident"], "core/db/1.0/20200101000000");
    assert_eq!(
        [
            &pkg["svc_path"],
            &pkg["svc_config_path"],
            &pkg["svc_pid_file"],
            &pkg["svc_run"]
        ],
        [
            "/kubesup/svc/db",
            "/kubesup/svc/db/config",
            "/kubesup/svc/db/PID",
            "/kubesup/svc/db/run"
        ]
    );
}

#[test]
fn svc_and_member_have_habitat_keys() {
    let svc = &context()["svc"];
    assert_eq!(keys(svc), contract::SVC);
    let member = &svc["members"][0];
    assert_eq!(keys(member), contract::MEMBER);
    assert_eq!(keys(&member["pkg"]), contract::IDENT);
    assert_eq!(keys(&member["sys"]), contract::MEMBER_SYS);
}

#[test]
fn terminating_member_is_neither_listed_nor_first() {
    let svc = &context()["svc"];
    let ids: Vec<_> = svc["members"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|member| &member["member_id"])
        .collect();
    assert_eq!(ids, ["1", "2"]);
    assert_eq!(
        (&svc["first"]["member_id"], &svc["me"]["member_id"]),
        (&json!("1"), &json!("1"))
    );
    assert_eq!(
        (&svc["leader"], &svc["update_leader"], &svc["org"]),
        (&Value::Null, &Value::Null, &Value::Null)
    );
    assert_eq!(
        (&svc["first"]["alive"], &svc["first"]["departed"]),
        (&json!(true), &json!(false))
    );
}

#[test]
fn kube_describes_pod_and_container_resources() {
    let kube = &context()["kube"];
    let pod = json!({
        "name": "db-1", "namespace": "shop", "uid": "1", "ip": "10.0.0.1", "ips": ["10.0.0.1", "fd00::1"], "node_name": "node-7",
        "labels": {"tier": "data"}, "annotations": {"note": "text"},
        "ordinal": 1, "zone": "zone", "fqdn": "db-1.peers.shop.svc.cluster.local",
    });
    assert_eq!(kube["pod"], pod);
    let container = json!({
        "name": "main", "ports": {"sql": 5432},
        "resources": {
            "limits": {"cpu_millis": 250, "memory_bytes": 1_048_576}, "requests": {"cpu_millis": 9, "memory_bytes": null},
        },
    });
    assert_eq!(kube["container"], container);
}

#[test]
fn kube_has_expected_keys_and_all_endpoints() {
    let kube = &context()["kube"];
    assert_eq!(
        keys(&kube["pod"]),
        [
            "name",
            "namespace",
            "uid",
            "ip",
            "ips",
            "node_name",
            "labels",
            "annotations",
            "ordinal",
            "zone",
            "fqdn"
        ]
    );
    assert_eq!(keys(&kube["container"]), ["name", "ports", "resources"]);
    assert_eq!(
        keys(&kube["endpoints"][0]),
        [
            "name",
            "addresses",
            "hostname",
            "ordinal",
            "ready",
            "serving",
            "terminating",
            "node_name",
            "zone",
            "ports",
            "fqdn"
        ]
    );
    assert_eq!(
        kube["endpoints"][0]["fqdn"],
        "10-0-0-1.peers.shop.svc.cluster.local"
    );
    assert_eq!(kube["endpoints"][2]["ordinal"], 2);
    assert_eq!(
        kube["endpoints"][0]["terminating"], true,
        "terminating endpoints are included"
    );
}
