//! Reads when a ConfigMap or Secret was last written, when a Pod started, and the API server's current time.

use http::Request;
use http::header::DATE;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use kube::client::Body;
use kube::core::{ObjectMeta, PartialObjectMeta};
use kubesup_settings::ObjectKind;
use kubesup_state::rbac::{CONFIG_MAPS, SECRETS};

use super::origin::{LAST_APPLIED, owns, owns_annotation, owns_data};
use super::{GroupRollout, RolloutError, call};

/// The times of a ConfigMap or Secret, in whole seconds of the API server's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectTimes {
    /// The creation of the object.
    pub created: Timestamp,
    /// The last write by a manager of its data. The API server does not record an update that only removes fields.
    pub written: Timestamp,
}

impl ObjectTimes {
    fn of(metadata: &ObjectMeta) -> Option<ObjectTimes> {
        let created = metadata.creation_timestamp.as_ref()?.0;
        let entries = metadata.managed_fields.iter().flatten().filter(|entry| {
            owns_data(entry)
                || owns(entry, &["f:stringData"])
                || owns_annotation(entry, LAST_APPLIED)
        });
        let times = entries.filter_map(|entry| Some(entry.time.as_ref()?.0));
        let written = times.fold(created, Timestamp::max);
        Some(ObjectTimes { created, written })
    }
}

/// The times of a Pod, in whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PodTimes {
    /// The creation of the Pod, by the API server's clock.
    pub created: Option<Timestamp>,
    /// The earliest start of a running container, by the node's clock.
    pub started: Option<Timestamp>,
}

impl PodTimes {
    pub(super) fn of(pod: &Pod) -> PodTimes {
        let containers = pod
            .status
            .iter()
            .flat_map(|it| it.container_statuses.iter().flatten());
        let running = containers.filter_map(|it| it.state.as_ref()?.running.as_ref());
        PodTimes {
            created: pod.metadata.creation_timestamp.as_ref().map(|it| it.0),
            started: running
                .filter_map(|it| Some(it.started_at.as_ref()?.0))
                .min(),
        }
    }
}

impl GroupRollout {
    /// Reads the times of an object without its data. Returns `None` if the object does not exist.
    pub async fn read_times(
        &self,
        kind: ObjectKind,
        name: &str,
    ) -> Result<Option<ObjectTimes>, RolloutError> {
        let metadata = match kind {
            ObjectKind::ConfigMap => {
                let read = self.read_named::<PartialObjectMeta<ConfigMap>>(name, &CONFIG_MAPS);
                read.await?.map(|it| it.metadata)
            }
            ObjectKind::Secret => {
                let read = self.read_named::<PartialObjectMeta<Secret>>(name, &SECRETS);
                read.await?.map(|it| it.metadata)
            }
        };
        Ok(metadata.as_ref().and_then(ObjectTimes::of))
    }

    /// Reads the API server's clock from the `Date` header of a response. Returns `None` if a proxy has removed it.
    pub async fn read_clock(&self) -> Result<Option<Timestamp>, RolloutError> {
        // An error response also has the header, so the request needs no permission.
        let sending = async {
            let request = Request::get("/version").body(Body::empty());
            self.client
                .send(request.map_err(kube::Error::HttpError)?)
                .await
        };
        let response = call("read the API server's clock", String::new(), sending).await?;
        let date = response.headers().get(DATE);
        Ok(date.and_then(|it| DateTimeParser::new().parse_timestamp(it.as_bytes()).ok()))
    }
}
