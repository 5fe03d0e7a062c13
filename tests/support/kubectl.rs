//! Runs kubectl and helm, with or without the test API server.
#![expect(
    clippy::disallowed_methods,
    reason = "kubectl and helm are children of the test, not of kubesup"
)]

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use serde_json::Value;

use super::api_server::{ApiServer, User};
use super::namespace::Namespace;
use super::{repository, tools};

/// The stdout of a command on success, or its stderr on failure.
pub type ToolResult = Result<String, String>;

/// Returns the path of kubectl.
pub fn kubectl_program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| tools::install("kubectl"))
}

/// Returns the path of helm.
pub fn helm_program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| tools::install("helm"))
}

/// Runs helm without an API server.
pub fn helm(arguments: &[&str]) -> ToolResult {
    run(helm_program(), arguments, "")
}

/// Runs kubectl without an API server.
pub fn kubectl(arguments: &[&str]) -> ToolResult {
    run(kubectl_program(), arguments, "")
}

/// Runs kubectl as the administrator in a test's namespace.
pub fn in_namespace(namespace: &Namespace<'_>, arguments: &[&str], input: &str) -> ToolResult {
    let kubeconfig = namespace.server.kubeconfig(User::Admin);
    let kubeconfig = format!("--kubeconfig={}", kubeconfig.display());
    let namespace_flag = format!("--namespace={}", namespace.name);
    run(
        kubectl_program(),
        &[&[&*kubeconfig, &namespace_flag], arguments].concat(),
        input,
    )
}

/// Creates the manifests with a server-side dry run. Returns the resulting objects and kubectl's stderr. Each object
/// uses the namespace in its manifest.
pub fn dry_run_create(server: &ApiServer, manifests: &Path) -> (Vec<Value>, String) {
    let kubeconfig = server.kubeconfig(User::Admin);
    let output = Command::new(kubectl_program())
        .arg(format!("--kubeconfig={}", kubeconfig.display()))
        .args(["create", "--validate=strict", "--dry-run=server"])
        .args(["-o", "json", "-f"])
        .arg(manifests)
        .env_remove("KUBECONFIG")
        .output()
        .expect("the program starts");
    let objects = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    let objects = objects.map(|object| object.expect("JSON")).collect();
    (objects, String::from_utf8(output.stderr).expect("text"))
}

/// Returns the objects that kubectl reads from the manifests as concatenated JSON, without the files that it rejects.
/// Each object has `metadata.labels`.
pub fn read_locally(manifests: &Path) -> Vec<u8> {
    let output = Command::new(kubectl_program())
        .args(["label", "--local", "absent-", "-o", "json", "-f"])
        .arg(manifests)
        .env_remove("KUBECONFIG")
        .output()
        .expect("the program starts");
    output.stdout
}

fn run(program: &Path, arguments: &[&str], input: &str) -> ToolResult {
    let mut child = Command::new(program)
        .args(arguments)
        .current_dir(repository())
        .env_remove("KUBECONFIG")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    // The input fits in the pipe buffer. If the program exits without reading the input, stderr has the reason.
    let _ = child
        .stdin
        .take()
        .expect("a pipe")
        .write_all(input.as_bytes());
    let output = child.wait_with_output().expect("the output");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    if output.status.success() {
        Ok(text(output.stdout))
    } else {
        Err(text(output.stderr))
    }
}
