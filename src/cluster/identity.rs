//! Determines the namespace, Pod name, UID and container from the environment, the service account token, the hostname
//! and the mount table.
//!
//! The token is not verified. Its claims are compared with the Pod object later.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kubesup_state::PodIdentity;
use serde::Deserialize;

use super::{small_file, token};

/// The directory where the kubelet mounts the service account token, CA and namespace.
pub const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Maximum size in bytes of the token or namespace file. A larger file is ignored.
///
/// A token takes 1 to 2 KB.
pub(super) const TEXT: u64 = 64 << 10;
/// Maximum size in bytes of the mount table. A larger table is ignored.
///
/// Enough for about 100,000 mounts.
const MOUNTS: u64 = 16 << 20;

/// The file contents that [`identify`] uses. A missing or unreadable file is `None`.
#[derive(Debug, Clone, Default)]
pub struct Files {
    /// The service account token, a JWT.
    pub token: Option<String>,
    /// The service account's namespace file.
    pub namespace: Option<String>,
    /// `/proc/self/mountinfo`.
    pub mountinfo: Option<String>,
}

impl Files {
    /// Reads the files. The token and namespace are in `service_account` (see [`SERVICE_ACCOUNT`]).
    pub fn read(service_account: &Path) -> Files {
        Files {
            token: small_file::read(&token::file(service_account), TEXT).ok(),
            namespace: small_file::read(&service_account.join("namespace"), TEXT).ok(),
            mountinfo: small_file::read(Path::new("/proc/self/mountinfo"), MOUNTS).ok(),
        }
    }
}

/// A required part of the Pod's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdentityField {
    /// The Pod's namespace.
    Namespace,
    /// The Pod's name.
    PodName,
}

impl fmt::Display for IdentityField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (identity_field, sources, variable, path) = match self {
            IdentityField::Namespace => (
                "namespace",
                "namespace file",
                "POD_NAMESPACE",
                "metadata.namespace",
            ),
            IdentityField::PodName => ("name", "hostname", "POD_NAME", "metadata.name"),
        };
        write!(
            f,
            "{identity_field}: {variable} is not set, and neither a Pod-bound service account token nor a {sources} is \
             available; add to the container's env: - {{name: {variable}, valueFrom: {{fieldRef: {{fieldPath: \
             {path}}}}}}}"
        )
    }
}

/// An error that lists all missing identity fields and the manifest lines that supply them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot identify this Pod: {}", list(missing))]
pub struct IdentityError {
    /// The fields that no source provides.
    pub missing: Vec<IdentityField>,
}

fn list(missing: &[IdentityField]) -> String {
    missing
        .iter()
        .map(IdentityField::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}

/// Determines the identity of this Pod and container.
///
/// `container` comes from `--container` or `KUBESUP_CONTAINER` and defaults to the name in the termination log mount.
/// If both are missing, the container stays unset, which means the Pod's only container.
///
/// The order of precedence is `POD_NAME`, `POD_NAMESPACE` and `POD_UID`, then the token's claims, then the hostname and
/// the namespace file. The token's UID is used only if the token belongs to the same Pod.
pub fn identify(
    env: &BTreeMap<String, String>,
    files: &Files,
    hostname: Option<&str>,
    container: Option<&str>,
) -> Result<PodIdentity, IdentityError> {
    let claims = files.token.as_deref().and_then(claims).unwrap_or_default();
    let claimed = claims.pod.unwrap_or_default();
    let variable = |name: &str| present(env.get(name).map(String::as_str));
    let namespace = variable("POD_NAMESPACE")
        .or_else(|| present(claims.namespace.as_deref()))
        .or_else(|| present(files.namespace.as_deref()));
    let pod_name = variable("POD_NAME")
        .or_else(|| present(claimed.name.as_deref()))
        .or_else(|| present(hostname));
    let (Some(namespace), Some(pod_name)) = (&namespace, &pod_name) else {
        let identity_fields = [
            (IdentityField::Namespace, &namespace),
            (IdentityField::PodName, &pod_name),
        ];
        let missing = identity_fields.iter().filter(|(_, value)| value.is_none());
        return Err(IdentityError {
            missing: missing.map(|(identity_field, _)| *identity_field).collect(),
        });
    };
    let same_pod =
        claimed.name.as_ref() == Some(pod_name) && claims.namespace.as_ref() == Some(namespace);
    let claimed_uid = if same_pod {
        claimed.uid.as_deref()
    } else {
        None
    };
    Ok(PodIdentity {
        namespace: namespace.clone(),
        pod_name: pod_name.clone(),
        pod_uid: variable("POD_UID").or_else(|| present(claimed_uid)),
        container: present(container)
            .or_else(|| files.mountinfo.as_deref().and_then(mounted_container)),
    })
}

fn present(value: Option<&str>) -> Option<String> {
    let value = value?.trim();
    (!value.is_empty()).then(|| value.to_owned())
}

/// The part of the token's payload that Kubernetes adds.
#[derive(Debug, Default, Deserialize)]
struct Claims {
    namespace: Option<String>,
    pod: Option<PodClaim>,
}

#[derive(Debug, Default, Deserialize)]
struct PodClaim {
    name: Option<String>,
    uid: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Payload {
    #[serde(rename = "kubernetes.io")]
    kubernetes: Claims,
}

/// Returns the Kubernetes claims of a token, or `None` if they cannot be parsed.
fn claims(token: &str) -> Option<Claims> {
    let payload = token.trim().split('.').nth(1)?;
    let json = URL_SAFE_NO_PAD.decode(payload).ok()?;
    let payload: Payload = serde_json::from_slice(&json).ok()?;
    Some(payload.kubernetes)
}

/// Returns the container name from the termination log mount.
///
/// The kubelet mounts `…/pods/<uid>/containers/<name>/<id>` at `terminationMessagePath`. Any mount point matches, but
/// the default `/dev/termination-log` takes precedence.
fn mounted_container(mountinfo: &str) -> Option<String> {
    let mounts = mountinfo.lines().filter_map(|line| {
        // mount id, parent id, device, root of the mount in its file system, mount point, …
        let mut fields = line.split(' ').skip(3);
        let root = fields.next()?;
        let point = fields.next()?;
        Some((point == "/dev/termination-log", container_of(root)?))
    });
    let (_, name) = mounts.max_by_key(|(default, _)| *default)?;
    Some(name.to_owned())
}

fn container_of(root: &str) -> Option<&str> {
    let mut parts = root.rsplit('/');
    let (_id, name) = (parts.next()?, parts.next()?);
    let containers = parts.next()? == "containers";
    let _uid = parts.next()?;
    (containers && parts.next()? == "pods").then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(payload: &str) -> String {
        format!("e30.{}.c2ln\n", URL_SAFE_NO_PAD.encode(payload))
    }

    fn bound() -> Files {
        Files {
            token: Some(token(
                r#"{"aud":["x"],"kubernetes.io":{"namespace":"shop","pod":{"name":"web-0","uid":"u-1"},"serviceaccount":{"name":"web"}}}"#,
            )),
            ..Files::default()
        }
    }

    fn env(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let owned = |(k, v): &(&str, &str)| ((*k).to_owned(), (*v).to_owned());
        pairs.iter().map(owned).collect()
    }

    fn identity_fields(identity: &PodIdentity) -> [Option<&str>; 4] {
        [
            Some(&identity.namespace),
            Some(&identity.pod_name),
            identity.pod_uid.as_deref(),
            identity.container.as_deref(),
        ]
    }

    #[test]
    fn environment_overrides_token() {
        let env = env(&[("POD_NAME", "a"), ("POD_NAMESPACE", "n"), ("POD_UID", "u")]);
        let identity = identify(&env, &bound(), Some("host"), Some("c")).unwrap();
        assert_eq!(
            identity_fields(&identity),
            [Some("n"), Some("a"), Some("u"), Some("c")]
        );
    }

    #[test]
    fn token_overrides_hostname_and_namespace_file() {
        let files = Files {
            namespace: Some("other".into()),
            ..bound()
        };
        let identity = identify(&env(&[("POD_NAME", " ")]), &files, Some("host"), None).unwrap();
        assert_eq!(
            identity_fields(&identity),
            [Some("shop"), Some("web-0"), Some("u-1"), None]
        );
    }

    #[test]
    fn ignores_uid_from_token_of_other_pod() {
        let identity = identify(&env(&[("POD_NAME", "web-1")]), &bound(), None, None).unwrap();
        assert_eq!(
            identity_fields(&identity),
            [Some("shop"), Some("web-1"), None, None]
        );
    }

    #[test]
    fn ignores_uid_from_token_of_other_namespace() {
        let elsewhere = env(&[("POD_NAMESPACE", "other")]);
        let identity = identify(&elsewhere, &bound(), None, None).unwrap();
        assert_eq!(
            identity_fields(&identity),
            [Some("other"), Some("web-0"), None, None]
        );
        let explicit = env(&[("POD_NAMESPACE", "other"), ("POD_UID", "u-2")]);
        let identity = identify(&explicit, &bound(), None, None).unwrap();
        assert_eq!(identity.pod_uid.as_deref(), Some("u-2"));
    }

    #[test]
    fn explicit_container_overrides_mount_table() {
        let files = Files {
            mountinfo: Some("813 800 8:1 /pods/5f/containers/mounted/0a1b /dev/termination-log rw - ext4 /dev/sda1 rw\n".into()),
            ..bound()
        };
        let container = |explicit| {
            identify(&env(&[]), &files, None, explicit)
                .unwrap()
                .container
        };
        assert_eq!(container(Some("said")).as_deref(), Some("said"));
        assert_eq!(container(None).as_deref(), Some("mounted"));
        assert_eq!(container(Some(" ")).as_deref(), Some("mounted"));
    }

    #[test]
    fn unbound_token_uses_hostname_and_namespace_file() {
        for text in [r#"{"sub":"x"}"#, r#"{"kubernetes.io":{}}"#, "no json"] {
            let files = Files {
                token: Some(token(text)),
                namespace: Some("shop\n".into()),
                mountinfo: None,
            };
            let identity = identify(&env(&[]), &files, Some("web-0\n"), None).unwrap();
            assert_eq!(
                identity_fields(&identity),
                [Some("shop"), Some("web-0"), None, None],
                "{text}"
            );
        }
    }

    #[test]
    fn error_lists_all_missing_fields_with_fixes() {
        let error = identify(&env(&[]), &Files::default(), None, None).unwrap_err();
        assert_eq!(
            error.missing,
            [IdentityField::Namespace, IdentityField::PodName]
        );
        let text = error.to_string();
        assert!(text.starts_with("cannot identify this Pod: namespace: POD_NAMESPACE is not set"));
        for field in ["namespace", "name"] {
            assert!(
                text.contains(&format!("{{fieldRef: {{fieldPath: metadata.{field}}}}}")),
                "{text}"
            );
        }
    }

    #[test]
    fn suggested_env_entry_is_valid_yaml() {
        let text = IdentityField::PodName.to_string();
        let (_, entry) = text.split_once("env: ").unwrap();
        let parsed: serde_json::Value = serde_yaml::from_str(entry).unwrap();
        let at = |pointer| parsed.pointer(pointer).and_then(serde_json::Value::as_str);
        assert_eq!(at("/0/name"), Some("POD_NAME"));
        assert_eq!(at("/0/valueFrom/fieldRef/fieldPath"), Some("metadata.name"));
    }

    #[test]
    fn termination_log_mount_identifies_container() {
        let own_file_system = "812 800 8:1 /var/lib/kubelet/pods/5f/etc-hosts /etc/hosts rw - ext4 /dev/sda1 rw\n\
            813 800 8:1 /var/lib/kubelet/pods/5f/containers/web/0a1b /dev/termination-log rw - ext4 /dev/sda1 rw\n";
        let moved_log =
            "813 800 8:2 /pods/5f/containers/side.car/0a1b /tmp/log rw - ext4 /dev/sdb rw\n";
        let both = format!("{moved_log}{own_file_system}{moved_log}");
        let sub_path = "814 800 8:1 /var/lib/kubelet/pods/5f/volume-subpaths/conf/web/0 /etc/x rw - ext4 /dev/sda1 rw\n";
        let cases = [
            (own_file_system, Some("web")),
            (moved_log, Some("side.car")),
            (&both, Some("web")),
            (sub_path, None),
            ("", None),
            ("1 2 3", None),
        ];
        for (mountinfo, expected) in cases {
            assert_eq!(
                mounted_container(mountinfo).as_deref(),
                expected,
                "{mountinfo}"
            );
        }
    }
}
