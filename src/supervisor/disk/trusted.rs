//! Lists the paths that kubesup relies on, and protects them before any process runs as the service user.

use kubesup_common::settings::TerminationLog;
use kubesup_os::files::trust::Trusted;
use kubesup_service::Write;

use super::Disk;

impl Disk {
    /// Ensures that a service user other than root or kubesup's user cannot modify any trusted path.
    pub(super) fn protect(&self, write: &Write) -> Result<(), Vec<String>> {
        let privileged = [0, rustix::process::geteuid().as_raw()];
        let user = self.user.as_ref();
        let Some(user) = user.filter(|user| !privileged.contains(&user.uid)) else {
            return Ok(());
        };
        let results = self.trusted(write).map(|path| path.protect(user));
        let errors = results.filter_map(Result::err);
        let errors: Vec<String> = errors.map(|error| error.to_string()).collect();
        if errors.is_empty() {
            Ok(())
        } else {
            Err(errors)
        }
    }

    /// Returns the trusted paths. Each directory of kubesup precedes the paths that it can contain.
    fn trusted(&self, write: &Write) -> impl Iterator<Item = Trusted> {
        let (settings, paths) = (&write.settings, &write.paths);
        let layout = [
            paths.root.clone(),
            paths.root.join("svc"),
            paths.svc.clone(),
            paths.svc.join("hooks"),
        ];
        let directories = layout.into_iter().chain(settings.cache.directory.clone());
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
        let mut outputs = vec![paths.svc.join("logs")];
        if let TerminationLog::At(path) = &settings.termination_log {
            outputs.push(path.clone());
        }
        directories
            .map(Trusted::Directory)
            .chain(std::env::current_exe().map(Trusted::Binary))
            .chain(inputs.into_iter().map(Trusted::Input))
            .chain(outputs.into_iter().map(Trusted::Output))
    }
}
