//! Provides the cluster state for `--no-cluster`: one Pod that never changes, built from the process environment.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, EnvFromSource, Pod, PodSpec, PodStatus, SecretEnvSource,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::keys::KeyScope;
use kubesup_settings::{Key, POST_STOP_SHARE, Settings, Topology};
use kubesup_state::{
    DEFAULT_GRACE_SECONDS, Delta, PodIdentity, TypedDelta, WatchKey, WatchUpdate, stable_id,
};
use tokio::sync::mpsc;

use crate::app::StartError;

/// Rejects the settings that need the API server. For example, every replica would otherwise become the leader.
pub(super) fn validate(settings: &Settings) -> Result<(), StartError> {
    let needs_server = |(key, value): &(&Key, &String)| match key {
        Key::Topology => settings.topology == Topology::Leader,
        Key::MinMembers => Some(value.as_str()) != key.default(),
        Key::Bind | Key::Service => true,
        _ => key.scope() == KeyScope::Live,
    };
    let errors = settings.raw_values.iter().filter(needs_server).map(|(key, _)| {
        let name = key.name();
        format!(
            "cannot use the {name} setting without the API server: remove the setting or --no-cluster"
        )
    });
    let errors: Vec<String> = errors.collect();
    if errors.is_empty() {
        Ok(())
    } else {
        Err(StartError::Usage(errors))
    }
}

/// Adapts the identity of local mode. The namespace is empty if it is unknown.
pub(super) fn identity(local: PodIdentity, environment: &BTreeMap<String, String>) -> PodIdentity {
    // The hostname can include a domain, which the default service name must not contain.
    let name = local.pod_name.split('.').next().unwrap_or_default();
    let namespace = environment.get("POD_NAMESPACE");
    PodIdentity {
        namespace: namespace.cloned().unwrap_or_default(),
        pod_name: name.to_owned(),
        ..local
    }
}

/// Returns the Pod. The real grace period is unknown, so the assumed period never shortens `shutdown-timeout`.
pub(super) fn pod(
    identity: PodIdentity,
    environment: &BTreeMap<String, String>,
    settings: &Settings,
) -> Pod {
    let grace = settings.shutdown_timeout.map_or(0, |timeout| {
        let seconds = timeout.saturating_add(POST_STOP_SHARE).as_secs();
        i64::from(u32::try_from(seconds).unwrap_or(u32::MAX)) + 1
    });
    let ip = environment.get("POD_IP").map(String::as_str);
    Pod {
        metadata: ObjectMeta {
            uid: Some(stable_id(&identity.pod_name, &identity.namespace)),
            name: Some(identity.pod_name),
            namespace: Some(identity.namespace),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![container(
                identity.container.unwrap_or_else(|| "main".to_owned()),
            )],
            termination_grace_period_seconds: Some(grace.max(DEFAULT_GRACE_SECONDS)),
            ..PodSpec::default()
        }),
        status: Some(PodStatus {
            pod_ip: Some(ip.unwrap_or("127.0.0.1").to_owned()),
            ..PodStatus::default()
        }),
    }
}

/// Returns a container whose specification is unknown.
fn container(name: String) -> Container {
    Container {
        name,
        // Without the real Pod, any variable could come from a Secret.
        env_from: Some(vec![EnvFromSource {
            secret_ref: Some(SecretEnvSource::default()),
            ..EnvFromSource::default()
        }]),
        ..Container::default()
    }
}

/// Sends the Pod to the supervisor. Never returns, because a closed channel stops the service.
pub(super) async fn publish(pod: Pod, updates: mpsc::Sender<WatchUpdate>) {
    let update = WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod])));
    let _service_stopped = updates.send(update).await;
    std::future::pending::<()>().await;
}
