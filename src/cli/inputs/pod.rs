//! Selects the Pod and the manifests from the flags and the environment.

use std::collections::BTreeMap;
use std::path::Path;

use kubesup_cluster::{client, identity};
use kubesup_manifests::{Depth, Files, LoadOptions, Objects, Piped, PodFilter};
use kubesup_state::PodIdentity;

use super::{Arguments, ProcessEnv};
use crate::StartError;

/// Merges the process environment over the container's variables from the manifests. Fails if neither provides the
/// configuration that the container requires from a Secret.
pub fn local_environment(
    own: &BTreeMap<String, String>,
    objects: &Objects,
    identity: &PodIdentity,
) -> Result<BTreeMap<String, String>, StartError> {
    let mut environment = objects.environment(identity);
    environment.extend(own.clone());
    match objects.missing_keys(identity, &environment).first() {
        Some(missing) => Err(StartError::Problems(vec![missing.to_string()])),
        None => Ok(environment),
    }
}

/// Determines the Pod identity. The error includes both the access error and the identity error.
pub fn in_cluster(
    access: Result<client::Access, client::ClientError>,
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<(client::Access, PodIdentity), StartError> {
    let identified = identity::identify(
        &named(arguments, &process_env.environment),
        &identity::Files::read(Path::new(identity::SERVICE_ACCOUNT)),
        Some(&process_env.hostname),
        container(arguments, process_env).as_deref(),
    );
    match (access, identified) {
        (Ok(access), Ok(identity)) => Ok((access, identity)),
        (access, identified) => {
            let problems = [
                access.err().map(|error| error.to_string()),
                identified.err().map(|error| error.to_string()),
            ];
            Err(StartError::Usage(problems.into_iter().flatten().collect()))
        }
    }
}

/// Returns the environment with `POD_NAMESPACE` and `POD_NAME` overridden by the flags.
fn named(
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut environment = environment.clone();
    let mut set = |name: &str, value: &str| {
        environment.insert(name.to_owned(), value.to_owned());
    };
    if let Some(namespace) = &arguments.namespace {
        set("POD_NAMESPACE", namespace);
    }
    if let Some(pod) = &arguments.pod {
        let (namespace, name) = pod.split_once('/').unwrap_or(("", pod));
        if !namespace.is_empty() {
            set("POD_NAMESPACE", namespace);
        }
        set("POD_NAME", name);
    }
    environment
}

/// Builds the options for loading the manifests of `-f`.
pub fn load_options(
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<LoadOptions, StartError> {
    let piped = if process_env.piped.is_empty() {
        Piped::read(&arguments.manifests)
            .map_err(|error| StartError::Usage(vec![error.to_string()]))?
    } else {
        process_env.piped.clone()
    };
    let environment = &process_env.environment;
    let named = environment.get("POD_NAMESPACE");
    Ok(LoadOptions {
        files: Files {
            paths: arguments.manifests.clone(),
            depth: if arguments.recursive {
                Depth::Recursive
            } else {
                Depth::Flat
            },
            piped,
        },
        pod_filter: PodFilter {
            pod: arguments.pod.clone(),
            namespace: arguments.namespace.as_ref().or(named).cloned(),
            name: local_identity(arguments, process_env).pod_name,
            container: container(arguments, process_env),
            previous: None,
        },
    })
}

/// Returns the Pod identity for local mode.
pub fn local_identity(arguments: &Arguments, process_env: &ProcessEnv) -> PodIdentity {
    let environment = &process_env.environment;
    let named = |name: &str, default: &str| {
        environment
            .get(name)
            .cloned()
            .unwrap_or_else(|| default.to_owned())
    };
    PodIdentity {
        namespace: named("POD_NAMESPACE", "default"),
        pod_name: named("POD_NAME", &process_env.hostname),
        pod_uid: None,
        container: container(arguments, process_env),
    }
}

/// Returns the container name from `--container` or `KUBESUP_CONTAINER`.
fn container(arguments: &Arguments, process_env: &ProcessEnv) -> Option<String> {
    arguments
        .container
        .clone()
        .or_else(|| process_env.environment.get("KUBESUP_CONTAINER").cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_flag_overrides_environment() {
        let process_env = |value: Option<&str>| ProcessEnv {
            environment: value
                .map(|value| ("KUBESUP_CONTAINER".to_owned(), value.to_owned()))
                .into_iter()
                .collect(),
            token: None,
            hostname: "host".to_owned(),
            piped: Piped::default(),
        };
        let flag = Arguments {
            container: Some("flag".to_owned()),
            ..Arguments::default()
        };
        let none = Arguments::default();
        let selected = |arguments, value| local_identity(arguments, &process_env(value)).container;
        assert_eq!(selected(&flag, Some("variable")).as_deref(), Some("flag"));
        assert_eq!(
            selected(&none, Some("variable")).as_deref(),
            Some("variable")
        );
        assert_eq!(selected(&none, None), None);
    }
}
