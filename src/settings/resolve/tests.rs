use std::time::Duration;

use super::*;
use crate::{
    EnvRef, FilesRef, Listen, ObjectKind, ObjectRef, OnExit, RestartBudget, VolumeSource, load,
};

fn layers(values: &[(Key, &str)]) -> Layers {
    let flags = values
        .iter()
        .fold(Layer::new(Origin::Flag), |layer, (key, text)| {
            layer.with(*key, *text)
        });
    Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    }
}

fn problems(values: &[(Key, &str)]) -> Vec<String> {
    resolve(&layers(values), None)
        .expect_err("problems")
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn built_in_defaults_resolve() {
    let settings = resolve(&layers(&[]), None).expect("defaults");
    assert_eq!(settings.group, "default");
    assert_eq!(settings.listen_http, Some(Listen::Any(9631)));
    assert_eq!(
        settings.restart_budget,
        Some(RestartBudget {
            failures: 5,
            within: Duration::from_secs(300)
        })
    );
    assert_eq!(settings.debounce, Duration::from_millis(50));
}

#[test]
fn confirmation_conflicts_name_setting_to_remove() {
    let confirm = (Key::ReconfigureConfirm, "output:reloaded");
    let none = (Key::Reconfigure, "none");
    for (others, expected) in [
        (
            &[(Key::Reconfigure, "restart")][..],
            "--reconfigure-confirm: reconfigure: restart has no reload",
        ),
        (
            &[(Key::Tty, "true")],
            "--reconfigure-confirm: cannot read the output",
        ),
        (
            &[none, (Key::Check, "true")],
            "--check: with reconfigure: none",
        ),
    ] {
        let problems = problems(&[&[confirm], others].concat());
        assert!(
            matches!(&problems[..], [problem] if problem.contains(expected)),
            "{problems:?}"
        );
    }
    assert!(resolve(&layers(&[confirm, none]), None).is_ok());
}

#[test]
fn unset_and_empty_values_use_defaults() {
    let defaults = resolve(&layers(&[]), None).expect("defaults");
    let without = resolve(&Layers::default(), None).expect("settings");
    assert_eq!(without.debounce, Duration::from_millis(50));
    let names = Key::ALL.iter().map(|key| (*key, ""));
    let emptied = resolve(&layers(&names.collect::<Vec<_>>()), None).expect("settings");
    for settings in [without, emptied] {
        let raw_values = defaults.raw_values.clone();
        assert_eq!(
            Settings {
                raw_values,
                ..settings
            },
            defaults
        );
    }
}

#[test]
fn precedence_is_flag_environment_pod_then_file() {
    let layer = |origin, text: &str| Layer::new(origin).with(Key::Group, text);
    let pod = layer(Origin::Pod("shop/demo-0".into()), "pod");
    let mut layers = Layers {
        below_pod: vec![load::defaults(), layer(Origin::File("x".into()), "file")],
        above_pod: vec![],
    };
    let group = |layers: &Layers, pod| resolve(layers, pod).expect("settings").group;
    assert_eq!(group(&layers, None), "file");
    assert_eq!(group(&layers, Some(&pod)), "pod");
    layers
        .above_pod
        .push(layer(Origin::Environment, "environment"));
    assert_eq!(group(&layers, Some(&pod)), "environment");
    layers.above_pod.push(layer(Origin::Flag, "flag"));
    assert_eq!(group(&layers, Some(&pod)), "flag");
}

#[test]
fn leader_topology_requires_service_once_pod_known() {
    let leader = layers(&[(Key::Topology, "leader")]);
    assert!(
        resolve(&leader, None).is_ok(),
        "the Pod can still specify a Service"
    );
    let pod = Layer::new(Origin::Pod("shop/demo-0".into()));
    let problems = resolve(&leader, Some(&pod)).expect_err("no Service");
    assert_eq!(problems.len(), 1, "{problems:?}");
    assert!(
        problems[0].to_string().contains("shop/demo-0")
            && problems[0].reason.contains("serviceName"),
        "{problems:?}"
    );
    assert!(resolve(&leader, Some(&pod.with(Key::Service, "demo"))).is_ok());
}

#[test]
fn reports_all_errors_with_origin() {
    let problems = problems(&[
        (Key::HealthCheckInterval, "0s"),
        (Key::OnExit, "restrat"),
        (Key::RestartBudget, "five"),
        (Key::ListenHttp, "96311"),
        (Key::Config, "Demo, a=b, ok, ok"),
    ]);
    assert_eq!(problems.len(), 7, "{problems:#?}");
    assert!(
        problems
            .iter()
            .any(|p| p.starts_with("flag --on-exit: \"restrat\"")
                && p.ends_with("did you mean restart?"))
    );
}

#[test]
fn parses_bind_list_and_reports_each_error() {
    let settings = resolve(
        &layers(&[(Key::Bind, "db:data/pg.blue, cache:redis queue:nats")]),
        None,
    );
    let binds = settings.expect("settings").binds;
    let parsed: Vec<_> = binds
        .iter()
        .map(|it| (&*it.name, it.namespace.as_deref(), it.service_group()))
        .collect();
    assert_eq!(
        parsed,
        [
            ("db", Some("data"), "pg.blue".to_owned()),
            ("cache", None, "redis.default".to_owned()),
            ("queue", None, "nats.default".to_owned())
        ]
    );
    assert_eq!(
        problems(&[(Key::Bind, "db:pg,redis,db:other,x:Y")]),
        [
            "flag --bind: invalid bind \"redis\": expected NAME:SERVICE, NAME:NAMESPACE/SERVICE, NAME:SERVICE.GROUP or NAME:SERVICE:address",
            "flag --bind: \"db:other\": duplicate bind name \"db\"",
            "flag --bind: \"x:Y\": invalid Service name \"Y\"",
        ]
    );
}

#[test]
fn https_requires_key_and_certificates() {
    let settings = resolve(&layers(&[(Key::Key, "k"), (Key::Certs, "c")]), None);
    let tls = settings.expect("settings").tls.expect("TLS");
    assert_eq!(
        (tls.key, tls.certs, tls.ca_certs),
        ("k".into(), "c".into(), None)
    );
    for (given, problem) in [
        (
            &[(Key::Key, "k")][..],
            "flag --key: HTTPS also requires --certs",
        ),
        (
            &[(Key::Certs, "c")],
            "flag --certs: HTTPS also requires --key",
        ),
        (
            &[(Key::CaCerts, "a")],
            "flag --ca-certs: HTTPS also requires --key and --certs",
        ),
        (
            &[(Key::Certs, "c"), (Key::CaCerts, "a")],
            "flag --certs: HTTPS also requires --key",
        ),
    ] {
        assert_eq!(problems(given), [problem]);
    }
}

#[test]
fn service_group_includes_organization() {
    let settings = resolve(&layers(&[(Key::Name, "a"), (Key::Org, "acme")]), None);
    assert_eq!(
        settings.expect("settings").service_group(),
        "a.default@acme"
    );
    let settings = resolve(&layers(&[(Key::Name, "a")]), None);
    assert_eq!(settings.expect("settings").service_group(), "a.default");
    assert_eq!(problems(&[(Key::Org, "a@b")]).len(), 1);
}

#[test]
fn references_preserve_order_and_modifiers() {
    let settings = resolve(&layers(&[(Key::Templates, "b, a?=sub/dir")]), None).expect("settings");
    assert_eq!(
        settings.templates,
        vec![
            ObjectRef {
                name: "b".into(),
                optional: false,
                directory: String::new()
            },
            ObjectRef {
                name: "a".into(),
                optional: true,
                directory: "sub/dir".into()
            },
        ]
    );
    for bad in ["a=../x", "a=/x", "a=x//y"] {
        assert_eq!(problems(&[(Key::Templates, bad)]).len(), 1, "{bad}");
    }
}

/// Returns the kind, name, optional flag and directory of each reference in the `files` setting.
fn file_references(settings: &Settings) -> Vec<(ObjectKind, &str, bool, &str)> {
    let mut references = Vec::new();
    for FilesRef { kind, object, .. } in &settings.files {
        references.push((
            *kind,
            object.name.as_str(),
            object.optional,
            object.directory.as_str(),
        ));
    }
    references
}

#[test]
fn files_accept_config_maps_and_secrets() {
    let settings =
        resolve(&layers(&[(Key::Files, "a, secret/a, secret/b?, c?")]), None).expect("settings");
    assert_eq!(
        file_references(&settings),
        [
            (ObjectKind::ConfigMap, "a", false, ""),
            (ObjectKind::Secret, "a", false, ""),
            (ObjectKind::Secret, "b", true, ""),
            (ObjectKind::ConfigMap, "c", true, "")
        ]
    );
    for bad in [
        "secrets/a",
        "secret/",
        "a,a",
        "secret/a,secret/a",
        "A",
        "a=/x",
    ] {
        assert_eq!(problems(&[(Key::Files, bad)]).len(), 1, "{bad}");
    }
}

#[test]
fn env_references_preserve_order() {
    let text = "b, secret/a?, X_=b,\n LEVEL=b/level, LEVEL=a/level";
    let settings = resolve(&layers(&[(Key::Env, text)]), None).expect("settings");
    let expected = ["b", "secret/a?", "X_=b", "LEVEL=b/level", "LEVEL=a/level"];
    assert_eq!(
        settings.env,
        expected.map(|text| EnvRef::parse(text).expect(text))
    );
    assert_eq!(
        problems(&[(Key::Env, "a,a,X=a")]),
        [
            "flag --env: duplicate reference \"a\"",
            "flag --env: \"X=a\": missing key; use X=a/KEY for a single value, or X_=a for all keys with the \
             prefix X_"
        ]
    );
}

#[test]
fn rejects_link_inside_root_directory() {
    let given = |path: &str| {
        let link = format!("app.conf={path}");
        resolve(&layers(&[(Key::Root, "/own"), (Key::Link, &link)]), None)
    };
    assert!(given("/owner/app.conf").is_ok());
    let errors = given("/own/svc/db/config/other.conf").expect_err("a problem");
    assert!(
        errors[0].reason.contains("kubesup's root directory"),
        "{errors:?}"
    );
}

#[test]
fn parses_and_validates_references() {
    let references = ["ca?", "proxy=conf.d", "secret/s"];
    let settings =
        resolve(&layers(&[(Key::Files, &references.join(", "))]), None).expect("settings");
    assert_eq!(
        file_references(&settings),
        [
            (ObjectKind::ConfigMap, "ca", true, ""),
            (ObjectKind::ConfigMap, "proxy", false, "conf.d"),
            (ObjectKind::Secret, "s", false, "")
        ]
    );
    for (key, text, part) in [
        (Key::Files, "a:b", "invalid name"),
        (Key::Files, "a=..", "invalid directory"),
        (Key::Files, "a,a", "duplicate reference"),
        (Key::Config, "a=x", "only kubesup.dev/templates"),
        (Key::Templates, "a=../x", "expected a relative path"),
    ] {
        let problems = problems(&[(key, text)]);
        assert_eq!(problems.len(), 1, "{text}: {problems:?}");
        assert!(problems[0].contains(part), "{text}: {problems:?}");
    }
}

#[test]
fn once_overrides_on_exit() {
    let on_exit = |values: &[(Key, &str)]| {
        let settings = resolve(&layers(values), None).expect("settings");
        settings.on_exit
    };
    assert_eq!(on_exit(&[]), OnExit::Restart);
    assert_eq!(on_exit(&[(Key::Once, "true")]), OnExit::Exit);
    assert_eq!(
        on_exit(&[(Key::Once, "true"), (Key::OnExit, "restart")]),
        OnExit::Exit
    );
}

#[test]
fn reports_invalid_supervision_settings_with_origin() {
    let problems = problems(&[
        (Key::RemapExit, "300=0"),
        (Key::FileModes, "app.conf=rw"),
        (Key::RewriteSignal, "TERM"),
        (Key::HealthCheck, "8080"),
        (Key::Reconfigure, "HUP"),
        (Key::HealthCheckThreshold, "0"),
        (Key::User, "a b"),
        (Key::LogFormat, "jsn"),
        (Key::Once, "maybe"),
    ]);
    assert_eq!(problems.len(), 9, "{problems:#?}");
    assert!(
        problems.contains(
            &"flag --remap-exit: invalid exit code \"300\": expected 0 to 255".to_owned()
        )
    );
}

#[test]
fn rejects_reserved_characters_in_service_group() {
    for invalid in [
        "a#b", "a@b", "a.b", "..", "a/b", "a b", "a\nb", "a\u{7}b", "a\u{7f}", "a\u{a0}b",
    ] {
        let problems = problems(&[
            (Key::Name, invalid),
            (Key::Group, invalid),
            (Key::Org, invalid),
        ]);
        let flags: Vec<_> = problems
            .iter()
            .map(|problem| problem.split(':').next().unwrap_or_default())
            .collect();
        assert_eq!(
            flags,
            ["flag --name", "flag --group", "flag --org"],
            "{problems:?}"
        );
        let message = format!("{invalid:?} must not contain");
        assert!(
            problems.iter().all(|problem| problem.contains(&message)),
            "{problems:?}"
        );
    }
    let fine = [(Key::Name, "a-b_c"), (Key::Group, "größe"), (Key::Org, "1")];
    assert!(resolve(&layers(&fine), None).is_ok());
}

#[test]
fn listen_http_accepts_port_address_or_none() {
    let listen = |text: &str| {
        let settings = resolve(&layers(&[(Key::ListenHttp, text)]), None).expect("settings");
        settings.listen_http
    };
    for text in ["9631", ":9631", "[::]:9631"] {
        assert_eq!(listen(text), Some(Listen::Any(9631)), "{text}");
    }
    let local = "127.0.0.1:80".parse().expect("an address");
    assert_eq!(listen("127.0.0.1:80"), Some(Listen::At(local)));
    assert_eq!(listen("none"), None);
}

/// Resolves the `files` annotation of a Pod with four volumes.
fn files_with_volumes(text: &str) -> Result<Vec<FilesRef>, String> {
    let config_map = |name: &str, optional| VolumeSource::ConfigMap {
        name: name.to_owned(),
        optional,
    };
    let mut pod = Layer::new(Origin::Pod("shop/demo".into())).with(Key::Files, text);
    let volumes = [
        ("conf", config_map("prod-web", false)),
        ("again", config_map("prod-web", false)),
        ("extra", config_map("prod-extra", true)),
        ("tls", VolumeSource::Other),
    ];
    pod.volumes = volumes.map(|(name, it)| (name.to_owned(), it)).into();
    match resolve(&layers(&[]), Some(&pod)) {
        Ok(settings) => Ok(settings.files),
        Err(problems) => Err(problems.iter().map(ToString::to_string).collect()),
    }
}

#[test]
fn volume_entry_resolves_to_its_config_map() {
    let files = files_with_volumes("volume/conf=a, volume/again?=b, volume/extra").expect("files");
    let found = files.iter().map(|it| {
        let (object, volume) = (&it.object, it.volume.as_deref());
        (&*object.name, object.optional, &*object.directory, volume)
    });
    assert_eq!(
        found.collect::<Vec<_>>(),
        [
            ("prod-web", false, "a", Some("conf")),
            ("prod-web", true, "b", Some("again")),
            ("prod-extra", true, "", Some("extra")),
        ]
    );
    for (text, expected) in [
        ("volume/cnf", "no volume cnf; did you mean conf?"),
        ("volume/unrelated", "add a configMap volume"),
        ("volume/tls?", "tls is not a configMap volume"),
        ("volume/conf, volume/again", "duplicate reference"),
        ("prod-web=*, volume/conf", "duplicate reference"),
        ("volume/", "invalid name"),
    ] {
        let error = files_with_volumes(text).expect_err(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn volume_entry_waits_for_pod() {
    let settings = resolve(&layers(&[(Key::Files, "volume/a, volume/b, c")]), None);
    let files = settings.expect("settings").files;
    let names: Vec<_> = files.iter().map(|it| &it.object.name).collect();
    assert_eq!(names, ["c"]);
}

#[test]
fn only_star_decodes_keys() {
    for (text, path) in [
        ("web", "a..b..c"),
        ("web=dir", "dir/a..b..c"),
        ("web=dir*", "dir*/a..b..c"),
        ("web=*", "a/b/c"),
        ("secret/web?=dir/*", "dir/a/b/c"),
        ("volume/conf=*", "a/b/c"),
    ] {
        let files = files_with_volumes(text).expect(text);
        assert_eq!(files[0].path("a..b..c"), path, "{text}");
    }
    assert!(files_with_volumes("web=/*").is_err() && files_with_volumes("web=../*").is_err());
}
