//! Reads and extends the stored copies of a group's stable revisions.

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_os::clock;
use kubesup_rollout::history::{self, Origin, StoredData};
use kubesup_rollout::{
    ConfigMapRevision, ConfigMapRevisionId, ErrorKind, Group, Patch, RolloutError, StoredCopyError,
    stored_copy_key,
};

use super::{GroupRollout, compute, origin, revision_of};

impl GroupRollout {
    /// Reads the `resourceVersion` and the `binaryData` of the state object.
    pub async fn read_data(&self) -> Result<(String, StoredData), RolloutError> {
        let object: ConfigMap = self.read_object().await?;
        let data = object.binary_data.into_iter().flatten();
        let version = object.metadata.resource_version.unwrap_or_default();
        Ok((version, data.map(|(key, bytes)| (key, bytes.0)).collect()))
    }

    /// Reads the stored copy of a stable revision, and verifies its hash. Also returns the `resourceVersion`.
    pub async fn read_stored_copy(
        &self,
        revision: ConfigMapRevisionId,
    ) -> Result<(String, Result<ConfigMapRevision, StoredCopyError>), RolloutError> {
        let (version, mut data) = self.read_data().await?;
        let bytes = data.remove(&stored_copy_key(revision));
        let decode =
            move || ConfigMapRevision::decode(&bytes.ok_or(StoredCopyError::Missing)?, revision);
        Ok((version, compute(decode).await?))
    }

    /// Reads the [predecessors](history::predecessors) of a revision.
    pub async fn read_predecessors(
        &self,
        revision: Option<ConfigMapRevisionId>,
        started: Option<ConfigMapRevisionId>,
    ) -> Result<Vec<ConfigMapRevision>, RolloutError> {
        let (_, data) = self.read_data().await?;
        compute(move || history::predecessors(&data, revision, started)).await
    }

    /// Completes a patch that stores a stable revision.
    pub(super) async fn add_history(&self, patch: Patch) -> Result<Patch, RolloutError> {
        let Some(group) = patch.stores() else {
            return Ok(patch);
        };
        let (version, data) = self.read_data().await?;
        if version != patch.version() {
            let message = format!("cannot update {}: it has changed", self.object());
            return Err(RolloutError::new(ErrorKind::Conflict, message));
        }
        let origin = Origin {
            time: Some(origin::format_time(clock::wall())),
            cause: self.read_cause(group, &data).await,
        };
        compute(move || patch.with_data(&data, origin)).await
    }

    /// Returns the cause of the stable revision, unless the ConfigMaps cannot be read or have changed again.
    async fn read_cause(&self, group: &Group, data: &StoredData) -> Option<String> {
        let objects = self.read_all(&group.config_maps).await.ok()?;
        let cause = origin::of(&objects, data).cause?;
        (revision_of(objects).await.ok()?.id() == group.stable).then_some(cause)
    }
}
