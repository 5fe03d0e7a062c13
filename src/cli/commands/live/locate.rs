//! Locates the supervisor's control socket from `--socket` or `--root`, or by searching.

use std::path::{Path, PathBuf};

use kubesup_cluster::client::{self, ClientError};
use kubesup_cluster::port_forward::{self, KubeconfigOptions};
use kubesup_os::control_socket::{self, SupervisorConnection};
use kubesup_settings::{Key, Layer, load};

use super::arguments::SocketLocation;
use crate::{ProcessEnv, inputs};

/// The table of Unix sockets in this network namespace.
const SOCKETS: &str = "/proc/net/unix";

/// The variable that names the supervisor's settings file, which can set the root directory.
const SETTINGS_FILE_VARIABLE: &str = "KUBESUP_CONFIG";

/// The reason why a command has no supervisor to connect to. The message includes a suggested fix.
#[derive(Debug, thiserror::Error)]
pub(super) enum LocateError {
    #[error("cannot connect to {}: {}", .0.display(), .1)]
    Connect(PathBuf, std::io::Error),
    /// No supervisor responds in these directories.
    #[error(
        "cannot find a running supervisor in {}: set --root, or run this command with kubectl exec",
        .0.join(", ")
    )]
    NotFound(Vec<String>),
    /// Each of these flags selects one supervisor.
    #[error("found several supervisors; select one with {}", .0.join(" or "))]
    Several(Vec<String>),
}

/// Returns whether the command runs on a user's machine: nothing indicates a Pod or a local supervisor, and a kubeconfig
/// exists. In a Pod, `kubesup status` can be a probe, which must fail without the supervisor.
pub(super) async fn is_workstation(location: &SocketLocation, process_env: &ProcessEnv) -> bool {
    let environment = &process_env.environment;
    let expects_supervisor = *location != SocketLocation::default()
        || environment.contains_key(&Key::Root.environment_name())
        || environment.contains_key(SETTINGS_FILE_VARIABLE)
        || client::is_in_cluster(environment);
    !expects_supervisor
        && matches!(
            find(location, process_env).await,
            Err(LocateError::NotFound(_))
        )
        && !matches!(
            port_forward::local_target(&KubeconfigOptions::default(), environment),
            Err(ClientError::Environment { .. })
        )
}

/// Connects to the supervisor.
pub(super) async fn find(
    location: &SocketLocation,
    process_env: &ProcessEnv,
) -> Result<SupervisorConnection, LocateError> {
    if let Some(socket) = &location.socket {
        let found = control_socket::connect(socket).await;
        return found.map_err(|error| LocateError::Connect(socket.clone(), error));
    }
    let variable = process_env.environment.get(&Key::Root.environment_name());
    let explicit_root = location
        .root
        .clone()
        .or_else(|| variable.map(PathBuf::from));
    let (roots, fallback) = match explicit_root {
        Some(root) => (vec![root], Vec::new()),
        None => roots(process_env),
    };
    // Use a socket in another user's directory, such as the program's, only if no other supervisor responds.
    let mut others = Vec::new();
    for root in &roots {
        let (own, other) = split(in_root(root).await);
        if !own.is_empty() {
            return single(own);
        }
        others.push(other);
    }
    let mut found = Vec::new();
    for root in &fallback {
        let (own, other) = split(in_root(root).await);
        found.extend(own);
        others.push(other);
    }
    if found.is_empty() {
        let first = others.into_iter().find(|others| !others.is_empty());
        found = first.unwrap_or_default();
    }
    if !found.is_empty() {
        return single(found);
    }
    let searched = roots.iter().map(|root| root.display().to_string());
    Err(LocateError::NotFound(searched.collect()))
}

fn split(
    found: Vec<SupervisorConnection>,
) -> (Vec<SupervisorConnection>, Vec<SupervisorConnection>) {
    found.into_iter().partition(|found| found.is_trusted_user)
}

/// Returns the supervisors in a root directory. Prefers supervisors in this container, which have a visible PID.
async fn in_root(root: &Path) -> Vec<SupervisorConnection> {
    let (here, fallback): (Vec<_>, Vec<_>) = control_socket::find(root)
        .await
        .into_iter()
        .partition(|found| found.pid.is_some());
    if here.is_empty() { fallback } else { here }
}

fn single(found: Vec<SupervisorConnection>) -> Result<SupervisorConnection, LocateError> {
    let paths: Vec<_> = found
        .iter()
        .map(|found| format!("--socket {}", found.path.display()))
        .collect();
    match <[_; 1]>::try_from(found) {
        Ok([only]) => Ok(only),
        Err(_) => Err(LocateError::Several(paths)),
    }
}

/// Returns the likely root directories, and other directories that contain a control socket.
fn roots(process_env: &ProcessEnv) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let environment = &process_env.environment;
    let root = |layer: Layer| {
        let value = layer.values.get(&Key::Root)?;
        Some(PathBuf::from(&value.text))
    };
    let from_file = environment
        .get(SETTINGS_FILE_VARIABLE)
        .and_then(|file| root(inputs::settings_file(Path::new(file)).0));
    let local = environment.get("XDG_RUNTIME_DIR");
    let all = [
        from_file,
        root(load::defaults()),
        local.map(|directory| Path::new(directory).join("kubesup")),
        Some(PathBuf::from("./.kubesup")),
        Some(PathBuf::from("/hab")),
    ];
    let roots: Vec<PathBuf> = all.into_iter().flatten().collect();
    let sockets = std::fs::read_to_string(SOCKETS).unwrap_or_default();
    let mut fallback: Vec<PathBuf> = socket_directories(&sockets).collect();
    fallback.sort();
    fallback.dedup();
    (roots, fallback)
}

/// Returns the directories of control sockets. The last column of the table is the path at bind time.
fn socket_directories(table: &str) -> impl Iterator<Item = PathBuf> {
    let paths = table.lines().filter_map(|line| {
        let (_, path) = line.split_once(" /")?;
        Some(Path::new("/").join(path))
    });
    let control_sockets =
        paths.filter(|path| path.file_name().is_some_and(control_socket::is_staged));
    control_sockets.filter_map(|path| path.parent().map(Path::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_root_from_socket_table() {
        let table = "Num       RefCount Protocol Flags    Type St Inode Path\n\
                     0000000000000000: 00000002 00000000 00010000 0001 01 23 /var/a b/.kubesup-0a1b2c3d.sock\n\
                     0000000000000000: 00000002 00000000 00010000 0001 01 24 /run/docker.sock\n\
                     0000000000000000: 00000003 00000000 00000000 0001 03 25\n\
                     0000000000000000: 00000002 00000000 00010000 0001 01 26 @abstract\n";
        assert_eq!(
            socket_directories(table).collect::<Vec<_>>(),
            [PathBuf::from("/var/a b")]
        );
    }
}
