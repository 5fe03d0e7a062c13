//! Configures the HTTP gateway at startup: the token, redaction and data sources.

use std::sync::Arc;

use kubesup_cluster::freshness::Freshness;
use kubesup_http::auth::Access;
use kubesup_http::status::{WatchAge, Watches};
use kubesup_http::tls::Tls;
use kubesup_http::{Gateway, Loopback, Redaction};
use kubesup_os::metrics::Metrics;
use kubesup_service::snapshot::Snapshot;
use kubesup_settings::Settings;
use kubesup_settings::keys::TOKEN_VARIABLE;
use kubesup_state::PodIdentity;
use tokio::sync::watch;
use tokio::time::Instant;

use super::source::StateSource;
use super::{ProcessEnv, StartError, hosts};

/// If this variable is not empty, the gateway redacts the configuration, as in Habitat.
const REDACT_VARIABLE: &str = "HAB_FEAT_REDACT_HTTP";

/// The data sources of the gateway.
#[derive(Clone)]
pub(super) struct GatewaySources {
    snapshots: watch::Receiver<Snapshot>,
    metrics: Metrics,
    watches: Watches,
    /// This Pod, such as `shop/demo-0`.
    pod: Arc<str>,
}

impl GatewaySources {
    pub(super) fn new(
        snapshots: watch::Receiver<Snapshot>,
        metrics: Metrics,
        source: &StateSource,
    ) -> GatewaySources {
        let identity = source.identity();
        GatewaySources {
            snapshots,
            metrics,
            pod: format!("{}/{}", identity.namespace, identity.pod_name).into(),
            watches: watches(source.freshness(), identity),
        }
    }

    /// Builds the unrestricted gateway for the control socket. Its clients can already read the rendered files.
    pub(super) fn local(self) -> Gateway {
        Gateway {
            snapshots: self.snapshots,
            metrics: self.metrics,
            watches: self.watches,
            pod: self.pod,
            access: None,
            loopback: Loopback::Trusted,
            tls: None,
            redaction: Redaction::Plain,
        }
    }

    /// Builds the network gateway. The process environment overrides the container's variables from the manifests.
    pub(super) fn open(
        self,
        process_env: &ProcessEnv,
        source: &StateSource,
        settings: &Settings,
    ) -> Result<Gateway, StartError> {
        let variables = source.container_environment();
        let in_manifests = |name: &str| {
            let found = variables.iter().find(|(other, _)| other == name);
            found.map_or_default(|(_, value)| value.as_str())
        };
        let token = match &process_env.token {
            Some(token) => token.as_encoded_bytes(),
            None => in_manifests(TOKEN_VARIABLE).as_bytes(),
        };
        let usage = |error: String| StartError::Usage(vec![error]);
        let access = Access::with_token(token).map_err(|error| usage(error.to_string()))?;
        let tls = settings
            .tls
            .clone()
            .map(Tls::open)
            .transpose()
            .map_err(|error| usage(error.to_string()))?;
        let redact = match process_env.environment.get(REDACT_VARIABLE) {
            Some(value) => value,
            None => in_manifests(REDACT_VARIABLE),
        };
        Ok(Gateway {
            snapshots: self.snapshots,
            metrics: self.metrics,
            watches: self.watches,
            pod: self.pod,
            access,
            loopback: loopback(source),
            tls,
            redaction: if redact.is_empty() {
                Redaction::Plain
            } else {
                Redaction::Redacted
            },
        })
    }
}

/// Returns the processes that can connect from the loopback address.
fn loopback(source: &StateSource) -> Loopback {
    match source {
        StateSource::Manifests { .. } => Loopback::Trusted,
        _ if hosts::is_host_network() => Loopback::Node,
        // A Pod that mounts its own hosts file lacks the kubelet's header.
        StateSource::Cluster { .. } | StateSource::NoCluster { .. } => Loopback::FromPod,
    }
}

/// Returns a callback that reports the current age of each watch.
fn watches(freshness: watch::Receiver<Freshness>, identity: PodIdentity) -> Watches {
    Watches::new(move || {
        let now = Instant::now();
        let all = freshness.borrow();
        let watches = all.watches.iter().map(|(key, watch)| {
            let spec = key.spec(&identity);
            WatchAge {
                watch: key.to_string(),
                resource: spec.resource,
                selector: spec.selector.to_string(),
                age: watch
                    .last_contact
                    .map(|last_contact| now.saturating_duration_since(last_contact)),
                relists: watch.relists,
                errors: watch.errors,
            }
        });
        watches.collect()
    })
}
