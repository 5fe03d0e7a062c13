//! Tests what `kubesup rollout undo` writes, and when it writes nothing.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::assert_outcome;
use super::format::revision_of;
use super::group::Group;
use super::recorded::content;
use crate::support::api_server::User;
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::binary;
use crate::support::{SETUP_TIMEOUT, wait_for};

const CLIENT_SIDE: &[&str] = &[];
const SERVER_SIDE: &[&str] = &["--server-side"];
const OWN_MANAGER: &[&str] = &["--server-side", "--field-manager=pipeline"];

impl Group {
    #[track_caller]
    fn kubectl(&self, arguments: &[&str], input: &str) {
        in_namespace(&self.namespace, arguments, input).expect("kubectl succeeds");
    }

    /// Applies the ConfigMaps of a revision with these flags.
    #[track_caller]
    fn apply(&self, revision: &Value, flags: &[&str]) {
        let manifest = |(name, data)| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": {"app": "demo"}}, "data": data});
        let items: Vec<_> = revision
            .as_object()
            .expect("ConfigMaps")
            .iter()
            .map(manifest)
            .collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        self.kubectl(&[&["apply", "-f", "-"], flags].concat(), &list.to_string());
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn next_apply_restores_exactly_the_checkout() {
    let (mut old, mut checkout) = (content("old"), content("new"));
    old["second"] = json!({"removed.conf": "a", "same.conf": "b", "site.conf": "old"});
    checkout["second"] = json!({"added.conf": "c", "same.conf": "b", "site.conf": "new"});
    for (before, after) in [
        (CLIENT_SIDE, CLIENT_SIDE),
        (CLIENT_SIDE, SERVER_SIDE),
        (SERVER_SIDE, SERVER_SIDE),
        (SERVER_SIDE, CLIENT_SIDE),
        (OWN_MANAGER, OWN_MANAGER),
    ] {
        let group = Group::recorded(&[&old, &checkout]);
        group.apply(&checkout, before);
        group.kubectl(
            &["annotate", "configmap/second", "example.com/owner=shop"],
            "",
        );
        // The second undo follows an edit by hand, which has taken over every key of one ConfigMap.
        for flags in [&[][..], &["--to-revision", &revision_of(&old)]] {
            assert_outcome(
                &group.operate(&[&["undo", "--yes"], flags].concat()),
                0,
                "configmap/second restored",
            );
            assert_eq!(group.content(), old, "{before:?}");
            group.apply(&checkout, after);
            assert_eq!(group.content(), checkout, "{before:?}, then {after:?}");
            let object = group.config_map("second").expect("a ConfigMap");
            let mut annotations = object.annotations().clone();
            annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
            assert_eq!(
                json!(annotations),
                json!({"example.com/owner": "shop"}),
                "{before:?}, then {after:?}"
            );
            assert_eq!(json!(object.labels()), json!({"app": "demo"}));
            let patch = json!({"data": {"a.toml": "by hand", "b.toml": "by hand"}}).to_string();
            group.kubectl(&["patch", "configmap/first", "-p", &patch], "");
        }
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restores_file_that_exceeds_annotation_limit() {
    let (mut old, new) = (content("old"), content("new"));
    old["second"] = json!({"list.txt": "example.com\n".repeat(50_000), "site.conf": "old"});
    let group = Group::recorded(&[&old, &new]);
    group.apply(&new, CLIENT_SIDE);
    assert_eq!(group.operate(&["undo", "--yes"]).code, Some(0));
    assert_eq!(revision_of(&group.content()), revision_of(&old));
    group.apply(&new, CLIENT_SIDE);
    assert_eq!(revision_of(&group.content()), revision_of(&new));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deletes_and_creates_only_optional_config_map() {
    let (mut incomplete, without, mut with) = (content("a"), content("a"), content("a"));
    incomplete
        .as_object_mut()
        .expect("ConfigMaps")
        .remove("second");
    with["third"] = json!({"extra.conf": "on"});
    let group = Group::recorded_and_applied(&[&incomplete, &without, &with]);
    let undo =
        |revision| group.operate(&["undo", "--yes", "--to-revision", &revision_of(revision)]);
    assert_outcome(
        &undo(&incomplete),
        1,
        "lacks ConfigMap second, which the Pod template requires",
    );
    assert_outcome(&undo(&with), 0, "skipped undo");
    assert_outcome(&undo(&without), 0, "configmap/third deleted");
    assert_eq!(group.content(), without);
    assert_outcome(&undo(&with), 0, "configmap/third restored");
    assert_eq!(group.content(), with);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn writes_nothing_without_known_revision_consent_or_permission() {
    let (old, new) = (content("old"), content("new"));
    let mut forged = content("old");
    forged["unrelated"] = json!({"key": "forged"});
    let group = Group::recorded_and_applied(&[&forged, &old, &new]);
    let versions = || ["first", "second"].map(|name| group.config_map(name)?.resource_version());
    let before = versions();

    let available = [&forged, &old, &new].map(revision_of).join(", ");
    for arguments in [
        ["undo", "--to-revision", "1"],
        ["history", "--revision", "0123456789ab"],
    ] {
        assert_outcome(
            &group.operate(&arguments),
            1,
            &format!("the available revisions are {available}\n"),
        );
    }
    let outcome = group.operate(&["undo", "--yes", "--to-revision", &revision_of(&forged)]);
    assert_outcome(
        &outcome,
        1,
        "ConfigMap unrelated, which the Pod template does not name",
    );
    assert!(group.config_map("unrelated").is_none());
    let unanswered = group.operate(&["undo"]);
    assert_outcome(&unanswered, 1, "-new\n+old\n");
    assert_outcome(
        &unanswered,
        1,
        "nothing was changed; answer y, or pass --yes",
    );

    group.namespace.role_of(
        User::Second,
        json!([
            {"apiGroups": ["", "apps", "discovery.k8s.io"], "resources": ["*"], "verbs": ["list"]},
            {"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["first"], "verbs": ["patch"]},
        ]),
    );
    let kubeconfig = group.namespace.server.kubeconfig(User::Second);
    let denied = group.run_with(
        &kubeconfig,
        &["rollout", "undo", "deployment/demo", "--yes"],
    );
    assert_outcome(&denied, 2, "/second: 403 forbidden");
    assert_eq!(versions(), before);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn names_other_workloads_that_use_changed_config_map() {
    let (mut old, new) = (content("old"), content("new"));
    old["first"] = new["first"].clone();
    let mut group = Group::recorded_and_applied(&[&old, &new]);
    let volume = |name| json!([{"name": "a", "configMap": {"name": name}}]);
    for (name, annotations, volumes) in [
        ("mounts", json!({}), volume("second")),
        ("names", json!({"kubesup.dev/files": "second"}), Value::Null),
        ("unaffected", json!({}), volume("first")),
    ] {
        (group.annotations, group.volumes) = (annotations, volumes);
        let mut other = group.deployment(1);
        other["metadata"]["name"] = json!(name);
        group.namespace.put::<Deployment>(other);
    }
    let warning = "also changes the configuration of deployment/mounts, deployment/names\n";
    assert_outcome(&group.operate(&["undo"]), 1, warning);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn group_flag_selects_container() {
    let (old, new) = (content("old"), content("new"));
    let group = Group::recorded_and_applied(&[&old, &new]);
    let container = |name| json!({"name": name, "image": "demo", "command": ["kubesup", "run", "--group", name, "--", "true"]});
    let mut deployment = group.deployment(0);
    deployment["spec"]["template"]["spec"]["containers"] =
        json!([container("other"), container("default")]);
    group.namespace.put::<Deployment>(deployment);
    assert_outcome(
        &group.operate(&["undo", "--yes"]),
        1,
        "kubesup.demo.other.rollout does not exist",
    );
    assert_outcome(
        &group.operate(&["undo", "--yes", "--group", "default"]),
        0,
        "restored",
    );
    assert_eq!(group.content(), old);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn gitops_needs_force() {
    let (old, new) = (content("old"), content("new"));
    let group = Group::recorded(&[&old, &new]);
    let as_flux = ["--server-side", "--field-manager=kustomize-controller"];
    group.apply(&new, &as_flux);
    assert_outcome(
        &group.operate(&["undo", "--yes"]),
        1,
        "Flux manages ConfigMap first",
    );
    assert_eq!(group.content(), new);
    assert_outcome(&group.operate(&["undo", "--yes", "--force"]), 0, "restored");
    assert_eq!(group.content(), old);
    assert_outcome(
        &group.operate(&["undo", "--yes"]),
        1,
        "Flux manages ConfigMap first",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
#[expect(clippy::disallowed_methods, reason = "the test has no reaper")]
fn edit_after_diff_prevents_undo() {
    let (mut old, new) = (content("old"), content("new"));
    old["second"] = new["second"].clone();
    let group = Group::recorded_and_applied(&[&old, &new]);
    let answer_yes = |meanwhile: &dyn Fn()| {
        let mut undo = Command::new(binary())
            .args([
                "rollout",
                "undo",
                "deployment/demo",
                "-n",
                &group.namespace.name,
            ])
            .env_clear()
            .env("KUBECONFIG", group.namespace.server.kubeconfig(User::Admin))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("kubesup");
        let mut stderr = BufReader::new(undo.stderr.take().expect("a pipe"));
        stderr.skip_until(b']').expect("the question");
        meanwhile();
        undo.stdin
            .take()
            .expect("a pipe")
            .write_all(b"y\n")
            .expect("answered");
        let message = std::io::read_to_string(stderr).expect("text");
        (undo.wait().expect("a status").code(), message)
    };
    // The undo writes only the first ConfigMap, but an edit of either one changes its result.
    for name in ["second", "first"] {
        let (code, message) =
            answer_yes(&|| group.namespace.config_map(name, json!({"key": "edited"})));
        assert_eq!(code, Some(1), "{message}");
        assert!(
            message.contains(&format!("ConfigMap {name} was edited after")),
            "{message}"
        );
        let mut expected = new.clone();
        expected[name] = json!({"key": "edited"});
        assert_eq!(group.content(), expected);
        group.namespace.config_map(name, new[name].clone());
    }
    assert_eq!(answer_yes(&|| ()).0, Some(0));
    assert_eq!(group.content(), old);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_second_write_reverses_first() {
    let (old, new) = (content("old"), content("new"));
    let group = Group::recorded(&[&old, &new]);
    group.apply(&new, SERVER_SIDE);
    let name = &group.namespace.name;
    let api = "admissionregistration.k8s.io/v1";
    let policy = json!({"apiVersion": api, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": name}, "spec": {
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["configmaps"], "resourceNames": ["second"]}],
        },
        "validations": [{"expression": "request.dryRun", "message": "frozen"}],
    }});
    let binding = json!({"apiVersion": api, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": name}, "spec": {"policyName": name, "validationActions": ["Deny"]}});
    group.kubectl(&["create", "-f", "-"], &format!("{policy}\n{binding}"));
    wait_for("the policy is in effect", SETUP_TIMEOUT, || {
        let patch = [
            "replace",
            "--raw",
            &format!("/api/v1/namespaces/{name}/configmaps/second"),
            "-f",
            "-",
        ];
        match in_namespace(
            &group.namespace,
            &patch,
            &json!(group.config_map("second")).to_string(),
        ) {
            Err(message) if message.contains("frozen") => Ok(()),
            other => Err(other),
        }
    });

    assert_outcome(
        &group.operate(&["undo", "--yes"]),
        2,
        "frozen; nothing was changed",
    );
    assert_eq!(group.content(), new);
    let first = group.config_map("first").expect("a ConfigMap");
    assert_eq!(json!(first.annotations()), json!({}));
    group.apply(&json!({"first": content("next")["first"]}), SERVER_SIDE);
}
