//! Defines the service paths that templates and API clients see.

use std::path::{Path, PathBuf};

/// The directory of the services under the default `root` setting.
pub const SERVICES: &str = "/kubesup/svc/";

/// Points the paths in a manifest's text from [`SERVICES`] into the `root` of local mode.
pub fn relocate(text: &str, root: &Path) -> String {
    text.replace(SERVICES, &format!("{}/svc/", root.display()))
}

/// The subdirectory of the service directory in which new files are staged for the `check` hook.
pub const STAGED: &str = ".staged";

/// The subdirectories of the service directory to which kubesup can write the content of a Secret. The first is the
/// service directory itself, which has the copy of the `run` hook and the staged files.
pub const WRITTEN: [&str; 5] = ["", "config", "config_install", "files", "hooks"];

/// The subdirectory of the root at which a Pod can mount a volume for the program's own data.
pub const DISK: &str = "disk";

/// The directory in which a Pod can mount a service account token that kubesup hides from the program.
pub const PRIVATE_TOKEN: &str = "/kubesup-token";

/// The directory under which a Pod mounts volumes that contain only kubesup's links. The program reads each of them
/// through a second mount.
pub const LIVE_VOLUMES: &str = "/kubesup-live";

/// The locations of the service's files under `<root>/svc/<name>`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Paths {
    /// `<root>`.
    pub root: PathBuf,
    /// `<root>/svc/<name>`.
    pub svc: PathBuf,
    /// The HTTP listen address, for `sys.http_gateway_ip` and `sys.http_gateway_port`.
    pub http: Option<std::net::SocketAddr>,
}

impl Paths {
    /// Returns the paths of the staging directory, which has the same layout as the service directory.
    #[must_use]
    pub fn staged(&self) -> Paths {
        Paths {
            svc: self.svc.join(STAGED),
            ..self.clone()
        }
    }

    /// Returns the path at which a Pod mounts the volume for kubesup's files. A volume at Habitat's root would hide the
    /// installed packages.
    pub fn volume(&self) -> PathBuf {
        if self.root == Path::new("/hab") {
            self.root.join("svc")
        } else {
            self.root.clone()
        }
    }

    /// Returns `<root>/disk/svc/<name>`, which has the program's own directories if `<root>/disk` exists.
    pub fn disk_svc(&self) -> PathBuf {
        let name = self.svc.file_name().unwrap_or_default();
        self.root.join(DISK).join("svc").join(name)
    }

    /// Returns `<svc>/<name>` as a string.
    pub fn join(&self, name: &str) -> String {
        self.svc.join(name).display().to_string()
    }
}
