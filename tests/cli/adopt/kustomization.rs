//! Tests the component that `adopt -k` writes.

use std::fs;

use serde_json::{Value, json};

use super::{assert_contains, assert_refused, bash, find, fixture, parse, snapshot, succeeds};
use crate::support::api_server::{ApiServer, User};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

fn build(dir: &TestDir, kustomization: &str) -> Vec<Value> {
    let script =
        format!("kubesup check --strict -k {kustomization} >&2; kubectl kustomize {kustomization}");
    parse(&succeeds(dir, &script).stdout)
}

fn read(dir: &TestDir, path: &str) -> String {
    fs::read_to_string(dir.path().join(path)).expect(path)
}

/// Asserts that the workload has its own state, and that its account may use that and its ConfigMap.
#[track_caller]
fn assert_consistent(objects: &[Value], prefix: &str, suffix: &str) {
    let [name, config_map] = ["web", "web-conf"].map(|it| format!("{prefix}{it}{suffix}"));
    let state = format!("kubesup.{name}.default.rollout");
    let pod = &find(objects, "Deployment", &name)["spec"]["template"];
    assert_eq!(pod["metadata"]["annotations"]["kubesup.dev/service"], name);
    let of_kind = |kind: &str| objects.iter().find(|it| it["kind"] == kind).expect(kind);
    let (role, binding) = (of_kind("Role"), of_kind("RoleBinding"));
    assert_eq!(binding["roleRef"]["name"], role["metadata"]["name"]);
    assert_eq!(
        binding["subjects"][0]["name"],
        pod["spec"]["serviceAccountName"]
    );
    assert_eq!(
        pod["spec"]["serviceAccount"],
        pod["spec"]["serviceAccountName"]
    );
    let rules = role["rules"].as_array().expect("rules");
    for granted in [&name, &config_map, &state] {
        assert!(
            rules
                .iter()
                .any(|it| it["resourceNames"] == json!([granted])),
            "{granted}: {role:#}"
        );
    }
    find(objects, "ConfigMap", &state);
    find(objects, "ConfigMap", &config_map);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn api_server_accepts_result_and_revert_restores_original() {
    for name in ["nginx", "haproxy", "mosquitto", "coredns"] {
        let (dir, namespace) = (fixture(name), Namespace::new(ApiServer::shared()));
        let kubeconfig = namespace.server.kubeconfig(User::Admin);
        let [apply, get] = ["apply", "get"].map(|verb| {
            format!(
                "kubectl --kubeconfig {} --namespace {} {verb}",
                kubeconfig.display(),
                namespace.name
            )
        });
        succeeds(&dir, &format!(
            "live() {{ {get} -f plain.yaml -o 'jsonpath={{.items[*].spec.template}}'; }}
             cp -r deploy original; kubectl kustomize deploy | sed -E 's/-[a-z0-9]{{10}}$//' >plain.yaml
             {apply} -f plain.yaml; {apply} -k deploy; live >before; test -s before
             kubesup adopt -f plain.yaml | {apply} --dry-run=server -f -
             kubesup adopt -k deploy; kubesup check --strict -k deploy; {apply} -k deploy
             {apply} -k original; live | diff before -"
        ));
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn changes_only_list_of_components_and_only_once() {
    let dir = fixture("nginx");
    let (before, text) = (
        snapshot(dir.path()),
        read(&dir, "deploy/kustomization.yaml"),
    );
    succeeds(&dir, "kubesup adopt -k deploy");
    assert_eq!(
        read(&dir, "deploy/kustomization.yaml"),
        text + "components:\n  - kubesup\n"
    );
    let after = snapshot(dir.path());
    let changed = before
        .iter()
        .filter(|(path, state)| after[*path] != **state);
    assert_eq!(
        changed.map(|it| it.0).collect::<Vec<_>>(),
        [&dir.path().join("deploy/kustomization.yaml")]
    );
    assert!(
        after
            .keys()
            .all(|it| before.contains_key(it) || it.starts_with(dir.path().join("deploy/kubesup")))
    );
    assert_consistent(&build(&dir, "deploy"), "", "");

    assert_contains(
        &succeeds(&dir, "kubesup adopt -k deploy").stdout,
        &["it already uses kubesup", "Changed nothing."],
    );
    assert_eq!(snapshot(dir.path()), after);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn file_from_windows_gives_same_component() {
    let (clean, windows) = (fixture("nginx"), fixture("nginx"));
    let as_saved = |text: String| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    for path in ["deploy/kustomization.yaml", "deploy/deployment.yaml"] {
        windows.write(path, &as_saved(read(&windows, path)));
    }
    let [expected, found] = [&clean, &windows]
        .map(|it| succeeds(it, "kubesup adopt -k deploy; cat deploy/kubesup/*.yaml").stdout);
    assert_eq!(found, expected);
    assert_eq!(
        read(&windows, "deploy/kustomization.yaml"),
        as_saved(read(&clean, "deploy/kustomization.yaml"))
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_with_prefix_fails_check_until_adopted() {
    let dir = fixture("nginx");
    let overlay = "resources: [../deploy]\nnamePrefix: prod-\nnamespace: shop\n\
                   configMapGenerator: [{name: web-conf, behavior: merge, literals: [a.conf=]}]\n";
    dir.write("prod/kustomization.yaml", overlay);
    succeeds(&dir, "kubesup adopt -k deploy");
    let run = bash(&dir, "kubesup check -k prod");
    assert_eq!(run.status, 1);
    assert_contains(&run.stdout, &["kubesup adopt -k OVERLAY"]);
    succeeds(&dir, "kubesup adopt -k prod; kubesup adopt -k prod");
    assert_eq!(
        read(&dir, "prod/kustomization.yaml"),
        format!("{overlay}transformers:\n  - ../deploy/kubesup/names\n")
    );
    assert_consistent(&build(&dir, "prod"), "prod-", "");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_is_adopted_without_its_base() {
    let dir = fixture("nginx");
    let overlay = "resources: [../deploy]\nnamePrefix: prod-\nnameSuffix: -v2\nnamespace: shop\nimages: [{name: nginx, newTag: '1.30'}]\n\
                   labels: [{pairs: {stage: prod}, includeSelectors: true}]\n";
    dir.write("prod/kustomization.yaml", overlay);
    let base = snapshot(&dir.path().join("deploy"));
    let run = succeeds(&dir, "kubesup adopt -k prod deployment/prod-web-v2");
    assert_contains(
        &run.stdout,
        &["rollout status deployment/prod-web-v2 --namespace shop --wait"],
    );
    assert_consistent(&build(&dir, "prod"), "prod-", "-v2");
    assert_eq!(snapshot(&dir.path().join("deploy")), base);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn prefixes_of_base_and_overlay_combine() {
    let dir = fixture("nginx");
    dir.write(
        "prod/kustomization.yaml",
        "resources: [../deploy]\nnamePrefix: prod-\n",
    );
    succeeds(
        &dir,
        "echo 'namePrefix: shop-' >>deploy/kustomization.yaml; kubesup adopt -k deploy; kubesup adopt -k prod",
    );
    assert_consistent(&build(&dir, "deploy"), "shop-", "");
    assert_consistent(&build(&dir, "prod"), "prod-shop-", "");
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn copy_follows_upgrade_of_image() {
    let dir = fixture("haproxy");
    succeeds(
        &dir,
        "kubesup adopt -k deploy; sed -i 's/image: haproxy/&:3.2/' deploy/deployment.yaml",
    );
    let objects = build(&dir, "deploy");
    let copy =
        &find(&objects, "Deployment", "proxy")["spec"]["template"]["spec"]["initContainers"][1];
    assert_eq!(
        json!([copy["image"], copy["resources"]["limits"]]),
        json!(["haproxy:3.2", {"memory": "256Mi"}])
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn patch_that_overrides_component_is_refused() {
    let dir = fixture("nginx");
    let patch = "patches:\n- target: {kind: Deployment}\n  patch: '- {op: add, path: /spec/template/spec/containers/0/command, value: [nginx]}'\n";
    dir.write(
        "deploy/kustomization.yaml",
        &(read(&dir, "deploy/kustomization.yaml") + patch),
    );
    assert_refused(
        &dir,
        "kubesup adopt -k deploy",
        &[
            "containers/0/command",
            "move that change into the workload's manifest",
        ],
    );
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn overlay_that_undoes_adoption_is_refused() {
    let dir = fixture("nginx");
    succeeds(&dir, "kubesup adopt -k deploy");
    for (field, value, text) in [
        (
            "readinessProbe/httpGet/path",
            "/",
            "requests / at kubesup's port 9631",
        ),
        ("command", "[nginx]", "command"),
    ] {
        let operation = format!(
            "- {{op: add, path: /spec/template/spec/containers/0/{field}, value: {value}}}"
        );
        for prefix in ["", "namePrefix: prod-\n"] {
            let overlay = format!(
                "{prefix}resources: [../deploy]\npatches: [{{target: {{kind: Deployment}}, patch: '{operation}'}}]"
            );
            dir.write("prod/kustomization.yaml", &overlay);
            assert_refused(&dir, "kubesup adopt -k prod", &[text]);
        }
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn later_change_to_replaced_field_fails_build() {
    let dir = fixture("nginx");
    succeeds(&dir, "kubesup adopt -k deploy");
    let (path, original) = (
        "deploy/deployment.yaml",
        read(&dir, "deploy/deployment.yaml"),
    );
    for (old, new, field) in [
        ("path: /,", "path: /ok,", Some("readinessProbe")),
        (
            "image: nginx",
            "image: nginx\n          args: [nginx-debug]",
            Some("args"),
        ),
        (
            "      containers:",
            "      serviceAccountName: cloud\n      containers:",
            Some("serviceAccountName"),
        ),
        (
            "livenessProbe:",
            "livenessProbe:\n            periodSeconds: 20",
            None,
        ),
        ("image: nginx", "image: nginx:1.30", None),
    ] {
        dir.write(path, &original.replace(old, new));
        let run = bash(&dir, "kubectl kustomize deploy");
        assert_eq!(run.status != 0, field.is_some(), "{new}: {}", run.stderr);
        assert_contains(&run.stderr, field.as_slice());
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn linked_kustomization_is_refused() {
    let dir = fixture("coredns");
    succeeds(
        &dir,
        "mv deploy/kustomization.yaml deploy/shared.yaml; ln -s shared.yaml deploy/kustomization.yaml",
    );
    assert_refused(&dir, "kubesup adopt -k deploy", &["symbolic link"]);
    assert_eq!(bash(&dir, "kubesup adopt -k tools").status, 64);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn component_finds_workload_in_any_namespace() {
    for overlay in ["", "namespace: other\n"] {
        let dir = fixture("nginx");
        dir.write(
            "prod/kustomization.yaml",
            &format!("resources: [../deploy]\n{overlay}"),
        );
        succeeds(
            &dir,
            "echo 'namespace: shop' >>deploy/kustomization.yaml; kubesup adopt -k prod",
        );
        assert_consistent(&build(&dir, "prod"), "", "");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn prefix_reaches_reports_of_large_group() {
    let dir = fixture("coredns");
    succeeds(
        &dir,
        "echo 'namePrefix: prod-' >>deploy/kustomization.yaml; kubesup adopt -k deploy",
    );
    let objects = build(&dir, "deploy");
    let role = objects
        .iter()
        .find(|it| it["kind"] == "Role")
        .expect("a Role")
        .to_string();
    assert_contains(
        &role,
        &[
            "kubesup.prod-dns-kubesup.default.rollout.00",
            "kubesup.prod-dns-kubesup.default.rollout.31",
        ],
    );
    assert!(!role.contains("kubesup.dns-kubesup"), "{role}");
}
