//! Owns what the supervisor is given by those around it. Never does anything itself.

use std::path::PathBuf;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cache_dir::Cache;
use kubesup_os::process::{Processes, Signals};
use kubesup_render::package::Base;
use kubesup_service::Beginning;

/// What the supervisor needs from the others.
#[derive(Debug)]
pub struct Dependencies {
    /// What the service is begun with.
    pub beginning: Beginning,
    /// Where is kept what a start without the API server needs; `None` where nothing is.
    pub cache: Option<Cache>,
    /// The package directory.
    pub base_rx: watch::Receiver<Base>,
    /// Children.
    pub processes: Processes,
    /// Signals to kubesup.
    pub signals: Signals,
    /// Environment of hooks and of the main process besides the inherited one.
    pub environment: Vec<(String, String)>,
    /// Where children begin; `None`: where kubesup is.
    pub directory: Option<PathBuf>,
    /// Ends the loop from outside, when another part has failed: as a TERM.
    pub shutdown: CancellationToken,
}
