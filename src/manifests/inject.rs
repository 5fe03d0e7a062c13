//! Predicts what the admission policies in `manifests/install/inject-policy.yaml` do to a labeled Pod.
//!
//! The prediction covers the command, the readiness probe and the annotations, which determine kubesup's settings. It
//! omits the volumes, the variable and the liveness probe, which only a kubelet needs.

mod annotations;
mod mounts;
mod probe;

pub use annotations::annotation;
use annotations::setting;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::injection::{ANNOTATION, FLAG, Injection};
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_settings::names::DEFAULT_CONTAINER;
use kubesup_settings::{Key, Reconfigure};
use kubesup_state::DEFAULT_GRACE_SECONDS;
pub use mounts::{is_sub_path, volume_of};

/// The Pod label that requests the injection. Its value is a container's name, `true` or `false`.
pub const LABEL: &str = "kubesup.dev/inject";

/// The annotation with the command of a container that has none.
pub const ENTRYPOINT: &str = "kubesup.dev/entrypoint";

/// The annotation that lists the annotations to remove from a Pod template.
pub const REMOVE_ANNOTATIONS: &str = "kubesup.dev/remove-annotations";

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
    /// The injection needs this volume name or path.
    #[error(
        "the Pod already uses the volume name or path {0}; rename it, or remove the label {LABEL}"
    )]
    Conflict(String),
    /// The Pod requests another operating system.
    #[error("kubesup runs only on Linux; remove the label {LABEL}")]
    NotLinux,
    /// A patch added the command, but its description of the container is invalid.
    #[error("{0}")]
    InvalidPatch(String),
}

/// Injects kubesup, and returns the description of the original container.
///
/// The Pod stays unchanged after an error, or if the policy or a patch has already injected kubesup.
pub fn inject(pod: &mut Pod) -> Result<Injection, NotInjected> {
    if injected_container(pod).is_some() {
        return Injection::parse(annotation(&pod.metadata, ANNOTATION))
            .map_err(|error| NotInjected::InvalidPatch(error.to_string()));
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
    let (mounts, watch) = mounts::classify(&spec, original);
    let injection = Injection {
        name: original.name.clone(),
        workload: kubesup_state::pod::owner(pod).map(|owner| owner.name),
        termination_grace_period_seconds: u32::try_from(grace).unwrap_or(u32::MAX),
        tty: original.tty.unwrap_or_default(),
        mounts,
        watch,
        readiness_probe: probe::describe(original),
    };
    let mut containers = pod.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    if let Some(container) = containers.find(|container| container.name == original.name) {
        container.command = Some(command);
        if let Some(probe) = probe::replacement(original, &pod.metadata) {
            container.readiness_probe = Some(probe);
        }
    }
    let annotations = pod.metadata.annotations.get_or_insert_default();
    annotations.insert(
        ANNOTATION.to_owned(),
        serde_json::json!(injection).to_string(),
    );
    Ok(injection)
}

/// Returns the container whose command runs an injected kubesup.
pub fn injected_container(pod: &Pod) -> Option<&Container> {
    pod.spec.as_ref()?.containers.iter().find(|container| {
        let words = container.command.iter().flatten();
        words
            .take_while(|word| *word != "--")
            .any(|word| word.split('=').next() == Some(FLAG))
    })
}

/// Returns the value of [`LABEL`], unless it is `false`.
pub fn label(metadata: &ObjectMeta) -> Option<&str> {
    let value = metadata.labels.as_ref()?.get(LABEL)?;
    (value != "false").then_some(value)
}

/// Removes the annotations that a Pod template lists in [`REMOVE_ANNOTATIONS`], if kubesup delivers the edits instead.
pub fn remove_annotations(template: &mut PodTemplateSpec) {
    let Some(metadata) = &mut template.metadata else {
        return;
    };
    let names = annotation(metadata, REMOVE_ANNOTATIONS).to_owned();
    let pod = Pod {
        metadata: metadata.clone(),
        spec: template.spec.clone(),
        status: None,
    };
    if injected_container(&pod).is_some() || !delivers_edits(pod) {
        return;
    }
    for name in names.split(',').map(str::trim) {
        if let Some(annotations) = &mut metadata.annotations
            && !name.contains(ANNOTATION_PREFIX)
            && name != DEFAULT_CONTAINER
        {
            annotations.remove(name);
        }
    }
}

/// Returns whether kubesup can be injected, and then has files and a reload method.
fn delivers_edits(mut pod: Pod) -> bool {
    let Ok(injection) = inject(&mut pod) else {
        return false;
    };
    let setting = |key| setting(&pod.metadata, &injection.name, key);
    let variable = injected_container(&pod)
        .and_then(|container| {
            container
                .env
                .as_ref()?
                .iter()
                .rfind(|variable| variable.name == Key::Reconfigure.environment_name())
        })
        .map(|variable| variable.value.as_deref().unwrap_or_default().trim());
    let reloads = match variable.unwrap_or(setting(Key::Reconfigure)) {
        "" => !setting(Key::Hooks).is_empty() || !setting(Key::Package).is_empty(),
        method => Reconfigure::parse(method).is_ok(),
    };
    let has_mounts = !injection.mounts.is_empty() || !injection.watch.is_empty();
    reloads && (has_mounts || setting(Key::Watch).starts_with('/'))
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
        "/kubesup-image/bin/kubesup".to_owned(),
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
