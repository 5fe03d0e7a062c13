//! Tests manifests from a pipe, which can be read only once.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns kubesup and has no reaper"
)]

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use crate::support::kubectl::kubectl_program;
use crate::support::kubesup::binary;

/// Runs a bash command line with `input` on stdin and the binary's path in `$KUBESUP`.
fn bash(line: &str, input: &str) -> Output {
    let mut child = Command::new("bash")
        .args(["-c", line])
        .env_clear()
        .env("KUBESUP", binary())
        .env("PATH", "/usr/bin:/bin")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("bash");
    let mut stdin = child.stdin.take().expect("a pipe");
    stdin.write_all(input.as_bytes()).expect("a reader");
    drop(stdin);
    child.wait_with_output().expect("bash output")
}

/// Returns stdout followed by stderr.
fn combined_output(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: demo, annotations: {kubesup.dev/config: c}}\n\
    spec: {containers: [{name: a, image: x, env: [{name: WORD, value: piped}]}]}\n";

#[test]
#[ignore = "needs bash: run make test"]
fn each_command_reports_errors_in_piped_manifests() {
    let invalid = format!(
        "{POD}---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c}}\ndata: {{a: yes}}\n"
    );
    for command in ["check", "rbac", "config", "render -n", "run --once"] {
        for from in ["-f -", "-f /dev/stdin", "-f <(cat)"] {
            let line = format!("$KUBESUP {command} {from} -- true");
            let output = bash(&line, &invalid);
            let printed = combined_output(&output);
            assert!(!output.status.success(), "{line}: {printed}");
            let expected = "data.a: expected a string, found a boolean";
            assert!(printed.contains("ConfigMap c"), "{line}: {printed}");
            assert!(printed.contains(expected), "{line}: {printed}");
        }
    }
}

#[test]
#[ignore = "needs bash: run make test"]
fn run_uses_piped_manifests() {
    let root = tempfile::tempdir().expect("a directory");
    let valid = format!(
        "{POD}---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c}}\ndata: {{a: 'yes'}}\n"
    );
    for from in ["-f -", "-f /dev/stdin", "-f <(cat)"] {
        let line = format!(
            "$KUBESUP run --once --listen-http none --root {} {from} -- printenv WORD",
            root.path().display()
        );
        let output = bash(&line, &valid);
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "piped\n",
            "{line}: {printed}"
        );
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn kustomization_is_built_with_kubectl() {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect(name);
    write("pod.yaml", POD);
    write(
        "kustomization.yaml",
        "resources: [pod.yaml]\nnamePrefix: blue-\n",
    );
    let kubectl = kubectl_program()
        .parent()
        .expect("a parent directory")
        .display();
    let dir = dir.path().display();
    let with = format!("PATH={kubectl}:$PATH $KUBESUP check");
    for named in [format!("-k {dir}"), format!("-f {dir}/kustomization.yaml")] {
        let output = bash(&format!("{with} {named} -- true"), "");
        let printed = combined_output(&output);
        assert!(
            printed.contains("Pod default/blue-demo"),
            "{named}: {printed}"
        );
    }
    let output = bash(&format!("{with} -k {dir}/none"), "");
    let printed = combined_output(&output);
    assert!(printed.contains("see its output above"), "{printed}");
    let output = bash(&format!("PATH=/nowhere $KUBESUP check -k {dir}"), "");
    let printed = combined_output(&output);
    assert!(
        printed.contains("cannot run kubectl") && printed.contains("kustomize build DIR |"),
        "{printed}"
    );
}
