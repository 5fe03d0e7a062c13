//! Tests `manifests/inject-policy` with server-side dry runs, and runs the command line that the policy produces.
#![expect(
    clippy::disallowed_methods,
    reason = "kubectl and kubesup are children of the test"
)]

use std::process::Command;

use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubectl::{dry_run_create, helm, in_namespace};
use crate::support::kubesup::binary;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;
use crate::support::{block_on, repository, wait_until};

const POLICY: &str = "manifests/inject-policy/policy.yaml";

/// A namespace that enforces the `restricted` Pod Security Standard.
struct Admission(Namespace<'static>);

impl Admission {
    /// Returns the admitted object and the warnings.
    fn admit(&self, object: &Value) -> (Value, String) {
        self.admit_in(&self.0.name, object)
    }

    fn admit_in(&self, namespace: &str, object: &Value) -> (Value, String) {
        let mut object = object.clone();
        object["metadata"]["namespace"] = json!(namespace);
        let dir = TestDir::new();
        dir.write("object.json", &object.to_string());
        let (mut objects, warnings) = dry_run_create(self.0.server, dir.path());
        let admitted = objects.pop();
        (admitted.unwrap_or_else(|| panic!("{warnings}")), warnings)
    }

    /// Asserts that the Pod is admitted without kubesup, and that it and its Deployment cause this warning.
    fn assert_skipped(&self, pod: &Value, warning: &str) {
        let (admitted, warnings) = self.admit(pod);
        assert!(!admitted.to_string().contains("--no-cluster"), "{admitted}");
        assert!(warnings.contains(warning), "{warning}: {warnings}");
        let (_, warnings) = self.admit(&deployment(pod));
        assert!(warnings.contains(warning), "{warning}: {warnings}");
    }
}

fn container(name: &str) -> Value {
    json!({
        "name": name, "image": name,
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    })
}

/// Returns a labeled Pod with every kind of mount, and these changes at JSON paths.
fn pod(changes: &[(&str, Value)]) -> Value {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "web", "labels": {"app": "web", "kubesup.dev/inject": "true"},
            "annotations": {"kubesup.dev/reconfigure": "signal:HUP"},
        },
        "spec": {
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "serviceAccountName": "default", "terminationGracePeriodSeconds": 600,
            "containers": [container("web"), container("proxy")],
            "volumes": [
                {"name": "config", "configMap": {"name": "web"}},
                {"name": "tls", "secret": {"secretName": "web"}},
                {"name": "bundle", "projected": {"sources": [{"configMap": {"name": "ca"}}]}},
                {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
                {"name": "kube-api-access-x", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
                {"name": "tmp", "emptyDir": {}},
            ],
        },
    });
    let web = &mut pod["spec"]["containers"][0];
    (web["command"], web["args"]) = (json!(["nginx"]), json!(["-g", "daemon off;"]));
    web["volumeMounts"] = json!([
        {"name": "config", "mountPath": "/etc/web"},
        {"name": "config", "mountPath": "/etc/one.conf", "subPath": "one.conf"},
        {"name": "tls", "mountPath": "/etc/tls"},
        {"name": "bundle", "mountPath": "/etc/ca"},
        {"name": "token", "mountPath": "/token"},
        {"name": "kube-api-access-x", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"},
        {"name": "tmp", "mountPath": "/tmp"},
    ]);
    for (path, value) in changes {
        let (parent, key) = path.split_once(' ').expect("a pointer and a key");
        let parent = pod.pointer_mut(parent).and_then(Value::as_object_mut);
        let parent = parent.expect("an object");
        if value.is_null() {
            parent.remove(key);
        } else {
            parent.insert(key.to_owned(), value.clone());
        }
    }
    pod
}

fn deployment(pod: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {
            "selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": pod["metadata"], "spec": pod["spec"]},
        },
    })
}

const LABEL: &str = "/metadata/labels kubesup.dev/inject";
const ENTRYPOINT: &str = "/metadata/annotations kubesup.dev/entrypoint";
const COMMAND: &str = "/spec/containers/0 command";

fn command(pod: &Value, container: usize) -> Vec<String> {
    let command = pod["spec"]["containers"][container]["command"].clone();
    serde_json::from_value(command).unwrap_or_default()
}

/// Returns the watched and the unwatched mounts.
fn mounts(pod: &Value) -> [&Value; 2] {
    let annotations = &pod["metadata"]["annotations"];
    ["watched", "not-watched"].map(|name| &annotations[format!("inject.kubesup.dev/{name}")])
}

fn assert_wraps_command(admission: &Admission) {
    let (injected, warnings) = admission.admit(&pod(&[]));
    assert_eq!(warnings, "");
    assert_eq!(
        command(&injected, 0).join(" "),
        "/kubesup-image/bin/kubesup run --no-cluster --name=web --on-exit=exit --listen-http=none --output=inherit \
         --rewrite-signal=HUP=HUP --shutdown-timeout=600s --reconfigure=signal:HUP --watch=/etc/web,/etc/tls,/etc/ca \
         -- nginx"
    );
    assert_eq!(
        mounts(&injected),
        ["/etc/web,/etc/tls,/etc/ca", "/etc/one.conf,/token"]
    );
    let (plain, warnings) = admission.admit(&pod(&[(LABEL, json!("false"))]));
    assert_eq!((command(&plain, 0), &*warnings), (vec!["nginx".into()], ""));
    for pointer in ["/spec/containers/0/args", "/spec/containers/1"] {
        assert_eq!(injected.pointer(pointer), plain.pointer(pointer));
    }
    for pointer in ["/spec/containers/0/volumeMounts", "/spec/volumes"] {
        let list = |pod: &Value| pod.pointer(pointer).and_then(Value::as_array).cloned();
        let mut kept = list(&injected).expect("a list");
        let added = kept.extract_if(.., |item| {
            item["name"] == "kubesup" || item["name"] == "kubesup-image"
        });
        assert_eq!(added.count(), 2);
        assert_eq!(Some(kept), list(&plain));
    }
    let (again, warnings) = admission.admit(&injected);
    assert_eq!((&again["spec"], &*warnings), (&injected["spec"], ""));
    assert_eq!(admission.admit(&deployment(&pod(&[]))).1, "");
}

fn assert_options_apply(admission: &Admission) {
    let default = "/metadata/annotations kubectl.kubernetes.io/default-container";
    for selector in [LABEL, default] {
        let changes = [(selector, json!("proxy")), (ENTRYPOINT, json!("envoy"))];
        let (injected, _) = admission.admit(&pod(&changes));
        assert_eq!(command(&injected, 0), ["nginx"]);
        let end = ["--entrypoint=envoy", "--"].map(String::from);
        assert!(command(&injected, 1).ends_with(&end), "{injected}");
    }
    let (injected, _) = admission.admit(&pod(&[
        (
            "/metadata/annotations kubesup.dev/watch",
            json!("/vault, /etc/tls"),
        ),
        (
            "/spec/containers/0 env",
            json!([{"name": "KUBESUP_LISTEN_HTTP", "value": "9631"}]),
        ),
        ("/spec/containers/0 tty", json!(true)),
    ]));
    let line = command(&injected, 0).join(" ");
    assert!(line.contains(" --watch=/vault,/etc/tls "), "{line}");
    assert!(line.contains(" --tty=true "), "{line}");
    assert!(!line.contains("--listen-http"), "{line}");
    assert_eq!(
        mounts(&injected)[1],
        "/etc/web,/etc/one.conf,/etc/ca,/token"
    );
}

fn assert_mistakes_warn(admission: &Admission) {
    let conflict = json!([{"name": "tmp", "mountPath": "/kubesup"}]);
    for (path, value, warning) in [
        (COMMAND, Value::Null, "container web has no command"),
        (LABEL, json!("wbe"), "no container is named wbe"),
        (
            "/spec/containers/0 volumeMounts",
            conflict,
            "already has a volume or a mount path",
        ),
    ] {
        admission.assert_skipped(&pod(&[(path, value)]), warning);
    }
    let mut misplaced = deployment(&pod(&[(LABEL, Value::Null)]));
    misplaced["metadata"]["labels"] = json!({"kubesup.dev/inject": "true"});
    let (_, warnings) = admission.admit(&misplaced);
    assert!(warnings.contains("in the Pod template"), "{warnings}");
    let annotations = json!({"kubesup.dev/config": "web"});
    let (injected, warnings) = admission.admit(&pod(&[("/metadata annotations", annotations)]));
    assert_eq!(mounts(&injected)[0], "");
    for warning in [
        "watches no files",
        "ignores the annotation kubesup.dev/config",
    ] {
        assert!(warnings.contains(warning), "{warnings}");
    }
}

fn assert_unusual_pods_are_admitted(admission: &Admission) {
    let (injected, _) = admission.admit(&pod(&[("/spec/volumes/2 projected", json!({}))]));
    assert_eq!(mounts(&injected)[0], "/etc/web,/etc/tls,/etc/ca");

    let watch = (
        "/metadata/annotations kubesup.dev/watch",
        json!("relative, /a, /, /kubesup/svc"),
    );
    let (injected, warnings) = admission.admit(&pod(&[watch]));
    assert_eq!(mounts(&injected)[0], "/a");
    assert!(warnings.contains("must be absolute"), "{warnings}");

    let names = (0..600).map(|number| format!("v{number}"));
    let volume = |name| json!({"name": name, "configMap": {"name": "web"}});
    let mount = |name| json!({"name": name, "mountPath": format!("/{name}")});
    let (injected, _) = admission.admit(&pod(&[
        ("/spec volumes", names.clone().map(volume).collect()),
        (
            "/spec/containers/0 volumeMounts",
            names.map(mount).collect(),
        ),
    ]));
    let watched = mounts(&injected)[0].as_str().expect("an annotation");
    assert_eq!(watched.split(',').count(), 600);

    let device = pod(&[
        ("/spec/volumes/5 emptyDir", Value::Null),
        (
            "/spec/volumes/5 persistentVolumeClaim",
            json!({"claimName": "disk"}),
        ),
        ("/spec/containers/0 volumeMounts", Value::Null),
        (
            "/spec/containers/0 volumeDevices",
            json!([{"name": "tmp", "devicePath": "/kubesup"}]),
        ),
    ]);
    admission.assert_skipped(&device, "already has a volume or a mount path");
}

fn assert_system_namespaces_are_skipped(admission: &Admission) {
    let pod = pod(&[(COMMAND, Value::Null), (ENTRYPOINT, json!("sh"))]);
    for namespace in ["kube-system", "kube-public", "kube-node-lease"] {
        let (admitted, _) = admission.admit_in(namespace, &pod);
        assert_eq!(command(&admitted, 0), [""; 0], "{namespace}");
    }
    assert_ne!(command(&admission.admit(&pod).0, 0), [""; 0]);
}

fn assert_injected_command_runs(admission: &Admission) {
    let entrypoint = r#"/bin/sh -c 'printf "[%s]" "$@"; [ $$ -gt 0 ] && exit 7' sh "a b" c\ d"#;
    let changes = [(COMMAND, Value::Null), (ENTRYPOINT, json!(entrypoint))];
    let (injected, _) = admission.admit(&pod(&changes));
    // The kubelet removes the escapes and appends `args`.
    let arguments = command(&injected, 0).into_iter().skip(1);
    let root = TestDir::new();
    let output = Command::new(binary())
        .args(arguments.map(|argument| argument.replace("$$", "$")))
        .args(["-g", "daemon off;"])
        .env_clear()
        .env("KUBESUP_ROOT", root.path())
        .output()
        .expect("kubesup");
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    assert_eq!(output.stdout, b"[a b][c d][-g][daemon off;]");
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn policy_injects_since_1_36_and_is_unknown_before() {
    let namespace = Namespace::new(ApiServer::shared());
    let version = block_on(namespace.client().apiserver_version()).expect("a version");
    let minor: u32 = version
        .minor
        .trim_end_matches('+')
        .parse()
        .expect("a number");
    if minor < 36 {
        let apply = ["apply", "--dry-run=server", "-f", POLICY];
        let error = in_namespace(&namespace, &apply, "").expect_err("the API is absent");
        let unknown = r#"no matches for kind "MutatingAdmissionPolicy""#;
        assert!(error.contains(unknown), "{error}");
        return;
    }
    // The policies affect only objects with the label, which no other test uses.
    in_namespace(&namespace, &["apply", "-f", POLICY], "").expect("valid policies");
    let enforce = "pod-security.kubernetes.io/enforce=restricted";
    let label = ["label", "namespace", &namespace.name, enforce];
    in_namespace(&namespace, &label, "").expect("a label");
    let admission = Admission(namespace);
    wait_until(
        "both policies are active",
        || admission.admit(&pod(&[("/metadata annotations", Value::Null)])),
        |(pod, warnings)| command(pod, 0).len() > 1 && !warnings.is_empty(),
    );
    assert_wraps_command(&admission);
    assert_options_apply(&admission);
    assert_mistakes_warn(&admission);
    assert_unusual_pods_are_admitted(&admission);
    assert_system_namespaces_are_skipped(&admission);
    assert_injected_command_runs(&admission);
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_renders_only_policies_with_chosen_image() {
    let render = |version: &str| {
        let version = format!("--kube-version={version}");
        let values = "--set=injectPolicy=true,kubesup.image=example.com/kubesup:7";
        helm(&[
            "template",
            "kubesup-inject",
            "manifests/helm",
            &version,
            values,
        ])
    };
    let objects = |text: &str| {
        let documents = text.split("\n---\n").map(serde_yaml::from_str::<Value>);
        let mut objects: Vec<Value> = documents.map(|object| object.expect("YAML")).collect();
        objects.sort_by_key(|object| object["kind"].to_string());
        objects
    };
    let policy = std::fs::read_to_string(repository().join(POLICY)).expect("a file");
    let default = concat!("'kubesup:", env!("CARGO_PKG_VERSION"), "'");
    assert!(policy.contains(default));
    assert_eq!(
        objects(&render("1.36.0-gke.1").expect("the chart renders")),
        objects(&policy.replace(default, "'example.com/kubesup:7'"))
    );
    let error = render("1.35.9").expect_err("too old");
    assert!(error.contains("requires Kubernetes 1.36"), "{error}");
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_adds_namespace_labels_to_both_bindings() {
    let rendered = helm(&[
        "template",
        "kubesup-inject",
        "manifests/helm",
        "--kube-version=1.36.0",
        "--set=injectPolicy=true,injectNamespaceSelector.matchLabels.team=shop",
    ]);
    let rendered = rendered.expect("the chart renders");
    let mut selectors = Vec::new();
    for document in rendered.split("\n---\n") {
        let object: Value = serde_yaml::from_str(document).expect("YAML");
        selectors.extend(
            object
                .pointer("/spec/matchResources/namespaceSelector")
                .cloned(),
        );
    }
    assert_eq!(selectors.len(), 2, "{rendered}");
    for selector in selectors {
        assert_eq!(selector["matchLabels"], json!({"team": "shop"}));
        assert_eq!(selector["matchExpressions"][0]["values"][0], "kube-system");
    }
}
