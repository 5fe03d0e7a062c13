//! Tests change sets: kubesup loads edits to objects with the `kubesup.dev/change-set` annotation together, and other
//! edits separately.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::{Value, json};

use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::wait_until;

fn package() -> TestDir {
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE);
    package
}

/// Creates a namespace with permission to read both ConfigMaps and the Secret.
fn namespace() -> Namespace<'static> {
    let rule = |resource: &str, names: &[&str]| json!({"apiGroups": [""], "resources": [resource], "resourceNames": names, "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[
        rule("configmaps", &["words", "numbers"]),
        rule("secrets", &["words"]),
    ]);
    namespace.pod(json!({"kubesup.dev/config": "words,numbers", "kubesup.dev/secrets": "words?"}));
    namespace
}

fn object(name: &str, change_set: Option<&str>, data: Value) -> Value {
    let annotations =
        change_set.map_or(json!({}), |value| json!({"kubesup.dev/change-set": value}));
    json!({"metadata": {"name": name, "annotations": annotations}, "data": data})
}

fn edit(namespace: &Namespace<'_>, change_set: Option<&str>, name: &str, key: &str, value: &str) {
    namespace.put::<ConfigMap>(object(name, change_set, json!({key: value})));
}

/// Waits until the accumulated output of the `reconfigure` hook equals `text`.
fn wait_reconfigured(kubesup: &Kubesup, text: &str) {
    wait_until(
        "the program has applied the changes",
        || kubesup.read("var/reconfigured"),
        |seen| seen == text,
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn annotated_edits_load_as_one_change() {
    let namespace = namespace();
    edit(&namespace, None, "words", "greeting", "one");
    edit(&namespace, None, "numbers", "server.port", "1");
    let package = package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();

    edit(&namespace, None, "words", "greeting", "two");
    wait_reconfigured(&kubesup, "greeting=two\nport=1\nend\n");
    edit(&namespace, None, "numbers", "server.port", "2");
    let two = "greeting=two\nport=1\nend\ngreeting=two\nport=2\nend\n";
    wait_reconfigured(&kubesup, two);

    // Add the annotation without changing the data, which must not reconfigure the program.
    edit(&namespace, Some("3"), "words", "greeting", "two");
    let annotated =
        namespace.put::<ConfigMap>(object("numbers", Some("3"), json!({"server.port": "2"})));
    // Each ConfigMap has its own watch, so the next edit could overtake this one.
    let version = format!(
        "/numbers\":\"{}\"",
        annotated.metadata.resource_version.expect("a version")
    );
    wait_until(
        "the change set is known",
        || kubesup.get("/v1/status").1,
        |status| status.contains(&version),
    );
    edit(&namespace, Some("4"), "words", "greeting", "four");
    let message = format!("waiting for ConfigMap {}/numbers", namespace.name);
    let report = kubesup.wait_readyz(&message);
    assert!(report.contains("readyz check passed"), "{report}");
    assert_eq!(kubesup.read("var/reconfigured"), two);
    edit(&namespace, Some("4"), "numbers", "server.port", "4");
    wait_reconfigured(&kubesup, &format!("{two}greeting=four\nport=4\nend\n"));
    let report = kubesup.readyz();
    assert!(
        !report.contains("loading the change set when it is complete"),
        "{report}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn startup_waits_for_change_set_until_timeout() {
    let namespace = namespace();
    edit(&namespace, Some("new"), "words", "greeting", "new");
    edit(&namespace, Some("old"), "numbers", "server.port", "1");
    let package = package();
    let start = |timeout: &str| {
        let kubesup = namespace.kubesup().package(package.path());
        kubesup.flag("--change-set-timeout", timeout).start()
    };
    let kubesup = start("1h");
    let report = kubesup.wait_readyz("waiting for ConfigMap");
    assert!(report.contains("readyz check failed"), "{report}");
    edit(&namespace, Some("new"), "numbers", "server.port", "2");
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "greeting=new\nport=2\n");
    drop(kubesup);

    // A Secret that was not updated with the change set.
    let secret = object("words", Some("old"), json!({}));
    namespace.put::<Secret>(secret);
    let kubesup = start("100ms");
    kubesup.wait_ready();
    let log = kubesup.log();
    let line = format!(
        "timed out after 100ms waiting for Secret {}/words",
        namespace.name
    );
    assert!(log.contains(&line), "{log}");
}
