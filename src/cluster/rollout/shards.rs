//! Reads and writes the ConfigMaps that store the reports of a large group, and surveys the group.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{GetParams, PatchParams};
use kube::core::{ObjectList, PartialObjectMeta, Request, Status};
use kubesup_rollout::{Shard, ShardId, ShardPatch, Survey, WorkloadRef};
use kubesup_state::rbac::{ENDPOINT_SLICES, ROLLOUT_REPORTS};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{ErrorKind, FIELD_MANAGER, GroupRollout, RolloutError, call, compute, unconfirmed};
use crate::paging::for_each_page;
use crate::sanitize::sanitize;
use crate::workload::Workloads;

/// The number of shards that a survey reads at the same time.
/// A survey then takes four round trips, and occupies few of the API server's request slots.
const CONCURRENT_READS: usize = 8;

impl GroupRollout {
    /// Reads the reports, the peers and the workload of a large group, in that order and with consistent reads.
    ///
    /// `workload` is the owner of the Pods, if they have one. Fails if any of the reads fails.
    pub async fn survey(&self, workload: Option<&WorkloadRef>) -> Result<Survey, RolloutError> {
        let shards = stream::iter(ShardId::all()).map(|id| self.fetch_shard(id));
        let shards: Vec<_> = shards.buffered(CONCURRENT_READS).try_collect().await?;
        let slices = self.fetch_slices().await?;
        let workload = match workload {
            Some(reference) => {
                let workloads = Workloads::new(self.client.clone(), &self.namespace);
                Some(workloads.read(reference).await?.workload)
            }
            None => None,
        };
        let service = self.service.clone();
        compute(move || {
            let shards = shards.iter().flatten().map(RawShard::parse);
            Ok(Survey {
                shards: shards.collect::<Result<_, _>>()?,
                peers: kubesup_state::peers_with_long_ids(&slices, &service),
                workload,
            })
        })
        .await?
    }

    /// Reads a shard. Returns `None` if it does not exist.
    pub async fn read_shard(&self, id: ShardId) -> Result<Option<Shard>, RolloutError> {
        match self.fetch_shard(id).await? {
            Some(shard) => compute(move || shard.parse()).await?.map(Some),
            None => Ok(None),
        }
    }

    /// Creates a shard that is deleted with the state object. An existing shard keeps its reports.
    ///
    /// This is a server-side apply, because RBAC cannot restrict a `POST` by name.
    ///
    /// # RBAC
    ///
    /// rbac, large: "" configmaps get,create,patch
    pub async fn create_shard(&self, id: ShardId) -> Result<(), RolloutError> {
        let state: PartialObjectMeta<ConfigMap> = self.read_object().await?;
        let name = id.name(&self.name);
        // `blockOwnerDeletion` would need another permission.
        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": self.name, "uid": state.metadata.uid});
        let object = kube::api::Patch::Apply(json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name, "ownerReferences": [owner]},
            "data": Shard::initial_data(),
        }));
        let api = self.api::<PartialObjectMeta<ConfigMap>>();
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        let operation = self.shard_operation("create", id);
        let request = api.patch(&name, &parameters, &object);
        let response = call(&operation, self.reports_grant(), request).await?;
        confirm(&response, &name, &operation)
    }

    /// Sends the patch. The error has the kind [`ErrorKind::Conflict`] if the patch's condition does not hold.
    pub async fn patch_shard(&self, patch: &ShardPatch) -> Result<(), RolloutError> {
        let name = patch.shard().name(&self.name);
        let operation = self.shard_operation("update", patch.shard());
        let request = async {
            let collection = self.requests::<ConfigMap>().url_path;
            let request = http::Request::patch(format!("{collection}/{name}"))
                .header(http::header::CONTENT_TYPE, "application/json-patch+json")
                .header(http::header::ACCEPT, METADATA_ONLY)
                .body(without_managed_fields(patch).to_string().into_bytes())
                .map_err(kube::Error::HttpError)?;
            match self.client.request(request).await {
                Err(kube::Error::Api(status)) if is_failed_test(&status) => Ok(None),
                other => other.map(Some),
            }
        };
        match call(&operation, self.reports_grant(), request).await? {
            Some(response) => confirm(&response, &name, &operation),
            None => Err(RolloutError::new(
                ErrorKind::Conflict,
                format!("cannot {operation}: it has changed since it was read"),
            )),
        }
    }

    async fn fetch_shard(&self, id: ShardId) -> Result<Option<RawShard>, RolloutError> {
        let request = self.requests::<ConfigMap>();
        let request = request.get(&id.name(&self.name), &GetParams::default());
        let operation = self.shard_operation("read", id);
        match self.fetch(operation, self.reports_grant(), request).await {
            Ok(body) => Ok(Some(RawShard { id, body })),
            Err(error) if error.kind == ErrorKind::Missing => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn fetch_slices(&self) -> Result<Vec<EndpointSlice>, RolloutError> {
        let (selected, operation) = self.slices_query();
        let list = |page| {
            let request = self.requests::<EndpointSlice>().list(&page);
            let response = self.fetch(operation.clone(), ENDPOINT_SLICES.grant(&[]), request);
            async move {
                let body = response.await?;
                compute(move || body.parse::<ObjectList<EndpointSlice>>()).await?
            }
        };
        let mut slices = Vec::new();
        for_each_page(selected, list, |page| slices.extend(page)).await?;
        Ok(slices)
    }

    async fn fetch(
        &self,
        operation: String,
        grant: String,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<Body, RolloutError> {
        let response = async {
            let request = request.map_err(kube::Error::BuildRequest)?;
            self.client.request_text(request).await
        };
        let text = call(&operation, grant, response).await?;
        Ok(Body { operation, text })
    }

    fn requests<K: kube::Resource<DynamicType = ()>>(&self) -> Request {
        Request::new(K::url_path(&(), Some(&self.namespace)))
    }

    fn shard_operation(&self, verb: &str, id: ShardId) -> String {
        let name = id.name(&self.name);
        format!("{verb} ConfigMap {}/{name}", self.namespace)
    }

    /// Returns the fix for a missing permission. A rule with every name would be too long for a status line.
    fn reports_grant(&self) -> String {
        format!(
            "a large group needs {} on the ConfigMaps {}.NN; apply the output of kubesup rbac --large-group",
            ROLLOUT_REPORTS.verbs.join(", "),
            self.name
        )
    }
}

/// The media type of a response without the object's content.
const METADATA_ONLY: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";

/// A response that is not parsed yet. Its size depends on the group, so another thread parses it.
struct Body {
    operation: String,
    text: String,
}

impl Body {
    fn parse<T: DeserializeOwned>(&self) -> Result<T, RolloutError> {
        serde_json::from_str(&self.text).map_err(|error| {
            let (operation, reason) = (&self.operation, sanitize(&error.to_string()));
            let message = format!("cannot {operation}: invalid response: {reason}");
            RolloutError::new(ErrorKind::Unknown, message)
        })
    }
}

struct RawShard {
    id: ShardId,
    body: Body,
}

impl RawShard {
    fn parse(&self) -> Result<Shard, RolloutError> {
        let object: ConfigMap = self.body.parse()?;
        let version = object.metadata.resource_version;
        let version = version.ok_or_else(|| unconfirmed(&self.body.operation))?;
        let data = object.data.unwrap_or_default();
        Ok(Shard::parse(self.id, version, &data))
    }
}

/// Returns the operations of the patch, and one that clears `managedFields`.
///
/// That field would list the key of every member, so each response would grow with the group. The API server clears it
/// if it is a list with one empty entry.
fn without_managed_fields(patch: &ShardPatch) -> Value {
    let mut operations = patch.to_json();
    if let Value::Array(operations) = &mut operations {
        operations.push(json!({"op": "add", "path": "/metadata/managedFields", "value": [{}]}));
    }
    operations
}

/// Returns whether the API server could not apply a JSON patch to the current object.
///
/// That response is a 422 with empty details. Validation and admission policies name the object and a cause, and a
/// webhook normally sends no details.
fn is_failed_test(status: &Status) -> bool {
    let details = status.details.as_ref();
    status.code == 422 && details.is_some_and(|it| it.name.is_empty() && it.causes.is_empty())
}

/// Fails unless the response is a version of the object. A proxy may return 200 for any request.
fn confirm(
    response: &PartialObjectMeta<ConfigMap>,
    name: &str,
    operation: &str,
) -> Result<(), RolloutError> {
    let metadata = &response.metadata;
    if metadata.name.as_deref() != Some(name) || metadata.resource_version.is_none() {
        return Err(unconfirmed(operation));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::PodId;

    use super::*;
    use crate::mock_server::{Server, short_timeouts};

    #[tokio::test]
    async fn patch_requests_only_metadata_and_verifies_response() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let rollout = GroupRollout::new(client, "shop", "demo", "default");
        let member = PodId::long("3f2a9c0e-51b7-4d88");
        let data = [(member.to_string(), String::new())].into();
        let shard = Shard::parse(ShardId::of(member), "7".to_owned(), &data);
        let patch = ShardPatch::clear_for_tests(&shard).unwrap();
        let (written, ()) = tokio::join!(rollout.patch_shard(&patch), async {
            let call = server.call().await;
            assert!(
                call.head.contains("as=partialobjectmetadata;"),
                "{}",
                call.head
            );
            call.object(&json!({"metadata": {}})).await;
        });
        assert_eq!(written.unwrap_err().kind, ErrorKind::Unknown);
    }
}
