//! Creates the symlinks to the service's files, and restores them before the program starts, reloads or is checked.
//!
//! A program that starts as root must not read a file that one of its workers has put in place of a link. If the links
//! cannot be restored before a start, kubesup exits.

use std::collections::BTreeMap;
use std::path::Path;

use kubesup_lifecycle::Files;
use kubesup_os::files::Links;
use kubesup_service::DiskError;
use kubesup_settings::Settings;
use tracing::{debug, info, warn};

use super::{Disk, Uploaded};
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
        let (Some(links), Some(files)) = (&mut self.links, &self.files) else {
            return Ok(());
        };
        links.set_record(files.recorded_links());
        let created = links.create_first().map_err(|errors| {
            let errors = errors.iter().map(|it| DiskError::Link(it.to_string()));
            errors.collect::<Vec<_>>()
        })?;
        for path in created {
            info!(path = %path.display(), "linked");
        }
        self.is_linked = true;
        self.record_links();
        Ok(())
    }

    /// Records the links in their current directories, for later repairs and for the next container.
    fn record_links(&mut self) {
        let (Some(links), Some(files)) = (&mut self.links, &self.files) else {
            return;
        };
        let record = links.record();
        if record != files.recorded_links()
            && let Err(error) = files.record_links(&record)
        {
            warn!(%error, "cannot record the links; if the program replaces a link with a file, the next container will not start");
        }
        links.set_record(record);
    }

    /// Returns the path and the target of each link that another process has changed or removed.
    pub(super) fn changed_links(&self) -> BTreeMap<String, String> {
        let (Some(links), true) = (&self.links, self.is_linked) else {
            return BTreeMap::new();
        };
        let changed = links.changed().into_iter();
        changed
            .map(|(path, target)| (path.display().to_string(), target.to_owned()))
            .collect()
    }

    /// Restores the links while the program runs, which may have loaded another file in their place.
    pub(super) fn repair_links(&mut self) -> Result<(), Vec<DiskError>> {
        let changed = self.changed_links();
        self.drift.found.retain(|path| !changed.contains_key(path));
        self.drift.repaired.extend(changed);
        self.restore_links().map_err(|error| vec![error])
    }

    /// Adds and removes the links of live directories after a write of these files. Also replaces the links to the
    /// changed paths, so that a program that watches a link's directory receives an event.
    pub(super) fn update_links(
        &mut self,
        rendered: &Files,
        uploaded: &Uploaded,
        changed: &[String],
    ) -> Result<(), Vec<DiskError>> {
        let Some(links) = &mut self.links else {
            return Ok(());
        };
        let uploaded = uploaded.keys().map(|name| format!("files/{name}"));
        let files = rendered.keys().cloned().chain(uploaded).collect();
        if !self.is_linked {
            links.set_files(files);
            return Ok(());
        }
        for error in links.renew(changed) {
            warn!(%error, "cannot renew link after its target changed");
        }
        let updated = links.update(files, changed);
        updated.map_err(|error| vec![DiskError::Link(error.to_string())])
    }

    /// Recreates the links that another process has changed or removed. On failure, returns the first error.
    pub(crate) fn restore_links(&mut self) -> Result<(), DiskError> {
        let (Some(links), true) = (&self.links, self.is_linked) else {
            return Ok(());
        };
        match links.create() {
            Ok(created) => {
                for path in &created {
                    info!(path = %path.display(), "restored link that was changed or removed externally");
                }
                if !created.is_empty() {
                    self.record_links();
                }
                Ok(())
            }
            Err(errors) => {
                // The cause can suggest a path that the other process chose, which the user must not follow.
                for error in &errors {
                    debug!(%error, "cannot restore link");
                }
                let path = errors.into_iter().next().map(|error| error.path);
                Err(DiskError::LostLink(path.unwrap_or_default()))
            }
        }
    }
}
