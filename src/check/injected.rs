//! Finds the reasons why edits do not reach a labeled container, or reach it without protection.

use kubesup_manifests::inject::{self, REMOVE_ANNOTATIONS};
use kubesup_settings::{Key, Layer, PodField, Reconfigure, Rollout, Settings};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::subject::Subject;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let (subject, settings) = (target.subject, target.settings);
    let mut findings = sub_paths(subject);
    findings.extend(reload(subject, settings, target.pod_layer));
    findings.extend(checksums(subject, settings));
    findings.extend(drain(target));
    findings
}

fn sub_paths(subject: &Subject) -> Vec<Finding> {
    let (Some(spec), Some(container)) = (&subject.pod.spec, subject.manifest()) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for mount in container.volume_mounts.iter().flatten() {
        let is_config_map =
            inject::volume_of(spec, mount).is_some_and(|volume| volume.config_map.is_some());
        if is_config_map && inject::is_sub_path(mount) {
            let text = format!(
                "{} is a subPath mount, so a running container does not receive edits",
                mount.mount_path
            );
            findings.push(
                Finding::new(Rule::MountNotUpdated, text)
                    .with_key(subject.container_field("volumeMounts"))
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
        return Some(
            Finding::new(Rule::MountNotUpdated, text)
                .with_key(subject.container_field("volumeMounts")),
        );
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
        Finding::new(Rule::FilesNotReloaded, text)
            .with_setting(Key::Reconfigure)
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
        if name.contains("checksum") && subject.has_workload {
            let text =
                format!("annotation {name}: an edit that changes this checksum replaces the Pods");
            let fix = match inject::label(metadata) {
                Some(_) => format!("add it to {REMOVE_ANNOTATIONS}"),
                None => "remove it in the patch".to_owned(),
            };
            findings.push(
                Finding::new(Rule::Checksum, text)
                    .with_key(name)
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
            Finding::new(Rule::Checksum, text)
                .with_key(REMOVE_ANNOTATIONS)
                .with_suggestion(&["kubesup.dev/rollout: canary"]),
        );
    }
    findings
}

fn drain(target: &Target<'_>) -> Option<Finding> {
    let (subject, settings) = (target.subject, target.settings);
    let probes_kubesup =
        subject.manifest()?.readiness_probe.is_some() && !target.readiness_tests_program();
    if settings.rollout != Rollout::Canary || probes_kubesup {
        return None;
    }
    let text = "the readiness probe does not test kubesup, so the canary receives requests while it tries an edit";
    Some(
        Finding::new(Rule::CanaryNoDrain, text)
            .with_key(subject.container_field("readinessProbe"))
            .with_suggestion(&["use an HTTP, TCP or exec probe without a host name, and keep the default of listen-http, without TLS"]),
    )
}
