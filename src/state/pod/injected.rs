//! Builds the settings layer of a Pod into which kubesup was injected.

use k8s_openapi::api::core::v1::{Container, Pod};
use kubesup_settings::injection::{FLAG, Injection, InvalidInjection, VARIABLE, peer_service};
use kubesup_settings::{Key, Layer, Layers, PodField, Problem, ProblemKind, resolve};

use super::{IgnoredAnnotation, LocalPod, with_annotations};

/// Returns the description of a container that runs an injected kubesup, or `None` for any other container.
pub fn injection(container: &Container) -> Option<Result<Injection, InvalidInjection>> {
    let words = container.command.iter().flatten();
    words
        .take_while(|word| *word != "--")
        .find(|word| word.split('=').next() == Some(FLAG))?;
    let mut variables = container.env.iter().flatten();
    let variable = variables.rfind(|variable| variable.name == VARIABLE);
    let text = variable.and_then(|variable| variable.value.as_deref());
    Some(Injection::parse(text.unwrap_or_default()))
}

/// Returns the description of this container, if it runs an injected kubesup.
pub(super) fn own_injection(
    pod: &Pod,
    own: &LocalPod,
) -> Option<Result<Injection, InvalidInjection>> {
    let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    injection(containers.find(|container| container.name == own.container.name)?)
}

/// Fills the Pod's empty layer. Ignores invalid annotations, because the program would start without kubesup.
pub(super) fn layer(
    mut layer: Layer,
    injection: Result<Injection, InvalidInjection>,
    own: &LocalPod,
    lower: &[Layer],
) -> (Layer, Vec<IgnoredAnnotation>) {
    let injection = match injection {
        Ok(injection) => injection,
        Err(error) => {
            let message = format!("{}: {error}", layer.origin);
            let name = VARIABLE.to_owned();
            return (layer, vec![IgnoredAnnotation { name, message }]);
        }
    };
    layer.injection = Some(Box::new(injection.clone()));
    let (mut annotated, mut ignored) = with_annotations(layer, own);
    let layers = Layers {
        below_pod: lower.to_vec(),
        above_pod: Vec::new(),
    };
    // Removing one value can invalidate another.
    loop {
        let layer = with_defaults(annotated.clone(), &injection);
        let problems = resolve(&layers, Some(&layer)).err().unwrap_or_default();
        match problems
            .iter()
            .find_map(|problem| remove_cause(&mut annotated, problem))
        {
            Some(annotation) => ignored.push(annotation),
            None => return (layer, ignored),
        }
    }
}

/// Removes the annotation that causes a problem, if any.
fn remove_cause(annotated: &mut Layer, problem: &Problem) -> Option<IgnoredAnnotation> {
    let key = match problem.kind {
        ProblemKind::InvalidValue(key) => key,
        ProblemKind::ServiceRequired => Key::Rollout,
        ProblemKind::SettingsFile => return None,
    };
    let PodField::Annotation(name) = annotated.values.remove(&key)?.field? else {
        return None;
    };
    if key == Key::Rollout {
        // Without the canary that the user relies on, every Pod would reload a harmful edit together.
        annotated.values.remove(&Key::Reconfigure);
        annotated.values.remove(&Key::ReconfigureConfirm);
    }
    // A known owner has a default Service.
    let message = if problem.kind == ProblemKind::ServiceRequired {
        format!(
            "{}: the canary is off: the Pod needs a Deployment, StatefulSet or DaemonSet as its owner; ignoring {name}",
            problem.place
        )
    } else {
        format!("{}; ignoring {name}", problem.marked())
    };
    Some(IgnoredAnnotation { name, message })
}

/// Adds the defaults with which the container behaves as it did without kubesup.
fn with_defaults(mut layer: Layer, injection: &Injection) -> Layer {
    let mut defaults = vec![
        (Key::Name, injection.name.clone()),
        (Key::OnExit, "exit".to_owned()),
        (Key::Output, "inherit".to_owned()),
        (Key::TerminationLog, "none".to_owned()),
        (Key::Tty, injection.tty.to_string()),
        (Key::Watch, injection.watch.join(",")),
    ];
    if let Some(workload) = &injection.workload
        && (has(&layer, Key::Rollout, "canary") || has(&layer, Key::Topology, "leader"))
    {
        defaults.push((Key::Service, peer_service(workload)));
    }
    // A port-forward connects to loopback, and the label must not expose a port to other Pods.
    defaults.push((Key::ListenHttp, "127.0.0.1:9631".to_owned()));
    for (key, text) in defaults {
        if layer
            .values
            .get(&key)
            .is_none_or(|value| value.text.trim().is_empty())
        {
            layer = layer.with_field(key, text, PodField::Derived(VARIABLE));
        }
    }
    layer
}

fn has(layer: &Layer, key: Key, text: &str) -> bool {
    layer
        .values
        .get(&key)
        .is_some_and(|value| value.text.trim() == text)
}
