//! The dependencies of the supervisor.

use std::net::IpAddr;
use std::path::PathBuf;

use kubesup_os::process::{Processes, Signals};
use kubesup_render::package::BasePackage;
use kubesup_service::ServiceParams;
use kubesup_settings::cache::Secrets;
use kubesup_settings::{Link, OnConflict};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cache_dir::Cache;

/// The kind of file system in which kubesup runs.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum Host {
    /// A container, which belongs to the program.
    #[default]
    Container,
    /// A machine with other users and its own files, which a Pod's annotations must not change.
    Workstation {
        /// The `link` setting without the Pod's annotations.
        links: Vec<Link>,
        /// The `link-replace` setting without the Pod's annotations.
        on_conflict: OnConflict,
    },
}

/// The resources that the supervisor needs to run.
#[derive(Debug)]
pub struct Dependencies {
    /// The initial parameters of the service.
    pub params: ServiceParams,
    /// The cache for starting without the API server, or `None` if caching is disabled.
    pub cache: Option<Cache>,
    /// The value of `POD_IP`, which replaces the cached address of this Pod.
    pub pod_ip: Option<IpAddr>,
    /// The package directory.
    pub base_rx: watch::Receiver<BasePackage>,
    /// The table of child processes.
    pub processes: Processes,
    /// The signals sent to kubesup.
    pub signals: Signals,
    /// Additional environment variables for hooks and the main process.
    pub environment: Vec<(String, String)>,
    /// The working directory of children. `None` uses kubesup's directory.
    pub directory: Option<PathBuf>,
    /// The files and directories that kubesup reads in addition to those in the settings, such as the package.
    pub input_paths: Vec<PathBuf>,
    /// Determines the links and the default file modes.
    pub host: Host,
    /// The storage to which the content of a Secret may be written in the service directory.
    pub secrets: Secrets,
    /// Stops the service like a stop signal if another component fails.
    pub shutdown: CancellationToken,
}
