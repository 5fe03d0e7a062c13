//! Tests for the source layer of each value.

use serde_json::json;

use super::*;

fn secret<const N: usize>(name: &str, data: [(&str, &str); N]) -> Document {
    Document {
        object: format!("Secret shop/{name}"),
        sensitivity: Sensitivity::Secret,
        ..config_map(name, data)
    }
}

#[test]
fn config_maps_merge_in_order_with_documents_first() {
    let layers = merge(
        &package("port = 1\nhost = 'a'\n[log]\nlevel = 'info'"),
        &[
            config_map("one", [("a.yaml", "port: 2\nhost: b"), ("port", "3")]),
            config_map(
                "two",
                [("x.json", r#"{"log": {"file": "f"}}"#), ("host", "c")],
            ),
        ],
    )
    .unwrap();
    assert_eq!(
        layers.cfg,
        json!({"port": 3, "host": "c", "log": {"level": "info", "file": "f"}})
    );
    let explained: Vec<_> = layers
        .explain()
        .into_iter()
        .map(|leaf| format!("{} <- {}", leaf.path, leaf.origin))
        .collect();
    assert_eq!(
        explained,
        [
            "port <- ConfigMap shop/one, key port",
            "host <- ConfigMap shop/two, key host",
            "log.level <- /package/default.toml",
            "log.file <- ConfigMap shop/two, key x.json",
        ]
    );
}

#[test]
fn precedence_is_default_environment_user_config_map_secret() {
    let all = "a = 'default'\nb = 'default'\nc = 'default'\nd = 'default'\ne = 'default'";
    let named = |origin: &str, text: &str| Source {
        origin: origin.into(),
        text: text.into(),
    };
    let package = Package {
        variables: [
            named(
                "environment variable HAB_DEMO",
                "a = 'env'\nb = 'env'\nc = 'env'\nd = 'env'",
            ),
            named(
                "environment variable KUBESUP_CFG",
                r#"{"b": "cfg", "z": "cfg"}"#,
            ),
        ]
        .map(|source| (source, Sensitivity::Public))
        .into(),
        user_toml: Some(named("/user/user.toml", "c = 'user'\nd = 'user'")),
        ..package(all)
    };
    let objects = [
        config_map("map", [("d", "map"), ("e", "map")]),
        secret("secret", [("e", "secret")]),
    ];
    let layers = merge(&package, &objects).unwrap();
    assert_eq!(
        layers.cfg.to_string(),
        r#"{"a":"env","b":"cfg","c":"user","d":"map","e":"secret","z":"cfg"}"#
    );
    let origins: Vec<_> = layers
        .explain()
        .into_iter()
        .map(|leaf| leaf.origin)
        .collect();
    assert_eq!(
        origins,
        [
            "environment variable HAB_DEMO",
            "environment variable KUBESUP_CFG",
            "/user/user.toml",
            "ConfigMap shop/map, key d",
            "Secret shop/secret, key e",
            "environment variable KUBESUP_CFG",
        ]
    );
}

#[test]
fn only_effective_secret_values_are_redacted() {
    let package = package("port = 1\n[db]\nhost = 'a'\npassword = 'x'\nhosts = [1]\n'a/b~c' = {}");
    assert!(merge(&package, &[]).unwrap().secret_paths().is_empty());
    let objects = [secret(
        "s",
        [
            ("app.toml", "db.hosts = ['h']\n[db.'a/b~c']\nkey = 'k'"),
            ("db.password", "p"),
        ],
    )];
    let layers = merge(&package, &objects).unwrap();
    let secret_paths = layers.secret_paths();
    assert_eq!(
        secret_paths.iter().collect::<Vec<_>>(),
        ["/db/a~1b~0c/key", "/db/hosts", "/db/password"]
    );
    assert_eq!(
        secret_paths.redact(&layers.cfg),
        json!({
            "port": 1,
            "db": {"host": "a", "password": "<redacted>", "hosts": "<redacted>", "a/b~c": {"key": "<redacted>"}},
        })
    );
}

#[test]
fn special_keys_are_quoted_and_empty_tables_are_leaves() {
    let layers = merge(&package("'a.b' = {}\n[c]\n'' = 1"), &[]).unwrap();
    let paths: Vec<_> = layers.explain().into_iter().map(|leaf| leaf.path).collect();
    assert_eq!(paths, [r#""a.b""#, r#"c."""#]);
}

#[test]
fn recreated_table_is_not_attributed_to_replaced_layer() {
    // Habitat's own layers can change the type of a value.
    let package = Package {
        variables: vec![(source("a = 5"), Sensitivity::Public)],
        user_toml: Some(Source {
            origin: "user.toml".into(),
            text: "[a]\nc = 1".into(),
        }),
        ..package("[a]\nb = 1")
    };
    let layers = merge(&package, &[]).unwrap();
    assert_eq!(layers.cfg, json!({"a": {"c": 1}}));
    assert_eq!(layers.explain()[0].origin, "user.toml");
}
