//! Reads the base package, before ConfigMap overlays, and watches it in local mode.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kubesup_os::blocking::Blocking;
use kubesup_os::files::watcher::DirWatcher;
use kubesup_render::error::{ConfigErrorKind, ConfigErrors};
use kubesup_render::package::habitat::environment;
use kubesup_render::package::{BasePackage, Package, overlay};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::package::{Directory, FileSystem};

/// The source of the base package.
#[derive(Default)]
pub struct PackageSource {
    /// The package directory.
    pub directory: Option<Directory>,
    /// The directory whose plan files replace those of the package.
    pub config_from: Option<PathBuf>,
    /// The command after `--`, or an empty list.
    pub command: Vec<OsString>,
    /// The environment that the package's variables extend.
    pub environment: BTreeMap<String, String>,
    /// The warnings from the last successful read, which were already logged.
    pub logged_warnings: Vec<String>,
}

impl PackageSource {
    /// Reads the package and logs new warnings. A failure includes all errors.
    pub fn read(&mut self) -> BasePackage {
        let mut warnings = Vec::new();
        let read = self.read_with(&mut warnings);
        for warning in &warnings {
            if !self.logged_warnings.contains(warning) {
                warn!("{warning}");
            }
        }
        // The warnings of a failed read are incomplete.
        if read.is_ok() {
            self.logged_warnings = warnings;
        }
        read
    }

    fn read_with(&self, warnings: &mut Vec<String>) -> BasePackage {
        let mut read = |directory: &Directory| {
            let read = directory
                .read()
                .map_err(|errors| ConfigErrors::of(ConfigErrorKind::Package, errors))?;
            warnings.extend(read.warnings.iter().map(ToString::to_string));
            Ok::<_, ConfigErrors>(read.package)
        };
        let mut package = match &self.directory {
            None => Package::default(),
            Some(directory) => read(directory)?,
        };
        // A plan that defines no variables does not inherit any.
        if package.metadata.installed || !package.metadata.env.is_empty() {
            environment::inherit(&mut package.metadata.env, &self.environment);
        }
        if let Some(path) = &self.config_from {
            let from = read(&Directory::local(path))?;
            package.default_toml = from.default_toml;
            package.hooks = from.hooks;
            package.config = from.config;
        }
        // The command replaces the package's program, but not a `run` hook.
        if let Some(command) = overlay::command_hook(&self.command) {
            package.command = Some(command);
        }
        Ok(Arc::new(package))
    }

    /// Returns the directories to watch for changes.
    pub fn directories(&self) -> Vec<PathBuf> {
        self.directory
            .iter()
            .filter(|directory| matches!(directory.file_system, FileSystem::Local))
            .map(|directory| &directory.path)
            .chain(&self.config_from)
            .flat_map(|path| package_directories(path))
            .collect()
    }

    /// Reads the package again whenever a file changes.
    pub async fn watch_changes(
        mut self,
        base: watch::Sender<BasePackage>,
        mut changes: DirWatcher,
        shutdown: CancellationToken,
    ) {
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = changes.changed() => {}
            }
            // Editors save in several steps, so wait for the final content.
            tokio::time::sleep(DEBOUNCE).await;
            let mut reading = Blocking::spawn_or_run("package", move || {
                let (directories, read) = (self.directories(), self.read());
                (self, directories, read)
            });
            let Some(Ok((source, directories, read))) = reading.wait().await else {
                return;
            };
            self = source;
            // A new directory triggers another read.
            changes.watch(directories);
            base.send_if_modified(|current| {
                let differs = *current != read;
                *current = read;
                differs
            });
        }
    }
}

/// Returns the directory and its hook and template subdirectories. Follows symlinks, and visits each directory once to
/// avoid cycles.
fn package_directories(directory: &Path) -> Vec<PathBuf> {
    let mut seen = BTreeSet::new();
    let mut all = vec![directory.to_owned()];
    for name in ["hooks", "config", "config_install"] {
        let mut next = vec![directory.join(name)];
        while let Some(directory) = next.pop() {
            let Ok(canonical) = directory.canonicalize() else {
                continue;
            };
            let is_new = seen.insert(canonical);
            if !is_new {
                continue;
            }
            let Ok(entries) = directory.read_dir() else {
                continue;
            };
            // Skip the kubelet's `..` directories, which are the symlink targets in a mounted ConfigMap.
            let is_kubelet_internal = |name: OsString| name.as_encoded_bytes().starts_with(b"..");
            let entries = entries
                .flatten()
                .filter(|entry| !is_kubelet_internal(entry.file_name()));
            next.extend(
                entries
                    .map(|entry| entry.path())
                    .filter(|path| path.is_dir()),
            );
            all.push(directory);
        }
    }
    all
}

/// The delay between a file change and reading the package.
const DEBOUNCE: Duration = Duration::from_millis(20);
