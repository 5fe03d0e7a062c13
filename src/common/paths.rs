//! Owns where a service lives, as templates and readers are told it. Never looks there.

use std::path::PathBuf;

/// Where new files wait for their check, in the service's directory.
pub const STAGED: &str = ".staged";

/// Files and directories of the service below `<root>/svc/<name>`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Paths {
    /// `<root>`.
    pub root: PathBuf,
    /// `<root>/svc/<name>`.
    pub svc: PathBuf,
    /// Where HTTP listens, for `sys.http_gateway_ip` and `_port`.
    pub http: Option<std::net::SocketAddr>,
}

impl Paths {
    /// The same for new files that wait for their check: laid out as the service's, in a directory of their own there.
    #[must_use]
    pub fn staged(&self) -> Paths {
        Paths {
            svc: self.svc.join(STAGED),
            ..self.clone()
        }
    }

    /// `<svc>/<name>`, as text.
    pub fn join(&self, name: &str) -> String {
        self.svc.join(name).display().to_string()
    }
}
