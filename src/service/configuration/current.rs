//! Holds the settings in effect and the current configuration.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use kubesup_render::package::service_files;
use kubesup_render::renderer::RenderedConfig;
use kubesup_settings::Settings;
use kubesup_settings::paths::Paths;
use kubesup_state::{ClusterState, ObservedState};

use super::message::Output;
use crate::LogRecord;
use crate::paths::paths;
use crate::snapshot::CurrentConfig;

/// The current settings and configuration.
#[derive(Debug)]
pub(super) struct CurrentState {
    /// The initial settings, replaced by the startup settings once the cluster state is synced.
    settings: Arc<Settings>,
    pinned: bool,
    http: Option<SocketAddr>,
    config: Option<Arc<CurrentConfig>>,
    /// The files that another process changed or removed.
    drifted: Vec<String>,
}

impl CurrentState {
    pub(super) fn new(settings: Settings, http: Option<SocketAddr>) -> CurrentState {
        CurrentState {
            settings: Arc::new(settings),
            pinned: false,
            http,
            config: None,
            drifted: Vec::new(),
        }
    }

    pub(super) fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.pinned
    }

    pub(super) fn config(&self) -> Option<&Arc<CurrentConfig>> {
        self.config.as_ref()
    }

    pub(super) fn drifted(&self) -> &[String] {
        &self.drifted
    }

    pub(super) fn paths(&self) -> Paths {
        paths(&self.settings, self.http)
    }

    /// Returns the settings that changed on this Pod after startup and require a container restart.
    pub(super) fn pending(&self, observed: &ObservedState) -> Vec<String> {
        let (true, Some(settings)) = (self.pinned, &observed.settings) else {
            return Vec::new();
        };
        // Fast path: every snapshot calls this function, and the settings rarely change.
        if Arc::ptr_eq(&self.settings, settings) {
            return Vec::new();
        }
        self.settings.pending(settings)
    }

    /// Fixes the startup settings from the first synced cluster state. Returns whether this call fixed them.
    pub(super) fn pin(&mut self, observed: &ObservedState) -> bool {
        let (false, Some(settings)) = (self.pinned, &observed.startup_settings) else {
            return false;
        };
        self.settings = Arc::clone(settings);
        self.pinned = true;
        true
    }

    pub(super) fn set_drifted(&mut self, drifted: Vec<String>) {
        self.drifted = drifted;
    }

    /// Makes the rendered configuration current.
    pub(super) fn publish(
        &mut self,
        cluster_state: &Arc<ClusterState>,
        mut rendered: RenderedConfig,
        outputs: &mut Vec<Output>,
    ) {
        let mut log = |line| outputs.push(Output::Log(line));
        let known = self.config.as_deref();
        let previous = known.map(|known| (&known.overrides, &known.cfg));
        rendered.overrides.follow(&rendered.cfg, previous);
        for warning in rendered.overrides.warnings() {
            if !rendered.warnings.contains(&warning) {
                rendered.warnings.push(warning);
            }
        }
        // Log only the warnings that the previous render did not have.
        for warning in &rendered.warnings {
            if known.is_none_or(|known| !known.warnings.contains(warning)) {
                log(LogRecord::warn(warning.to_string()));
            }
        }
        let changed = known.is_none_or(|known| {
            known.cfg != rendered.cfg || known.secret_paths != rendered.secret_paths
        });
        let generation = known.map_or(0, |known| known.generation) + u64::from(changed);
        if changed {
            log(LogRecord::info("configuration accepted").with("generation", generation));
        } else {
            log(LogRecord::debug("rendered").with("generation", generation));
        }
        let none = (BTreeMap::new(), BTreeMap::new());
        let (files, numbers) = known.map_or((&none.0, &none.1), |known| {
            (&known.cluster_state.inputs.files, &known.file_incarnations)
        });
        let file_incarnations =
            service_files::incarnations(&cluster_state.inputs.files, files, numbers);
        self.config = Some(Arc::new(CurrentConfig {
            file_incarnations,
            settings: Arc::clone(&self.settings),
            package: rendered.package,
            cluster_state: Arc::clone(cluster_state),
            service_config: rendered
                .service_config
                .map(|values| rendered.secret_paths.redact(&values)),
            redacted: (!rendered.secret_paths.is_empty())
                .then(|| rendered.secret_paths.redact(&rendered.cfg)),
            secret_paths: rendered.secret_paths,
            values: rendered.values,
            overrides: rendered.overrides,
            environment: rendered.environment,
            startup_lines: rendered.startup_lines,
            cfg: rendered.cfg,
            warnings: rendered.warnings,
            generation,
            paths: self.paths(),
        }));
    }
}
