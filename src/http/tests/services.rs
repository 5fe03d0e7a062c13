//! Tests the Habitat-compatible paths.

use std::sync::Arc;

use http::Method;
use kubesup_lifecycle::status::{Health, LastProcess, Phase, TerminationReason};
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::Key;
use kubesup_state::Sensitivity;
use serde_json::{Value, json};

use super::fixture::demo;
use super::{Redaction, TestRouter};
use crate::contract::{self, ITEM, MEMBER, PKG_ITEM};

const HABITAT: [&str; 8] = [
    "/services",
    "/services/demo/default",
    "/services/demo/default/config",
    "/services/demo/default/health",
    "/services/demo/default/org",
    "/services/demo/default/org/config",
    "/services/demo/default/org/health",
    "/services/x/y",
];

fn keys(value: &Value) -> Vec<&str> {
    let object = value.as_object().expect("an object");
    object.keys().map(String::as_str).collect()
}

#[tokio::test]
async fn item_has_exactly_habitat_keys_in_order() {
    let router = TestRouter::new(demo().snapshot());
    let list = router.get("/services").await.json();
    let item = &list[0];
    assert_eq!(list.as_array().map(Vec::len), Some(1));
    assert_eq!(keys(item), ITEM);
    assert_eq!(keys(&item["pkg"]), PKG_ITEM);
    assert_eq!(keys(&item["sys"]), contract::ITEM_SYS);
    assert_eq!(keys(&item["hooks"]), contract::HOOKS);
    assert_eq!(keys(&item["manager_fs_cfg"]), contract::MANAGER_FS_CFG);
    assert_eq!(keys(&item["spec_ident"]), contract::IDENT);
    assert_eq!(router.get("/services/demo/default").await.json(), *item);
}

#[tokio::test]
async fn item_uses_habitat_value_spelling() {
    let snapshot = demo()
        .status(|status| {
            status.phase = Phase::BackingOff;
            status.pid = None;
            status.health = Health::Critical;
            status.restart_count = 3;
            status.next_restart_at = Some(1_700_000_009);
            status.last_process = Some(LastProcess {
                pid: Some(41),
                reason: TerminationReason::RunHookFailed,
                terminated_at: 1_700_000_001,
            });
        })
        .snapshot();
    let item = TestRouter::new(snapshot)
        .get("/services/demo/default")
        .await
        .json();
    for (key, expected) in [
        ("binding_mode", json!("strict")),
        ("topology", json!("standalone")),
        ("desired_state", json!("Up")),
        ("health_check", json!("Critical")),
        ("last_election_status", json!("None")),
        ("update_strategy", json!("none")),
        ("update_condition", json!("latest")),
        ("channel", json!("base")),
        ("config_from", Value::Null),
        (
            "process",
            json!({"pid": null, "state": "down", "state_entered": 1_700_000_000}),
        ),
        (
            "last_process_state",
            json!({"pid": 41, "termination_reason": "run_hook_failed", "terminated_at": 1_700_000_001}),
        ),
        ("next_restart_at", json!(1_700_000_009)),
        ("restart_count", json!(3)),
        (
            "restart_config",
            json!({
                "min_backoff_period": {"secs": 1, "nanos": 0},
                "max_backoff_period": {"secs": 30, "nanos": 0},
                "cooldown_period": {"secs": 300, "nanos": 0},
            }),
        ),
        ("health_check_interval", json!({"secs": 30, "nanos": 0})),
        ("service_group", json!("demo.default")),
        ("spec_file", json!("/kubesup/sup/default/specs/demo.spec")),
        (
            "cfg",
            json!({"greeting": "hello", "server": {"port": 8080}}),
        ),
        ("spec_identifier", json!("kubesup/demo")),
    ] {
        assert_eq!(item[key], expected, "{key}");
    }
    assert_eq!(
        item["hooks"]["health_check"],
        json!({
            "render_pair": "/kubesup/svc/demo/hooks/health-check",
            "stdout_log_path": "/kubesup/svc/demo/logs/health-check.stdout.log",
            "stderr_log_path": "/kubesup/svc/demo/logs/health-check.stderr.log",
        })
    );
    assert_eq!(item["hooks"]["init"], Value::Null);
    assert_eq!(item["pkg"]["version"], "1.2.3");
}

#[tokio::test]
async fn responses_are_compact_json() {
    let router = TestRouter::new(demo().snapshot());
    for path in [
        "/services",
        "/services/demo/default",
        "/services/demo/default/config",
        "/services/demo/default/health",
        "/census",
    ] {
        let response = router.get(path).await;
        assert_eq!(response.status, 200, "{path}");
        let value = response.json();
        assert_eq!(
            response.body,
            serde_json::to_vec(&value).expect("JSON"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn habitat_paths_return_503_before_first_render() {
    for snapshot in [Snapshot::default(), demo().unrendered()] {
        let router = TestRouter::new(snapshot);
        for path in HABITAT.into_iter().chain(["/census"]) {
            let response = router.get(path).await;
            assert!(response.is_empty(503), "{path}: {response:?}");
        }
    }
}

#[tokio::test]
async fn unknown_group_is_404_and_invalid_is_400() {
    let router = TestRouter::new(demo().snapshot());
    for end in ["", "/config", "/health"] {
        for (path, status) in [
            ("/services/demo/other", 404),
            ("/services/other/default", 404),
            ("/services/demo/default/org", 404),
            ("/services/de.mo/default", 400),
            ("/services/demo/default@org", 400),
            ("/services/demo%23x/default", 400),
            ("/services/demo/default/o.rg", 400),
            ("/services/demo/default/o%40rg", 400),
            ("/services/demo/%64efault", 200),
        ] {
            let path = format!("{path}{end}");
            let response = router.get(&path).await;
            assert_eq!(response.status, status, "{path}");
            assert_eq!(response.body.is_empty(), status != 200, "{path}");
        }
    }
}

#[tokio::test]
async fn unusual_path_characters_return_400_or_404() {
    let router = TestRouter::new(demo().snapshot());
    for odd in [
        "%00",
        "%ff",
        "%ff%fe",
        "%",
        "%zz",
        "%2F",
        "%2E%2E",
        "..",
        "%20",
        "%0d%0a",
        "%F0%9F%A6%80",
        "~!$&'()*+,;=:",
        "a%2Fb",
        "%23",
        "%40",
        "",
        "?",
        "%3Cscript%3E",
        "xn--",
        "\u{7f}",
    ] {
        for path in [
            format!("/services/{odd}/default"),
            format!("/services/demo/{odd}"),
            format!("/services/demo/{odd}/health"),
            format!("/services/demo/default/{odd}/config"),
        ] {
            let Ok(uri) = path.parse::<http::Uri>() else {
                continue;
            };
            let response = router.get(&uri.to_string()).await;
            let one = response.is_empty(400) || response.is_empty(404);
            // `?` starts the query, so the path before it may be valid.
            assert!(one || odd == "?", "{path}: {response:?}");
        }
    }
    let long = format!("/services/{}/default", "x".repeat(60_000));
    assert!(router.get(&long).await.is_empty(404));
    for path in [
        "/nowhere",
        "/services/",
        "/services/demo",
        "/services/demo/",
        "/services/demo/default/",
        "/services/demo/default/config/",
        "/services/demo/default/org/config/more",
        "//services",
        "/SERVICES",
        "/census/",
    ] {
        let response = router.get(path).await;
        assert!(response.is_empty(404), "{path}: {response:?}");
    }
}

#[tokio::test]
async fn non_get_methods_return_404_or_405() {
    let router = TestRouter::new(demo().snapshot());
    for method in [
        Method::POST,
        Method::PUT,
        Method::DELETE,
        Method::HEAD,
        Method::OPTIONS,
        Method::PATCH,
    ] {
        for path in HABITAT {
            let response = router.call(method.clone(), path).await;
            assert!(response.is_empty(404), "{method} {path}: {response:?}");
        }
        for path in ["/", "/census", "/metrics"] {
            let response = router.call(method.clone(), path).await;
            assert!(response.is_empty(405), "{method} {path}: {response:?}");
            assert_eq!(response.allow.as_deref(), Some("GET"), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn path_must_include_configured_organization() {
    let router = TestRouter::new(
        demo()
            .with(Key::Org, "acme")
            .with(Key::Group, "blue")
            .snapshot(),
    );
    for (path, status) in [
        ("/services/demo/blue/acme", 200),
        ("/services/demo/blue/acme/config", 200),
        ("/services/demo/blue/acme/health", 200),
        ("/services/demo/blue", 404),
        ("/services/demo/blue/health", 404),
        ("/services/demo/blue/other", 404),
    ] {
        assert_eq!(router.get(path).await.status, status, "{path}");
    }
    let item = router.get("/services/demo/blue/acme").await.json();
    assert_eq!(item["service_group"], "demo.blue@acme");
    let census = router.get("/census").await.json();
    let group = &census["census_groups"]["demo.blue@acme"];
    assert_eq!(group["service_group"], "demo.blue@acme");
    let id = census["local_member_id"].as_str().expect("an id");
    assert_eq!(group["population"][id]["org"], "acme");
}

/// As in Habitat, the `config` and `health` routes take precedence.
#[tokio::test]
async fn organization_named_like_route_is_shadowed() {
    for org in ["config", "health"] {
        let router = TestRouter::new(demo().with(Key::Org, org).snapshot());
        for (end, status) in [("", 404), ("/config", 200), ("/health", 200)] {
            let path = format!("/services/demo/default/{org}{end}");
            assert_eq!(router.get(&path).await.status, status, "{path}");
        }
    }
}

#[tokio::test]
async fn health_returns_status_code_and_hook_output() {
    for (health, text, code) in [
        (Health::Ok, "OK", 200),
        (Health::Warning, "WARNING", 200),
        (Health::Critical, "CRITICAL", 503),
        (Health::Unknown, "UNKNOWN", 500),
    ] {
        let mut snapshot = demo().status(|status| status.health = health).snapshot();
        let router = TestRouter::new(snapshot.clone());
        let response = router.get("/services/demo/default/health").await;
        assert_eq!(response.status, code, "{text}");
        assert_eq!(
            response.body,
            format!(r#"{{"status":"{text}","stdout":"","stderr":""}}"#)
        );
        snapshot.health_output = Some(["fine\n", "odd"].map(str::to_owned).into());
        let router = TestRouter::new(snapshot);
        let response = router.get("/services/demo/default/health").await.json();
        assert_eq!(
            response,
            json!({"status": text, "stdout": "fine\n", "stderr": "odd"})
        );
    }
}

#[tokio::test]
async fn redaction_hides_configuration_and_group_data() {
    let router = TestRouter::with(demo().snapshot(), None, Redaction::Redacted);
    assert!(router.get("/census").await.is_empty(404));
    let config = router.get("/services/demo/default/config").await;
    assert_eq!((config.status.as_u16(), config.text()), (200, "null"));
    assert_eq!(config.content_type.as_deref(), Some("application/json"));
    let item = router.get("/services/demo/default").await.json();
    let without: Vec<&str> = ITEM.into_iter().filter(|key| *key != "cfg").collect();
    assert_eq!(keys(&item), without);
    assert_eq!(keys(&router.get("/services").await.json()[0]), without);
    assert_eq!(
        router.get("/services/demo/default/health").await.status,
        200
    );
}

#[tokio::test]
async fn census_includes_bound_group_once_present() {
    let router = TestRouter::new(demo().with(Key::Bind, "db:data/postgres.blue").snapshot());
    let census = router.get("/census").await.json();
    assert_eq!(keys(&census["census_groups"]), ["demo.default"]);

    let bound = demo()
        .with(Key::Bind, "db:data/postgres.blue")
        .bound("10.0.1.1", json!({"ready": false}))
        .bound("10.0.1.2", json!({"terminating": true}));
    let census = TestRouter::new(bound.snapshot())
        .get("/census")
        .await
        .json();
    assert_eq!(
        keys(&census["census_groups"]),
        ["data/postgres.blue", "demo.default"]
    );
    let group = &census["census_groups"]["data/postgres.blue"];
    assert_eq!(keys(group), keys(&census["census_groups"]["demo.default"]));
    assert_eq!(group["service_config"], Value::Null);
    assert_eq!(group["election_status"], "None");
    let members = group["population"].as_object().expect("members");
    assert_eq!(members.len(), 2, "includes terminating members");
    for member in members.values() {
        assert_eq!(keys(member), MEMBER);
        assert_eq!(
            member["cfg"],
            json!({"port": 5432, "sql": 5432, "user": "app"})
        );
    }
}

#[tokio::test]
async fn census_lists_all_members_with_all_keys() {
    let router = TestRouter::new(
        demo()
            .member("demo-1", "10.0.0.2", json!({"ready": false}))
            .member("demo-2", "10.0.0.3", json!({"terminating": true}))
            .snapshot(),
    );
    let census = router.get("/census").await.json();
    assert_eq!(keys(&census), contract::CENSUS);
    let group = &census["census_groups"]["demo.default"];
    assert_eq!(keys(group), contract::GROUP);
    assert_eq!(
        census["local_member_id"],
        "11111111222233334444555555555555"
    );
    assert_eq!(
        group["service_config"],
        Value::Null,
        "no live configuration"
    );
    let population = group["population"].as_object().expect("members");
    let ids: Vec<&String> = population.keys().collect();
    assert_eq!(
        ids,
        [
            "11111111222233334444555555555555",
            "uidofdemo1",
            "uidofdemo2"
        ],
        "ordered"
    );
    for member in population.values() {
        assert_eq!(keys(member), MEMBER);
    }
    assert_eq!(population["uidofdemo1"]["alive"], true);
    assert_eq!(population["uidofdemo2"]["departed"], true);
    assert_eq!(population["uidofdemo2"]["alive"], false);
}

#[tokio::test]
async fn large_group_reports_that_it_omits_peers() {
    let fixture = demo().member("demo-1", "10.0.0.2", json!({}));
    let router = TestRouter::new(fixture.in_large_group().snapshot());
    let census = router.get("/census").await.json();
    let group = &census["census_groups"]["demo.default"];
    assert_eq!(group["omits_peers"], true);
    assert_eq!(
        keys(&group["population"]),
        ["11111111222233334444555555555555"]
    );
    let body = router.get("/v1/members").await.json();
    assert_eq!(body["omits_peers"], true);
    assert_eq!(body["members"].as_array().map(Vec::len), Some(1));
}

#[tokio::test]
async fn census_config_includes_only_configmaps_and_secrets() {
    let document = |object: &str, sensitivity, data: &[(&str, &str)]| kubesup_state::Document {
        object: object.to_owned(),
        sensitivity,
        data: data
            .iter()
            .map(|(key, text)| ((*key).to_owned(), (*text).into()))
            .collect(),
    };
    let applied = demo().applied(vec![
        document(
            "ConfigMap shop/c",
            Sensitivity::Public,
            &[("a.yaml", "list: [1]"), ("server.port", "9090")],
        ),
        document(
            "Secret shop/s",
            Sensitivity::Secret,
            &[("db.password", "hunter2")],
        ),
    ]);
    let census = TestRouter::new(applied.snapshot())
        .get("/census")
        .await
        .json();
    assert_eq!(
        census["census_groups"]["demo.default"]["service_config"],
        json!({"incarnation": 1, "value": {"list": [1], "server": {"port": 9090}, "db": {"password": "<redacted>"}}})
    );
}

#[tokio::test]
async fn census_lists_service_files_without_content() {
    let census_with = async |content: &str| {
        let mut snapshot = demo().snapshot();
        let service = Arc::make_mut(snapshot.config.as_mut().expect("a service"));
        let file = kubesup_state::ServiceFile {
            origin: kubesup_state::ObjectKey::new("ConfigMap shop/dashboards", "a.json"),
            sensitivity: Sensitivity::Public,
            directory: String::new(),
            content: content.into(),
        };
        let state = Arc::make_mut(&mut service.cluster_state);
        let files = &mut Arc::make_mut(&mut state.inputs).files;
        files.insert("a.json".to_owned(), file);
        TestRouter::new(snapshot).get("/census").await.json()
    };
    let census = census_with("a dashboard").await;
    assert_eq!(
        census["census_groups"]["demo.default"]["service_files"],
        json!({"a.json": {"filename": "a.json", "incarnation": 0, "body": []}})
    );
    assert_eq!(census, census_with("").await, "no field shows the content");
}

/// Returns a snapshot with a modified election state.
fn elected(change: impl FnOnce(&mut kubesup_state::Election)) -> Snapshot {
    let members = demo().member("demo-1", "10.0.0.2", json!({}));
    let mut snapshot = members.with(Key::Topology, "leader").snapshot();
    let service = Arc::make_mut(snapshot.config.as_mut().expect("a service"));
    change(&mut Arc::make_mut(&mut service.cluster_state).election);
    snapshot
}

#[tokio::test]
async fn election_shows_leader_and_term() {
    let router = TestRouter::new(elected(|election| {
        election.progress = kubesup_state::Progress::Finished;
        election.leader = Some(kubesup_state::Leader {
            member_id: "uidofdemo1".to_owned(),
            term: 7,
            ..kubesup_state::Leader::default()
        });
    }));
    let census = router.get("/census").await.json();
    let group = &census["census_groups"]["demo.default"];
    assert_eq!(
        (&group["election_status"], &group["leader_id"]),
        (&json!("ElectionFinished"), &json!("uidofdemo1"))
    );
    assert_eq!(census["last_election_counter"], 7);
    let population = &group["population"];
    let me = "11111111222233334444555555555555";
    let flags = |id: &str| (&population[id]["leader"], &population[id]["follower"]);
    assert_eq!(flags("uidofdemo1"), (&json!(true), &json!(false)));
    assert_eq!(flags(me), (&json!(false), &json!(true)));

    assert_eq!(
        router.get("/services").await.json()[0]["last_election_status"],
        "ElectionFinished"
    );
}

#[tokio::test]
async fn leaderless_election_is_running_or_no_quorum() {
    for (progress, spelled) in [
        (kubesup_state::Progress::InProgress, "ElectionInProgress"),
        (kubesup_state::Progress::NoQuorum, "ElectionNoQuorum"),
    ] {
        let router = TestRouter::new(elected(|election| election.progress = progress));
        let census = router.get("/census").await.json();
        let group = &census["census_groups"]["demo.default"];
        assert_eq!(
            (&group["election_status"], &group["leader_id"]),
            (&json!(spelled), &Value::Null)
        );
    }
}

#[tokio::test]
async fn census_shows_leader_of_bound_group() {
    let bound = demo().with(Key::Bind, "db:postgres");
    let mut snapshot = bound.bound("10.0.1.1", json!({})).snapshot();
    let service = Arc::make_mut(snapshot.config.as_mut().expect("a service"));
    let group = Arc::make_mut(&mut service.cluster_state)
        .binds
        .get_mut("db");
    let group = group.expect("the bind");
    let id = group.members.keys().next().expect("a member").to_string();
    group.leader = kubesup_state::BoundLeader::Member(id.clone());
    let census = TestRouter::new(snapshot).get("/census").await.json();
    let group = &census["census_groups"]["postgres.default"];
    assert_eq!(
        (&group["election_status"], &group["leader_id"]),
        (&json!("ElectionFinished"), &json!(id))
    );
}

#[tokio::test]
async fn response_is_cached_until_change() {
    let router = TestRouter::new(demo().snapshot());
    let first = router.get("/services").await.body;
    let second = router.get("/services").await.body;
    assert_eq!(first.as_ptr(), second.as_ptr(), "the same bytes");
    router.snapshots.send_replace(
        demo()
            .status(|status| status.health = Health::Warning)
            .snapshot(),
    );
    let third = router.get("/services").await.json();
    assert_eq!(third[0]["health_check"], "Warning");
}
