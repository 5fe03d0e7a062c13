//! Lists the paths that kubesup relies on, and protects them before any process runs.

use std::fs;

use kubesup_os::files::trust::Trusted;
use kubesup_service::{DiskError, Write};
use kubesup_settings::paths::DISK;
use kubesup_settings::{Credentials, TerminationLog};
use tracing::info;

use super::Disk;

/// The directories in which the program keeps its own files. They can be volumes that it writes through `fsGroup`.
const PROGRAM_DIRECTORIES: [&str; 4] = ["data", "logs", "static", "var"];

impl Disk {
    /// Ensures that a service user other than root or kubesup's user cannot modify any trusted path.
    ///
    /// A program that starts as root can drop privileges itself, so kubesup then protects its own directories from all
    /// other users. If that fails, the program still starts, because it might never switch users.
    pub(super) fn protect(&self, write: &Write) -> Result<(), Vec<DiskError>> {
        let own = rustix::process::geteuid().as_raw();
        let user = self
            .user
            .as_ref()
            .filter(|user| ![0, own].contains(&user.uid));
        if user.is_none() && own != 0 {
            return Ok(());
        }
        let paths = self.trusted(write).filter(|path| match path {
            Trusted::Directory(_) | Trusted::Tree(_) => true,
            // Elsewhere, the program may need to write to the directory of the binary, such as `/app`.
            Trusted::Binary(path) if path.starts_with(&write.paths.root) => true,
            _ => user.is_some(),
        });
        let errors: Vec<DiskError> = paths
            .filter_map(|path| path.protect(user).err())
            .map(|error| DiskError::UntrustedPath(error.to_string()))
            .collect();
        if user.is_some() && !errors.is_empty() {
            return Err(errors);
        }
        if let Some(error) = errors.first() {
            info!(%error, "kubesup is not protected if the program switches users");
        }
        Ok(())
    }

    /// Returns the trusted paths. Each directory of kubesup precedes the paths that it can contain.
    fn trusted(&self, write: &Write) -> impl Iterator<Item = Trusted> {
        let (settings, paths) = (&write.settings, &write.paths);
        let mut layout = vec![
            paths.root.clone(),
            paths.root.join("svc"),
            paths.svc.clone(),
        ];
        let disk = paths.root.join(DISK);
        if disk.is_dir() {
            layout.extend([disk.clone(), disk.join("svc"), paths.disk_svc()]);
        }
        let mut trees = vec![paths.root.join("user")];
        for entry in fs::read_dir(&paths.svc).into_iter().flatten().flatten() {
            if !PROGRAM_DIRECTORIES
                .iter()
                .any(|name| entry.file_name() == *name)
            {
                trees.push(entry.path());
            }
        }
        let hooks = paths.svc.join("hooks");
        let directories = [hooks].into_iter().chain(settings.cache.directory.clone());
        let mut inputs = self.input_paths.clone();
        inputs.push(kubesup_service::user_toml(settings));
        if let Some(tls) = &settings.tls {
            inputs.extend(
                [&tls.key, &tls.certs]
                    .into_iter()
                    .chain(&tls.ca_certs)
                    .cloned(),
            );
        }
        if let Some(Credentials::File(path)) = &settings.reconfigure_credentials {
            inputs.push(path.clone());
        }
        let mut outputs = vec![paths.svc.join("logs")];
        if let TerminationLog::At(path) = &settings.termination_log {
            outputs.push(path.clone());
        }
        layout
            .into_iter()
            .map(Trusted::Directory)
            .chain(trees.into_iter().map(Trusted::Tree))
            // The cache can be in the directory of the binary.
            .chain(std::env::current_exe().map(Trusted::Binary))
            .chain(directories.map(Trusted::Directory))
            .chain(inputs.into_iter().map(Trusted::Input))
            .chain(outputs.into_iter().map(Trusted::Output))
    }
}
