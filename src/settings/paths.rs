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

    /// Returns `<svc>/<name>` as a string.
    pub fn join(&self, name: &str) -> String {
        self.svc.join(name).display().to_string()
    }
}
