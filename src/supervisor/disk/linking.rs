//! Creates the symlinks to the service's files. The first start requires all links. Later starts recreate missing links
//! but tolerate errors.

use tracing::{info, warn};

use super::Disk;
use kubesup_os::files::ServiceFiles;

impl Disk {
    /// Creates the links, unless an earlier call succeeded. On failure, returns all errors.
    pub(super) fn link(&mut self) -> Result<(), Vec<String>> {
        let Some(links) = self.links.as_ref().filter(|_| !self.is_linked) else {
            return Ok(());
        };
        let noted = self.files.as_ref().map(ServiceFiles::noted_links);
        let noted = noted.unwrap_or_default();
        match links.make() {
            Ok(made) => {
                for path in made {
                    info!(path = %path.display(), "linked");
                }
            }
            Err(errors) => {
                let (own, errors): (Vec<_>, Vec<_>) = errors
                    .into_iter()
                    .partition(|error| links.is_the_programs(error, &noted));
                if !errors.is_empty() {
                    return Err(errors.iter().map(ToString::to_string).collect());
                }
                for error in own {
                    warn!(%error, "the link was replaced while a previous container ran, keeping the program's file");
                }
            }
        }
        self.is_linked = true;
        let links = links.noted();
        if links != noted
            && let Some(files) = &self.files
            && let Err(error) = files.note_links(&links)
        {
            warn!(%error, "cannot record the links; if the program replaces a link with a file, the next container will not start");
        }
        Ok(())
    }

    /// Recreates removed links. Errors are only logged, because they must not prevent a restart.
    pub(super) fn link_again(&self) {
        let Some(links) = self.links.as_ref().filter(|_| self.is_linked) else {
            return;
        };
        match links.make() {
            Ok(made) => {
                for path in made {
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
