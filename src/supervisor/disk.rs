//! Writes the changed files of a revision to disk, owned by the service user.
//!
//! These operations can block, so they run on the [`writer`](super::writer) thread.

mod drift;
pub(super) mod install;
mod linking;
mod secrets;
mod staging;
mod startable;
mod trusted;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use kubesup_lifecycle::Files;
use kubesup_os::files::{
    FilesError, Links, Owner, Readers, Secrecy, ServiceFiles, link_data_directories,
};
use kubesup_os::process::{Ids, users};
use kubesup_render::package::PackageMetadata;
use kubesup_render::renderer::RenderedConfig;
use kubesup_service::{DiskError, Write, WriteError, WriteReport};
use kubesup_settings::Hook;
use kubesup_settings::Settings;
use kubesup_settings::cache::Secrets;
use kubesup_settings::paths::DISK;
use kubesup_state::ServiceFile;
use tracing::{debug, error, info, warn};

use self::drift::Drift;
pub(super) use self::secrets::CapturedOutput;
use crate::Host;

/// The state of the files that kubesup has written.
#[derive(Default)]
pub(super) struct Disk {
    /// The `PATH` of hooks, unless the package sets it.
    path: Option<String>,
    /// The files and directories that kubesup reads in addition to those in the settings.
    pub(super) input_paths: Vec<PathBuf>,
    pub(super) host: Host,
    /// The storage to which the content of a Secret may be written.
    pub(super) secrets: Secrets,
    files: Option<ServiceFiles>,
    /// The user for hooks and the main process. `None` means kubesup's user.
    user: Option<Ids>,
    /// The executable copy of the `run` hook.
    run: Option<PathBuf>,
    /// The rendered files of the last write.
    on_disk: Arc<Files>,
    /// The service files of the last write.
    uploaded: Arc<Uploaded>,
    /// Whether the rendered files may contain Secret values.
    secrecy: Secrecy,
    /// The files that are known to have been written. Any difference on disk is drift.
    confirmed: (Arc<Files>, Arc<Uploaded>),
    /// Whether the next write must compare with the disk, for example after a partial write.
    stale: bool,
    drift: Drift,
    /// The symlinks through which the program reads its files.
    links: Option<Links>,
    /// Whether the symlinks were created successfully.
    is_linked: bool,
    /// The last successful write, to which the files return after a check in place.
    accepted: Option<Write>,
    /// Whether the program's files are those of a revision that is being checked.
    is_staged_in_place: bool,
    /// A process can remember a Secret, so withheld output is never saved again.
    output: CapturedOutput,
}

/// The paths and the user for spawning processes.
#[derive(Debug, Clone)]
pub(super) struct SpawnContext {
    /// The service directory.
    pub(super) svc: PathBuf,
    /// The executable copy of the `run` hook, if any.
    pub(super) run: Option<PathBuf>,
    /// The user for hooks and the main process. `None` means kubesup's user.
    pub(super) user: Option<Ids>,
    /// Whether hook logs and the history may be saved.
    pub(super) output: CapturedOutput,
}

/// Service files by name.
type Uploaded = BTreeMap<String, ServiceFile>;

impl Disk {
    pub(super) fn new(environment: &[(String, String)]) -> Self {
        let path = environment.iter().find(|(name, _)| name == "PATH");
        Disk {
            path: path.map(|(_, path)| path.clone()),
            stale: true,
            ..Disk::default()
        }
    }

    /// Returns the spawn context, or `None` before the first write.
    pub(super) fn spawn_context(&self) -> Option<SpawnContext> {
        Some(SpawnContext {
            svc: self.files.as_ref()?.path(""),
            run: self.run.clone(),
            user: self.user.clone(),
            output: self.output,
        })
    }

    /// Writes the executable copy of the `run` hook.
    pub(super) fn copy_run(&mut self) {
        let hook = Hook::Run.path();
        let files = self.files.as_ref().zip(self.on_disk.get(hook));
        self.run = files.map(|(files, text)| {
            files.write_run(text).unwrap_or_else(|error| {
                // The program is already stopped for this restart, so a full disk must not prevent it from starting.
                error!(%error, "cannot copy the run hook, running it from the hooks directory");
                files.path(hook)
            })
        });
    }

    /// Writes or removes the PID file of the main process.
    pub(super) fn update_pid_file(&self, pid: Option<i32>) {
        let Some(files) = &self.files else { return };
        let result = match pid {
            Some(pid) => files.write_pid(pid),
            None => files.remove_pid(),
        };
        if let Err(error) = result {
            warn!(%error, "cannot update the PID file");
        }
    }

    /// Makes the next write compare with the disk and overwrite any drift.
    pub(super) fn invalidate(&mut self) {
        self.stale = true;
        self.confirmed = Default::default();
    }

    /// Writes a revision to disk. On failure, returns all errors. The files are then unchanged or partially updated,
    /// and the next write repairs them.
    pub(super) fn write(&mut self, write: &Write) -> Result<WriteReport, WriteError> {
        let replacements = |disk: &Disk| disk.files.as_ref().map_or(0, ServiceFiles::replacements);
        let before = replacements(self);
        self.try_write(write).map_err(|errors| {
            let partial = replacements(self) != before;
            WriteError { errors, partial }
        })
    }

    fn try_write(&mut self, write: &Write) -> Result<WriteReport, Vec<DiskError>> {
        let config = &write.config;
        self.prepare(write)?;
        if write.is_edit {
            self.begin_repair();
        }
        // A link that cannot be restored must keep the change from the program, which a restart would stop for good.
        let reaches_program = self.drift.reaches_program(write);
        if reaches_program {
            self.repair_links()?;
        }
        self.put_in_place(write, &config.files)?;
        self.is_staged_in_place = false;
        if write.settings.check.is_some() {
            self.accepted = Some(write.clone());
        }
        if self.run.is_none() {
            // The first start follows immediately.
            self.copy_run();
        }
        let restored = if reaches_program {
            self.drift.deliver(write)
        } else {
            Vec::new()
        };
        Ok(WriteReport {
            installed: self.is_installed(&config.package.metadata),
            drifted: self.drift.paths(),
            restored,
        })
    }

    /// Writes these rendered files, and the service files and links of a revision.
    fn put_in_place(&mut self, write: &Write, rendered: &Arc<Files>) -> Result<(), Vec<DiskError>> {
        let uploaded = &write.cluster_state.inputs.files;
        let has_changed = self.stale || self.on_disk != *rendered || *self.uploaded != *uploaded;
        if has_changed
            && let Err(errors) = self.sync_files(rendered, uploaded, secrecy(&write.config))
        {
            self.mark_uncertain(rendered, uploaded);
            return Err(errors);
        }
        self.link()
    }

    /// Opens the service directory and checks that the hooks of the revision can be started.
    fn prepare(&mut self, write: &Write) -> Result<(), Vec<DiskError>> {
        let Write {
            config,
            settings,
            paths,
            ..
        } = write;
        if self.files.is_none() {
            let metadata = &config.package.metadata;
            self.user = user(settings, metadata).map_err(|error| vec![DiskError::User(error)])?;
            self.protect(write)?;
            let owner = self.user.as_ref().map(|ids| Owner {
                uid: ids.uid,
                gid: ids.gid,
            });
            let readers = match self.host {
                Host::Container if !metadata.installed => Readers::All,
                _ => Readers::Group,
            };
            let failed = |error| disk_errors(&error);
            if paths.root.join(DISK).is_dir() {
                link_data_directories(&paths.svc, &paths.disk_svc(), owner).map_err(failed)?;
            }
            let files =
                ServiceFiles::open_exclusive(paths.svc.clone(), owner, readers).map_err(failed)?;
            self.files = Some(files.with_modes(settings.file_modes.clone()));
            self.links = Some(self.permitted_links(settings, &paths.svc));
            // Remove staged files left by a crash.
            self.unstage();
        }
        self.guard_secrets(write).map_err(|error| vec![error])?;
        let errors = self.start_errors(config);
        if errors.is_empty() {
            Ok(())
        } else {
            Err(errors)
        }
    }

    fn sync_files(
        &mut self,
        rendered: &Arc<Files>,
        uploaded: &Uploaded,
        secrecy: Secrecy,
    ) -> Result<(), Vec<DiskError>> {
        let Some(files) = &mut self.files else {
            return Ok(());
        };
        let (confirmed, confirmed_uploaded) = &self.confirmed;
        let failed = |error| disk_errors(&error);
        let written = files.write_uploaded(&contents(uploaded), &contents(confirmed_uploaded));
        let written = written.map_err(failed)?;
        for path in written.written.iter().chain(&written.removed) {
            info!(%path, "service file changed");
        }
        let mut changed = [written.written, written.removed].concat();
        let mut drifted = written.drifted;
        let written = files.write(rendered, confirmed, secrecy).map_err(failed)?;
        for path in &written.written {
            info!(%path, "wrote rendered file");
        }
        for path in &written.removed {
            info!(%path, "removed rendered file");
        }
        drifted.extend(written.drifted);
        changed.extend(written.written.into_iter().chain(written.removed));
        self.update_links(rendered, uploaded, &changed)?;
        for path in drifted
            .iter()
            .filter(|path| !self.drift.found.contains(path))
        {
            debug!(%path, "file was changed or removed externally, restoring it with the next edit or start");
        }
        self.drift.found = drifted;
        self.secrecy = secrecy;
        self.on_disk = Arc::clone(rendered);
        if *self.uploaded != *uploaded {
            self.uploaded = Arc::new(uploaded.clone());
        }
        self.confirmed = (Arc::clone(&self.on_disk), Arc::clone(&self.uploaded));
        self.stale = false;
        Ok(())
    }

    /// Marks the files that a failed write may have changed as unknown.
    fn mark_uncertain(&mut self, rendered: &Files, uploaded: &Uploaded) {
        self.stale = true;
        let (confirmed, confirmed_uploaded) = &mut self.confirmed;
        Arc::make_mut(confirmed).retain(|path, text| rendered.get(path) == Some(text));
        Arc::make_mut(confirmed_uploaded).retain(|name, file| uploaded.get(name) == Some(file));
    }

    /// Restores drifted files, so that the program starts with the rendered content.
    pub(super) fn restore(&mut self) {
        self.return_to_accepted();
        let Some(files) = &mut self.files else {
            return;
        };
        let restored = files
            .write_uploaded(&contents(&self.uploaded), &BTreeMap::new())
            .and_then(|uploaded| {
                let rendered = files.write(&self.on_disk, &Files::new(), self.secrecy)?;
                Ok([uploaded.written, rendered.written].concat())
            });
        match restored {
            Ok(restored) => {
                for path in &restored {
                    info!(%path, "restored file that was changed or removed externally");
                }
                self.drift.found.clear();
                self.drift.repaired.clear();
            }
            Err(error) => {
                warn!(%error, "cannot restore externally changed files, starting the program anyway");
            }
        }
    }
}

fn disk_errors(error: &FilesError) -> Vec<DiskError> {
    if error.is_invalid_name() {
        vec![DiskError::FileName(error.to_string())]
    } else {
        vec![DiskError::Files(error.to_string())]
    }
}

fn secrecy(config: &RenderedConfig) -> Secrecy {
    if config.secret_paths.is_empty() {
        Secrecy::Open
    } else {
        Secrecy::Secret
    }
}

fn contents(files: &Uploaded) -> BTreeMap<&str, &[u8]> {
    files
        .iter()
        .map(|(name, file)| (name.as_str(), &*file.content))
        .collect()
}

/// Resolves the user for hooks and the main process. The settings take precedence over the package. Returns `None` for
/// kubesup's user, or if kubesup cannot switch users.
fn user(settings: &Settings, metadata: &PackageMetadata) -> Result<Option<Ids>, String> {
    let (name, group) = match &settings.user {
        Some(run_as) => (run_as.user.as_str(), run_as.group.as_deref()),
        None if metadata.svc_user.is_empty() => return Ok(None),
        None => {
            let group = Some(metadata.svc_group.as_str()).filter(|group| !group.is_empty());
            (metadata.svc_user.as_str(), group)
        }
    };
    if !users::may_switch().map_err(|error| format!("cannot read /proc/self/status: {error}"))? {
        // Continue as Habitat does. A Pod can drop the capabilities and set `runAsUser` instead.
        warn!(
            "cannot switch to user {name}, running as the current user: the CHOWN, SETGID and SETUID \
             capabilities are required"
        );
        return Ok(None);
    }
    let ids = users::find(name, group).map_err(|error| error.to_string())?;
    if users::is_self(&ids) {
        return Ok(None);
    }
    info!(user = name, uid = ids.uid, gid = ids.gid, groups = ?ids.groups, "running hooks and the program as another user");
    Ok(Some(ids))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use kubesup_render::package::{Package, Source};
    use kubesup_render::renderer::Renderer;
    use kubesup_service::paths;
    use kubesup_service::test_support::{empty_state, settings};
    use kubesup_settings::Hook;
    use kubesup_settings::Key;

    use super::*;

    /// Returns a write request for a package with these config files and this root.
    fn write(root: &Path, config: &[(&str, &str)]) -> Write {
        let source = |text: &str| Source {
            origin: "the test".into(),
            text: text.to_owned(),
        };
        let config = config.iter();
        let package = Package {
            hooks: [(Hook::Run, source("#!/bin/sh\n"))].into(),
            config: config
                .map(|(path, text)| ((*path).to_owned(), source(text)))
                .collect(),
            ..Package::default()
        };
        let root = root.display().to_string();
        let settings = settings(&[(Key::Root, &root)]);
        let (state, paths) = (empty_state(), paths(&settings, None));
        let rendered = Renderer::default().make(&state, &package, &settings, &paths);
        Write {
            config: Arc::new(rendered.expect("a revision")),
            cluster_state: Arc::new(state),
            settings: Arc::new(settings),
            paths,
            is_edit: false,
        }
    }

    #[test]
    fn run_hook_runs_in_place_if_copy_fails() {
        let dir = tempfile::tempdir().expect("a directory");
        let svc = dir.path().join("svc/db");
        fs::create_dir_all(svc.join("run")).expect("a conflicting directory");
        let mut disk = Disk::new(&[]);
        disk.write(&write(dir.path(), &[]))
            .expect("the write succeeds");
        assert_eq!(disk.run, Some(svc.join("hooks/run")));
        fs::remove_dir(svc.join("run")).expect("an empty directory");
        disk.copy_run();
        assert_eq!(disk.run, Some(svc.join("run")));
    }

    #[test]
    fn failed_write_reports_partial_update() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = dir.path().join("svc/db/config");
        let mut write = write(dir.path(), &[("a", "1"), ("z", "")]);
        // A link inside the root directory fails.
        let link = format!("a={}/nowhere/a", dir.path().display());
        Arc::make_mut(&mut write.settings).links = settings(&[(Key::Link, &link)]).links;
        let mut disk = Disk::new(&[]);
        let mut fails = || {
            let failed = disk.write(&write).expect_err("the write fails");
            (failed.partial, config.join("a").exists())
        };
        fs::create_dir_all(config.join("z")).expect("a conflicting directory");
        assert_eq!(fails(), (false, false));
        fs::remove_dir(config.join("z")).expect("an empty directory");
        assert_eq!(fails(), (true, true), "the link is created last");
    }

    #[test]
    fn writing_previous_revision_repairs_partial_write() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut disk = Disk::new(&[]);
        let before = write(dir.path(), &[("a", "1")]);
        disk.write(&before).expect("the write succeeds");
        let config = dir.path().join("svc/db/config");
        // `a` is removed to create a directory before the write of `z` fails.
        fs::create_dir(config.join("z")).expect("a directory");
        let after = write(dir.path(), &[("a/b", "2"), ("z", "2")]);
        assert!(disk.write(&after).is_err());
        assert!(
            !config.join("a").is_file(),
            "the conflicting file is removed first"
        );
        disk.write(&before).expect("the write succeeds");
        assert_eq!(fs::read_to_string(config.join("a")).expect("a"), "1");
    }

    #[test]
    fn drift_persists_until_restore_despite_failed_write() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut disk = Disk::new(&[]);
        let config = dir.path().join("svc/db/config");
        let text = |name: &str| fs::read_to_string(config.join(name)).unwrap_or_default();
        let write = |disk: &mut Disk, files: &[(&str, &str)]| {
            let written = disk.write(&write(dir.path(), files));
            written.map(|written| written.drifted)
        };
        let no_drift: Vec<String> = Vec::new();
        let first = write(&mut disk, &[("a", "1"), ("b", "1"), ("c", "1")]);
        assert_eq!(first, Ok(no_drift.clone()));
        fs::write(config.join("a"), "theirs").expect("a file");
        fs::remove_file(config.join("b")).expect("a file");
        let drifted = Ok(["config/a", "config/b"].map(str::to_owned).to_vec());
        let second = [("a", "1"), ("b", "1"), ("c", "2")];
        assert_eq!(write(&mut disk, &second), drifted);
        fs::create_dir(config.join("z")).expect("a directory");
        let rejected = [("a", "1"), ("b", "1"), ("c", "3"), ("z", "")];
        assert!(write(&mut disk, &rejected).is_err());
        assert_eq!(write(&mut disk, &second), drifted);
        assert_eq!(
            (text("a"), text("b"), text("c")),
            ("theirs".into(), String::new(), "2".into())
        );

        disk.restore();
        assert_eq!(
            (text("a"), text("b"), text("c")),
            ("1".into(), "1".into(), "2".into())
        );
        let third = [("a", "1"), ("b", "1"), ("c", "3")];
        assert_eq!(write(&mut disk, &third), Ok(no_drift));
        fs::write(config.join("a"), "theirs").expect("a file");
        disk.begin_repair();
        // No reload follows, so the program may still have the other content.
        assert_eq!(
            write(&mut disk, &third),
            Ok(vec!["config/a".to_owned()]),
            "HUP"
        );
        assert_eq!(text("a"), "1");
    }

    #[test]
    fn restored_file_counts_as_drift_until_write_delivers_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let top = dir.path().canonicalize().expect("a directory");
        let (root, link) = (top.join("root"), top.join("b").display().to_string());
        let keys = [
            (Key::Root, &*root.display().to_string()),
            (Key::Link, &*format!("b={link}")),
            (Key::Check, "true"),
        ];
        let settings = Arc::new(settings(&keys));
        let write = |text, is_edit| Write {
            settings: Arc::clone(&settings),
            is_edit,
            ..write(&root, &[("a", "1"), ("b", "1"), ("c", text)])
        };
        let mut disk = Disk::new(&[]);
        disk.write(&write("1", false)).expect("the write succeeds");
        assert!(disk.scan().is_empty());
        fs::write(root.join("svc/db/config/a"), "theirs").expect("a file");
        fs::remove_file(&link).expect("a link");
        let drifted = [link.as_str(), "config/a"];
        assert_eq!(disk.scan(), drifted);

        // The check tests the revision's bytes, and rejects the edit.
        disk.stage(&write("typo", true)).expect("staged files");
        let read = |path| fs::read_to_string(top.join(path)).expect("a file");
        assert_eq!(["root/svc/db/config/a", "b"].map(read), ["1"; 2]);
        disk.unstage();
        assert_eq!(disk.scan(), drifted);

        let report = disk.write(&write("2", true)).expect("the write succeeds");
        assert_eq!(report.restored, ["config/a", "config/b"]);
        assert!(report.drifted.is_empty() && disk.scan().is_empty());
    }

    #[test]
    fn invalid_name_is_no_error_of_volume() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut write = write(dir.path(), &[]);
        let files = &mut Arc::make_mut(&mut write.config).files;
        Arc::make_mut(files).insert(format!("config/{}", "a".repeat(300)), String::new());
        let failed = Disk::new(&[]).write(&write).expect_err("the write fails");
        assert!(
            matches!(failed.errors[..], [DiskError::FileName(_)]),
            "{failed:?}"
        );
    }

    /// Runs a test exclusively, because a child forked by another test holds a copy of each lock until `exec`.
    fn without_other_children(test: impl FnOnce()) {
        kubesup_os::process::test_support::with_processes(async |_| test());
    }

    #[test]
    fn second_supervisor_cannot_use_locked_directory() {
        without_other_children(|| {
            let dir = tempfile::tempdir().expect("a directory");
            let write = write(dir.path(), &[("a", "1")]);
            let mut first = Disk::new(&[]);
            first.write(&write).expect("the write succeeds");
            let mut second = Disk::new(&[]);
            let rejected = second.write(&write).expect_err("the directory is locked");
            assert!(
                rejected.errors[0]
                    .to_string()
                    .contains("locked by another kubesup process"),
                "{rejected:?}"
            );
            drop(first);
            second.write(&write).expect("the lock is released");
        });
    }

    #[test]
    fn next_container_restores_replaced_link() {
        without_other_children(|| {
            let dir = tempfile::tempdir().expect("a directory");
            let top = dir.path().canonicalize().expect("a directory");
            let link = top.join("app.conf");
            let text = format!("a={}", link.display());
            let root = top.join("root").display().to_string();
            let keys = [(Key::Root, &*root), (Key::Link, &*text)];
            let write = Write {
                settings: Arc::new(settings(&keys)),
                ..write(Path::new(&root), &[("a", "1")])
            };
            Disk::new(&[]).write(&write).expect("a link");
            assert_eq!(fs::read_to_string(&link).expect("a link"), "1");
            fs::remove_file(&link).expect("a link");
            fs::write(&link, "saved").expect("a file");
            Disk::new(&[])
                .write(&write)
                .expect("the program's file is not a conflict");
            assert_eq!(fs::read_to_string(&link).expect("a file"), "1");
            // Without the link record, the origin of the file is unknown.
            fs::remove_file(&link).expect("a link");
            fs::write(&link, "saved").expect("a file");
            fs::remove_file(top.join("root/svc/db/.linked")).expect("the link record");
            assert!(Disk::new(&[]).write(&write).is_err());
        });
    }
}
