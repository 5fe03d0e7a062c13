//! Tests for environment variables from ConfigMaps and Secrets.

use super::objects::secret;
use super::*;

/// Returns each variable with its source object and key.
fn variables(state: &ClusterState) -> Vec<(&str, String)> {
    let env = state.inputs.env.iter();
    env.map(|(name, variable)| (name.as_str(), variable.origin.to_string()))
        .collect()
}

fn synced_store(env: &str, data: Value) -> Store {
    let mut store = store();
    store.apply(pods("u1", json!({"kubesup.dev/env": env})));
    store.apply(slices(&[]));
    store.apply(config("app", Some(data)));
    store
}

#[test]
fn later_env_reference_takes_precedence() {
    let text = "app, APP_=app, secret/app, LEVEL=app/log.level, A=app/gone?";
    let mut store = synced_store(text, json!({"A": "1", "B": "1", "log.level": "info"}));
    let names: Vec<_> = store
        .required_watches()
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(names[2..], ["ConfigMap app", "Secret app"]);
    store.apply(secret("app", Some(json!({"B": "hunter2"}))));
    let observed = store.observed_state();
    let state = observed.state.clone().expect("a cluster state");
    assert_eq!(
        variables(&state),
        [
            ("A", "ConfigMap shop/app, key A".to_owned()),
            ("APP_A", "ConfigMap shop/app, key A".to_owned()),
            ("APP_B", "ConfigMap shop/app, key B".to_owned()),
            (
                "APP_log.level",
                "ConfigMap shop/app, key log.level".to_owned()
            ),
            ("B", "Secret shop/app, key B".to_owned()),
            ("LEVEL", "ConfigMap shop/app, key log.level".to_owned()),
            ("log.level", "ConfigMap shop/app, key log.level".to_owned()),
        ]
    );
    assert_eq!(state.inputs.env["B"].sensitivity, Sensitivity::Secret);
    assert_eq!(observed.warning_lines(), Vec::<String>::new());
    assert_eq!(observed.versions.len(), 2);

    store.apply(secret("app", None));
    let observed = store.observed_state();
    assert_eq!(
        observed.problems.len(),
        1,
        "{:#?}",
        observed.problem_lines()
    );
    assert!(
        observed.problem_lines()[0].contains("write \"app?\" in the annotation kubesup.dev/env")
    );
    assert!(Arc::ptr_eq(
        &state,
        &observed.state.expect("the last state is retained")
    ));
}

#[test]
fn missing_required_key_is_recorded_without_value() {
    let state = |text| synced_store(text, json!({"A": "1"})).observed_state().state;
    let missing = state("X=app/x").expect("a cluster state");
    assert_eq!(missing.inputs.env["X"].value, None);
    let optional = state("X=app/x?").expect("a cluster state");
    assert!(optional.inputs.env.is_empty());
    assert_ne!(missing.inputs.revision, optional.inputs.revision);
}

#[test]
fn skips_invalid_names_with_warning_and_binary_silently() {
    let data = json!({"A=": "1", "1": "1", "größe": "1", "\n": "1", "ü": "1"});
    let mut store = synced_store("app", data);
    let observed = store.observed_state();
    assert_eq!(
        variables(&observed.state.clone().expect("a cluster state")).len(),
        1
    );
    let line = r#"ConfigMap shop/app: skipping keys that are not valid environment variable names: "\n", "A=", "größe" and 1 more"#;
    assert_eq!(observed.warning_lines(), [line]);

    let binary =
        json!({"metadata": {"name": "app"}, "data": {"A": "1"}, "binaryData": {"logo": "/w=="}});
    store.apply(
        WatchKey::ConfigMap { name: "app".into() }
            .update(TypedDelta::ConfigMaps(Delta::Reset(vec![object(binary)]))),
    );
    let observed = store.observed_state();
    assert_eq!(
        variables(&observed.state.clone().expect("a cluster state")).len(),
        1
    );
    assert_eq!(observed.warning_lines(), Vec::<String>::new());
}
