//! Holds the settings in effect, the current configuration, and the reasons why a newer configuration was rejected.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use super::{Line, Output, paths};
use crate::snapshot::Service;
use kubesup_common::excerpt;
use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;
use kubesup_lifecycle::Files;
use kubesup_render::package::{Base, binds, service_files};
use kubesup_render::revision::Revision;
use kubesup_state::{View, World};

/// The current settings and configuration.
#[derive(Debug)]
pub(super) struct InForce {
    /// The initial settings, replaced by the startup settings once the cluster state is synced.
    settings: Arc<Settings>,
    pinned: bool,
    http: Option<SocketAddr>,
    service: Option<Arc<Service>>,
    /// The most recently written files.
    on_disk: Arc<Files>,
    /// The package that the files were rendered from.
    base: Option<Base>,
    /// The files that another process changed or removed.
    drifted: Vec<String>,
    rejections: Vec<String>,
    /// The warnings from the last accepted render.
    warned: Vec<String>,
    binds: Vec<binds::Status>,
}

impl InForce {
    pub(super) fn new(settings: Settings, http: Option<SocketAddr>) -> InForce {
        InForce {
            settings: Arc::new(settings),
            pinned: false,
            http,
            service: None,
            on_disk: Arc::default(),
            base: None,
            drifted: Vec::new(),
            rejections: Vec::new(),
            warned: Vec::new(),
            binds: Vec::new(),
        }
    }

    pub(super) fn settings(&self) -> &Arc<Settings> {
        &self.settings
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.pinned
    }

    pub(super) fn service(&self) -> Option<&Arc<Service>> {
        self.service.as_ref()
    }

    pub(super) fn on_disk(&self) -> &Arc<Files> {
        &self.on_disk
    }

    pub(super) fn drifted(&self) -> &[String] {
        &self.drifted
    }

    pub(super) fn rejections(&self) -> &[String] {
        &self.rejections
    }

    pub(super) fn binds(&self) -> &[binds::Status] {
        &self.binds
    }

    pub(super) fn set_binds(&mut self, binds: Vec<binds::Status>) {
        self.binds = binds;
    }

    pub(super) fn paths(&self) -> Paths {
        paths(&self.settings, self.http)
    }

    /// Returns the settings that changed on this Pod after startup and require a container restart.
    pub(super) fn pending(&self, view: &View) -> Vec<String> {
        let (true, Some(settings)) = (self.pinned, &view.settings) else {
            return Vec::new();
        };
        // Fast path: every snapshot calls this function, and the settings rarely change.
        if Arc::ptr_eq(&self.settings, settings) {
            return Vec::new();
        }
        self.settings.pending(settings)
    }

    /// Fixes the startup settings from the first synced cluster state. Returns whether this call fixed them.
    pub(super) fn pin(&mut self, view: &View) -> bool {
        let (false, Some(settings)) = (self.pinned, &view.start) else {
            return false;
        };
        self.settings = Arc::clone(settings);
        self.pinned = true;
        true
    }

    /// Records the files on disk and the files that have drifted.
    pub(super) fn written(&mut self, files: &Arc<Files>, drifted: Vec<String>) {
        self.on_disk = Arc::clone(files);
        self.drifted = drifted;
    }

    /// Records the package that the files were rendered from.
    pub(super) fn made_of(&mut self, base: &Base) {
        self.base = Some(base.clone());
    }

    /// Returns the package that the files on disk were rendered from.
    pub(super) fn base(&self) -> Option<&Base> {
        self.base.as_ref()
    }

    /// Records that all drifted files were restored.
    pub(super) fn restored(&mut self) {
        self.drifted.clear();
    }

    /// Clears the rejections and publishes the render.
    pub(super) fn accept(
        &mut self,
        world: &Arc<World>,
        revision: Revision,
        outputs: &mut Vec<Output>,
    ) {
        if !std::mem::take(&mut self.rejections).is_empty() {
            outputs.push(Output::Say(Line::info("configuration is valid again")));
        }
        self.publish(world, revision, outputs);
    }

    /// Makes the rendered configuration current.
    pub(super) fn publish(
        &mut self,
        world: &Arc<World>,
        revision: Revision,
        outputs: &mut Vec<Output>,
    ) {
        let mut say = |line| outputs.push(Output::Say(line));
        // Log only the warnings that the previous render did not have.
        for warning in &revision.warnings {
            if !self.warned.contains(warning) {
                say(Line::warn(warning.clone()));
            }
        }
        self.warned.clone_from(&revision.warnings);
        let known = self.service.as_deref();
        let changed =
            known.is_none_or(|known| known.cfg != revision.cfg || known.taint != revision.taint);
        let incarnation = known.map_or(0, |known| known.incarnation) + u64::from(changed);
        if changed {
            say(Line::info("configuration accepted").with("incarnation", incarnation));
        } else {
            say(Line::debug("rendered").with("incarnation", incarnation));
        }
        let none = (BTreeMap::new(), BTreeMap::new());
        let (files, numbers) = known.map_or((&none.0, &none.1), |known| {
            (&known.world.inputs.files, &known.file_incarnations)
        });
        let file_incarnations = service_files::incarnations(&world.inputs.files, files, numbers);
        self.service = Some(Arc::new(Service {
            file_incarnations,
            settings: Arc::clone(&self.settings),
            package: revision.package,
            world: Arc::clone(world),
            applied: revision
                .applied
                .map(|applied| revision.taint.redact(&applied)),
            shown: (!revision.taint.is_empty()).then(|| revision.taint.redact(&revision.cfg)),
            taint: revision.taint,
            values: revision.values,
            environment: revision.environment,
            cfg: revision.cfg,
            incarnation,
            paths: self.paths(),
        }));
    }

    pub(super) fn reject(&mut self, problems: &[String], outputs: &mut Vec<Output>) {
        // Truncate once for the log, the API and the history.
        let problems = excerpt::lines(problems);
        if self.rejections != problems {
            for problem in &problems {
                outputs.push(Output::Say(Line::warn(format!("configuration rejected: {problem}"))));
            }
            self.rejections = problems;
        }
    }
}
