//! Lists objects in pages, and decodes only the fields that the caller declares.
//!
//! About half of an object is `managedFields`, which the types of the API decode into a tree of maps.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use kube::api::ListParams;
use kube::core::{ObjectList, ObjectMeta, Request};
use kube::{Client, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::access::{AccessError, classify_error};
use crate::paging::for_each_page;
use crate::retry_after;
use crate::sanitize::sanitize;
use crate::timeouts::Timeouts;

/// A list that has failed, and not for lack of a permission.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot list {resource} in {scope}: {cause}")]
pub struct ListError {
    resource: String,
    scope: String,
    cause: AccessError,
}

/// Whether the caller may list a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Authorization {
    Granted,
    Denied,
}

impl Authorization {
    pub(super) fn is_granted(self) -> bool {
        self == Authorization::Granted
    }
}

pub(super) type Labels = BTreeMap<String, String>;

/// The namespace and the name of an object.
pub(super) type ObjectKey = (String, String);

/// The metadata that an inventory uses.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) resource_version: String,
    pub(super) generation: Option<i64>,
    pub(super) labels: Labels,
    pub(super) annotations: BTreeMap<String, String>,
}

impl Metadata {
    pub(super) fn key(&self) -> ObjectKey {
        (self.namespace.clone(), self.name.clone())
    }
}

impl From<Metadata> for ObjectMeta {
    fn from(metadata: Metadata) -> ObjectMeta {
        ObjectMeta {
            name: Some(metadata.name),
            namespace: Some(metadata.namespace),
            generation: metadata.generation,
            ..ObjectMeta::default()
        }
    }
}

#[derive(Clone, Deserialize)]
struct MetadataOnly {
    metadata: Metadata,
}

type BuildRequest =
    fn(&Request, &ListParams) -> Result<http::Request<Vec<u8>>, kube::core::request::Error>;

/// The source of the lists of one namespace, or of all. It records the lists that are forbidden.
pub(super) struct Lister<'a> {
    client: &'a Client,
    namespace: Option<&'a str>,
    forbidden: RefCell<BTreeSet<String>>,
}

impl<'a> Lister<'a> {
    pub(super) fn new(client: &'a Client, namespace: Option<&'a str>) -> Lister<'a> {
        Lister {
            client,
            namespace,
            forbidden: RefCell::default(),
        }
    }

    /// Returns the sorted resources whose list was forbidden.
    pub(super) fn into_forbidden(self) -> Vec<String> {
        self.forbidden.into_inner().into_iter().collect()
    }

    /// Passes each selected object of the kind `K` to `consume`, decoded as `T`.
    pub(super) async fn objects<K: Resource<DynamicType = ()>, T: Clone + DeserializeOwned>(
        &self,
        parameters: ListParams,
        consume: impl FnMut(T),
    ) -> Result<Authorization, ListError> {
        self.list::<K, T>(Request::list, parameters, consume).await
    }

    /// Passes the metadata of each object to `consume`. The API server does not send the rest.
    pub(super) async fn metadata<K: Resource<DynamicType = ()>>(
        &self,
        mut consume: impl FnMut(Metadata),
    ) -> Result<Authorization, ListError> {
        let consume = |object: MetadataOnly| consume(object.metadata);
        self.list::<K, _>(Request::list_metadata, ListParams::default(), consume)
            .await
    }

    async fn list<K: Resource<DynamicType = ()>, T: Clone + DeserializeOwned>(
        &self,
        build: BuildRequest,
        parameters: ListParams,
        mut consume: impl FnMut(T),
    ) -> Result<Authorization, ListError> {
        let collection = &Request::new(K::url_path(&(), self.namespace));
        let page = |parameters| async move {
            let text = self.fetch(build(collection, &parameters)).await?;
            serde_json::from_str::<ObjectList<T>>(&text).map_err(|error| {
                let reason = sanitize(&error.to_string());
                AccessError::Rejected(format!("invalid response: {reason}"))
            })
        };
        let consume = |objects: Vec<T>| objects.into_iter().for_each(&mut consume);
        let resource = K::plural(&()).into_owned();
        match for_each_page(parameters, page, consume).await {
            Ok(()) => Ok(Authorization::Granted),
            Err(AccessError::Forbidden(_)) => {
                self.forbidden.borrow_mut().insert(resource);
                Ok(Authorization::Denied)
            }
            Err(cause) => Err(ListError {
                resource,
                scope: sanitize(self.namespace.unwrap_or("all namespaces")),
                cause,
            }),
        }
    }

    async fn fetch(
        &self,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<String, AccessError> {
        let response = async {
            let request = request.map_err(kube::Error::BuildRequest)?;
            self.client.request_text(request).await
        };
        let limit = Timeouts::default().list;
        match retry_after::timeout(limit, response).await {
            Ok(response) => response.map_err(|error| classify_error(&error)),
            Err(_elapsed) => Err(AccessError::Unreachable(format!(
                "no response within {limit:?}"
            ))),
        }
    }
}
