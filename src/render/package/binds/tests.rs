use std::sync::Arc;

use kubesup_state::{BoundLeader, LocalPod, Names};
use serde_json::json;

use super::*;
use crate::package::Bind;

fn member(id: &str, ready: bool, terminating: bool) -> ServiceMember {
    let ip = &format!("10.0.0.{id}");
    let names = Names {
        ip,
        hostname: &format!("pg-{id}"),
        ..Names::default()
    };
    ServiceMember {
        member_id: id.into(),
        names: names.pack(&[ip]),
        ready,
        serving: ready,
        terminating,
        ports: Arc::new([("port".to_owned(), 5432), ("sql".to_owned(), 5432)].into()),
    }
}

fn group(exports: &[(&str, &str)], members: Vec<ServiceMember>) -> BoundGroup {
    let exports = exports.iter();
    let members = members.into_iter();
    BoundGroup {
        service_group: "data/pg.default".to_owned(),
        namespace: "data".to_owned(),
        service: "pg".to_owned(),
        group: "default".to_owned(),
        org: None,
        unread: None,
        exists: true,
        external_name: None,
        is_address: false,
        port_names: Vec::new(),
        exports: exports
            .map(|(key, text)| ((*key).to_owned(), (*text).to_owned()))
            .collect(),
        members: members
            .map(|member| (member.member_id.clone(), Arc::new(member)))
            .collect(),
        leader: BoundLeader::NoElection,
    }
}

fn metadata(exports: &[&str]) -> PackageMetadata {
    PackageMetadata {
        installed: true,
        origin: "acme".to_owned(),
        name: "web".to_owned(),
        version: "1".to_owned(),
        release: "2".to_owned(),
        binds: vec![Bind {
            name: "db".to_owned(),
            exports: exports.iter().map(|name| (*name).to_owned()).collect(),
        }],
        binds_optional: vec![Bind {
            name: "cache".to_owned(),
            exports: Vec::new(),
        }],
        ..PackageMetadata::default()
    }
}

fn empty() -> ClusterState {
    ClusterState {
        omits_peers: false,
        has_default_canary: false,
        watched: std::sync::Arc::default(),
        pod: LocalPod::default(),
        members: Arc::default(),
        inputs: std::sync::Arc::default(),
        binds: BTreeMap::new(),
        election: kubesup_state::Election::default(),
    }
}

fn unsatisfied_reason(group: BoundGroup, required: &[&str]) -> Option<String> {
    let state = ClusterState {
        binds: [("db".to_owned(), group)].into(),
        ..empty()
    };
    let metadata = metadata(required);
    let statuses = statuses(&state, &metadata);
    let is_seen = visible(&state, &metadata).count() == 1;
    assert_eq!(is_seen, statuses[0].unsatisfied.is_none());
    statuses[0].unsatisfied.clone()
}

#[test]
fn unsatisfied_bind_reports_habitat_message() {
    let absent = BoundGroup {
        exists: false,
        ..group(&[], vec![])
    };
    let unread = BoundGroup {
        unread: Some("403 forbidden".to_owned()),
        ..absent.clone()
    };
    let named = BoundGroup {
        external_name: Some("pg.example.com".to_owned()),
        ..group(&[], vec![])
    };
    let terminating_group = group(&[], vec![member("1", false, true)]);
    for (group, required, reason) in [
        (
            absent,
            vec![],
            "The specified service group 'data/pg.default' for binding 'db' is not (yet?) present in the census data.",
        ),
        (
            unread,
            vec![],
            "The specified service group 'data/pg.default' for binding 'db' is not known yet: 403 forbidden",
        ),
        (
            terminating_group,
            vec![],
            "The specified service group 'data/pg.default' for binding 'db' is present in the census, but currently has no active members.",
        ),
        (
            named,
            vec![],
            "currently has no active members. Service data/pg is an ExternalName (pg.example.com)",
        ),
        (
            group(&[], vec![member("1", true, false)]),
            vec!["username", "port", "password"],
            "The group 'data/pg.default' cannot satisfy the `db` bind because it does not export the following required fields: {\"password\", \"username\"}",
        ),
    ] {
        let unsatisfied = unsatisfied_reason(group, &required).expect("a reason");
        assert!(unsatisfied.contains(reason), "{unsatisfied}");
    }
}

#[test]
fn only_required_bind_needs_alive_member() {
    for members in [vec![], vec![member("1", false, false)]] {
        let visible_count = 3 * members.len();
        let group = group(&[], members);
        let binds = ["cache", "db", "undeclared"].map(|name| (name.to_owned(), group.clone()));
        let state = ClusterState {
            binds: binds.into(),
            ..empty()
        };
        let metadata = metadata(&["port"]);
        let statuses = statuses(&state, &metadata);
        let blocks: Vec<_> = statuses.iter().map(|it| it.unsatisfied.is_some()).collect();
        assert_eq!(blocks, [false, true, false]);
        assert_eq!(visible(&state, &metadata).count(), visible_count);
    }
}

#[test]
fn exports_come_from_leader_or_first_active_member() {
    let plain = |id: &str, terminating| ServiceMember {
        ports: Arc::new([("port".to_owned(), 5432)].into()),
        ..member(id, true, terminating)
    };
    let with_leader = |leader: &str, members| BoundGroup {
        leader: BoundLeader::Member(leader.to_owned()),
        ..group(&[], members)
    };
    let full = |id| member(id, true, false);
    let needs = &["sql"][..];
    assert_eq!(
        unsatisfied_reason(with_leader("2", vec![plain("1", false), full("2")]), needs),
        None
    );
    assert!(
        unsatisfied_reason(with_leader("2", vec![full("1"), plain("2", false)]), needs).is_some()
    );
    assert_eq!(
        unsatisfied_reason(with_leader("2", vec![full("1"), plain("2", true)]), needs),
        None,
        "a terminating leader is ignored"
    );
    assert_eq!(
        unsatisfied_reason(with_leader("9", vec![full("1"), plain("2", false)]), needs),
        None
    );
}

#[test]
fn annotations_override_ports_and_invalid_toml_is_reported() {
    let exports = [
        ("port", "6432"),
        ("hosts", "[\"a\", \"b\"]"),
        ("tls", "{ on = true }"),
        ("word", "postgres"),
        ("two", "1\nother = 2"),
        ("empty", " "),
    ];
    let group = group(&exports, vec![member("1", true, false)]);
    let seen = Exports::of(&group).of_member(&member("1", true, false));
    assert_eq!(
        json!(seen),
        json!({"hosts": ["a", "b"], "port": 6432, "sql": 5432, "tls": {"on": true}})
    );
    let problems = annotation_exports(&group).1;
    assert_eq!(problems.len(), 3, "{problems:#?}");
    for (problem, key) in problems.iter().zip(["empty", "two", "word"]) {
        let prefix =
            format!("Service data/pg, annotation kubesup.dev/export.{key}: invalid TOML value");
        assert!(problem.starts_with(&prefix), "{problem}");
        assert!(problem.ends_with("put strings in quotes"), "{problem}");
        assert!(!problem.contains('\n'), "{problem}");
    }
}

#[test]
fn shell_unsafe_exports_are_ignored_and_reported() {
    let exports = [
        ("dsn", "\"Server=db;User='app';Options=(a|b)\""),
        ("url", "\"postgres://app:p%40ss@db:5432/x?y=z&a=b\""),
        ("run", "\"$(reboot)\""),
        ("line", "\"a\\nb\""),
        ("deep", "{ a = [\"x ${reboot}\"] }"),
        ("key", "{ \"`id`\" = 1 }"),
    ];
    let group = group(&exports, vec![member("1", true, false)]);
    let (values, problems) = annotation_exports(&group);
    assert_eq!(values.keys().collect::<Vec<_>>(), ["dsn", "url"]);
    assert_eq!(problems.len(), 4, "{problems:#?}");
    for (problem, key) in problems.iter().zip(["deep", "key", "line", "run"]) {
        let prefix =
            format!("Service data/pg, annotation kubesup.dev/export.{key}: ignoring a value ");
        assert!(problem.starts_with(&prefix), "{problem}");
        assert!(
            problem.ends_with("remove any control characters and $ ` \" \\"),
            "{problem}"
        );
    }
}

#[test]
fn export_that_replaces_port_must_be_port_number() {
    for text in ["'5432; id'", "'5432'", "0", "65536", "1.5", "[1]"] {
        let exports = ["port", "sql", "admin", "other"].map(|key| (key, text));
        let mut group = group(&exports, vec![member("1", true, false)]);
        group.port_names = vec!["admin".to_owned()];
        let (values, problems) = annotation_exports(&group);
        assert_eq!(values.keys().collect::<Vec<_>>(), ["other"], "{text}");
        assert_eq!(problems.len(), 3, "{problems:#?}");
    }
}

#[test]
fn export_errors_beyond_limit_are_counted() {
    let mut group = group(&[], vec![member("1", true, false)]);
    let invalid = (0..10_000).map(|number| (format!("e{number:05}"), String::new()));
    group.exports = invalid.collect();
    let (_, problems) = annotation_exports(&group);
    assert_eq!(problems.len(), 51);
    assert_eq!(problems[50], "and 9950 more");
}

#[test]
fn service_bound_twice_reports_errors_once() {
    let group = group(&[("run", "\"$(reboot)\"")], vec![member("1", true, false)]);
    let state = ClusterState {
        binds: [
            ("db".to_owned(), group.clone()),
            ("replica".to_owned(), group),
        ]
        .into(),
        ..empty()
    };
    let statuses = statuses(&state, &metadata(&[]));
    assert_eq!(statuses.len(), 2);
    assert_eq!(statuses.iter().flat_map(Status::problems).count(), 1);
}

#[test]
fn missing_and_undeclared_binds_are_reported_together() {
    assert_eq!(validate(&metadata(&[]), ["db"].into_iter()), Ok(()));
    assert_eq!(
        validate(&metadata(&[]), ["cache", "db"].into_iter()),
        Ok(())
    );
    let problems = validate(&metadata(&[]), ["que"].into_iter()).expect_err("problems");
    assert_eq!(problems.len(), 2, "{problems:#?}");
    assert!(problems[0].starts_with("Missing required bind(s), db: map each with --bind"));
    assert_eq!(
        problems[1],
        "Invalid bind(s), que: package acme/web/1/2 declares db, cache"
    );
    assert_eq!(
        validate(&PackageMetadata::default(), ["anything"].into_iter()),
        Ok(()),
        "a plain plan accepts any bind"
    );
}
