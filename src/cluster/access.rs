//! Read-only API server queries for objects and permissions.

use std::fmt::Debug;

use futures::future::join_all;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, PostParams};
use kube::client::AuthError;
use kube::{Api, Client, Resource};
use kubesup_state::rbac::Rule;
use serde::de::DeserializeOwned;

use super::proxy::connector::ProxyError;
use super::retry_after;
use super::sanitize::sanitize;
use super::timeouts::CALL;
use super::watch_error::chain;

/// Maximum number of Leases that kubesup lists to detect other service groups.
///
/// This is kubectl's page size, and the result is only used for a warning.
const NAMES: u32 = 500;

/// An error from an API server query.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    /// The client lacks permission (403).
    #[error("403 forbidden: {0}")]
    Forbidden(String),
    /// The API server rejected the credentials (401).
    #[error(
        "401 unauthorized: the credentials are invalid or have expired; renew them, or use another kubeconfig or \
         context"
    )]
    Unauthorized,
    /// The credentials cannot be loaded.
    #[error(
        "cannot load credentials: {0}; check the user in the kubeconfig, or the service account mount"
    )]
    Credentials(String),
    /// The server certificate failed verification.
    #[error(
        "cannot verify the API server certificate: {0}; check that the kubeconfig or CA belongs to this cluster"
    )]
    Untrusted(String),
    /// The proxy has not opened a tunnel to the API server.
    #[error(transparent)]
    Proxy(ProxyError),
    /// The API server returned another error status.
    #[error("{0}")]
    Rejected(String),
    /// The API server did not respond.
    #[error("cannot reach the API server: {0}; check that it is running and reachable")]
    Unreachable(String),
}

/// Returns the named Pod, or `None` if the Pod does not exist.
///
/// # RBAC
///
/// rbac: "" pods list,watch
pub async fn pod(client: Client, namespace: &str, name: &str) -> Result<Option<Pod>, AccessError> {
    read(client, namespace, name).await
}

/// A namespaced Kubernetes resource.
pub trait Object:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug
{
}

impl<K> Object for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Debug
{
}

/// Returns the named object, or `None` if the object does not exist. Fails without the `list` permission.
pub async fn read<K: Object>(
    client: Client,
    namespace: &str,
    name: &str,
) -> Result<Option<K>, AccessError> {
    let (api, named) = named::<K>(client, namespace, name);
    let found = with_timeout(api.list(&named)).await?;
    Ok(found.items.into_iter().next())
}

/// Lists the names of up to [`NAMES`] objects of a kind in a namespace.
pub async fn names<K: Object>(client: Client, namespace: &str) -> Result<Vec<String>, AccessError> {
    let api: Api<K> = Api::namespaced(client, namespace);
    let all = with_timeout(api.list_metadata(&ListParams::default().limit(NAMES))).await?;
    Ok(all
        .into_iter()
        .filter_map(|object| object.metadata.name)
        .collect())
}

/// Selects an object by name in a list call, which needs the same permission as the watches.
fn named<K: Object>(client: Client, namespace: &str, name: &str) -> (Api<K>, ListParams) {
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    (Api::namespaced(client, namespace), named)
}

/// Returns the verbs of the rule that are denied. Any authenticated client may check its own permissions.
pub async fn denied(
    client: &Client,
    namespace: &str,
    rule: &Rule,
) -> Result<Vec<String>, AccessError> {
    let names: Vec<Option<&str>> = match rule.names.as_slice() {
        [] => vec![None],
        names => names.iter().map(|name| Some(name.as_str())).collect(),
    };
    let namespace = rule.namespace.as_deref().unwrap_or(namespace);
    let verbs = rule.permission.verbs.iter();
    let checks = verbs.flat_map(|verb| names.iter().map(move |name| (*verb, *name)));
    let results = checks.map(|(verb, name)| async move {
        let allowed = is_allowed(client.clone(), namespace, rule, verb, name).await?;
        Ok((!allowed).then(|| verb.to_owned()))
    });
    let results: Result<Vec<Option<String>>, AccessError> =
        join_all(results).await.into_iter().collect();
    let mut denied: Vec<String> = results?.into_iter().flatten().collect();
    denied.dedup();
    Ok(denied)
}

async fn is_allowed(
    client: Client,
    namespace: &str,
    rule: &Rule,
    verb: &str,
    name: Option<&str>,
) -> Result<bool, AccessError> {
    let review = SelfSubjectAccessReview {
        spec: SelfSubjectAccessReviewSpec {
            resource_attributes: Some(ResourceAttributes {
                group: Some(rule.permission.group.to_owned()),
                resource: Some(rule.permission.resource.to_owned()),
                verb: Some(verb.to_owned()),
                name: name.map(ToOwned::to_owned),
                namespace: Some(namespace.to_owned()),
                ..ResourceAttributes::default()
            }),
            ..SelfSubjectAccessReviewSpec::default()
        },
        ..SelfSubjectAccessReview::default()
    };
    let api: Api<SelfSubjectAccessReview> = Api::all(client);
    let response = with_timeout(api.create(&PostParams::default(), &review)).await?;
    Ok(response.status.is_some_and(|status| status.allowed))
}

pub(super) async fn with_timeout<T>(
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, AccessError> {
    match retry_after::timeout(CALL, call).await {
        Ok(response) => response.map_err(|error| classify_error(&error)),
        Err(_elapsed) => Err(AccessError::Unreachable(format!(
            "no response within {CALL:?}"
        ))),
    }
}

pub(super) fn classify_error(error: &kube::Error) -> AccessError {
    if let kube::Error::Api(status) = error {
        return match status.code {
            401 => AccessError::Unauthorized,
            403 => AccessError::Forbidden(sanitize(&status.message)),
            code => AccessError::Rejected(format!("{code} {}", sanitize(&status.message))),
        };
    }
    // Use the innermost error, because the wrappers add no information.
    let mut cause = String::new();
    for error in chain(error) {
        cause = error.to_string();
        if let Some(error) = error.downcast_ref::<ProxyError>() {
            return AccessError::Proxy(error.clone());
        }
        if error.is::<AuthError>() {
            return AccessError::Credentials(cause);
        }
        if let Some(rustls::Error::InvalidCertificate(_)) = error.downcast_ref() {
            return AccessError::Untrusted(cause);
        }
    }
    AccessError::Unreachable(cause)
}

#[cfg(test)]
mod tests {
    use std::io;

    use kube::core::Status;

    use super::*;

    #[test]
    fn only_403_maps_to_forbidden() {
        let api = |code| kube::Error::Api(Status::failure("no", "X").with_code(code).boxed());
        assert_eq!(
            classify_error(&api(403)),
            AccessError::Forbidden("no".to_owned())
        );
        assert_eq!(
            classify_error(&api(500)),
            AccessError::Rejected("500 no".to_owned())
        );
    }

    #[test]
    fn each_error_suggests_fix() {
        let error_text = |error| classify_error(&kube::Error::Service(Box::new(error))).to_string();
        let certificate = rustls::CertificateError::UnknownIssuer;
        let no_token = AuthError::ReadTokenFile(io::ErrorKind::NotFound.into(), "/t".into());
        let unknown = kube::Error::Api(Status::failure("no", "X").with_code(401).boxed());
        for (text, cause, suggestion) in [
            (
                error_text(io::ErrorKind::ConnectionRefused.into()),
                "connection refused",
                "check that it is running",
            ),
            (
                error_text(io::Error::other(rustls::Error::InvalidCertificate(
                    certificate,
                ))),
                "UnknownIssuer",
                "check that the kubeconfig or CA belongs to this cluster",
            ),
            (
                error_text(io::Error::other(no_token)),
                "failed to read token file",
                "check the user in the kubeconfig",
            ),
            (classify_error(&unknown).to_string(), "401", "renew them"),
        ] {
            assert!(text.contains(cause) && text.contains(suggestion), "{text}");
        }
    }
}
