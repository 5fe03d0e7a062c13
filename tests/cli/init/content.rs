//! Tests that the bytes of a file reach the Pods, or that `kubesup init` and `kubesup check` name the file.

use std::fs;

use serde_json::Value;

use super::file::RELOAD;
use super::{assert_check_fails, bash, exits, succeeds};
use crate::support::api_server::ApiServer;
use crate::support::kubectl::in_namespace;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// A workload that is not a project, and that watches the ConfigMaps `a` and `b`.
const POD: &str = "apiVersion: v1
kind: Pod
metadata: {name: app, annotations: {kubesup.dev/files: 'a, b?=b'}}
spec: {containers: [{name: app, image: app, args: [run, --, app]}]}";

/// Each content that kustomize cannot deliver, the exit status of `check --strict`, and the cause.
const DEFECTS: [(&str, i32, &str); 6] = [
    ("\ta\n", 64, "it starts with a tab"),
    ("a\n\x7f\n", 64, "line 2 has the character U+007F"),
    ("\u{9f}", 64, "line 1 has the character U+009F"),
    ("a\u{fffe}\n", 64, "line 1 has the character U+FFFE"),
    ("a\u{85}b\n", 1, "line 1 has the character U+0085"),
    ("a\u{2028}b\n", 1, "line 1 has the character U+2028"),
];

/// Creates a base that generates the ConfigMap `a` from `base/source`, and an overlay.
fn kustomization() -> TestDir {
    let dir = TestDir::new();
    let base = "resources: [pod.yaml]
generatorOptions: {disableNameSuffixHash: true}
configMapGenerator: [{name: a, files: [app.conf=source]}]";
    dir.write("base/pod.yaml", POD)
        .write("base/kustomization.yaml", base)
        .write("prod/kustomization.yaml", "resources: [../base]");
    dir
}

#[test]
fn init_names_file_that_kustomize_cannot_deliver() {
    for (content, _, cause) in DEFECTS {
        for flag in ["--file", "--template"] {
            let dir = TestDir::new();
            dir.write("app.conf", content);
            let script =
                format!("kubesup init web --image app {flag} app.conf {RELOAD} -- app app.conf");
            let (code, output) = bash(&dir, &script);
            assert!(
                code == 64 && output.contains(&format!("{flag} app.conf: {cause}")),
                "{output}"
            );
            assert!(!dir.path().join("web").exists());
        }
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_names_file_that_kustomize_cannot_deliver() {
    let dir = kustomization();
    for (content, status, cause) in DEFECTS {
        dir.write("base/source", content);
        let output = exits(&dir, status, "kubesup check --strict -k prod");
        let text = format!("base/source into a ConfigMap: {cause}");
        assert!(output.contains(&text), "{output}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn check_compares_file_with_built_value() {
    let dir = kustomization();
    let patch = |value| {
        let patch = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{app.conf: {value}}}}}"
        );
        format!("resources: [../base]\npatches: [{{patch: '{patch}'}}]")
    };
    dir.write("base/source", "a  b")
        .write("prod/kustomization.yaml", &patch("a b"));
    assert_check_fails(&dir, "prod", &["changed-file", "other whitespace"]);

    let merge =
        "resources: [../base]\nconfigMapGenerator: [{name: a, behavior: merge, files: [app.conf]}]";
    dir.write("prod/app.conf", "a b");
    for overlay in [&patch("other"), merge] {
        dir.write("prod/kustomization.yaml", overlay);
        succeeds(&dir, "kubesup check --strict -k prod");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn other_special_characters_reach_kubectl_unchanged() {
    let controls: String = ('\0'..' ').collect();
    let contents = [
        &controls,
        "\u{feff}a \r\n",
        "\n\ta\n\n\n",
        " a\n---\n",
        "\ta",
        "\u{a0}\u{10ffff}",
        "on",
        "",
    ];
    let dir = TestDir::new();
    let mut names = Vec::new();
    for (number, content) in contents.iter().enumerate() {
        names.push(format!("f{number}"));
        dir.write(&format!("f{number}"), content);
    }
    succeeds(
        &dir,
        &format!(
            "kubesup init web --image app --file {} {RELOAD} -- app f0; kubesup check --strict -k web
             kubectl label --local absent- -o json -k web >built",
            names.join(" --file ")
        ),
    );
    let built = fs::read(dir.path().join("built")).expect("a file");
    let mut objects = serde_json::Deserializer::from_slice(&built)
        .into_iter::<Value>()
        .flatten();
    let files = objects
        .find(|it| it["metadata"]["name"] == "web-files")
        .expect("a ConfigMap");
    for (name, content) in names.iter().zip(contents) {
        assert_eq!(files["data"][name], content);
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn check_agrees_with_limit_of_kubectl_apply() {
    let (dir, namespace) = (kustomization(), Namespace::new(ApiServer::shared()));
    // Each line needs 16 bytes as JSON.
    for (lines, fits) in [(16_360, true), (16_376, false)] {
        dir.write("base/source", &"a<b>\n".repeat(lines));
        let output = exits(&dir, i32::from(!fits), "kubesup check --strict -k base");
        assert_eq!(output.contains("apply-size"), !fits, "{output}");
        let base = dir.path().join("base").display().to_string();
        let applied = in_namespace(&namespace, &["apply", "--dry-run=server", "-k", &base], "");
        let is_refused = applied.is_err_and(|error| error.contains("Too long"));
        assert_eq!(is_refused, !fits);
    }
}
