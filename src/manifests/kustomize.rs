//! Runs `kubectl kustomize` to build manifests. The build runs once, and its inputs are not watched.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::size_limit::read_limited;
use super::{generator, yaml};

/// The timeout for `kubectl kustomize` when you pass `-k`.
///
/// A kustomization can fetch remote resources, which must not block startup indefinitely.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The number of rejected files that the one-line error of a failed build names.
const MAX_NAMED_FILES: usize = 3;

/// The kustomization file names that kubectl recognizes.
pub const FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Returns whether the path names a kustomization file.
pub(super) fn is_kustomization(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| FILES.iter().any(|file| name == *file))
}

/// Returns the projects that a kustomization file builds, including its local bases. A project is a directory whose
/// kustomization generates a ConfigMap from `default.toml`, or uses the `names/references.yaml` of `kubesup init`.
/// Returns nothing for another kind of path.
///
/// The build must have succeeded, which rules out a cycle.
pub fn projects(kustomization: &Path) -> Vec<PathBuf> {
    directory(kustomization).map_or_default(projects_in)
}

/// Returns the directory of a kustomization file, or `None` for another kind of path.
pub(super) fn directory(path: &Path) -> Option<&Path> {
    path.parent().filter(|_| is_kustomization(path))
}

/// Returns the fields of the kustomization in a directory, or `None` if it has no valid one.
pub(super) fn read(directory: &Path) -> Option<Value> {
    FILES.iter().find_map(|file| {
        yaml::read(&std::fs::read(directory.join(file)).ok()?)
            .ok()?
            .pop()
    })
}

/// Returns the items of a field, if it is a list.
pub(super) fn list<'a>(value: &'a Value, field: &str) -> &'a [Value] {
    let list = value.get(field).and_then(Value::as_array);
    list.map_or_default(Vec::as_slice)
}

fn projects_in(directory: &Path) -> Vec<PathBuf> {
    let Some(kustomization) = read(directory) else {
        return Vec::new();
    };
    let has_package = list(&kustomization, "configMapGenerator")
        .iter()
        .flat_map(|generator| list(generator, "files"))
        .any(|file| file == "default.toml");
    let has_references = list(&kustomization, "configurations")
        .iter()
        .any(|file| file == "names/references.yaml");
    let is_project = has_package || has_references;
    let bases = list(&kustomization, "resources")
        .iter()
        .filter_map(Value::as_str)
        .flat_map(|base| projects_in(&directory.join(base)));
    bases
        .chain(is_project.then(|| directory.to_owned()))
        .collect()
}

/// Builds the directory that contains this file. kubectl writes its errors to the inherited stderr.
#[expect(
    clippy::disallowed_methods,
    reason = "kubectl runs before the reaper starts, or in a command without a reaper"
)]
pub(super) fn build(kustomization: &Path) -> io::Result<Vec<u8>> {
    let directory = kustomization
        .parent()
        .filter(|directory| !directory.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let mut kubectl = Command::new("kubectl")
        .arg("kustomize")
        .arg(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("cannot run kubectl: {error}")))?;
    let stdout = kubectl.stdout.take();
    let (output_tx, output_rx) = mpsc::channel();
    thread::spawn(move || output_tx.send(stdout.map_or(Ok(Vec::new()), read_limited)));
    let output = output_rx.recv_timeout(TIMEOUT).unwrap_or_else(|_| {
        let message = format!("kubectl kustomize timed out after {TIMEOUT:?}");
        Err(io::Error::other(message))
    });
    if output.is_err() {
        // The signal fails if kubectl has just exited.
        let _ = kubectl.kill();
    }
    let status = kubectl.wait();
    let output = output?;
    let status = status?;
    if status.success() {
        return Ok(output);
    }
    // kustomize names neither such a file nor the cause.
    let files = generator::rejected_files(kustomization);
    let mut parts = vec![format!(
        "kubectl kustomize failed with {status}; see its output above"
    )];
    parts.extend(files.iter().take(MAX_NAMED_FILES).map(ToString::to_string));
    Err(io::Error::other(parts.join("; ")))
}
