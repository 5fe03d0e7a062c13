//! Finds the remote Pods that a command selects.

use kubesup_cluster::client::ClientError;
use kubesup_cluster::port_forward::{self, Cluster, SelectedPod};

use super::arguments::RemoteTarget;
use crate::ProcessEnv;
use crate::commands::failure::Failure;

/// Connects to the cluster and returns the selected Pods.
pub(super) async fn select(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
) -> Result<(Cluster, Vec<SelectedPod>), Failure> {
    let cluster = port_forward::connect(&remote.cluster_options, &process_env.environment);
    let cluster = cluster.map_err(|error| {
        Failure::Query(match error {
            ClientError::Environment { .. } => {
                "cannot find a kubeconfig; pass --kubeconfig FILE or set KUBECONFIG".to_owned()
            }
            error => error.to_string(),
        })
    })?;
    let pods = cluster
        .pods(&remote.selection)
        .await
        .map_err(Failure::Query)?;
    Ok((cluster, pods))
}
