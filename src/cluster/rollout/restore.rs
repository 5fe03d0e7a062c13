//! Writes an earlier revision back to the ConfigMaps, for `kubesup rollout undo`. The supervisor never does that.
//!
//! Kubernetes has no transaction across objects. The caller therefore tests every write first, each write requires the
//! version that the user has seen, and a failed write reverses those before it.

mod content;
mod ownership;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kubesup_rollout::history::{Origin, StoredData};
use kubesup_rollout::{ConfigMapRevision, ErrorKind, RolloutError};
use serde_json::json;

use super::{GroupRollout, call, origin, revision_of};
use crate::sanitize::sanitize;

/// The field manager of an undo, until it hands its fields to the tool that applies the ConfigMap.
const UNDO_MANAGER: &str = "kubesup-undo";

/// Maximum number of attempts to hand over the fields, if another client writes the ConfigMap at the same time.
const MAX_HANDOVER_ATTEMPTS: usize = 3;

/// The current ConfigMaps of a group.
#[derive(Debug, Clone)]
pub struct LiveConfigMaps {
    names: Vec<String>,
    /// The ConfigMaps that exist.
    pub objects: Vec<ConfigMap>,
    /// Their content.
    pub revision: ConfigMapRevision,
}

impl LiveConfigMaps {
    /// Returns the time and the cause of the last edit. `data` has the group's history.
    pub fn origin(&self, data: &StoredData) -> Origin {
        origin::of(&self.objects, data)
    }

    /// Returns the ConfigMap with this name, if it exists.
    pub fn get(&self, name: &str) -> Option<&ConfigMap> {
        (self.objects.iter()).find(|it| it.metadata.name.as_deref() == Some(name))
    }

    /// Returns the writes that restore a revision. A deletion comes last, because its reversal creates another object.
    fn writes(&self, wanted: &ConfigMapRevision) -> Vec<Write> {
        let write = |name: &String| Write {
            name: name.clone(),
            from: self.get(name).cloned(),
            to: content::restored(name, self.get(name), wanted),
        };
        let changed = self.revision.changed_config_maps(wanted);
        let mut writes: Vec<_> = changed.into_iter().map(write).collect();
        writes.sort_by_key(|it| it.to.is_none());
        writes
    }
}

/// The creation, change or deletion of one ConfigMap.
struct Write {
    name: String,
    from: Option<ConfigMap>,
    to: Option<ConfigMap>,
}

/// Whether the API server stores a write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    DryRun,
    Store,
}

/// The reason why an undo has not restored its revision.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// This ConfigMap is no longer at the version that was read.
    #[error(
        "cannot undo: ConfigMap {0} was edited after it was read for the diff; nothing was changed; run the command again"
    )]
    Edited(String),
    /// A request has failed, and no ConfigMap was changed.
    #[error("{0}; nothing was changed")]
    Request(#[from] RolloutError),
    /// A request has failed, and these ConfigMaps may have the restored content.
    #[error(
        "{0}; the undo may have changed ConfigMap {names}; check kubesup rollout history, and repeat the undo with --to-revision",
        names = .1.join(", ")
    )]
    Partial(RolloutError, Vec<String>),
}

impl GroupRollout {
    /// Reads the ConfigMaps with their metadata.
    pub async fn read_live(&self, names: &[String]) -> Result<LiveConfigMaps, RolloutError> {
        let objects = self.read_all(names).await?;
        Ok(LiveConfigMaps {
            names: names.to_vec(),
            revision: revision_of(objects.clone()).await?,
            objects,
        })
    }

    /// Fails if the API server would reject a write of [`GroupRollout::restore`]. Changes nothing.
    pub async fn test_restore(
        &self,
        live: &LiveConfigMaps,
        wanted: &ConfigMapRevision,
    ) -> Result<(), RestoreError> {
        for write in live.writes(wanted) {
            let result = self.write(&write, Mode::DryRun).await;
            result.map_err(|error| unchanged(&write, error))?;
        }
        Ok(())
    }

    /// Writes `wanted` to the ConfigMaps that differ from it, unless any ConfigMap has changed since `live` was read.
    ///
    /// Returns an error for each restored ConfigMap whose next server-side apply may report a conflict.
    pub async fn restore(
        &self,
        live: &LiveConfigMaps,
        wanted: &ConfigMapRevision,
    ) -> Result<Vec<RolloutError>, RestoreError> {
        let current = self.read_live(&live.names).await?;
        let version = |all: &LiveConfigMaps, name| all.get(name)?.resource_version();
        let mut names = live.names.iter();
        if let Some(name) = names.find(|name| version(live, name) != version(&current, name)) {
            return Err(RestoreError::Edited(sanitize(name)));
        }
        let mut done = Vec::new();
        for write in live.writes(wanted) {
            match self.write(&write, Mode::Store).await {
                Ok(stored) => done.push(Write {
                    to: stored,
                    ..write
                }),
                Err(error) => return Err(self.reverse(done, &write, error).await),
            }
        }
        let mut warnings = Vec::new();
        for write in &done {
            warnings.extend(self.hand_over(write).await.err());
        }
        Ok(warnings)
    }

    /// Reverses the writes that precede a failed one, and returns the error of the undo.
    async fn reverse(&self, done: Vec<Write>, failed: &Write, error: RolloutError) -> RestoreError {
        let mut remaining = Vec::new();
        if error.kind == ErrorKind::Unknown {
            remaining.push(failed.name.clone());
        }
        for write in done {
            let reversal = Write {
                name: write.name.clone(),
                from: write.to.clone(),
                to: write.from.clone(),
            };
            if self.write(&reversal, Mode::Store).await.is_err() {
                remaining.push(write.name.clone());
            }
            // The error of the undo matters more.
            let _keeps_fields = self.hand_over(&write).await;
        }
        if remaining.is_empty() {
            unchanged(failed, error)
        } else {
            RestoreError::Partial(error, remaining)
        }
    }

    /// Sends a write, and returns the resulting ConfigMap.
    async fn write(&self, write: &Write, mode: Mode) -> Result<Option<ConfigMap>, RolloutError> {
        let (api, dry_run) = (self.api::<ConfigMap>(), mode == Mode::DryRun);
        let field_manager = Some(UNDO_MANAGER.to_owned());
        let describe = |verb: &str| {
            let object = format!("ConfigMap {}/{}", self.namespace, sanitize(&write.name));
            let grant =
                format!("an undo uses your own credentials, which need {verb} on configmaps");
            (format!("{verb} {object}"), grant)
        };
        match (&write.from, &write.to) {
            (Some(from), Some(to)) => {
                let (operation, grant) = describe("patch");
                let parameters = PatchParams {
                    dry_run,
                    field_manager,
                    ..PatchParams::default()
                };
                let patch = Patch::Merge(content::merge_patch(from, to));
                let request = api.patch(&write.name, &parameters, &patch);
                call(&operation, grant, request).await.map(Some)
            }
            (None, Some(to)) => {
                let (operation, grant) = describe("create");
                let parameters = PostParams {
                    dry_run,
                    field_manager,
                };
                let mut object = to.clone();
                object.metadata.resource_version = None;
                let request = api.create(&parameters, &object);
                call(&operation, grant, request).await.map(Some)
            }
            (Some(from), None) => {
                let (operation, grant) = describe("delete");
                let parameters = DeleteParams {
                    dry_run,
                    preconditions: Some(Preconditions {
                        resource_version: from.resource_version(),
                        uid: from.uid(),
                    }),
                    ..DeleteParams::default()
                };
                let request = api.delete(&write.name, &parameters);
                call(&operation, grant, request).await.map(|_| None)
            }
            (None, None) => Ok(None),
        }
    }

    /// Gives the fields that a write has changed to the tool that applies the ConfigMap.
    async fn hand_over(&self, write: &Write) -> Result<(), RolloutError> {
        let (api, name) = (self.api::<ConfigMap>(), &write.name);
        let operation = format!(
            "update the managed fields of ConfigMap {}/{name}",
            self.namespace
        );
        let before = write.from.as_ref().map_or_default(origin::managers);
        let mut attempts = 1;
        loop {
            let Some(object) = self.read_all(std::slice::from_ref(name)).await?.pop() else {
                return Ok(());
            };
            let entries = ownership::hand_over(before, origin::managers(&object), UNDO_MANAGER);
            let version = object.resource_version();
            let metadata = json!({"resourceVersion": version, "managedFields": entries});
            let patch = Patch::Merge(json!({"metadata": metadata}));
            let (parameters, grant) = (PatchParams::default(), "you need patch on configmaps");
            let request = api.patch(name, &parameters, &patch);
            match call(&operation, grant.to_owned(), request).await {
                Err(it) if it.kind == ErrorKind::Conflict && attempts < MAX_HANDOVER_ATTEMPTS => {
                    attempts += 1;
                }
                result => return result.map(drop),
            }
        }
    }
}

/// Returns the error for a failed write, if no ConfigMap has changed.
fn unchanged(write: &Write, error: RolloutError) -> RestoreError {
    match error.kind {
        ErrorKind::Conflict | ErrorKind::Missing => RestoreError::Edited(sanitize(&write.name)),
        _ => RestoreError::Request(error),
    }
}
