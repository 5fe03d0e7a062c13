//! Waits during shutdown until every EndpointSlice shows this Pod as absent, terminating or not serving. The caller
//! sets the timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, VersionMatch, WatchEvent, WatchParams};
use kube::{Api, Client, ResourceExt as _};
use kubesup_settings::names::SERVICE_LABEL;
use kubesup_state::rbac::ENDPOINT_SLICES;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::decode::Decoded;

/// The result of waiting for this Pod's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoints {
    /// No EndpointSlice contained the Pod.
    None,
    /// No EndpointSlice routes traffic to the Pod any longer.
    Gone,
}

/// Delay between attempts to list and watch the EndpointSlices.
///
/// A drain lasts only seconds.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Server-side timeout of the watch, in seconds.
///
/// Longer than a typical drain.
const WATCH_SECONDS: u32 = 290;

/// Waits until no EndpointSlice in the namespace routes traffic to the Pod. The caller must apply a timeout.
///
/// Lists from the API server's cache (`resourceVersion=0`), so a large rollout does not load etcd. Treats the endpoints
/// as removed if the request is unauthorized or forbidden.
///
/// # RBAC
///
/// rbac: "discovery.k8s.io" endpointslices list,watch
pub async fn endpoints_gone(client: Client, namespace: &str, uid: &str) -> Endpoints {
    let mut had_endpoints = false;
    loop {
        match list_and_watch(&client, namespace, uid, &mut had_endpoints).await {
            Ok(Some(endpoints)) => return endpoints,
            Ok(None) => {}
            Err(kube::Error::Api(status)) if matches!(status.code, 401 | 403) => {
                warn!(
                    "cannot check whether this Pod's endpoints were removed: namespace {namespace}: {}; {}",
                    status.message,
                    ENDPOINT_SLICES.grant(&[])
                );
                return Endpoints::Gone;
            }
            // Relist after an outage or an expired version.
            Err(error) => debug!(%error, "cannot watch this Pod's endpoints"),
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Lists once, then watches. Returns `None` if the watch ends normally and must be restarted.
async fn list_and_watch(
    client: &Client,
    namespace: &str,
    uid: &str,
    had_endpoints: &mut bool,
) -> kube::Result<Option<Endpoints>> {
    let api: Api<EndpointSlice> = Api::namespaced(client.clone(), namespace);
    let cached = ListParams::default()
        .matching(VersionMatch::NotOlderThan)
        .at("0");
    let listed = api.list(&cached).await?;
    let mut serving = Serving::new(uid);
    for slice in &listed.items {
        serving.apply(slice);
    }
    if serving.has_pod() {
        *had_endpoints = true;
    }
    if !*had_endpoints {
        return Ok(Some(Endpoints::None));
    }
    if serving.is_drained() {
        return Ok(Some(Endpoints::Gone));
    }
    let version = listed.metadata.resource_version.unwrap_or_default();
    let watch_params = serving.watch_params().timeout(WATCH_SECONDS);
    let api: Api<Decoded<EndpointSlice>> = Api::namespaced(client.clone(), namespace);
    let mut events = api.watch(&watch_params, &version).await?.boxed();
    while let Some(event) = events.try_next().await? {
        match event {
            WatchEvent::Added(slice) | WatchEvent::Modified(slice) => match slice.0 {
                Ok(slice) => serving.apply(&slice),
                Err(undecodable) => {
                    let error = serde::de::Error::custom(undecodable.reason);
                    return Err(kube::Error::SerdeError(error));
                }
            },
            WatchEvent::Deleted(slice) => serving.delete(&slice.name_any()),
            WatchEvent::Bookmark(_) => {}
            WatchEvent::Error(status) => return Err(kube::Error::Api(status)),
        }
        if serving.is_drained() {
            return Ok(Some(Endpoints::Gone));
        }
    }
    Ok(None)
}

/// Tracks which EndpointSlices route traffic to the Pod.
struct Serving<'a> {
    uid: &'a str,
    /// For each EndpointSlice that contains the Pod, whether it routes traffic to the Pod.
    slices: BTreeMap<String, bool>,
    services: BTreeSet<String>,
    /// Whether the Pod is in a manually created EndpointSlice without a Service label.
    unlabelled: bool,
}

impl<'a> Serving<'a> {
    fn new(uid: &'a str) -> Serving<'a> {
        Serving {
            uid,
            slices: BTreeMap::new(),
            services: BTreeSet::new(),
            unlabelled: false,
        }
    }

    fn apply(&mut self, slice: &EndpointSlice) {
        let name = slice.name_any();
        match sends_to(slice, self.uid) {
            None => self.delete(&name),
            Some(sends) => {
                self.slices.insert(name, sends);
                match slice.labels().get(SERVICE_LABEL) {
                    Some(service) => drop(self.services.insert(service.clone())),
                    None => self.unlabelled = true,
                }
            }
        }
    }

    fn delete(&mut self, name: &str) {
        self.slices.remove(name);
    }

    fn has_pod(&self) -> bool {
        !self.slices.is_empty()
    }

    fn is_drained(&self) -> bool {
        !self.slices.values().any(|sends| *sends)
    }

    /// Selects all EndpointSlices of the Pod's Services, because the Pod can move between slices.
    fn watch_params(&self) -> WatchParams {
        let services: Vec<&str> = self.services.iter().map(String::as_str).collect();
        let all = WatchParams::default();
        if self.unlabelled {
            all
        } else {
            all.labels(&format!("{SERVICE_LABEL} in ({})", services.join(",")))
        }
    }
}

/// Returns whether the slice routes traffic to the Pod, or `None` if the slice does not contain the Pod.
///
/// `serving` defaults to true and `terminating` to false. Ignores `ready`, which is always true with
/// `publishNotReadyAddresses`.
fn sends_to(slice: &EndpointSlice, uid: &str) -> Option<bool> {
    let pod_endpoints = slice.endpoints.iter().flatten().filter(|endpoint| {
        endpoint
            .target_ref
            .as_ref()
            .and_then(|target| target.uid.as_deref())
            == Some(uid)
    });
    pod_endpoints
        .map(|endpoint| {
            let conditions = endpoint.conditions.as_ref();
            let serving = conditions
                .and_then(|conditions| conditions.serving)
                .unwrap_or(true);
            let terminating = conditions
                .and_then(|conditions| conditions.terminating)
                .unwrap_or(false);
            serving && !terminating
        })
        .reduce(|one, other| one || other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice(name: &str, service: Option<&str>, endpoints: &[(&str, &str)]) -> EndpointSlice {
        let endpoints: Vec<serde_json::Value> = endpoints
            .iter()
            .map(|(uid, conditions)| {
                let conditions: serde_json::Value =
                    serde_json::from_str(conditions).expect("conditions");
                serde_json::json!({"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod", "uid": uid}, "conditions": conditions})
            })
            .collect();
        let mut value = serde_json::json!({"metadata": {"name": name}, "addressType": "IPv4", "endpoints": endpoints});
        if let Some(service) = service {
            value["metadata"]["labels"] = serde_json::json!({SERVICE_LABEL: service});
        }
        serde_json::from_value(value).expect("a slice")
    }

    #[test]
    fn traffic_depends_on_serving_and_terminating_not_ready() {
        let sends = |conditions| sends_to(&slice("a", None, &[("me", conditions)]), "me");
        assert_eq!(sends("{}"), Some(true));
        assert_eq!(sends(r#"{"ready": false}"#), Some(true));
        assert_eq!(sends(r#"{"ready": false, "serving": false}"#), Some(false));
        assert_eq!(
            sends(r#"{"ready": true, "serving": true, "terminating": true}"#),
            Some(false)
        );
        assert_eq!(sends_to(&slice("a", None, &[("other", "{}")]), "me"), None);
        assert_eq!(
            sends_to(
                &slice("a", None, &[("me", r#"{"serving": false}"#), ("me", "{}")]),
                "me"
            ),
            Some(true),
            "one endpoint for each address family"
        );
    }

    #[test]
    fn drained_when_no_slice_routes_traffic() {
        let mut serving = Serving::new("me");
        serving.apply(&slice("x-1", Some("x"), &[("other", "{}")]));
        assert!(!serving.has_pod());
        serving.apply(&slice("a-1", Some("a"), &[("me", "{}")]));
        serving.apply(&slice("b-1", Some("b"), &[("me", "{}")]));
        assert!(serving.has_pod() && !serving.is_drained());
        assert_eq!(
            serving.watch_params().label_selector.as_deref(),
            Some("kubernetes.io/service-name in (a,b)")
        );
        serving.apply(&slice(
            "a-1",
            Some("a"),
            &[("me", r#"{"terminating": true}"#)],
        ));
        assert!(!serving.is_drained());
        // The Pod moves to another slice of the Service first.
        serving.apply(&slice("b-2", Some("b"), &[("me", "{}")]));
        serving.apply(&slice("b-1", Some("b"), &[]));
        assert!(!serving.is_drained());
        serving.delete("b-2");
        assert!(serving.is_drained());
        serving.apply(&slice("by-hand", None, &[("me", "{}")]));
        assert_eq!(serving.watch_params().label_selector, None);
    }
}
