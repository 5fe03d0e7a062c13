//! Tests the uses of a StatefulSet's replica count: `kube.replicas`, `min-members` and the `pre-stop` reason.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use crate::support::kubesup::{command, command_with_stdin};
use crate::support::namespace::{Namespace, POD, minimal_rules};
use crate::support::package::demo_package;
use crate::support::wait_until;

fn stateful_set(replicas: u32, annotations: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "demo"}, "spec": {
        "replicas": replicas, "serviceName": "demo", "selector": {"matchLabels": {"a": "b"}},
        "template": {
            "metadata": {"labels": {"a": "b"}, "annotations": annotations},
            "spec": {"serviceAccountName": "demo", "containers": [{"name": "demo", "image": "demo"}]},
        },
    }})
}

fn scale(namespace: &Namespace<'_>, replicas: u32) {
    namespace.put::<StatefulSet>(stateful_set(replicas, &json!({})));
}

fn rule() -> Value {
    json!({"apiGroups": ["apps"], "resources": ["statefulsets"], "resourceNames": ["demo"], "verbs": ["list", "watch"]})
}

/// Creates a StatefulSet with three replicas, and its first Pod.
fn namespace(rules: &[Value], annotations: Value) -> Namespace<'static> {
    let namespace = Namespace::granting(rules);
    let set = namespace.put::<StatefulSet>(stateful_set(3, &json!({})));
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo", "uid": set.metadata.uid});
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "annotations": annotations, "ownerReferences": [owner]},
        "spec": {"nodeName": "node", "subdomain": "demo", "containers": [{"name": "demo", "image": "demo"}]},
    }));
    namespace.address(POD, "10.1.0.1");
    namespace
}

#[test]
#[ignore = "needs an API server: run make test"]
fn template_waits_for_permission_and_follows_scaling() {
    let namespace = namespace(&[], json!({}));
    let package = demo_package();
    let without_count = namespace.kubesup().package(package.path()).start();
    without_count.wait_ready();
    let status = without_count.get("/v1/status").1;
    assert!(!status.contains("statefulsets"), "{status}");
    drop(without_count);

    package.write(
        "config/app.conf",
        "{{#each (range kube.replicas)}}{{this}}{{/each}}",
    );
    let kubesup = namespace.kubesup().package(package.path()).start();
    let report = kubesup
        .wait_readyz("cannot render kube.replicas or kube.first_ordinal: cannot read StatefulSet");
    assert!(report.contains("resources: [statefulsets]"), "{report}");
    namespace.role(minimal_rules(&[rule()]));
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "012");
    scale(&namespace, 5);
    wait_until(
        "the file follows the count",
        || kubesup.read("config/app.conf"),
        |text| text == "01234",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn min_members_waits_for_members_or_serving_peer() {
    // The conditions of a starting Pod, with `publishNotReadyAddresses`.
    let starting = json!({"ready": true, "serving": false});
    let terminating = json!({"ready": true, "serving": true, "terminating": true});
    let package = demo_package();
    for (setting, before, waiting, after) in [
        (
            "all",
            vec![("10.1.0.2", starting.clone())],
            "waiting for 3 members (min-members): found 2",
            vec![
                ("10.1.0.2", starting.clone()),
                ("10.1.0.3", starting.clone()),
            ],
        ),
        (
            "majority",
            vec![("10.1.0.2", terminating)],
            "waiting for 2 members (min-members): found 1",
            vec![("10.1.0.3", starting.clone())],
        ),
        (
            "5",
            vec![],
            "waiting for 5 members (min-members): found 1",
            vec![("10.1.0.2", json!({"serving": true}))],
        ),
    ] {
        let namespace = namespace(&[rule()], json!({"kubesup.dev/min-members": setting}));
        namespace.endpoints(&before);
        let kubesup = namespace.kubesup().package(package.path()).start();
        kubesup.wait_readyz(&format!("[-]members failed: {waiting}"));
        assert!(!kubesup.file("config/app.conf").exists(), "{setting}");
        namespace.endpoints(&after);
        kubesup.wait_ready();
        namespace.endpoints(&[]);
        wait_until(
            "the other members are gone",
            || kubesup.get("/v1/members").1,
            |members| !members.contains("10.1.0.2") && !members.contains("10.1.0.3"),
        );
        assert_eq!(kubesup.get("/readyz").0, 200, "{setting}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pre_stop_reason_distinguishes_scale_down_from_deletion() {
    let package = demo_package();
    package.write(
        "hooks/pre-stop",
        "#!/bin/sh\necho $KUBESUP_STOP_REASON > {{pkg.svc_var_path}}/reason\n",
    );
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    let config_maps =
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]});
    let rules = [rule(), config_maps];
    for (replicas, expected) in [(1, "deletion\n"), (0, "scale-down\n")] {
        let namespace = namespace(&rules, json!({"kubesup.dev/templates": "more"}));
        namespace.config_map("more", json!({}));
        let mut kubesup = namespace.kubesup().package(package.path()).start();
        kubesup.wait_ready();
        let changes = || kubesup.get("/v1/status").1;
        wait_until("the StatefulSet is watched", changes, |status| {
            status.contains("statefulsets")
        });
        scale(&namespace, replicas);
        // The Pod's watch can overtake the StatefulSet's. An earlier template would start that watch itself.
        namespace.config_map("more", json!({"count": "{{kube.replicas}}"}));
        wait_until(
            "the new count is seen",
            || kubesup.read("config/count"),
            |count| *count == replicas.to_string(),
        );
        namespace.delete_gracefully::<Pod>(POD, 30);
        wait_until(
            "the deletion is seen",
            || kubesup.log(),
            |log| log.contains("this Pod is terminating"),
        );
        kubesup.signal(15);
        kubesup.wait_exit();
        assert_eq!(kubesup.read("var/reason"), expected, "{}", kubesup.log());
    }
}

#[test]
fn role_includes_stateful_set_only_if_count_is_used() {
    let printed = |annotations: Value, data: Value| {
        let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": data});
        let manifests = format!("{}\n{config_map}", stateful_set(3, &annotations));
        let outcome = command_with_stdin(&["rbac", "-f", "-"], &[], &manifests);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        outcome
            .stdout
            .contains("resources: [statefulsets]\n    resourceNames: [\"demo\"]")
    };
    for (setting, value, data, expected) in [
        ("min-members", "3", json!({}), false),
        ("min-members", "majority", json!({}), true),
        (
            "templates",
            "c",
            json!({"a": "{{cfg.replicas}} {{toJson kube}}"}),
            false,
        ),
        ("templates", "c", json!({"a": "{{kube.replicas}}"}), true),
        (
            "templates",
            "c",
            json!({"a": "{{kube.first_ordinal}}"}),
            true,
        ),
        ("hooks", "c", json!({"post-stop": ""}), false),
        ("hooks", "c", json!({"pre-stop": ""}), true),
    ] {
        // The canary would need the StatefulSet in every case.
        let annotations =
            json!({format!("kubesup.dev/{setting}"): value, "kubesup.dev/rollout": "parallel"});
        assert_eq!(
            printed(annotations, data.clone()),
            expected,
            "{setting}: {value}, {data}"
        );
    }
    let package = demo_package();
    package
        .write("config/app.conf", "{{kube.replicas}}")
        .write("set.json", &stateful_set(3, &json!({})).to_string());
    let outcome = command(&["rbac", "-f", &package.path().display().to_string()], &[]);
    assert!(outcome.stdout.contains("[statefulsets]"), "{outcome:?}");
}

#[test]
fn check_reports_unreachable_min_members() {
    for (kind, policy, setting, cause) in [
        (
            "StatefulSet",
            Value::Null,
            "majority",
            Some("with OrderedReady"),
        ),
        (
            "StatefulSet",
            json!("OrderedReady"),
            "2",
            Some("with OrderedReady"),
        ),
        ("StatefulSet", json!("OrderedReady"), "1", None),
        ("StatefulSet", json!("Parallel"), "all", None),
        (
            "StatefulSet",
            json!("Parallel"),
            "4",
            Some("the StatefulSet has too few"),
        ),
        ("Deployment", Value::Null, "all", Some("only a StatefulSet")),
    ] {
        let mut workload = stateful_set(3, &json!({"kubesup.dev/min-members": setting}));
        workload["kind"] = kind.into();
        workload["spec"]["podManagementPolicy"] = policy;
        let outcome = command_with_stdin(&["check", "-f", "-"], &[], &workload.to_string());
        let finding = outcome
            .stdout
            .lines()
            .find(|line| line.ends_with("[min-members]"));
        assert_eq!(
            finding.is_some(),
            cause.is_some(),
            "{workload}: {outcome:?}"
        );
        if let Some((finding, cause)) = finding.zip(cause) {
            assert!(
                finding.starts_with("error") && finding.contains(cause),
                "{finding}"
            );
        }
    }
}
