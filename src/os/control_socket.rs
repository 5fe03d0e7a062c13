//! Names, finds and connects to control sockets. The `http` crate creates and serves them.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use tokio::net::UnixStream;

use crate::files::PATH_ONLY;

/// The prefix of a socket name, such as `kubesup-1a2b3c4d.sock`.
pub const PREFIX: &str = "kubesup-";
/// The suffix of a socket name.
pub const SUFFIX: &str = ".sock";

/// Maximum size in bytes of a socket path, including the terminator. Longer paths go through `/proc/self/fd`.
///
/// This is the size of `sun_path` on Linux.
const ADDRESS: usize = 108;

/// Returns the effective user ID of this process.
pub fn own_uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns whether the peer is root or the same user.
pub fn is_authorized(peer: u32, own_uid: u32) -> bool {
    peer == 0 || peer == own_uid
}

/// Opens the directory of the sockets.
pub fn open(root: &Path) -> io::Result<OwnedFd> {
    let flags = PATH_ONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(root, flags, Mode::empty())?)
}

/// Returns the socket's path, or a `/proc/self/fd` alias if the path is too long.
pub fn address(root: &Path, directory: &OwnedFd, name: &OsStr) -> PathBuf {
    let path = root.join(name);
    if path.as_os_str().len() < ADDRESS {
        return path;
    }
    let directory = directory.as_raw_fd();
    Path::new(&format!("/proc/self/fd/{directory}")).join(name)
}

/// Returns the sorted names of the control sockets in a directory.
pub fn names(root: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let sockets = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_socket()));
    let names = sockets.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names
        .filter(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX))
        .collect();
    names.sort();
    names
}

/// Returns whether this is the temporary name of a control socket that is being created.
pub fn is_staged(name: &OsStr) -> bool {
    let name = name.to_str().and_then(|name| name.strip_prefix('.'));
    name.is_some_and(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX))
}

/// A connection to a running supervisor.
#[derive(Debug)]
pub struct SupervisorConnection {
    /// The socket path.
    pub path: PathBuf,
    /// The connected stream.
    pub stream: UnixStream,
    /// The supervisor's PID, or `None` if the supervisor is in another PID namespace.
    pub pid: Option<i32>,
    /// Whether the supervisor runs as root or as the current user, rather than only as the directory's owner.
    pub is_trusted_user: bool,
}

/// Connects to all running supervisors in `root`. Requires a Tokio runtime.
pub async fn find(root: &Path) -> Vec<SupervisorConnection> {
    let mut found = Vec::new();
    for name in names(root) {
        found.extend(connect(&root.join(name)).await);
    }
    found
}

/// Connects to a socket. The listener must run as root, the current user or the directory's owner.
pub async fn connect(path: &Path) -> io::Result<SupervisorConnection> {
    let (Some(root), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::ErrorKind::NotFound.into());
    };
    let root = if root.as_os_str().is_empty() {
        Path::new(".")
    } else {
        root
    };
    let directory = open(root)?;
    let stream = UnixStream::connect(address(root, &directory, name)).await?;
    let peer = stream.peer_cred()?;
    let owner = root.metadata()?.uid();
    if !is_authorized(peer.uid(), own_uid()) && peer.uid() != owner {
        let problem = format!("the listener runs as untrusted user {}", peer.uid());
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, problem));
    }
    Ok(SupervisorConnection {
        path: path.to_owned(),
        stream,
        pid: peer.pid().filter(|pid| *pid > 0),
        is_trusted_user: is_authorized(peer.uid(), own_uid()),
    })
}
