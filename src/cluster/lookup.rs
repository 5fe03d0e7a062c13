//! Reads single objects from the kubeconfig's current namespace, for a command that also works without a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use kube::api::{ApiResource, DynamicObject};
use kube::{Api, Client};
use tokio::sync::oneshot;

use super::client::{self, ClientError};
use super::port_forward::{KubeconfigOptions, files};

/// The objects that exist in a namespace.
#[derive(Debug)]
pub struct Found {
    /// The namespace of the current context.
    pub namespace: String,
    /// The result for each requested object, in order. `None` means that it does not exist.
    pub objects: Vec<Result<Option<DynamicObject>, kube::Error>>,
}

/// The reason why no object was read.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// The user has no kubeconfig.
    #[error("no kubeconfig found")]
    NoKubeconfig,
    /// The kubeconfig or its credentials are not usable.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The credential plugin or the API server is too slow.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The thread or its runtime cannot start.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// Reads objects, each given by its resource and name. Requires the permission `get`.
///
/// The timeout includes a credential plugin, which gets no terminal. A plugin blocks its thread, so the lookup has its
/// own, which is abandoned after the timeout.
pub async fn objects(
    environment: &BTreeMap<String, String>,
    wanted: Vec<(ApiResource, String)>,
    timeout: Duration,
) -> Result<Found, LookupError> {
    let files = files(&KubeconfigOptions::default(), environment);
    if files.is_empty() {
        return Err(LookupError::NoKubeconfig);
    }
    let environment = environment.clone();
    let lookup = move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build()?.block_on(async {
            let mut access = client::user_kubeconfigs(&files, None, &environment)?;
            access.forbid_prompts();
            Ok(read(access.plain()?, &wanted).await)
        })
    };
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name("lookup".into());
    thread.spawn(move || {
        let _timed_out = sender.send(lookup());
    })?;
    match tokio::time::timeout(timeout, result).await {
        Ok(Ok(result)) => result,
        _ => Err(LookupError::Timeout(timeout)),
    }
}

async fn read(client: Client, wanted: &[(ApiResource, String)]) -> Found {
    let namespace = client.default_namespace().to_owned();
    let requests = wanted.iter().map(|(resource, name)| {
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), &namespace, resource);
        async move { api.get_opt(name).await }
    });
    let objects = join_all(requests).await;
    Found { namespace, objects }
}
