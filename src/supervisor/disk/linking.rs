//! Creates the symlinks to the service's files. The first start requires all links. Later starts recreate missing links
//! but tolerate errors.

use std::path::Path;

use kubesup_os::files::{Links, ServiceFiles};
use kubesup_service::DiskError;
use kubesup_settings::Settings;
use tracing::{info, warn};

use super::Disk;
use crate::Host;

impl Disk {
    /// Returns the links to the service directory `svc` that kubesup may create on this host.
    pub(super) fn permitted_links(&self, settings: &Settings, svc: &Path) -> Links {
        let Host::Workstation { links, on_conflict } = &self.host else {
            return Links::new(settings.links.clone(), settings.on_link_conflict, svc);
        };
        if *links != settings.links || *on_conflict != settings.on_link_conflict {
            warn!(
                "ignoring the annotations kubesup.dev/link and kubesup.dev/link-replace outside a Pod, so the program \
                 may read this machine's own files; to change those files, pass --link and --link-replace"
            );
        }
        Links::new(links.clone(), *on_conflict, svc)
    }

    /// Creates the links, unless an earlier call succeeded. On failure, returns all errors.
    pub(super) fn link(&mut self) -> Result<(), Vec<DiskError>> {
        if self.is_linked {
            return Ok(());
        }
        let Some(links) = &self.links else {
            return Ok(());
        };
        let recorded = self
            .files
            .as_ref()
            .map(ServiceFiles::recorded_links)
            .unwrap_or_default();
        match links.create() {
            Ok(created) => {
                for path in created {
                    info!(path = %path.display(), "linked");
                }
            }
            Err(errors) => {
                let (replaced, errors): (Vec<_>, Vec<_>) = errors
                    .into_iter()
                    .partition(|error| links.is_replaced_by_program(error, &recorded));
                if !errors.is_empty() {
                    return Err(errors
                        .iter()
                        .map(|error| DiskError::Link(error.to_string()))
                        .collect());
                }
                for error in replaced {
                    warn!(%error, "the link was replaced while a previous container ran, keeping the program's file");
                }
            }
        }
        self.is_linked = true;
        let links = links.record();
        if links != recorded
            && let Some(files) = &self.files
            && let Err(error) = files.record_links(&links)
        {
            warn!(%error, "cannot record the links; if the program replaces a link with a file, the next container will not start");
        }
        Ok(())
    }

    /// Replaces the links to the changed paths, so that a program that watches a link's directory receives an event.
    pub(super) fn renew_links(&self, changed: &[String]) {
        if !self.is_linked {
            return;
        }
        let Some(links) = &self.links else {
            return;
        };
        for error in links.renew(changed) {
            warn!(%error, "cannot renew link after its target changed");
        }
    }

    /// Recreates removed links. Errors are only logged, because they must not prevent a restart.
    pub(super) fn restore_links(&self) {
        if !self.is_linked {
            return;
        }
        let Some(links) = &self.links else {
            return;
        };
        match links.create() {
            Ok(created) => {
                for path in created {
                    info!(path = %path.display(), "restored link that was changed or removed externally");
                }
            }
            Err(errors) => {
                for error in errors {
                    warn!(%error, "cannot restore link, starting the program anyway");
                }
            }
        }
    }
}
