//! Checks the container's volume mounts for a writable root directory, a cache and a service account token.

use std::path::Path;

use k8s_openapi::api::core::v1::{ServiceAccount, Volume};
use kubesup_settings::{Key, ObjectKind, Settings};

use super::{Finding, Rule, Subject};

/// The standard mount path of the service account token.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Checks that kubesup's root directory is writable.
pub(super) fn root(subject: &Subject, settings: &Settings) -> Option<Finding> {
    let container = subject.manifest()?;
    let context = container.security_context.as_ref();
    let is_read_only = context.and_then(|context| context.read_only_root_filesystem);
    let mounts = container.volume_mounts.iter().flatten();
    let enclosing = mounts.filter(|mount| settings.root.starts_with(&mount.mount_path));
    // The innermost mount takes precedence.
    let mount = enclosing.max_by_key(|mount| Path::new(&mount.mount_path).components().count());
    let root = settings.root.display();
    let problem = match mount {
        None if is_read_only == Some(true) => {
            format!(
                "the root file system is read-only, and no volume is mounted at {root}, where kubesup writes"
            )
        }
        None => return None,
        Some(mount) => {
            let mut volumes = subject
                .pod
                .spec
                .iter()
                .flat_map(|spec| spec.volumes.iter().flatten());
            let volume = volumes.find(|volume| volume.name == mount.name);
            if mount.read_only != Some(true) && !volume.is_some_and(is_read_only_type) {
                return None;
            }
            let name = &mount.name;
            format!("volume {name} is read-only, but kubesup writes to {root}")
        }
    };
    let finding = Finding::violation(Rule::ReadOnlyRoot, problem).with_field(subject.field());
    Some(finding.with_suggestion(&[
        "volumeMounts:",
        &format!("  - {{name: kubesup, mountPath: {root}}}"),
        "volumes:   # in the Pod spec",
        "  - {name: kubesup, emptyDir: {}}",
    ]))
}

/// Checks that the cache survives a container restart.
pub(super) fn cache(subject: &Subject, settings: &Settings) -> Option<Finding> {
    let directory = settings.cache.directory.as_ref()?;
    let container = subject.manifest()?;
    let mounts = container.volume_mounts.iter().flatten();
    let mut enclosing = mounts.filter(|mount| directory.starts_with(&mount.mount_path));
    let cache_path = directory.display();
    let text = format!(
        "no volume is mounted at {cache_path}, so a restarted container needs the API server; mount an emptyDir to \
         preserve the cache"
    );
    if enclosing.next().is_some() {
        return None;
    }
    // Warn only if the user configured the cache directory explicitly.
    Some(if settings.raw_values.contains_key(&Key::Cache) {
        Finding::violation(Rule::Cache, text).with_field(subject.field())
    } else {
        Finding::ok(Rule::Cache, text)
    })
}

/// Returns the path at which the container mounts a ConfigMap or Secret, directly or in a projected volume.
pub(super) fn mount_path<'a>(
    subject: &'a Subject,
    kind: ObjectKind,
    name: &str,
) -> Option<&'a str> {
    let has_object = |volume: &&Volume| {
        let projected = volume.projected.iter();
        let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
        match kind {
            ObjectKind::ConfigMap => {
                volume.config_map.iter().any(|found| found.name == name)
                    || sources
                        .any(|source| source.config_map.iter().any(|found| found.name == name))
            }
            ObjectKind::Secret => {
                let mut secret = volume.secret.iter();
                secret.any(|found| found.secret_name.as_deref() == Some(name))
                    || sources.any(|source| source.secret.iter().any(|found| found.name == name))
            }
        }
    };
    let mounts = subject.manifest()?.volume_mounts.as_ref()?;
    let volumes = subject.pod.spec.as_ref()?.volumes.iter().flatten();
    let mount = volumes
        .filter(has_object)
        .find_map(|volume| mounts.iter().find(|mount| mount.name == volume.name))?;
    Some(&mount.mount_path)
}

/// Returns whether the volume type is always read-only.
fn is_read_only_type(volume: &Volume) -> bool {
    volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some()
        || volume.image.is_some()
}

/// Checks that the container has a service account token, either automounted or from an explicit volume.
pub fn missing_token(subject: &Subject, accounts: &[ServiceAccount]) -> Option<Finding> {
    let spec = subject.pod.spec.as_ref()?;
    let account = super::pod::service_account(&subject.pod);
    let (by, suggestion) = match spec.automount_service_account_token {
        Some(false) => ("the Pod", "  automountServiceAccountToken: true"),
        None if account_automount(accounts, &account) == Some(false) => (
            "the ServiceAccount",
            "  automountServiceAccountToken: true   # the Pod's value overrides the ServiceAccount's",
        ),
        Some(true) | None => return None,
    };
    let container = subject.manifest()?;
    let mut mounts = container.volume_mounts.iter().flatten();
    if mounts.any(|mount| {
        mount.mount_path.trim_end_matches('/') == TOKEN && {
            let mut volumes = spec.volumes.iter().flatten();
            volumes.any(|volume| volume.name == mount.name && has_token(volume))
        }
    }) {
        return None;
    }
    let text = format!(
        "automountServiceAccountToken of {by} is false, and no token volume is mounted at {TOKEN}: kubesup \
         cannot call the API server"
    );
    let field = if spec.automount_service_account_token.is_some() {
        "/spec/automountServiceAccountToken"
    } else {
        "/spec"
    };
    Some(
        Finding::violation(Rule::NoToken, text)
            .with_field(field)
            .with_suggestion(&["spec:", suggestion]),
    )
}

fn has_token(volume: &Volume) -> bool {
    let projected = volume.projected.as_ref();
    let mut sources = projected
        .and_then(|all| all.sources.as_ref())
        .into_iter()
        .flatten();
    // A legacy Secret can also hold a token.
    sources.any(|source| source.service_account_token.is_some()) || volume.secret.is_some()
}

fn account_automount(accounts: &[ServiceAccount], name: &str) -> Option<bool> {
    let account = accounts
        .iter()
        .find(|account| account.metadata.name.as_deref() == Some(name))?;
    account.automount_service_account_token
}
