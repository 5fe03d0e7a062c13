//! Determines whether this Pod can use its rollout state, without a request that the API server would deny.

use std::ops::RangeInclusive;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::core::PartialObjectMeta;
use kubesup_state::StateAccess;
use kubesup_state::rbac::{ROLLOUT_STATE, ROLLOUT_WRITES, Rule};
use tracing::warn;

use crate::access::{self, AccessError};
use crate::backoff::Backoff;
use crate::client::Connection;

/// The initial and the maximum delay between two attempts. The first start waits for the result.
const RETRY_DELAYS: RangeInclusive<Duration> = Duration::from_millis(500)..=Duration::from_secs(30);

/// Returns whether this Pod can use the state with this name. Retries until the API server gives an answer, because a
/// temporary error must not turn the canary off.
pub(super) async fn access(connection: &Connection, namespace: &str, name: String) -> StateAccess {
    let mut backoff = Backoff::new(RETRY_DELAYS);
    let is_usable = loop {
        match is_usable(connection, namespace, &name).await {
            Ok(is_usable) => break is_usable,
            Err(AccessError::Forbidden(_)) => break false,
            Err(error) => warn!(
                %error,
                state = name,
                "cannot determine whether this Pod can use its rollout state, retrying"
            ),
        }
        tokio::time::sleep(backoff.next(fastrand::f64())).await;
    };
    StateAccess { name, is_usable }
}

async fn is_usable(
    connection: &Connection,
    namespace: &str,
    name: &str,
) -> Result<bool, AccessError> {
    let client = connection.client();
    for permission in [ROLLOUT_WRITES, ROLLOUT_STATE] {
        let rule = Rule::required(permission, vec![name.to_owned()], "using the rollout state");
        if !access::denied(&client, namespace, &rule).await?.is_empty() {
            return Ok(false);
        }
    }
    let state = access::read::<PartialObjectMeta<ConfigMap>>(client, namespace, name).await?;
    Ok(state.is_some())
}
