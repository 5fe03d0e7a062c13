//! Runs `kubectl kustomize` to build manifests. The build runs once, and its inputs are not watched.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::size_limit::read_limited;

/// The timeout for `kubectl kustomize` when you pass `-k`.
///
/// A kustomization can fetch remote resources, which must not block startup indefinitely.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The kustomization file names that kubectl recognizes.
const FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Returns whether the path names a kustomization file.
pub(super) fn is_kustomization(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| FILES.iter().any(|file| name == *file))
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
    match status? {
        status if status.success() => Ok(output),
        status => Err(io::Error::other(format!(
            "kubectl kustomize failed with {status}; see its output above"
        ))),
    }
}
