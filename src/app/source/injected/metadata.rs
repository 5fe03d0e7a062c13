//! Builds the Pod object of an injected kubesup from a Downward API volume and the environment.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use k8s_openapi::api::core::v1::{Container, EnvVar, Pod, PodSpec, PodStatus};
use kube::core::ObjectMeta;
use kubesup_settings::injection::POD_IP_VARIABLE;
use kubesup_settings::injection::{FLAG, Injection, InvalidInjection, VARIABLE};
use kubesup_state::PodIdentity;

use crate::app::source::no_cluster;

/// The reason why the Pod's metadata is unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot read {}: {source}; mount the Pod's metadata as a Downward API volume", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Description(#[from] InvalidInjection),
}

/// Reads the files `name`, `namespace`, `uid`, `labels` and `annotations`.
pub(super) fn read(
    directory: &Path,
    environment: &BTreeMap<String, String>,
) -> Result<(PodIdentity, Pod), Error> {
    let file = |name: &str| {
        let path = directory.join(name);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(text.trim().to_owned()),
            Err(source) => Err(Error::Read { path, source }),
        }
    };
    let mut annotations = parse_map(&file("annotations")?);
    // The kubelet adds these annotations, and changes one of them when it restarts.
    annotations.retain(|name, _| !name.starts_with("kubernetes.io/config."));
    let description = environment.get(VARIABLE).cloned().unwrap_or_default();
    let injection = Injection::parse(&description)?;
    let identity = PodIdentity {
        namespace: file("namespace")?,
        pod_name: file("name")?,
        pod_uid: Some(file("uid")?),
        container: Some(injection.name.clone()),
    };
    let ip = environment
        .get(POD_IP_VARIABLE)
        .map_or("127.0.0.1", String::as_str);
    let pod = Pod {
        metadata: ObjectMeta {
            name: Some(identity.pod_name.clone()),
            namespace: Some(identity.namespace.clone()),
            uid: identity.pod_uid.clone(),
            labels: Some(parse_map(&file("labels")?)),
            annotations: Some(annotations),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![Container {
                command: Some(vec![FLAG.to_owned()]),
                env: Some(vec![EnvVar {
                    name: VARIABLE.to_owned(),
                    value: Some(description),
                    value_from: None,
                }]),
                ..no_cluster::container(injection.name)
            }],
            termination_grace_period_seconds: Some(
                injection.termination_grace_period_seconds.into(),
            ),
            ..PodSpec::default()
        }),
        status: Some(PodStatus {
            pod_ip: Some(ip.to_owned()),
            ..PodStatus::default()
        }),
    };
    Ok((identity, pod))
}

/// Parses lines of the form `name="value"`. The kubelet quotes values as Go does, which is valid YAML.
fn parse_map(text: &str) -> BTreeMap<String, String> {
    let entry = |line: &str| {
        let (name, quoted) = line.split_once('=')?;
        Some((name.to_owned(), serde_yaml::from_str(quoted).ok()?))
    };
    text.lines().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn go_escapes_are_decoded() {
        let map = super::parse_map(r#"a/b="x=\"1\"\n\\ \a\x7f\u00a0é""#);
        assert_eq!(map["a/b"], "x=\"1\"\n\\ \x07\x7f\u{a0}é");
    }
}
