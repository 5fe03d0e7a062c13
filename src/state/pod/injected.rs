//! Builds the settings layer of a Pod into which kubesup was injected.

use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::injection::{ANNOTATION, FLAG, Injection, peer_service};
use kubesup_settings::{Key, Layer, Layers, PodField, Problem, ProblemKind, resolve};

use super::{IgnoredAnnotation, LocalPod, with_annotations};

/// Returns whether this container runs an injected kubesup. Unlike an annotation, the command is immutable.
pub(super) fn is_injected(pod: &Pod, own: &LocalPod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers
        .filter(|container| container.name == own.container.name)
        .flat_map(|container| container.command.iter().flatten())
        .take_while(|word| *word != "--")
        .any(|word| word.split('=').next() == Some(FLAG))
}

/// Fills the Pod's empty layer. Ignores invalid annotations, because the program would start without kubesup.
pub(super) fn layer(
    mut layer: Layer,
    own: &LocalPod,
    lower: &[Layer],
) -> (Layer, Vec<IgnoredAnnotation>) {
    let text = own.annotations.get(ANNOTATION).map_or("", String::as_str);
    let injection = match Injection::parse(text) {
        Ok(injection) => injection,
        Err(error) => {
            let message = format!("{}: {error}", layer.origin);
            let name = ANNOTATION.to_owned();
            return (layer, vec![IgnoredAnnotation { name, message }]);
        }
    };
    layer.injection = Some(Box::new(injection.clone()));
    let (mut annotated, mut ignored) = with_annotations(layer, own);
    // The kubelet probes kubesup even if the canary turns out to be impossible.
    let is_probed = has(&annotated, Key::Rollout, "canary");
    let layers = Layers {
        below_pod: lower.to_vec(),
        above_pod: Vec::new(),
    };
    // Removing one value can invalidate another.
    loop {
        let layer = with_defaults(annotated.clone(), &injection, is_probed);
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
    let message = format!("{}; ignoring {name}", problem.marked());
    Some(IgnoredAnnotation { name, message })
}

/// Adds the defaults with which the container behaves as it did without kubesup.
fn with_defaults(mut layer: Layer, injection: &Injection, is_probed: bool) -> Layer {
    let mut defaults = vec![
        (Key::Name, injection.name.clone()),
        (Key::OnExit, "exit".to_owned()),
        (Key::Output, "inherit".to_owned()),
        (Key::TerminationLog, "none".to_owned()),
        (Key::Tty, injection.tty.to_string()),
        (Key::Watch, injection.watch.join(",")),
    ];
    if !layer.values.contains_key(&Key::Hooks) && !layer.values.contains_key(&Key::Package) {
        defaults.push((Key::Reconfigure, "none".to_owned()));
    }
    if let Some(workload) = &injection.workload
        && (has(&layer, Key::Rollout, "canary") || has(&layer, Key::Topology, "leader"))
    {
        defaults.push((Key::Service, peer_service(workload)));
    }
    if let Some(probe) = &injection.readiness_probe {
        defaults.push((
            Key::HealthCheckStartDelay,
            format!("{}s", probe.initial_delay_seconds),
        ));
        defaults.push((
            Key::HealthCheckThreshold,
            probe.failure_threshold.to_string(),
        ));
        if is_probed {
            // The kubelet no longer runs the probe.
            defaults.push((
                Key::HealthCheckInterval,
                format!("{}s", probe.period_seconds),
            ));
        }
    }
    // A port-forward connects to loopback, and the label must not expose a port to other Pods.
    defaults.push((Key::ListenHttp, "127.0.0.1:9631".to_owned()));
    for (key, text) in defaults {
        if layer
            .values
            .get(&key)
            .is_none_or(|value| value.text.trim().is_empty())
        {
            layer = layer.with_field(key, text, PodField::Derived(ANNOTATION));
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
