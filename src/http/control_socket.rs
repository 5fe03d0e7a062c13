//! Creates the control socket, which `kubesup status` and similar commands connect to.
//!
//! Each supervisor uses a unique name, so several supervisors can share a root directory. A socket gets its final name
//! only after it is listening. A socket that refuses connections is therefore stale and can be removed.

use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::Duration;

use kubesup_os::blocking::Blocking;
use kubesup_os::control_socket::{PREFIX, SUFFIX, address, is_authorized, names, open, own_uid};
use rustix::fs::{AtFlags, Mode, chmodat, renameat, unlinkat};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tracing::debug;

/// Owner-only access, because any client that can connect can restart the program.
const MODE: Mode = Mode::RUSR.union(Mode::WUSR);

/// The mode for creating the root directory, the same as for rendered files.
const ROOT: u32 = 0o755;

/// Length of the control socket's accept queue.
const BACKLOG: u32 = 64;

/// How long shutdown waits for the removal of the socket file.
///
/// The container must exit even if the disk is stalled.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(1);

/// This supervisor's control socket. Dropping the value removes the socket file.
#[derive(Debug)]
pub struct Socket {
    listener: UnixListener,
    directory: OwnedFd,
    name: String,
}

/// Creates the socket in `root` and removes stale sockets. Requires a Tokio runtime.
pub fn bind(root: &Path) -> io::Result<Socket> {
    DirBuilder::new().recursive(true).mode(ROOT).create(root)?;
    let directory = open(root)?;
    remove_stale(root, &directory);
    let name = format!("{PREFIX}{:08x}{SUFFIX}", fastrand::u32(..));
    // Clients ignore this temporary name.
    let staged = format!(".{name}");
    let socket = UnixSocket::new_stream()?;
    socket.bind(address(root, &directory, OsStr::new(&staged)))?;
    let listener = chmodat(&directory, &staged, MODE, AtFlags::empty())
        .map_err(io::Error::from)
        .and_then(|()| socket.listen(BACKLOG))
        .and_then(|listener| {
            renameat(&directory, &staged, &directory, &name)?;
            Ok(listener)
        });
    match listener {
        Ok(listener) => Ok(Socket {
            listener,
            directory,
            name,
        }),
        Err(error) => {
            let _ = unlinkat(&directory, &staged, AtFlags::empty());
            Err(error)
        }
    }
}

impl Socket {
    /// Accepts the next connection from root or from kubesup's user. Cancel-safe.
    pub(super) async fn accept(&self) -> io::Result<UnixStream> {
        loop {
            let (stream, _) = self.listener.accept().await?;
            match stream.peer_cred() {
                Ok(peer) if is_authorized(peer.uid(), own_uid()) => return Ok(stream),
                Ok(peer) => debug!(
                    user = peer.uid(),
                    "rejected control socket connection from another user"
                ),
                Err(error) => {
                    debug!(%error, "cannot read the peer credentials of a control socket connection");
                }
            }
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let (Ok(directory), name) = (self.directory.try_clone(), self.name.clone()) else {
            return;
        };
        // If the removal fails, the next startup removes the file.
        let (done, finished) = std::sync::mpsc::channel();
        let _removal = Blocking::spawn_or_run("socket", move || {
            done.send(unlinkat(directory, name, AtFlags::empty()))
        });
        let _result = finished.recv_timeout(REMOVAL_TIMEOUT);
    }
}

/// Removes the stale sockets of killed supervisors, and no other files.
fn remove_stale(root: &Path, directory: &OwnedFd) {
    for name in names(root) {
        let address = address(root, directory, name.as_ref());
        if is_stale(&address) {
            let _ = unlinkat(directory, name.as_str(), AtFlags::empty());
        }
    }
}

/// Returns whether the socket has no listener. Does not block on a busy socket.
fn is_stale(address: &Path) -> bool {
    let connect = || {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket =
            rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        rustix::net::connect(&socket, &SocketAddrUnix::new(address)?)
    };
    connect() == Err(rustix::io::Errno::CONNREFUSED)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use kubesup_os::control_socket::find;

    use super::*;

    fn create_stale(root: &Path, name: &str) {
        drop(std::os::unix::net::UnixListener::bind(root.join(name)).expect("a socket"));
    }

    async fn count_running(root: &Path) -> usize {
        find(root).await.len()
    }

    #[tokio::test]
    async fn sockets_share_root_and_stale_sockets_are_removed() {
        let temp_dir = tempfile::tempdir().unwrap();
        let root = temp_dir.path().join("not/there/yet");
        let first = bind(&root).expect("a socket");
        create_stale(&root, "kubesup-dead.sock");
        let second = bind(&root).expect("a second socket");
        assert_eq!(names(&root).len(), 2);
        assert_eq!(count_running(&root).await, 2);
        let mode = root.join(&first.name).metadata().unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600);
        drop(first);
        assert_eq!(count_running(&root).await, 1);
        drop(second);
        assert_eq!(fs::read_dir(&root).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn cleanup_preserves_unrelated_files() {
        let temp_dir = tempfile::tempdir().unwrap();
        let root = temp_dir.path();
        fs::write(root.join("kubesup-file.sock"), "theirs").unwrap();
        create_stale(root, "other.sock");
        symlink("other.sock", root.join("kubesup-link.sock")).unwrap();
        fs::create_dir(root.join("kubesup-folder.sock")).unwrap();
        drop(bind(root).expect("a socket"));
        assert_eq!(fs::read_dir(root).unwrap().count(), 4);
        assert_eq!(count_running(root).await, 0);
    }

    #[tokio::test]
    async fn supports_root_longer_than_socket_address() {
        let temp_dir = tempfile::tempdir().unwrap();
        let root = temp_dir
            .path()
            .join("long".repeat(50))
            .join("er".repeat(100));
        let socket = bind(&root).expect("a socket");
        let (found, accepted) = tokio::join!(find(&root), socket.accept());
        accepted.expect("a connection");
        let own_uid = i32::try_from(std::process::id()).unwrap();
        assert_eq!(found.first().and_then(|found| found.pid), Some(own_uid));
    }

    #[tokio::test]
    async fn bind_fails_in_unusable_root() {
        let temp_dir = tempfile::tempdir().unwrap();
        let file = temp_dir.path().join("file");
        fs::write(&file, "").unwrap();
        bind(&file).expect_err("the root is not a directory");
        bind(Path::new("/proc/self")).expect_err("the root is not writable");
    }

    #[test]
    fn allows_only_root_and_same_user() {
        for (peer, own_uid, expected) in [(0, 0, true), (0, 7, true), (7, 7, true), (8, 7, false)] {
            assert_eq!(is_authorized(peer, own_uid), expected);
        }
    }
}
