//! Watches, reads and patches a group's rollout state, and makes the consistent reads that the rollout protocol needs.
//!
//! Each read lists by name or label without a `resourceVersion`. The result is therefore never older than the request,
//! and needs the same permission as the watch. The reports of a large group are never watched, so they use `get`.

mod history;
mod origin;
mod restore;
mod shards;
mod times;

use std::collections::BTreeMap;

use futures::{Stream, StreamExt as _, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, PatchParams};
use kube::core::{ObjectMeta, PartialObjectMeta};
use kube::{Api, Client, ResourceExt as _};
use kubesup_os::blocking::Blocking;
use kubesup_rollout::{
    ConfigMapRevision, Patch, Peer, RolloutState, STATE_ANNOTATION, SecretsId, StateError,
    WAVES_ANNOTATION,
};
pub use kubesup_rollout::{ErrorKind, RolloutError};
use kubesup_settings::names::SERVICE_LABEL;
use kubesup_state::rbac::{
    CONFIG_MAPS, ENDPOINT_SLICES, PODS, Permission, ROLLOUT_STATE, ROLLOUT_WRITES, SECRETS,
};
use kubesup_state::{Delta, PodIdentity, TypedDelta, WatchError, WatchKey, WatchUpdate, pod};
use tokio::sync::{mpsc, watch};

pub use self::restore::{LiveConfigMaps, RestoreError};
pub use self::times::{ObjectTimes, PodTimes};
use super::access::{AccessError, Object, classify_error};
use super::client::Connection;
use super::freshness::Freshness;
use super::paging::for_each_page;
use super::retry_after;
use super::sanitize::sanitize;
use super::status::lacks_permission;
use super::timeouts::CALL;
use super::watch::watch_one;

/// The owner of the fields that kubesup writes. Flux removes fields whose owner starts with `kubectl`, so the name must
/// not depend on the executable, which can be a kubectl plugin.
const FIELD_MANAGER: &str = "kubesup";

/// The number of Pods in one response. A decoded page must fit into the 64 MiB of the gate.
const PODS_PER_PAGE: u32 = 100;

/// The rollout state at one version of the state object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredState {
    /// The `resourceVersion`, which is the precondition for the next patch.
    pub version: String,
    /// The parsed state annotation.
    pub state: Result<RolloutState, StateError>,
}

impl StoredState {
    fn new(metadata: &ObjectMeta) -> StoredState {
        let annotations = metadata.annotations.as_ref();
        StoredState {
            version: metadata.resource_version.clone().unwrap_or_default(),
            state: RolloutState::from_annotations(annotations.unwrap_or(&BTreeMap::new())),
        }
    }
}

fn annotation<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(name).map(String::as_str)
}

/// An update from [`GroupRollout::watch`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most values have a state")]
pub enum StateUpdate {
    /// The current state, or an error of the kind [`ErrorKind::Missing`].
    Seen(Result<StoredState, RolloutError>),
    /// The watch failed with this error, or recovered. The watch retries by itself.
    WatchError(Option<WatchError>),
}

/// A handle to the objects of a group's rollout.
#[derive(Clone)]
pub struct GroupRollout {
    client: Client,
    namespace: String,
    service: String,
    name: String,
}

/// The result of [`GroupRollout::read_secrets`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CurrentSecrets {
    /// The ID of their content.
    pub id: SecretsId,
    /// The names of the Secrets that do not exist.
    pub absent: Vec<String>,
}

impl GroupRollout {
    /// Creates a handle for the group of a peer Service.
    pub fn new(client: Client, namespace: &str, service: &str, group: &str) -> GroupRollout {
        GroupRollout {
            client,
            namespace: namespace.to_owned(),
            service: service.to_owned(),
            name: kubesup_settings::rollout_state_name(service, group),
        }
    }

    /// Describes the state object, as in `ConfigMap shop/kubesup.demo.default.rollout`.
    pub fn object(&self) -> String {
        format!("ConfigMap {}/{}", self.namespace, self.name)
    }

    pub(super) fn watch_key(&self) -> WatchKey {
        WatchKey::RolloutState {
            name: self.name.clone(),
        }
    }

    /// Watches the metadata of the state object until the stream is dropped. The stored copy is not transferred.
    pub fn watch(
        &self,
        connection: Connection,
        freshness: watch::Sender<Freshness>,
    ) -> impl Stream<Item = StateUpdate> + Send + use<> {
        let identity = PodIdentity {
            namespace: self.namespace.clone(),
            ..PodIdentity::default()
        };
        let key = self.watch_key();
        let (sender, mut receiver) = mpsc::channel(1);
        let watching = stream::once(watch_one(connection, identity, key, sender, freshness));
        let this = self.clone();
        let updates = stream::poll_fn(move |context| receiver.poll_recv(context));
        let updates = updates.map(move |update| this.convert(update));
        stream::select(watching.map(|()| None), updates).filter_map(std::future::ready)
    }

    fn convert(&self, update: WatchUpdate) -> Option<StateUpdate> {
        let object = match update {
            WatchUpdate::Changed {
                change: TypedDelta::ConfigMaps(delta),
                ..
            } => match delta {
                Delta::Reset(all) => all.into_iter().next(),
                Delta::Apply(object) => Some(*object),
                Delta::Delete(_) => None,
            },
            WatchUpdate::Error { error, .. } => return Some(StateUpdate::WatchError(error)),
            _ => return None,
        };
        let stored = object.map(|object| StoredState::new(&object.metadata));
        Some(StateUpdate::Seen(stored.ok_or_else(|| self.missing())))
    }

    /// Reads the state without the stored copy.
    ///
    /// # RBAC
    ///
    /// rbac, rollout: "" configmaps list,watch
    pub async fn read(&self) -> Result<StoredState, RolloutError> {
        let object: PartialObjectMeta<ConfigMap> = self.read_object().await?;
        Ok(StoredState::new(&object.metadata))
    }

    /// Reads the ConfigMaps. The result omits those that do not exist.
    pub async fn read_config_maps(
        &self,
        names: &[String],
    ) -> Result<ConfigMapRevision, RolloutError> {
        revision_of(self.read_all(names).await?).await
    }

    async fn read_all(&self, names: &[String]) -> Result<Vec<ConfigMap>, RolloutError> {
        let mut objects = Vec::new();
        for name in names {
            objects.extend(self.read_named::<ConfigMap>(name, &CONFIG_MAPS).await?);
        }
        Ok(objects)
    }

    /// Reads the Secrets, and discards their values.
    pub async fn read_secrets(&self, names: &[String]) -> Result<CurrentSecrets, RolloutError> {
        let (mut secrets, mut absent) = (Vec::new(), Vec::new());
        for name in names {
            if let Some(secret) = self.read_named::<Secret>(name, &SECRETS).await? {
                let data = secret
                    .data
                    .into_iter()
                    .flatten()
                    .map(|(key, bytes)| (key, bytes.0.into()));
                secrets.push((secret.metadata.uid.unwrap_or_default(), data.collect()));
            } else {
                absent.push(name.clone());
            }
        }
        let secrets = secrets.iter().map(|(uid, data)| (uid.as_str(), data));
        Ok(CurrentSecrets {
            id: SecretsId::of(names, secrets),
            absent,
        })
    }

    /// Reads the members from the EndpointSlices of the peer Service.
    pub async fn read_peers(&self) -> Result<Vec<Peer>, RolloutError> {
        let (api, mut slices) = (&self.api::<EndpointSlice>(), Vec::new());
        let (selected, operation) = self.slices_query();
        let operation = &operation;
        let list = |page| async move {
            call(operation, ENDPOINT_SLICES.grant(&[]), api.list(&page)).await
        };
        for_each_page(selected, list, |page| slices.extend(page)).await?;
        Ok(kubesup_state::peers(&slices, &self.service))
    }

    /// Reads the Pods with these labels, and adds the number of restarts to each peer. Returns the times of each Pod by
    /// name.
    pub async fn inspect_pods(
        &self,
        peers: &mut [Peer],
        labels: &str,
    ) -> Result<BTreeMap<String, PodTimes>, RolloutError> {
        let (api, mut restarts, mut times) = (&self.api::<Pod>(), BTreeMap::new(), BTreeMap::new());
        let operation = &format!("list the Pods in {}", self.namespace);
        let selected = ListParams::default().labels(labels).limit(PODS_PER_PAGE);
        let list = |page| async move { call(operation, PODS.grant(&[]), api.list(&page)).await };
        for_each_page(selected, list, |pods| {
            restarts.extend(pods.iter().map(|it| (it.name_any(), pod::restarts(it))));
            times.extend(pods.iter().map(|it| (it.name_any(), PodTimes::of(it))));
        })
        .await?;
        for peer in peers {
            peer.restarts = restarts.get(&peer.name).copied();
        }
        Ok(times)
    }

    /// Returns the parameters that select the EndpointSlices of the peer Service, and the operation for an error.
    fn slices_query(&self) -> (ListParams, String) {
        let service = &self.service;
        let selected = ListParams::default().labels(&format!("{SERVICE_LABEL}={service}"));
        let operation = format!(
            "read the EndpointSlices of Service {}/{service}",
            self.namespace
        );
        (selected, operation)
    }

    /// Sends the patch, and returns the state that it produced.
    ///
    /// # RBAC
    ///
    /// rbac, rollout: "" configmaps patch
    pub async fn patch(&self, patch: &Patch) -> Result<StoredState, RolloutError> {
        let parameters = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let patch = Box::pin(self.add_history(patch.clone())).await?;
        let body = &compute(move || patch.to_json()).await?;
        let api = self.api::<PartialObjectMeta<ConfigMap>>();
        let operation = format!("update {}", self.object());
        let grant = ROLLOUT_WRITES.grant(std::slice::from_ref(&self.name));
        let merge = kube::api::Patch::Merge(body);
        let response = match call(
            &operation,
            grant,
            api.patch(&self.name, &parameters, &merge),
        )
        .await
        {
            Err(error) if error.kind == ErrorKind::Missing => return Err(self.missing()),
            other => other?.metadata,
        };
        // A merge patch keeps an annotation that it omits, and removes one that is null.
        let is_written = |name: &str| {
            let sent = body.pointer("/metadata/annotations");
            let sent = sent.and_then(|all| all.get(name));
            sent.is_none_or(|sent| annotation(&response, name) == sent.as_str())
        };
        if !is_written(STATE_ANNOTATION)
            || !is_written(WAVES_ANNOTATION)
            || response.resource_version.is_none()
        {
            return Err(unconfirmed(&operation));
        }
        Ok(StoredState::new(&response))
    }

    fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    async fn read_object<K: Object>(&self) -> Result<K, RolloutError> {
        let object = self.read_named(&self.name, &ROLLOUT_STATE).await?;
        object.ok_or_else(|| self.missing())
    }

    async fn read_named<K: Object>(
        &self,
        name: &str,
        permission: &Permission,
    ) -> Result<Option<K>, RolloutError> {
        let api = self.api::<K>();
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        // The name can come from the state, which other Pods write.
        let printable = sanitize(name);
        let operation = format!("read {} {}/{printable}", K::kind(&()), self.namespace);
        let list = call(&operation, permission.grant(&[printable]), api.list(&named)).await?;
        Ok(list
            .into_iter()
            .find(|object| object.meta().name.as_deref() == Some(name)))
    }

    fn missing(&self) -> RolloutError {
        let GroupRollout {
            namespace, name, ..
        } = self;
        RolloutError::new(
            ErrorKind::Missing,
            format!(
                "cannot find the rollout state: {} does not exist; apply the output of kubesup rbac, or run \
                 kubectl create configmap -n {namespace} {name}",
                self.object()
            ),
        )
    }
}

/// Returns the revision of these ConfigMaps.
async fn revision_of(objects: Vec<ConfigMap>) -> Result<ConfigMapRevision, RolloutError> {
    let content = |object: ConfigMap| {
        let text = (object.data.into_iter().flatten()).map(|(key, text)| (key, text.into_bytes()));
        let binary = (object.binary_data.into_iter().flatten()).map(|(key, bytes)| (key, bytes.0));
        let data = text.chain(binary).map(|(key, bytes)| (key, bytes.into()));
        (object.metadata.name.unwrap_or_default(), data.collect())
    };
    compute(move || ConfigMapRevision::new(objects.into_iter().map(content).collect())).await
}

/// Returns the error for a successful response that does not show the requested object or change.
fn unconfirmed(operation: &str) -> RolloutError {
    RolloutError::new(
        ErrorKind::Unknown,
        format!(
            "cannot {operation}: the response does not match the request; check the API server, its admission \
             webhooks and any proxies in front of it"
        ),
    )
}

/// Hashes, encodes or parses objects on another thread, because the duration depends on their size.
async fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, RolloutError> {
    let result = Blocking::spawn_or_run("rollout", work).wait().await;
    let message = "internal error: processing a rollout request panicked; please report this bug";
    (result.and_then(Result::ok)).ok_or_else(|| RolloutError::new(ErrorKind::Unknown, message))
}

/// Sends a request with a timeout for each attempt. `grant` is the fix for a missing permission.
pub(super) async fn call<T>(
    operation: &str,
    grant: String,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, RolloutError> {
    let failed =
        |kind, cause: &str| RolloutError::new(kind, format!("cannot {operation}: {cause}"));
    let error = match retry_after::timeout(CALL, request).await {
        Ok(Ok(response)) => return Ok(response),
        Ok(Err(kube::Error::Api(status))) if lacks_permission(&status) => {
            return Err(failed(
                ErrorKind::Rejected,
                &format!("403 forbidden; {grant}"),
            ));
        }
        Ok(Err(error)) => error,
        Err(_elapsed) => {
            let cause = AccessError::Unreachable(format!("no response within {CALL:?}"));
            return Err(failed(ErrorKind::Unknown, &cause.to_string()));
        }
    };
    let cause = classify_error(&error);
    let kind = match (&error, &cause) {
        (kube::Error::Api(status), _) => match status.code {
            404 => ErrorKind::Missing,
            409 => ErrorKind::Conflict,
            400 | 401 | 403 | 405 | 413 | 422 => ErrorKind::Rejected,
            _ => ErrorKind::Unknown,
        },
        (_, AccessError::Credentials(_) | AccessError::Untrusted(_)) => ErrorKind::Rejected,
        (_, AccessError::Proxy(error)) if error.is_permanent() => ErrorKind::Rejected,
        _ => ErrorKind::Unknown,
    };
    Err(RolloutError {
        retry_after: retry_after::of_error(&error),
        ..failed(kind, &sanitize(&cause.to_string()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mock_server::{Server, short_timeouts};

    #[tokio::test]
    async fn unconfirmed_patch_has_unknown_outcome() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let rollout = GroupRollout::new(client, "shop", "demo", "default");
        let patch = Patch::new("7", &RolloutState::default(), RolloutState::new(None));
        let other =
            json!({"metadata": {"resourceVersion": "8", "annotations": {STATE_ANNOTATION: "{}"}}});
        let (written, ()) = tokio::join!(rollout.patch(&patch), async {
            server.call().await.object(&other).await;
        });
        assert_eq!(written.unwrap_err().kind, ErrorKind::Unknown);
        let (written, ()) = tokio::join!(rollout.patch(&patch), async {
            server.call().await.reject(504).await;
        });
        assert_eq!(written.unwrap_err().kind, ErrorKind::Unknown);
    }

    #[tokio::test]
    async fn throttled_patch_reports_delay() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let rollout = GroupRollout::new(client, "shop", "demo", "default");
        let patch = Patch::new("7", &RolloutState::default(), RolloutState::new(None));
        let (written, ()) = tokio::join!(rollout.patch(&patch), async {
            let response = "HTTP/1.1 429 X\r\nRetry-After: 8\r\nContent-Length: 0\r\n\r\n";
            server.call().await.raw(response).await;
        });
        let error = written.unwrap_err();
        assert_eq!(
            (error.kind, error.retry_after.as_secs()),
            (ErrorKind::Unknown, 8)
        );
    }

    #[tokio::test]
    async fn peers_come_from_every_page() {
        let server = Server::start().await;
        let client = server.connect(short_timeouts()).await.client();
        let rollout = GroupRollout::new(client, "shop", "demo", "default");
        let page = |pod: &str, next: &str| {
            let endpoint = json!({"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod", "name": pod, "uid": pod}});
            let metadata = json!({"name": pod, "labels": {SERVICE_LABEL: "demo"}});
            let slice =
                json!({"metadata": metadata, "addressType": "IPv4", "endpoints": [endpoint]});
            json!({"metadata": {"continue": next}, "items": [slice]})
        };
        let empty = json!({"metadata": {"continue": "third"}, "items": []});
        let (peers, ()) = tokio::join!(rollout.read_peers(), async {
            for (token, page) in [
                (None, page("a", "second")),
                (Some("second"), empty),
                (Some("third"), page("b", "")),
            ] {
                let call = server.list("endpointslices").await;
                assert_eq!(call.parameter("continue"), token);
                assert_eq!(call.parameter("limit"), Some("500"));
                call.object(&page).await;
            }
        });
        let mut names: Vec<_> = peers.unwrap().into_iter().map(|it| it.name).collect();
        names.sort();
        assert_eq!(names, ["a", "b"]);
    }

    #[tokio::test]
    async fn state_requests_transfer_only_metadata() {
        let server = Server::start().await;
        let connection = server.connect(short_timeouts()).await;
        let rollout = GroupRollout::new(connection.client(), "shop", "demo", "default");
        let updates = rollout.watch(connection, watch::channel(Freshness::default()).0);
        let requests = async {
            let list = server.list("configmaps").await;
            assert!(
                list.head.contains("as=partialobjectmetadatalist"),
                "{}",
                list.head
            );
            let empty = json!({"kind": "PartialObjectMetadataList", "metadata": {"resourceVersion": "7"}, "items": []});
            list.object(&empty).await;
            let watch = server.watch("configmaps").await;
            assert!(
                watch.head.contains("as=partialobjectmetadata;"),
                "{}",
                watch.head
            );
        };
        tokio::select! {
            _ = updates.count() => panic!("the watch ended"),
            () = requests => {}
        }
    }
}
