//! Tracks whether the configuration needs the list of peers, which a member of a large group does not have by default.

use kubesup_render::error::{ConfigErrorKind, ConfigErrors};
use kubesup_rollout::MAX_MEMBERS;

use super::Configuration;
use super::revisions::Candidate;
use super::updater::DiskUpdate;
use crate::error::UpdateError;

impl Configuration {
    /// Returns whether a setting, the files on disk or the attempted ConfigMaps need the peers.
    pub(crate) fn needs_peers(&self) -> bool {
        let attempted = self.revisions.attempt().map(|it| it.config_maps.id());
        self.settings().needs_peers()
            || self.updater.written().is_some_and(|it| it.reads_peers)
            || (self.peer_reader).is_some_and(|reader| attempted.is_none_or(|it| it == reader))
    }

    /// Records whether a rendered update reads the peers. Fails for an edit that begins to read them in a large group.
    pub(super) fn track_peer_use(&mut self, update: &DiskUpdate) -> Result<(), UpdateError> {
        let revision = update.revision.config_maps.id();
        if !update.reads_peers {
            self.peer_reader.take_if(|reader| *reader == revision);
            return Ok(());
        }
        let is_edit = update
            .candidate
            .as_ref()
            .is_some_and(Candidate::has_config_maps)
            && self.revisions.stable() != Some(revision);
        let begins = self.updater.written().is_some_and(|it| !it.reads_peers);
        if is_edit && begins && self.revisions.forbids_peers() {
            let message = format!(
                "cannot list the peers in a group of more than {MAX_MEMBERS} Pods: remove svc.members, svc.first, \
                 svc.me.cfg and kube.endpoints from the templates and hooks (and kube.pod.zone, unless the Pod has a \
                 zone label), or use at most {MAX_MEMBERS} Pods"
            );
            let errors = ConfigErrors::of(ConfigErrorKind::Template, [message]);
            return Err(UpdateError::Config(errors));
        }
        self.peer_reader = Some(revision);
        Ok(())
    }
}
