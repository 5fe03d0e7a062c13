//! Applies the rules of the admission policies in `manifests/install/inject-policy.yaml` to a labeled Pod.
//!
//! [`inject`] changes only the command and the description of the container, which determine kubesup's settings.
//! [`filter`] also adds what a kubelet needs, for `kubesup inject`.

mod annotations;
pub mod filter;
mod mounts;
mod template;

pub use annotations::{Reload, annotation, setting};
use k8s_openapi::api::core::v1::{Container, EnvVar, Pod, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::injection::{ENTRYPOINT, FLAG, Injection, VARIABLE};
use kubesup_settings::names::DEFAULT_CONTAINER;
use kubesup_state::DEFAULT_GRACE_SECONDS;
pub use mounts::{is_sub_path, volume_of};

/// The Pod label that requests the injection. Its value is a container's name, `true` or `false`.
pub const LABEL: &str = "kubesup.dev/inject";

/// The reason why a Pod does not run an injected kubesup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotInjected {
    /// The label is missing or `false`.
    #[error("the Pod has no label {LABEL}; set it to the container's name in the Pod template")]
    Unlabeled,
    /// The container runs to completion.
    #[error("the restart policy is not Always; remove the label {LABEL}")]
    RestartPolicy,
    /// The label is `true`, and the Pod has no default container.
    #[error("the Pod has several containers; set the label {LABEL} to the name of one")]
    SeveralContainers,
    /// The container with this name does not exist.
    #[error("no container is named {0:?}; fix the label {LABEL}")]
    NoSuchContainer(String),
    /// Only the image defines the command of this container.
    #[error(
        "container {0} has no command; set the annotation {ENTRYPOINT} to the ENTRYPOINT of its image"
    )]
    NoCommand(String),
    /// The entrypoint cannot be split into words.
    #[error("invalid annotation {ENTRYPOINT}: {0}")]
    InvalidEntrypoint(kubesup_settings::command::CommandError),
    /// The injection needs this name or path.
    #[error("the Pod already uses the name or path {0}; rename it, or remove the label {LABEL}")]
    Conflict(String),
    /// The Pod requests another operating system.
    #[error("kubesup runs only on Linux; remove the label {LABEL}")]
    NotLinux,
    /// The container already runs kubesup, but its description is invalid.
    #[error("{0}")]
    InvalidDescription(String),
}

/// Injects kubesup, and returns the description of the original container.
///
/// The Pod stays unchanged after an error, or if kubesup is already injected.
pub fn inject(pod: &mut Pod) -> Result<Injection, NotInjected> {
    if let Some(description) = injected_container(pod).and_then(kubesup_state::pod::injection) {
        return description.map_err(|error| NotInjected::InvalidDescription(error.to_string()));
    }
    let label = label(&pod.metadata).ok_or(NotInjected::Unlabeled)?;
    let spec = pod.spec.clone().unwrap_or_default();
    let original = select(label, &pod.metadata, &spec)?;
    let node_os = spec
        .node_selector
        .as_ref()
        .and_then(|labels| labels.get("kubernetes.io/os"));
    if spec
        .os
        .iter()
        .map(|os| &os.name)
        .chain(node_os)
        .any(|os| os != "linux")
    {
        return Err(NotInjected::NotLinux);
    }
    if let Some(name) = mounts::conflict(&spec, original) {
        return Err(NotInjected::Conflict(name.clone()));
    }
    let command = command(original, &pod.metadata)?;
    let grace = spec
        .termination_grace_period_seconds
        .unwrap_or(DEFAULT_GRACE_SECONDS);
    let listed = mounts::listed_paths(&pod.metadata, original);
    let (mounts, watch) = mounts::classify(&spec, original, &listed);
    let injection = Injection {
        name: original.name.clone(),
        workload: kubesup_state::pod::owner(pod).map(|owner| owner.name),
        termination_grace_period_seconds: u32::try_from(grace).unwrap_or(u32::MAX),
        tty: original.tty.unwrap_or_default(),
        mounts,
        watch,
    };
    let mut containers = pod.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    if let Some(container) = containers.find(|container| container.name == original.name) {
        container.command = Some(command);
        container.env.get_or_insert_default().push(EnvVar {
            name: VARIABLE.to_owned(),
            // The kubelet does not expand the escape for `$`.
            value: Some(
                serde_json::json!(injection)
                    .to_string()
                    .replace('$', r"\u0024"),
            ),
            value_from: None,
        });
    }
    Ok(injection)
}

/// Returns the container whose command runs an injected kubesup.
pub fn injected_container(pod: &Pod) -> Option<&Container> {
    let mut containers = pod.spec.as_ref()?.containers.iter();
    containers.find(|container| kubesup_state::pod::injection(container).is_some())
}

/// Returns the value of [`LABEL`], unless it is `false`.
pub fn label(metadata: &ObjectMeta) -> Option<&str> {
    let value = metadata.labels.as_ref()?.get(LABEL)?;
    (value != "false").then_some(value)
}

fn select<'a>(
    label: &str,
    metadata: &ObjectMeta,
    spec: &'a PodSpec,
) -> Result<&'a Container, NotInjected> {
    let named = |name: &str| {
        let found = spec
            .containers
            .iter()
            .find(|container| container.name == name);
        found.ok_or_else(|| NotInjected::NoSuchContainer(name.to_owned()))
    };
    let selected = match (
        label,
        annotation(metadata, DEFAULT_CONTAINER),
        spec.containers.as_slice(),
    ) {
        ("true", "", [only]) => Ok(only),
        ("true", "", _) => Err(NotInjected::SeveralContainers),
        ("true", name, _) | (name, ..) => named(name),
    };
    // This reason takes precedence, because a chart's Jobs often inherit a label that names the server's container.
    let own_policy = selected
        .as_ref()
        .ok()
        .and_then(|container| container.restart_policy.as_deref());
    match own_policy.or(spec.restart_policy.as_deref()) {
        None | Some("" | "Always") => selected,
        Some(_) => Err(NotInjected::RestartPolicy),
    }
}

fn command(container: &Container, metadata: &ObjectMeta) -> Result<Vec<String>, NotInjected> {
    let original = container.command.clone().unwrap_or_default();
    let mut command = vec![
        format!("{}/kubesup", template::BINARY_DIRECTORY),
        "run".to_owned(),
        format!("{FLAG}=/kubesup-inject"),
        "--root=/kubesup".to_owned(),
    ];
    if original.is_empty() {
        let entrypoint = annotation(metadata, ENTRYPOINT);
        if entrypoint.is_empty() {
            return Err(NotInjected::NoCommand(container.name.clone()));
        }
        kubesup_settings::command::parse(entrypoint).map_err(NotInjected::InvalidEntrypoint)?;
        // `$$` prevents expansion by the kubelet.
        command.push(format!("--entrypoint={}", entrypoint.replace('$', "$$")));
    }
    command.push("--".to_owned());
    command.extend(original);
    Ok(command)
}
