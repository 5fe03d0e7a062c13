//! Connects to the cluster of the service group that `kubesup leader` or `kubesup rollout` acts on.

use kubesup_cluster::port_forward::{self, ClusterTarget, KubeconfigOptions};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_settings::{Key, Layer, Origin, Settings};

use super::inspect::{LivePod, in_cluster};
use super::live::Failure;
use crate::app::{self, ProcessEnv, StartError};

/// A connection to the namespace of a group.
pub(super) struct GroupTarget {
    pub(super) client: kube::Client,
    pub(super) namespace: String,
    /// A description of the API server, for messages.
    pub(super) server: String,
}

/// Connects to the selected cluster, for a group that the flags name.
pub(super) async fn connect(
    options: &KubeconfigOptions,
    process_env: &ProcessEnv,
) -> Result<GroupTarget, Failure> {
    let environment = &process_env.environment;
    let namespace = options.namespace.as_ref();
    let options = KubeconfigOptions {
        namespace: namespace.or(environment.get("POD_NAMESPACE")).cloned(),
        ..options.clone()
    };
    let query_error = |error: client::ClientError| Failure::Query(error.to_string());
    let ClusterTarget { access, namespace } =
        port_forward::local_target(&options, environment).map_err(query_error)?;
    let server = access.to_string();
    let connection = client::connect(access, Timeouts::default()).await;
    Ok(GroupTarget {
        client: connection.map_err(query_error)?.client(),
        namespace,
        server,
    })
}

/// Connects as `kubesup run` would, and returns this Pod's settings. `alternative` is the fix if there is no such Pod.
pub(super) async fn this_pod(
    options: &KubeconfigOptions,
    group: Option<&str>,
    process_env: &ProcessEnv,
    alternative: &str,
) -> Result<(GroupTarget, Settings), Failure> {
    let mut flags = Layer::new(Origin::Flag);
    if let Some(group) = group {
        flags = flags.with(Key::Group, group);
    }
    let KubeconfigOptions {
        kubeconfig,
        context,
        namespace,
    } = options.clone();
    let run = app::Arguments {
        namespace,
        kubeconfig,
        context,
        flags,
        ..app::Arguments::default()
    };
    let response = in_cluster(&run, process_env).await;
    let LivePod {
        client,
        server,
        inspected,
    } = response.map_err(|error| match error {
        StartError::Usage(lines) | StartError::Problems(lines) => {
            Failure::Query(format!("{}; {alternative}", lines.join("; ")))
        }
        other @ (StartError::Unavailable(_) | StartError::ClosedPipe) => Failure::Print(other),
    })?;
    let (problems, namespace) = (inspected.problems().join("; "), inspected.namespace);
    let Some(settings) = inspected.resolved.settings else {
        return Err(Failure::Query(format!(
            "this Pod in namespace {namespace}: {problems}"
        )));
    };
    let target = GroupTarget {
        client,
        namespace,
        server,
    };
    Ok((target, settings))
}
