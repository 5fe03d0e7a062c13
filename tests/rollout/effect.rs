//! Tests the reports about an edit that has no effect. The command has only a member's permissions.

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::assert_outcome;
use super::format::config;
use super::group::Group;

const NO_FILE: &str = "the last live edit changed no file";

/// Replaces the data of the ConfigMap, and returns the output of a successful `--wait`.
fn apply(group: &mut Group, data: Value) -> String {
    group.namespace.config_map("demo-config", data);
    let outcome = group.wait("3m");
    assert_outcome(&outcome, 0, "successfully rolled out");
    outcome.stdout
}

#[track_caller]
fn assert_quiet(output: &str) {
    assert!(
        !output.contains("warning") && !output.contains(NO_FILE),
        "{output}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn patched_key_that_hides_edit_is_reported_until_removed() {
    let mut group = Group::new(2);
    let patched = |greeting| json!({"a.toml": config(greeting), "greeting": "hotfix"});
    assert_quiet(&apply(&mut group, patched("old")));

    let object = format!("ConfigMap {}/demo-config", group.namespace.name);
    let warning =
        format!("{object}, key greeting: greeting overrides the value from {object}, key a.toml");
    let output = apply(&mut group, patched("new"));
    assert_eq!(output.matches(&warning).count(), 1, "{output}");
    assert!(output.contains(NO_FILE), "{output}");
    assert_eq!(group.running(), ["hotfix"; 2]);
    group.expect_log(0, &warning);

    // These Pods have not seen the edit, as in a release.
    for (old, new) in [(0, 2), (1, 3)] {
        group.expect_start(new, "hotfix");
        group.remove(old);
    }
    group.expect_log(3, &warning);
    assert_outcome(&group.wait("3m"), 0, &warning);

    assert_quiet(&apply(&mut group, json!({"a.toml": config("new")})));
    assert_eq!(group.running(), ["new"; 2]);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn overlay_is_reported_only_for_edit_that_it_hides() {
    let mut group = Group::new(1);
    let values = |base, overlay| json!({"a.toml": config(base), "b.toml": config(overlay)});
    assert_quiet(&apply(&mut group, values("base", "prod")));
    let output = apply(&mut group, values("hidden", "prod"));
    assert!(
        output.contains("key b.toml: greeting overrides"),
        "{output}"
    );
    // A member without the warning must not remove it.
    group.add(1);
    group.expect_journal(1, &["prod"]);
    assert_outcome(&group.wait("3m"), 0, "key b.toml: greeting overrides");
    assert_quiet(&apply(&mut group, values("hidden", "next")));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn wait_reports_misspelled_key_until_fixed() {
    let mut group = Group::new(2);
    let output = apply(
        &mut group,
        json!({"a.toml": config("old") + "\ngreting = 'new'"}),
    );
    assert!(
        output.contains("did you mean greeting?") && output.contains(NO_FILE),
        "{output}"
    );
    assert_quiet(&apply(&mut group, json!({"a.toml": config("new")})));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn secret_that_hides_edit_is_named_without_its_value() {
    let mut group = Group::empty();
    group.annotations["kubesup.dev/secrets"] = json!("tls");
    let secret = |text| json!({"metadata": {"name": "tls"}, "stringData": {"greeting": text}});
    group.namespace.put::<Secret>(secret("hunter2"));
    group.add(0);
    group.settle("Complete", "hunter2");
    let output = apply(&mut group, json!({"a.toml": config("new")}));
    assert!(
        output.contains("/tls, key greeting: greeting overrides"),
        "{output}"
    );
    let public = format!("{output} {} {}", group.state(), group.kubesup(0).log());
    assert!(!public.contains("hunter2"), "{public}");

    group.namespace.put::<Secret>(secret("renewed"));
    assert_outcome(&group.wait("3m"), 0, "successfully rolled out\n");
    assert_quiet(&group.wait("3m").stdout);
}
