//! Finds the reasons why edits do not reach a labeled container, or reach it without protection.
//!
//! Without a reload, the chart's checksum delivers every edit, so most rules apply only with a reload.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use kubesup_manifests::inject::{self, Reload};
use kubesup_settings::Key;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::subject::Subject;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let subject = target.subject;
    let (Some(spec), Some(container)) = (&subject.pod.spec, subject.manifest()) else {
        return Vec::new();
    };
    let metadata = &subject.pod.metadata;
    let requests_canary = inject::setting(metadata, container, Key::Rollout.name()) == "canary";
    let mut findings = Vec::new();
    if requests_canary && container.readiness_probe.is_none() {
        findings.push(no_readiness_probe(subject));
    }
    match Reload::of(metadata, container) {
        Reload::Unset if requests_canary => {}
        Reload::Unset => findings.push(
            Finding::new(
                Rule::FilesNotReloaded,
                "kubesup neither protects nor reloads the program",
            )
            .with_setting(Key::Rollout)
            .with_suggestion(&["kubesup.dev/rollout: canary"]),
        ),
        Reload::Restart => findings.push(
            Finding::new(
                Rule::FilesNotReloaded,
                "kubesup does not restart a labeled program",
            )
            .with_setting(Key::Reconfigure)
            .with_suggestion(&["remove kubesup.dev/reconfigure, and keep the checksum annotation"]),
        ),
        Reload::InPlace => {
            match subject.checksum() {
                None => findings.extend(sub_paths(subject, spec, container)),
                Some(_) if requests_canary => {}
                Some(name) => findings.push(unprotected_reload(name)),
            }
            findings.extend(no_files(target));
        }
    }
    findings
}

fn no_readiness_probe(subject: &Subject) -> Finding {
    let text = "the container has no readiness probe, so it receives requests while kubesup waits for the API server, \
                and a broken program counts as ready";
    Finding::new(Rule::NoReadinessProbe, text)
        .with_key(subject.container_field("readinessProbe"))
        .with_suggestion(&["add a readiness probe"])
}

fn unprotected_reload(checksum: &str) -> Finding {
    let text = format!(
        "the old Pods load an edit even if it stalls the rolling update that {checksum} starts"
    );
    Finding::new(Rule::Checksum, text)
        .with_key(checksum)
        .with_suggestion(&["kubesup.dev/rollout: canary"])
}

fn sub_paths(subject: &Subject, spec: &PodSpec, container: &Container) -> Vec<Finding> {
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

fn no_files(target: &Target<'_>) -> Option<Finding> {
    let settings = target.settings;
    if !settings.mounts().is_empty()
        || !settings.watch.is_empty()
        || !settings.needs_api_server().is_empty()
    {
        return None;
    }
    let text =
        "kubesup watches no files: the container mounts no ConfigMap or Secret as a directory";
    Some(
        Finding::new(Rule::MountNotUpdated, text)
            .with_key(target.subject.container_field("volumeMounts")),
    )
}
