//! Checks which users can read the service account token.

use k8s_openapi::api::core::v1::{Container, PodSpec, ServiceAccount, Volume};
use kubesup_settings::RolloutMode;
use kubesup_settings::paths::PRIVATE_TOKEN;

use crate::finding::Finding;
use crate::manifests::Manifests;
use crate::rule::Rule;
use crate::subject::Subject;
use crate::target::Target;

/// The standard mount path of the service account token.
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The mode of the token that Kubernetes mounts, and of a volume's files without `defaultMode`.
const DEFAULT_MODE: i32 = 0o644;
const READABLE_BY_OTHERS: i32 = 0o004;

/// The `fsGroup` of `kubesup init` and the Helm chart, to which no image's workers belong.
const UNUSED_GROUP: i64 = 9631;
const ROOT_GROUP: i64 = 0;

/// The volume of `kubesup init`, on one line.
const ROOT_ONLY_VOLUME: &str = "volumes: [{name: token, projected: {defaultMode: 0400, sources: [\
    {serviceAccountToken: {path: token, expirationSeconds: 3607}}, \
    {configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt, mode: 0444}]}}, \
    {downwardAPI: {items: [{path: namespace, mode: 0444, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}}]}}]";

pub(crate) fn findings(target: &Target<'_>) -> Option<Finding> {
    let subject = target.subject;
    let (spec, container) = (subject.pod.spec.as_ref()?, subject.manifest()?);
    let mode = mounted_mode(spec, container, PRIVATE_TOKEN)
        .or_else(|| mounted_mode(spec, container, TOKEN_PATH));
    if mode.is_none()
        && let Some(finding) = not_mounted(subject, spec, &target.objects.accounts)
    {
        return Some(finding);
    }
    let is_root = may_be_root(spec, container);
    let has_untrusted_workers =
        is_root && may_switch_users(container) && target.settings.rollout == RolloutMode::Canary;
    let is_public = mode.unwrap_or(DEFAULT_MODE) & READABLE_BY_OTHERS != 0;
    // The kubelet ignores the volume's mode, and gives the token to the Pod's group or to its only user.
    let finding = match spec.security_context.as_ref().and_then(|it| it.fs_group) {
        Some(group) if has_untrusted_workers && ![ROOT_GROUP, UNUSED_GROUP].contains(&group) => {
            exposed_to_group(group)
        }
        None if has_single_user(spec) => return None,
        None if is_public && has_untrusted_workers => exposed(),
        None if !is_public && !is_root => unreadable(),
        _ => return None,
    };
    Some(finding.with_key(subject.container_field("volumeMounts")))
}

/// Warns if the program has no token, although its service account has a role that is not kubesup's.
pub fn hidden_token(subject: &Subject, manifests: &Manifests) -> Option<Finding> {
    let (spec, container) = (subject.pod.spec.as_ref()?, subject.manifest()?);
    mounted_mode(spec, container, PRIVATE_TOKEN)?;
    let account = subject.service_account();
    let binding = manifests.other_binding(&account)?;
    let text = format!(
        "{binding} gives the service account {account} permissions that are not kubesup's, but the program cannot read \
         the token"
    );
    let finding = Finding::new(Rule::HiddenToken, text).with_suggestion(&[
        format!("if the program calls the API server, remove the mounts at {PRIVATE_TOKEN} and {TOKEN_PATH}"),
        "with kubesup's chart, set workload.pod.automountServiceAccountToken to true instead".to_owned(),
        "if only kubesup or a sidecar needs the permissions, put kubesup in the name of the role".to_owned(),
    ]);
    Some(
        finding
            .with_object(&subject.object)
            .with_key(subject.container_field("volumeMounts")),
    )
}

fn exposed() -> Finding {
    let text = "the container may run as root, and every user in it can read the token; with the canary, an \
                unprivileged worker could then choose the configuration that root loads in new Pods";
    Finding::new(Rule::ReadableToken, text).with_suggestion(&[
        "if the image's user is not root, set runAsUser to its UID in the Pod's securityContext",
        "otherwise, mount a token that only root can read, with these entries in the container and the Pod:",
        &format!("volumeMounts: [{{name: token, mountPath: {TOKEN_PATH}, readOnly: true}}]"),
        ROOT_ONLY_VOLUME,
    ])
}

fn exposed_to_group(group: i64) -> Finding {
    let text = format!(
        "the container may run as root, and fsGroup lets group {group} read the token; with the canary, a worker in \
         that group could then choose the configuration that root loads in new Pods"
    );
    Finding::new(Rule::ReadableToken, text).with_suggestion(&[
        "start the container as the workers' user, with runAsUser in the Pod's securityContext"
            .to_owned(),
        format!(
            "or, if the workers do not need that group for a volume, set fsGroup: {UNUSED_GROUP}"
        ),
    ])
}

fn unreadable() -> Finding {
    let text = "only root can read the mounted token, but the container does not run as root: kubesup cannot call the \
                API server";
    Finding::new(Rule::NoToken, text).with_suggestion(&["remove the token's volume and its mount"])
}

/// Returns the mode of the token in a volume that the container mounts at this path.
fn mounted_mode(spec: &PodSpec, container: &Container, path: &str) -> Option<i32> {
    let mut mounts = container.volume_mounts.iter().flatten();
    let mount = mounts.find(|mount| mount.mount_path.trim_end_matches('/') == path)?;
    let mut volumes = spec.volumes.iter().flatten();
    token_mode(volumes.find(|volume| volume.name == mount.name)?)
}

fn token_mode(volume: &Volume) -> Option<i32> {
    // A legacy Secret can also hold a token.
    if let Some(secret) = &volume.secret {
        return Some(secret.default_mode.unwrap_or(DEFAULT_MODE));
    }
    let projected = volume.projected.as_ref()?;
    let mut sources = projected.sources.iter().flatten();
    let has_token = sources.any(|source| source.service_account_token.is_some());
    has_token.then(|| projected.default_mode.unwrap_or(DEFAULT_MODE))
}

/// Returns whether all containers specify the same user.
fn has_single_user(spec: &PodSpec) -> bool {
    let containers = spec
        .init_containers
        .iter()
        .flatten()
        .chain(&spec.containers);
    let mut users = containers.map(|container| user(spec, container));
    let first = users.next().flatten();
    first.is_some() && users.all(|user| user == first)
}

fn user(spec: &PodSpec, container: &Container) -> Option<i64> {
    let own = container.security_context.as_ref();
    own.and_then(|it| it.run_as_user)
        .or_else(|| spec.security_context.as_ref()?.run_as_user)
}

fn may_be_root(spec: &PodSpec, container: &Container) -> bool {
    let own = container.security_context.as_ref();
    let non_root = own
        .and_then(|it| it.run_as_non_root)
        .or_else(|| spec.security_context.as_ref()?.run_as_non_root);
    non_root != Some(true) && user(spec, container).is_none_or(|uid| uid == 0)
}

/// Returns whether root in the container can start a worker as another user.
fn may_switch_users(container: &Container) -> bool {
    let Some(context) = &container.security_context else {
        return true;
    };
    let has_setuid = |names: &Option<Vec<String>>| {
        let mut names = names.iter().flatten();
        names.any(|name| ["ALL", "SETUID"].contains(&name.to_uppercase().as_str()))
    };
    let capabilities = context.capabilities.as_ref();
    context.privileged == Some(true)
        || capabilities.is_none_or(|it| has_setuid(&it.add) || !has_setuid(&it.drop))
}

/// Reports that Kubernetes does not mount a token by itself.
fn not_mounted(subject: &Subject, spec: &PodSpec, accounts: &[ServiceAccount]) -> Option<Finding> {
    let account = subject.service_account();
    let (by, suggestion) = match spec.automount_service_account_token {
        Some(false) => ("the Pod", "  automountServiceAccountToken: true"),
        None if account_automount(accounts, &account) == Some(false) => (
            "the ServiceAccount",
            "  automountServiceAccountToken: true   # the Pod's value overrides the ServiceAccount's",
        ),
        Some(true) | None => return None,
    };
    let text = format!(
        "automountServiceAccountToken of {by} is false, and no token volume is mounted at {TOKEN_PATH}: kubesup \
         cannot call the API server"
    );
    Some(
        Finding::new(Rule::NoToken, text)
            .with_key("automountServiceAccountToken")
            .with_suggestion(&["spec:", suggestion]),
    )
}

fn account_automount(accounts: &[ServiceAccount], name: &str) -> Option<bool> {
    let account = accounts
        .iter()
        .find(|account| account.metadata.name.as_deref() == Some(name))?;
    account.automount_service_account_token
}
