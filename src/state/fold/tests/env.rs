//! Tests for environment variables from ConfigMaps and Secrets.

use super::objects::secret;
use super::*;

/// Returns each variable with its source object and key.
fn variables(world: &World) -> Vec<(&str, &str)> {
    let env = world.inputs.env.iter();
    env.map(|(name, variable)| (name.as_str(), variable.object.as_str()))
        .collect()
}

fn seen(env: &str, data: Value) -> Fold {
    let mut fold = fold();
    fold.apply(pods("u1", json!({"kubesup.dev/env": env})));
    fold.apply(slices(&[]));
    fold.apply(config("app", Some(data)));
    fold
}

#[test]
fn later_env_reference_takes_precedence() {
    let text = "app, APP_=app, secret/app, LEVEL=app/log.level, A=app/gone?";
    let mut fold = seen(text, json!({"A": "1", "B": "1", "log.level": "info"}));
    let names: Vec<_> = fold.wanted().iter().map(ToString::to_string).collect();
    assert_eq!(names[2..], ["ConfigMap app", "Secret app"]);
    fold.apply(secret("app", Some(json!({"B": "hunter2"}))));
    let view = fold.view();
    let world = view.world.expect("a cluster state");
    assert_eq!(
        variables(&world),
        [
            ("A", "ConfigMap shop/app, key A"),
            ("APP_A", "ConfigMap shop/app, key A"),
            ("APP_B", "ConfigMap shop/app, key B"),
            ("APP_log.level", "ConfigMap shop/app, key log.level"),
            ("B", "Secret shop/app, key B"),
            ("LEVEL", "ConfigMap shop/app, key log.level"),
            ("log.level", "ConfigMap shop/app, key log.level"),
        ]
    );
    assert_eq!(world.inputs.env["B"].sensitivity, Sensitivity::Secret);
    assert_eq!(view.warnings, Vec::<String>::new());
    assert_eq!(view.versions.len(), 2);

    fold.apply(secret("app", None));
    let view = fold.view();
    assert_eq!(view.problems.len(), 1, "{:#?}", view.problems);
    assert!(view.problems[0].contains("write app? in the annotation kubesup.dev/env"));
    assert!(Arc::ptr_eq(&world, &view.world.expect("the last state is retained")));
}

#[test]
fn missing_required_key_is_recorded_without_value() {
    let world = |text| seen(text, json!({"A": "1"})).view().world;
    let missing = world("X=app/x").expect("a cluster state");
    assert_eq!(missing.inputs.env["X"].value, None);
    let optional = world("X=app/x?").expect("a cluster state");
    assert!(optional.inputs.env.is_empty());
    assert_ne!(missing.inputs.revision, optional.inputs.revision);
}

#[test]
fn skips_invalid_names_with_warning_and_binary_silently() {
    let data = json!({"A=": "1", "1": "1", "größe": "1", "\n": "1", "ü": "1"});
    let mut fold = seen("app", data);
    let view = fold.view();
    assert_eq!(variables(&view.world.expect("a cluster state")).len(), 1);
    let line = r#"ConfigMap shop/app: skipping keys that are not valid environment variable names: "\n", "A=", "größe" and 1 more"#;
    assert_eq!(view.warnings, [line]);

    let binary =
        json!({"metadata": {"name": "app"}, "data": {"A": "1"}, "binaryData": {"logo": "/w=="}});
    fold.apply(
        WatchKey::ConfigMap { name: "app".into() }
            .saw(Change::ConfigMaps(Delta::Reset(vec![object(binary)]))),
    );
    let view = fold.view();
    assert_eq!(variables(&view.world.expect("a cluster state")).len(), 1);
    assert_eq!(view.warnings, Vec::<String>::new());
}
