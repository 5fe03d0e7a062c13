//! Checks a container into which kubesup is injected.
//!
//! The probes, the grace period and the other volumes work as they do without kubesup, so they are not checked.

use kubesup_manifests::inject::{self, REMOVE_ANNOTATIONS};
use kubesup_settings::injection::Mount;
use kubesup_settings::{Key, Layer, PodField, Reconfigure, Rollout, Settings};

use super::{Finding, Inventory, Rule, Subject, pod, probes};

/// Runs the checks that need only the Pod.
pub(super) fn findings(subject: &Subject, settings: &Settings, pod_layer: &Layer) -> Vec<Finding> {
    let mut findings = vec![Finding::ok(Rule::NotInjected, "kubesup can be injected")];
    findings.extend(sub_paths(subject));
    findings.extend(reload(subject, settings, pod_layer));
    findings.extend(checksums(subject, settings));
    findings.extend(drain(subject, settings));
    findings
}

fn sub_paths(subject: &Subject) -> Vec<Finding> {
    let (Some(spec), Some(container)) = (&subject.pod.spec, subject.manifest()) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for (index, mount) in container.volume_mounts.iter().flatten().enumerate() {
        let is_config_map =
            inject::volume_of(spec, mount).is_some_and(|volume| volume.config_map.is_some());
        if is_config_map && inject::is_sub_path(mount) {
            let text = format!(
                "{} is a subPath mount, so a running container does not receive edits",
                mount.mount_path
            );
            findings.push(
                Finding::violation(Rule::MountNotUpdated, text)
                    .with_field(format!("{}/volumeMounts/{index}", subject.field()))
                    .with_suggestion(&["mount the ConfigMap as a directory"]),
            );
        }
    }
    findings
}

/// Warns if no edit can reach the program.
fn reload(subject: &Subject, settings: &Settings, pod_layer: &Layer) -> Option<Finding> {
    if settings.mounts().is_empty()
        && settings.watch.is_empty()
        && settings.needs_api_server().is_empty()
    {
        let text =
            "kubesup watches no files: the container mounts no ConfigMap or Secret as a directory";
        return Some(Finding::violation(Rule::MountNotUpdated, text).with_field(subject.field()));
    }
    let is_default = matches!(
        pod_layer.values.get(&Key::Reconfigure)?.field,
        Some(PodField::Derived(_))
    );
    if !is_default || settings.reconfigure != Some(Reconfigure::None) {
        return None;
    }
    let text = "the program is not notified when a mounted file changes";
    Some(
        Finding::violation(Rule::FilesNotReloaded, text)
            .with_field("/metadata/annotations")
            .with_suggestion(&[
                "set kubesup.dev/reconfigure to a reload method such as signal:HUP, or to restart",
                "or, if the program watches its own files, set kubesup.dev/reconfigure: none",
            ]),
    )
}

fn checksums(subject: &Subject, settings: &Settings) -> Vec<Finding> {
    let metadata = &subject.pod.metadata;
    let mut findings = Vec::new();
    for (name, _) in metadata.annotations.iter().flatten() {
        if name.contains("checksum") && !subject.template_pointer.is_empty() {
            let text =
                format!("annotation {name}: an edit that changes this checksum replaces the Pods");
            let fix = match inject::label(metadata) {
                Some(_) => format!("add it to {REMOVE_ANNOTATIONS}"),
                None => "remove it in the patch".to_owned(),
            };
            findings.push(
                Finding::violation(Rule::Checksum, text)
                    .with_field(pod::annotation(name))
                    .with_suggestion(&[format!(
                        "if the checksum covers only mounted directories, {fix}"
                    )]),
            );
        }
    }
    if !inject::annotation(metadata, REMOVE_ANNOTATIONS).is_empty()
        && settings.rollout != Rollout::Canary
    {
        let text = "remove-annotations without a canary: every Pod tries a bad edit, and new Pods start with it";
        findings.push(
            Finding::violation(Rule::Checksum, text)
                .with_field(pod::annotation(REMOVE_ANNOTATIONS))
                .with_suggestion(&["kubesup.dev/rollout: canary"]),
        );
    }
    findings
}

fn drain(subject: &Subject, settings: &Settings) -> Option<Finding> {
    let container = subject.manifest()?;
    let probes_kubesup = container.readiness_probe.is_some()
        && !probes::readiness_tests_program(container, settings);
    if settings.rollout != Rollout::Canary || probes_kubesup {
        return None;
    }
    let text = "the readiness probe does not test kubesup, so the canary receives requests while it tries an edit";
    Some(
        Finding::violation(Rule::CanaryNoDrain, text)
            .with_field(format!("{}/readinessProbe", subject.field()))
            .with_suggestion(&["use an HTTP, TCP or exec probe without a host name, and keep the default of listen-http, without TLS"]),
    )
}

/// Lists the mounted ConfigMaps. A missing ConfigMap is valid, because a chart can mount one that it does not create.
pub(super) fn mounted_config_maps(
    settings: &Settings,
    namespace: &str,
    inventory: &Inventory,
) -> Vec<Finding> {
    let finding = |mount: &Mount| {
        let name = &mount.config_map.name;
        let state = if inventory.config_maps.contains(name) {
            "found"
        } else {
            "not in the manifests, so not checked"
        };
        Finding::ok(
            Rule::ObjectMissing,
            format!(
                "ConfigMap {namespace}/{name} at {}: {state}",
                mount.mount_path
            ),
        )
    };
    settings.mounts().iter().map(finding).collect()
}

/// Warns if the manifests lack the objects that only the canary needs. Users usually apply them separately.
pub fn missing_canary_objects(
    settings: &Settings,
    namespace: &str,
    inventory: &Inventory,
) -> Option<Finding> {
    if settings.injection.is_none() || !settings.needs_api_server().is_empty() {
        return None;
    }
    let state = settings.rollout_state_name()?;
    let service = settings.service.as_ref()?;
    let mut missing = Vec::new();
    if !inventory
        .services
        .contains_key(&format!("{namespace}/{service}"))
    {
        missing.push(format!("Service {service}"));
    }
    if !inventory.config_maps.contains(&state) {
        missing.push(format!("ConfigMap {state}"));
    }
    if missing.is_empty() {
        return None;
    }
    let text = format!(
        "the manifests lack {}, so the canary is off unless you apply the output of kubesup rbac",
        missing.join(" and ")
    );
    Some(
        Finding::violation(Rule::CanaryObjects, text)
            .with_field(pod::annotation("kubesup.dev/rollout"))
            .with_suggestion(&[
                "kubesup rbac -f … | kubectl apply -f -",
                "to also check the permissions, pass that output with another -f",
            ]),
    )
}
