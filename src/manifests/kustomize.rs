//! Owns the call of `kubectl kustomize`, which makes manifests of a folder with a kustomization. Once: what it is made of is not
//! followed.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::bytes::bounded;

/// How long kubectl may take.
///
/// Limit: a kustomization may name what has to be fetched, and whoever waits for a start wants to know.
/// At it: it is killed, and the manifests are refused.
const LONGEST: Duration = Duration::from_secs(60);

/// What kubectl looks for in a folder.
const FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// Whether this file says how manifests are made.
pub(super) fn is_kustomization(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| FILES.iter().any(|known| name == *known))
}

/// What kubectl makes of the folder of this file. What it complains about is on stderr.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests that can be read once are read before there is a reaper, or by a command that has none"
)]
pub(super) fn build(kustomization: &Path) -> io::Result<Vec<u8>> {
    let folder = kustomization.parent();
    let folder = folder.filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new("."));
    let mut kubectl = Command::new("kubectl")
        .arg("kustomize")
        .arg(folder)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("kubectl cannot be run: {error}")))?;
    let process = pidfd_open(Pid::from_child(&kubectl), PidfdFlags::empty())?;
    let (done, is_done) = mpsc::channel::<()>();
    let watch = thread::spawn(move || {
        let late = is_done.recv_timeout(LONGEST) == Err(mpsc::RecvTimeoutError::Timeout);
        // It may have ended this moment.
        late && pidfd_send_signal(&process, Signal::KILL).is_ok()
    });
    let made = kubectl.stdout.take().map_or(Ok(Vec::new()), bounded);
    if made.is_err() {
        // It waits for a reader else.
        let _ = kubectl.kill();
    }
    let ended = kubectl.wait();
    drop(done);
    let killed = watch.join().unwrap_or_default();
    let made = made?;
    match ended? {
        _ if killed => Err(io::Error::other(format!(
            "kubectl kustomize took longer than {LONGEST:?}"
        ))),
        ended if ended.success() => Ok(made),
        ended => Err(io::Error::other(format!(
            "kubectl kustomize ended with {ended}; what it says is above"
        ))),
    }
}
