//! Tests that `kubesup diff` predicts the action of a running supervisor, redacts Secrets and reads the cluster.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::{Value, json};

use crate::support::api_server::User;
use crate::support::kubesup::{Kubesup, Outcome, command, command_with_stdin};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};
use crate::support::{WAIT_TIMEOUT, wait_for};

const SLEEP: &str = "#!/bin/sh\ntrap : HUP\nwhile :; do sleep 1000 & wait; done\n";
const SUCCEED: &str = "#!/bin/sh\nexit 0\n";

/// Returns the annotations of the Pod under `pod`, and the data of each object under its name.
fn initial() -> Value {
    json!({
        "pod": {
            "kubesup.dev/config": "config", "kubesup.dev/secrets": "secret", "kubesup.dev/hooks": "hooks",
            "kubesup.dev/templates": "templates", "kubesup.dev/files": "files,secret/secret-files",
            "kubesup.dev/env": "env,secret/secret-env",
        },
        "config": {"greeting": "hi"},
        "hooks": {"run": SLEEP, "reconfigure": SUCCEED},
        "templates": {"auth.conf": "user=app\npassword={{cfg.password}}\nupper={{toUppercase cfg.password}}\n"},
        "files": {"motd": "one\n"},
        "env": {"MODE": "slow"},
        "secret": {"password": "hunter-one"},
        "secret-files": {"tls.key": "hunter-key-one"},
        "secret-env": {"TOKEN": "hunter-token-one"},
    })
}

/// Applies a JSON merge patch.
fn patched(mut value: Value, patch: &Value) -> Value {
    let Some(fields) = patch.as_object() else {
        return patch.clone();
    };
    for (name, field) in fields {
        value[name] = patched(value[name].take(), field);
    }
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
    }
    value
}

/// Returns the ConfigMaps and Secrets of a description such as [`initial`].
fn data_objects(description: &Value) -> Vec<Value> {
    let entries = description.as_object().expect("an object").iter();
    let object = |(name, data): (&String, &Value)| {
        let (kind, field) = if name.starts_with("secret") {
            ("Secret", "stringData")
        } else {
            ("ConfigMap", "data")
        };
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, field: data})
    };
    let entries = entries.filter(|(name, _)| *name != "pod");
    entries.map(object).collect()
}

fn pod(description: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo", "annotations": description["pod"]},
        "spec": {"containers": [{"name": "main", "image": "demo"}]},
    })
}

/// Returns a StatefulSet with values that the API server normalizes or omits.
fn stateful_set(description: &Value, image: &str) -> Value {
    let container = json!({
        "name": "main", "image": image, "command": ["kubesup", "run"], "stdin": false,
        "env": [
            {"name": "EMPTY", "value": ""},
            {"name": "A", "valueFrom": {"secretKeyRef": {"name": "secret", "key": "password"}}},
        ],
        "ports": [{"containerPort": 80}],
        "resources": {"requests": {"cpu": "0.5", "memory": "1024Mi"}},
    });
    let metadata = json!({"labels": {"app": "demo"}, "annotations": description["pod"]});
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "demo"},
        "spec": {
            "serviceName": "demo", "selector": {"matchLabels": {"app": "demo"}},
            "template": {"metadata": metadata, "spec": {"containers": [container]}},
        },
    })
}

/// Writes the objects to a file, and returns its path.
fn write(dir: &TestDir, name: &str, workload: Value, description: &Value) -> String {
    let mut items = data_objects(description);
    items.push(workload);
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    dir.write(name, &list.to_string());
    dir.path().join(name).display().to_string()
}

fn diff(package: &TestDir, arguments: &[&str]) -> Outcome {
    let package = package.path().display().to_string();
    command(&[&["diff", "--package", &package], arguments].concat(), &[])
}

fn diff_pods(package: &TestDir, before: &Value, after: &Value) -> Outcome {
    let dir = TestDir::new();
    let from = write(&dir, "old.json", pod(before), before);
    let to = write(&dir, "new.json", pod(after), after);
    diff(package, &["--from", &from, "-f", &to])
}

/// Returns the exit status and the action of the first workload.
fn prediction(outcome: &Outcome) -> (i32, &str) {
    let line = outcome.stdout.lines().next();
    let action = line.and_then(|line| line.rsplit(": ").next());
    let prediction = outcome.code.zip(action);
    prediction.unwrap_or_else(|| panic!("{outcome:?}"))
}

/// Makes the edit under a running supervisor, and returns the action that the supervisor took.
fn observed_action(package: &TestDir, before: &Value, after: &Value) -> &'static str {
    let dir = TestDir::new();
    write(&dir, "all.json", pod(before), before);
    let builder = Kubesup::builder().package(package.path());
    let kubesup = builder.manifests(dir.path()).start();
    kubesup.wait_ready();
    let pid = kubesup.main_pid();
    write(&dir, "all.json", pod(after), after);
    let change = wait_for("the edit has a result", WAIT_TIMEOUT, || {
        let (_, text) = kubesup.get("/v1/history");
        let history: Value = serde_json::from_str(&text).expect("JSON");
        let latest = &history["changes"][0];
        let is_edit = latest["action"].is_string() && latest["action"] != "start";
        let state = latest["result"]["state"].as_str().unwrap_or_default();
        let is_done = is_edit && ["applied", "signaled", "rejected"].contains(&state);
        is_done.then(|| latest.clone()).ok_or(text)
    });
    let action = match change["action"].as_str() {
        Some("none" | "render_only") => "none",
        Some("reconfigure") => "reload",
        Some("restart") => "restart",
        Some("reject") => "rejected",
        _ => panic!("{change}"),
    };
    assert_eq!(kubesup.main_pid() != pid, action == "restart", "{change}");
    action
}

#[test]
fn predicts_action_of_running_supervisor() {
    let no_hook = json!({"hooks": {"reconfigure": null}});
    let by = |method: &str| json!({"pod": {"kubesup.dev/reconfigure": method}, "hooks": {"reconfigure": null}});
    let file_updated = json!({"hooks": {"reconfigure": null, "file-updated": SUCCEED}});
    let greeting = json!({"config": {"greeting": "changed"}});
    let motd = json!({"files": {"motd": "two\n"}});
    let same = json!({});
    // Each case has a patch for the initial objects, the edit, and the expected exit status and action.
    #[rustfmt::skip]
    let cases = [
        (&same, json!({"config": {"unused": "1"}}), (0, "none")),
        (&same, json!({"secret": {"unused": "1"}}), (0, "none")),
        (&same, json!({"hooks": {"post-stop": SUCCEED}}), (1, "none")),
        (&by("none"), greeting.clone(), (1, "none")),
        (&no_hook, motd.clone(), (1, "none")),
        (&same, greeting.clone(), (1, "reload")),
        (&same, json!({"config": {"greeting": null}}), (1, "reload")),
        (&same, json!({"secret": {"password": "hunter-two"}}), (1, "reload")),
        (&same, json!({"templates": {"new.conf": "new\n"}}), (1, "reload")),
        (&same, json!({"templates": {"auth.conf": null}}), (1, "reload")),
        (&same, json!({"hooks": {"reconfigure": "#!/bin/sh\ntrue\n"}}), (1, "reload")),
        (&same, json!({"secret-files": {"tls.key": "hunter-key-two"}}), (1, "reload")),
        (&by("signal:HUP"), greeting.clone(), (1, "reload")),
        (&file_updated, motd.clone(), (1, "reload")),
        (&no_hook, greeting, (1, "restart")),
        (&by("restart"), motd, (1, "restart")),
        (&same, json!({"hooks": {"run": "#!/bin/sh\nexec sleep 999\n"}}), (1, "restart")),
        (&same, json!({"hooks": {"init": SUCCEED}}), (1, "restart")),
        (&same, json!({"env": {"MODE": "fast"}}), (1, "restart")),
        (&same, json!({"secret-env": {"TOKEN": "hunter-token-two"}}), (1, "restart")),
        (&same, json!({"config": {"server.port": "many"}}), (2, "rejected")),
        (&same, json!({"templates": {"auth.conf": "{{#if cfg.password}}"}}), (2, "rejected")),
        (&same, json!({"env": {"MODE": "a\u{0}b"}}), (2, "rejected")),
    ];
    let package = demo_package();
    for (setup, edit, expected) in cases {
        let before = patched(initial(), setup);
        let after = patched(before.clone(), &edit);
        let outcome = diff_pods(&package, &before, &after);
        assert_eq!(prediction(&outcome), expected, "{edit}: {outcome:?}");
        let observed = observed_action(&package, &before, &after);
        assert_eq!(observed, expected.1, "{setup}, then {edit}");
    }
}

#[test]
fn prints_unified_diff_without_secret_values() {
    let edit = json!({
        "config": {"greeting": "changed"}, "files": {"motd": null}, "env": {"MODE": "fast"},
        "secret": {"password": "hunter-two"}, "secret-files": {"tls.key": "hunter-key-two"},
        "secret-env": {"TOKEN": "hunter-token-two"},
    });
    let outcome = diff_pods(&demo_package(), &initial(), &patched(initial(), &edit));
    let expected = "\
Pod default/demo, container main: restart
  revision 7ea5f76c3759
--- before/config/app.conf
+++ after/config/app.conf
@@ -1,2 +1,2 @@
-greeting=hi
+greeting=changed
 port=8080
--- before/config/auth.conf
+++ after/config/auth.conf
@@ -1,3 +1,3 @@
 user=app
-password=<redacted>
-upper=<REDACTED>
+password=<redacted, changed>
+upper=<REDACTED, CHANGED>
--- before/environment
+++ after/environment
@@ -1,2 +1,2 @@
-MODE=slow
-TOKEN=<redacted>
+MODE=fast
+TOKEN=<redacted, changed>
--- before/files/motd
+++ /dev/null
@@ -1 +0,0 @@
-one
--- before/files/tls.key
+++ after/files/tls.key
@@ -1 +1 @@
-<redacted>
+<redacted, changed>
";
    assert_eq!((&*outcome.stdout, &*outcome.log), (expected, ""));
}

#[test]
fn hides_difference_that_placeholders_cannot_show() {
    let template = "{{#if (eq cfg.password \"hunter-one\")}}first{{/if}}";
    let before = patched(initial(), &json!({"templates": {"auth.conf": template}}));
    let after = patched(before.clone(), &json!({"secret": {"password": "other"}}));
    let outcome = diff_pods(&demo_package(), &before, &after);
    assert_eq!(prediction(&outcome), (1, "reload"));
    let hidden = "(the difference is hidden because it depends on a Secret)\n";
    assert!(outcome.stdout.ends_with(hidden), "{outcome:?}");
}

#[test]
fn warns_about_printed_undefined_values() {
    let package = demo_package();
    let with = |text: &str| patched(initial(), &json!({"templates": {"auth.conf": text}}));
    let before = with("listen ;");
    for (text, expected, warns) in [
        ("listen {{cfg.prot}};", (0, "none"), true),
        ("down: {{ $labels.instance }}", (1, "reload"), true),
        ("listen {{#if cfg.x}}{{cfg.x}}{{/if}};", (0, "none"), false),
    ] {
        let outcome = diff_pods(&package, &before, &with(text));
        assert_eq!(prediction(&outcome), expected, "{outcome:?}");
        for part in ["warning: ", "key auth.conf, line 1", "kubesup.dev/files"] {
            assert_eq!(outcome.stdout.contains(part), warns, "{outcome:?}");
        }
    }
}

#[test]
fn warns_only_about_new_undefined_values_without_secret() {
    let with = |text: &str| {
        let patch = json!({"secret": null, "templates": {"auth.conf": text}});
        patched(initial(), &patch)
    };
    let before = with("{{cfg.password}}");
    let after = with("{{cfg.prot}}\n{{cfg.password}}");
    let outcome = diff_pods(&demo_package(), &before, &after);
    assert!(
        outcome.stdout.contains("{{cfg.prot}} is not"),
        "{outcome:?}"
    );
    assert!(!outcome.stdout.contains("cfg.password"), "{outcome:?}");
}

#[test]
fn reports_unknown_actions_and_errors() {
    let (package, dir) = (demo_package(), TestDir::new());
    let valid = initial();
    let invalid = patched(initial(), &json!({"config": {"server.port": "many"}}));
    let pending = patched(initial(), &json!({"pod": {"kubesup.dev/group": "blue"}}));
    let watch = json!({"pod": {"kubesup.dev/watch": "/etc/app"}});
    let mounts = patched(initial(), &watch);
    for (before, after) in [(&invalid, &valid), (&valid, &pending), (&mounts, &mounts)] {
        let outcome = diff_pods(&package, before, after);
        assert_eq!(prediction(&outcome), (1, "unknown"));
    }
    let from = write(&dir, "old.json", pod(&valid), &valid);
    let to = write(&dir, "new.json", pod(&invalid), &invalid);
    let without_package = |to: &str| command(&["diff", "--from", &from, "-f", to], &[]);
    assert_eq!(prediction(&without_package(&from)), (0, "none"));
    assert_eq!(prediction(&without_package(&to)), (1, "unknown"));

    let mut workload = stateful_set(&valid, "demo");
    write(&dir, "new.json", workload.clone(), &valid);
    let outcome = diff(&package, &["--from", &from, "-f", &to]);
    assert_eq!(prediction(&outcome), (2, "rejected"));
    assert!(outcome.stdout.contains("Service"), "{outcome:?}");
    workload["spec"]["serviceName"] = Value::Null;
    write(&dir, "new.json", workload, &valid);
    let outcome = diff(&package, &["--from", &from, "-f", &to]);
    assert_eq!(prediction(&outcome), (1, "start"));
    assert!(outcome.stdout.ends_with("main: stop\n"), "{outcome:?}");

    dir.write("new.json", "{");
    assert_eq!(without_package(&to).code, Some(2));
    assert_eq!(command(&["diff", "-f", &from], &[]).code, Some(2));
    assert_eq!(command(&["diff", "--from", &from], &[]).code, Some(64));
}

/// Compares two descriptions with the same Pod spec.
fn diff_with_spec(spec: &Value, before: &Value, after: &Value) -> Outcome {
    let dir = TestDir::new();
    let with_spec = |description| patched(pod(description), &json!({"spec": spec}));
    let from = write(&dir, "old.json", with_spec(before), before);
    let to = write(&dir, "new.json", with_spec(after), after);
    diff(&demo_package(), &["--from", &from, "-f", &to])
}

#[test]
fn evaluates_edit_if_both_versions_omit_secrets() {
    let omitted = json!({
        "secret": null, "secret-files": null, "secret-env": null,
        "pod": {"kubesup.dev/env": "env,TOKEN=secret/secret-env/TOKEN"},
        "templates": {"auth.conf": "{{cfg.password}}"},
    });
    let (package, before) = (demo_package(), patched(initial(), &omitted));
    let template = |text: &str| json!({"templates": {"auth.conf": text}});
    for (edit, expected) in [
        (json!({}), (0, "none")),
        (json!({"config": {"greeting": "changed"}}), (1, "reload")),
        (json!({"config": {"bad.toml": "= = ="}}), (2, "rejected")),
        (template("{{#if"), (2, "rejected")),
        // The real Secret can select a branch that reads this value.
        (json!({"config": {"other": "1"}}), (1, "unknown")),
        (template("{{required \"a\" cfg.password}}"), (2, "unknown")),
    ] {
        let outcome = diff_pods(&package, &before, &patched(before.clone(), &edit));
        assert_eq!(prediction(&outcome), expected, "{edit}: {outcome:?}");
        let assumption = "assuming that Secret default/secret-files exists";
        assert!(outcome.stdout.contains(assumption), "{outcome:?}");
    }
    let deleted = patched(initial(), &json!({"secret": null}));
    let outcome = diff_pods(&package, &initial(), &deleted);
    assert_eq!(prediction(&outcome), (2, "rejected"));
}

#[test]
fn fails_if_it_cannot_evaluate_either_version() {
    let (package, dir) = (demo_package(), TestDir::new());
    for (patch, cause) in [
        (json!({"pod": {"kubesup.dev/service": "peers"}}), "Service"),
        (json!({"hooks": null}), "ConfigMap default/hooks"),
    ] {
        let before = patched(initial(), &patch);
        let after = patched(before.clone(), &json!({"config": {"greeting": "new"}}));
        let outcome = diff_pods(&package, &before, &after);
        assert_eq!(prediction(&outcome), (2, "unknown"));
        assert!(outcome.stdout.contains(cause), "{outcome:?}");
    }
    let file = write(&dir, "old.json", pod(&initial()), &initial());
    let typo = diff(&package, &["--from", &file, "-f", &file, "--container=x"]);
    assert_eq!(prediction(&typo), (2, "unknown"));
}

#[test]
fn empty_new_manifests_are_error() {
    let dir = TestDir::new();
    let from = write(&dir, "old.json", pod(&initial()), &initial());
    let outcome = command_with_stdin(&["diff", "--from", &from, "-f", "-"], &[], "");
    assert_eq!((outcome.code, &*outcome.stdout), (Some(2), ""));
    assert!(outcome.log.contains("new manifests"), "{outcome:?}");
}

#[test]
fn rejects_invalid_command_line() {
    let (description, dir) = (initial(), TestDir::new());
    let mut workload = pod(&description);
    let from = write(&dir, "old.json", workload.clone(), &description);
    workload["spec"]["containers"][0]["command"] = json!(["kubesup", "run", "--gruop=a"]);
    let to = write(&dir, "new.json", workload, &description);
    let outcome = diff(&demo_package(), &["--from", &from, "-f", &to]);
    assert_eq!(prediction(&outcome), (2, "rejected"));
    assert!(outcome.stdout.contains("--gruop"), "{outcome:?}");
}

#[test]
fn unresolved_variables_cause_no_rejection() {
    let template = json!({"templates": {"auth.conf": "{{required \"need A\" kube.env.A}}"}});
    let before = patched(initial(), &template);
    let after = patched(before.clone(), &json!({"config": {"greeting": "changed"}}));
    let source = json!({"secretKeyRef": {"name": "secret", "key": "password"}});
    let env = ["A", "KUBESUP_CFG"].map(|name| json!({"name": name, "valueFrom": source}));
    for (fields, expected) in [
        (json!({"env": env}), (1, "reload")),
        (
            json!({"envFrom": [{"secretRef": {"name": "other"}}]}),
            (2, "unknown"),
        ),
        (json!({}), (2, "rejected")),
    ] {
        let container = patched(json!({"name": "main", "image": "demo"}), &fields);
        let outcome = diff_with_spec(&json!({"containers": [container]}), &before, &after);
        assert_eq!(prediction(&outcome), expected, "{outcome:?}");
    }
}

#[test]
fn edit_in_branch_for_other_members_is_unknown() {
    let package = demo_package();
    for condition in [
        "svc.me.leader",
        "kube.leader.is_self",
        "bind.db",
        "(eq sys.hostname \"demo-1\")",
    ] {
        let template = format!("{{{{#if {condition}}}}}{{{{cfg.a}}}}{{{{/if}}}}");
        let before = patched(initial(), &json!({"templates": {"auth.conf": template}}));
        let after = patched(before.clone(), &json!({"config": {"a": "2"}}));
        let outcome = diff_pods(&package, &before, &after);
        assert_eq!(prediction(&outcome), (1, "unknown"), "{condition}");
        let outcome = diff_pods(&package, &before, &before);
        assert_eq!(prediction(&outcome), (0, "none"), "{condition}");
    }
}

#[test]
fn compares_content_of_packages_in_manifest_directories() {
    let hook = "#!/bin/sh\nexec {{pkg.path}}/server {{sys.ip}}\n";
    let before = patched(initial(), &json!({"hooks": {"run": hook}}));
    let (old, new) = (demo_package(), demo_package());
    write(&old, "all.json", pod(&before), &before);
    let assert_predicts = |edit: Value, expected: (i32, &str)| {
        write(
            &new,
            "all.json",
            pod(&before),
            &patched(before.clone(), &edit),
        );
        let [from, to] = [&old, &new].map(|dir| dir.path().display().to_string());
        let outcome = command(&["diff", "--from", &from, "-f", &to], &[]);
        assert_eq!(prediction(&outcome), expected, "{outcome:?}");
    };
    assert_predicts(json!({}), (0, "none"));
    assert_predicts(json!({"config": {"greeting": "changed"}}), (1, "reload"));
    new.write("config/app.conf", "edited\n");
    assert_predicts(json!({}), (1, "reload"));
}

#[test]
fn running_task_ignores_edit() {
    let once = json!({"name": "main", "image": "demo", "command": ["kubesup", "run", "--once"]});
    let after = patched(initial(), &json!({"config": {"greeting": "changed"}}));
    for spec in [
        json!({"containers": [once]}),
        json!({"restartPolicy": "Never"}),
    ] {
        let outcome = diff_with_spec(&spec, &initial(), &after);
        assert_eq!(prediction(&outcome), (1, "none"), "{outcome:?}");
        assert!(outcome.stdout.contains("+greeting=changed"), "{outcome:?}");
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn compares_manifests_with_cluster() {
    let (namespace, package, dir) = (Namespace::granting(&[]), demo_package(), TestDir::new());
    let diff_as = |user: User, edit: Value, image: &str| {
        let kubeconfig = namespace.server().kubeconfig(user).display().to_string();
        let new = patched(initial(), &edit);
        let file = write(&dir, "new.json", stateful_set(&new, image), &new);
        let cluster = ["--kubeconfig", &kubeconfig, "-n", namespace.name()];
        diff(&package, &[&cluster[..], &["-f", &file]].concat())
    };
    let assert_predicts = |edit: Value, image: &str, expected: (i32, &str)| {
        let outcome = diff_as(User::Admin, edit, image);
        assert_eq!(prediction(&outcome), expected, "{outcome:?}");
        let printed = outcome.stdout.to_lowercase();
        assert!(!printed.contains("hunter"), "{outcome:?}");
        outcome.stdout
    };
    namespace.endpoints(&[]);
    assert_predicts(json!({}), "demo", (1, "start"));

    for object in data_objects(&initial()) {
        if object["kind"] == "Secret" {
            namespace.put::<Secret>(object);
        } else {
            namespace.put::<ConfigMap>(object);
        }
    }
    // `kubectl rollout restart` adds this annotation.
    let restarted = json!({"pod": {"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"}});
    namespace.put::<StatefulSet>(stateful_set(&patched(initial(), &restarted), "demo"));
    assert_predicts(json!({}), "demo", (0, "none"));
    // The cluster provides the objects that the manifests omit.
    assert_predicts(json!({"secret": null, "hooks": null}), "demo", (0, "none"));

    let edit = json!({"config": {"greeting": "new"}, "secret": {"password": "hunter-two"}});
    let printed = assert_predicts(edit, "demo", (1, "reload"));
    for line in [
        "-greeting=hi",
        "+greeting=new",
        "+password=<redacted, changed>",
    ] {
        assert!(printed.lines().any(|other| other == line), "{printed}");
    }
    let invalid = json!({"config": {"server.port": "many"}});
    assert_predicts(invalid, "demo", (2, "rejected"));
    assert_predicts(json!({}), "demo:next", (1, "restart"));
    let removed = json!({"pod": {"kubesup.dev/files": null}});
    assert_predicts(removed, "demo", (1, "restart"));

    // The templates read the cluster state and a variable that only the kubelet resolves.
    let template = "{{required \"need A\" kube.env.A}} {{svc.me.leader}}";
    let unchanged = json!({"templates": {"auth.conf": template}});
    namespace.put::<ConfigMap>(data_objects(&unchanged).remove(0));
    assert_predicts(unchanged.clone(), "demo", (0, "none"));
    let edit = patched(unchanged, &json!({"config": {"greeting": "new"}}));
    assert_predicts(edit, "demo", (1, "reload"));

    let forbidden = diff_as(User::Kubesup, json!({}), "demo");
    assert_eq!(forbidden.code, Some(2), "{forbidden:?}");
    let cause = format!("cannot read StatefulSet {}/demo: 403", namespace.name());
    assert!(forbidden.log.contains(&cause), "{forbidden:?}");
}
