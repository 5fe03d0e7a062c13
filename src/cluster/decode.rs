//! Decodes each object of a response separately, so that an invalid object does not fail the whole response.
//!
//! Each object is parsed from its raw JSON. The binary therefore needs only one decoder per type, and no intermediate
//! value tree.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// A decoded object, or its decoding error.
#[derive(Debug, Clone)]
pub(super) struct Decoded<K>(pub(super) Result<K, Undecodable>);

/// An object for which only the metadata could be decoded.
#[derive(Debug, Clone)]
pub(super) struct Undecodable {
    /// The serde error, which may quote a value.
    pub(super) reason: String,
    pub(super) metadata: ObjectMeta,
}

#[derive(Deserialize)]
struct MetadataOnly {
    #[serde(default)]
    metadata: ObjectMeta,
}

impl<'de, K: DeserializeOwned> Deserialize<'de> for Decoded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let error = match serde_json::from_str(text.get()) {
            Ok(object) => return Ok(Decoded(Ok(object))),
            Err(error) => error.to_string(),
        };
        let MetadataOnly { metadata } =
            serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        // Strip the position, because users never see the raw JSON.
        let reason = error
            .rsplit_once(" at line ")
            .map_or(&*error, |(reason, _)| reason);
        Ok(Decoded(Err(Undecodable {
            reason: reason.to_owned(),
            metadata,
        })))
    }
}

impl<K: Resource> Resource for Decoded<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(of: &K::DynamicType) -> Cow<'_, str> {
        K::kind(of)
    }

    fn group(of: &K::DynamicType) -> Cow<'_, str> {
        K::group(of)
    }

    fn version(of: &K::DynamicType) -> Cow<'_, str> {
        K::version(of)
    }

    fn plural(of: &K::DynamicType) -> Cow<'_, str> {
        K::plural(of)
    }

    fn metadata_api() -> bool {
        K::metadata_api()
    }

    fn meta(&self) -> &ObjectMeta {
        match &self.0 {
            Ok(object) => object.meta(),
            Err(undecodable) => &undecodable.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match &mut self.0 {
            Ok(object) => object.meta_mut(),
            Err(undecodable) => &mut undecodable.metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::ResourceExt as _;
    use kube::api::WatchEvent;

    use super::*;

    #[test]
    fn invalid_object_keeps_name_and_reason() {
        let line = |data: &str| {
            format!(r#"{{"type":"ADDED","object":{{"metadata":{{"name":"a"}},"data":{data}}}}}"#)
        };
        let read = |data: &str| match serde_json::from_str(&line(data)).unwrap() {
            WatchEvent::Added(object) => object,
            other => panic!("{other:?}"),
        };
        let bad: Decoded<ConfigMap> = read(r#"{"a": 1}"#);
        assert_eq!(bad.name_any(), "a");
        let reason = bad.0.unwrap_err().reason;
        assert_eq!(reason, "invalid type: integer `1`, expected a string");
        let good: Decoded<ConfigMap> = read(r#"{"a": "x"}"#);
        assert_eq!(good.0.unwrap().data.unwrap()["a"], "x");
    }
}
