//! Finds the files and links that another process has changed, and tracks their repair.
//!
//! The program may have loaded a changed file. A repaired file therefore counts as drifted until a reload follows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubesup_lifecycle::Files;
use kubesup_service::Write;
use kubesup_settings::{EnvironmentDigest, path};

use super::{Disk, contents};

/// The differences between the revision and the files that the program has or may have loaded.
#[derive(Debug, Default)]
pub(super) struct Drift {
    /// The paths that differed at the last comparison.
    pub(super) found: Vec<String>,
    /// The paths that were repaired, each with the file or directory of the service that it refers to.
    pub(super) repaired: BTreeMap<String, String>,
    /// The files and the environment of the last successful write.
    delivered: Option<(Arc<Files>, EnvironmentDigest)>,
}

impl Drift {
    /// Returns the paths of all differences. Those of links are absolute.
    pub(super) fn paths(&self) -> Vec<String> {
        let paths: BTreeSet<_> = self.found.iter().chain(self.repaired.keys()).collect();
        paths.into_iter().cloned().collect()
    }

    /// Returns whether a reload or a restart can follow the write.
    pub(super) fn reaches_program(&self, write: &Write) -> bool {
        let config = &write.config;
        let is_same = |(files, environment): &(Arc<Files>, EnvironmentDigest)| {
            *files == config.tracked && *environment == config.environment.digest()
        };
        write.is_edit || !self.delivered.as_ref().is_some_and(is_same)
    }

    /// Records a write that reaches the program, and returns the repaired files that the program must load again.
    pub(super) fn deliver(&mut self, write: &Write) -> Vec<String> {
        let (files, repaired) = (&write.config.tracked, std::mem::take(&mut self.repaired));
        self.delivered = Some((Arc::clone(files), write.config.environment.digest()));
        let targets: BTreeSet<&str> = repaired.values().map(String::as_str).collect();
        let is_repaired = |file: &&String| {
            let mut paths = path::parents(file).chain([file.as_str()]);
            paths.any(|it| targets.contains(it))
        };
        files.keys().filter(is_repaired).cloned().collect()
    }
}

impl Disk {
    /// Compares the files and the links with the last write, and returns the paths that have drifted.
    pub(crate) fn scan(&mut self) -> Vec<String> {
        let links = self.changed_links().into_keys();
        self.drift.found = self.changed_files().into_iter().chain(links).collect();
        self.drift.paths()
    }

    /// Makes the next write or check in place overwrite the drifted files.
    pub(crate) fn begin_repair(&mut self) {
        let changed = self.changed_files().into_iter();
        self.drift
            .repaired
            .extend(changed.map(|path| (path.clone(), path)));
        self.invalidate();
    }

    fn changed_files(&self) -> Vec<String> {
        let (rendered, uploaded) = &self.confirmed;
        let files = self.files.as_ref();
        files.map_or_else(Vec::new, |it| it.changed(rendered, &contents(uploaded)))
    }
}
