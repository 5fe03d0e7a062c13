//! Owns where the package comes from, before ConfigMaps are laid over it: it is read, and in local mode followed. Never renders it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use kubesup_os::files::watching::Watching;
use kubesup_render::package::habitat::environment;
use kubesup_render::package::{Base, Package, overlay};
use kubesup_supervisor::package;

/// Where the package comes from, before ConfigMaps are laid over it.
#[derive(Default)]
pub(crate) struct PackageSource {
    pub(crate) directory: Option<PathBuf>,
    /// Where plan files come from instead.
    pub(crate) config_from: Option<PathBuf>,
    pub(crate) command: Vec<OsString>,
    /// The environment that the package's own builds on.
    pub(crate) environment: BTreeMap<String, String>,
    /// What looked odd at the last reading, and was said.
    pub(crate) told: Vec<String>,
}

impl PackageSource {
    /// Reads the package, or says everything that is wrong with it.
    pub(crate) fn read(&mut self) -> Base {
        let mut warnings = Vec::new();
        let read = self.read_with(&mut warnings);
        for warning in &warnings {
            if !self.told.contains(warning) {
                warn!("{warning}");
            }
        }
        // Of a package that cannot be read nobody knows what else is odd.
        if read.is_ok() {
            self.told = warnings;
        }
        read
    }

    fn read_with(&self, warnings: &mut Vec<String>) -> Base {
        let mut read = |directory: &Path| {
            let read = package::read(directory).map_err(|errors| {
                let lines = errors.iter().map(ToString::to_string);
                lines.collect::<Vec<_>>()
            })?;
            warnings.extend(read.warnings);
            Ok::<_, Vec<String>>(read.package)
        };
        let mut package = match &self.directory {
            None => Package::default(),
            Some(path) => read(path)?,
        };
        // A plan without an environment of its own has nothing to complete.
        if package.facts.installed || !package.facts.env.is_empty() {
            environment::inherit(&mut package.facts.env, &self.environment);
        }
        if let Some(path) = &self.config_from {
            let from = read(path)?;
            package.default_toml = from.default_toml;
            package.hooks = from.hooks;
            package.config = from.config;
        }
        // Given a command, it is what runs in place of a program in the package, but not in place of a hook.
        if let Some(command) = overlay::command_hook(&self.command) {
            package.command = Some(command);
        }
        Ok(Arc::new(package))
    }

    /// The folders that hold it, where a change is a change of its own.
    pub(crate) fn folders(&self) -> Vec<PathBuf> {
        let directories = self.directory.iter().chain(&self.config_from);
        directories.flat_map(|path| below(path)).collect()
    }

    /// Reads it again whenever a file changes.
    pub(crate) async fn follow(
        mut self,
        base: watch::Sender<Base>,
        mut changes: Watching,
        shutdown: CancellationToken,
    ) {
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = changes.changed() => {}
            }
            // An editor writes in several steps; what it leaves is read once.
            tokio::time::sleep(EDITOR_PAUSE).await;
            // A folder may have been made; what is in it is read now, and watched from now on.
            while changes.watch(self.folders()) {
                tokio::task::yield_now().await;
            }
            base.send_if_modified(|known| {
                let read = self.read();
                let differs = *known != read;
                *known = read;
                differs
            });
        }
    }
}

/// A directory and those below it that hold hooks and templates now, linked ones too, each once: links may lead round in a circle.
fn below(directory: &Path) -> Vec<PathBuf> {
    let mut seen = BTreeSet::new();
    let mut all = vec![directory.to_owned()];
    for name in ["hooks", "config", "config_install"] {
        let mut next = vec![directory.join(name)];
        while let Some(directory) = next.pop() {
            let is_new = directory.canonicalize().is_ok_and(|path| seen.insert(path));
            let Some(entries) = directory.read_dir().ok().filter(|_| is_new) else {
                continue;
            };
            // The kubelet's own are the versions of a mounted ConfigMap, to which its links lead.
            let is_own = |name: OsString| name.as_encoded_bytes().starts_with(b"..");
            let entries = entries.flatten().filter(|entry| !is_own(entry.file_name()));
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

/// Longer than the steps of an editor's save, shorter than anybody notices.
///
/// Limit: longer than the steps of an editor's save, shorter than anybody notices.
/// At it: the folder is read.
const EDITOR_PAUSE: Duration = Duration::from_millis(20);
