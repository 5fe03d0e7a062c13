//! Finds Pods in which kubesup and Kubernetes wait for each other.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, Probe};
use kubesup_settings::{Key, Listen};
use kubesup_state::{Replicas, pod};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// The paths that return 503 at least until the cluster state has synced.
const BLOCKING_PATHS: [&str; 3] = ["/services", "/census", "/readyz"];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = probes(target);
    findings.extend(min_members(target));
    findings
}

/// Reports probes with which the kubelet kills the container while kubesup waits.
fn probes(target: &Target<'_>) -> Vec<Finding> {
    let (Some(container), Some(listen)) = (target.subject.manifest(), target.settings.listen_http)
    else {
        return Vec::new();
    };
    let mut probes = vec![("livenessProbe", &container.liveness_probe)];
    // The startup probe of a sidecar delays the other containers until the program is ready.
    if container.restart_policy.as_deref() != Some("Always") {
        probes.push(("startupProbe", &container.startup_probe));
    }
    let finding = |(field, probe): (&str, &Option<Probe>)| {
        let path = blocking_path(probe.as_ref()?, container, listen)?;
        let text = format!(
            "{field} on {path}: this path fails while kubesup waits for the group, the configuration or the program, \
             so the kubelet kills the container"
        );
        Some(
            Finding::new(Rule::ProbeDeadlock, text)
                .with_key(target.subject.container_field(field))
                .with_suggestion(&["use the path /livez, or probe the program's own port"]),
        )
    };
    probes.into_iter().filter_map(finding).collect()
}

/// Returns the path if the probe requests one of kubesup's [`BLOCKING_PATHS`].
fn blocking_path<'a>(probe: &'a Probe, container: &Container, listen: Listen) -> Option<&'a str> {
    let request = probe.http_get.as_ref()?;
    let port = pod::probes::port(probe, container)?;
    let path = request.path.as_deref()?.split('?').next()?;
    let is_blocking = BLOCKING_PATHS.iter().any(|blocking| {
        let rest = path.strip_prefix(blocking);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    });
    (port == listen.port() && is_blocking).then_some(path)
}

/// Checks that the group can reach `min-members`.
fn min_members(target: &Target<'_>) -> Option<Finding> {
    let (settings, set) = (target.settings, target.objects.stateful_set());
    let replicas = set.and_then(|set| Replicas::of(set).count());
    let needed = settings.min_members.resolve(replicas);
    let is_parallel = |set: &StatefulSet| {
        set.spec
            .iter()
            .any(|spec| spec.pod_management_policy.as_deref() == Some("Parallel"))
    };
    let (cause, suggestion) = if needed.is_some_and(|needed| needed <= 1) {
        return None;
    } else if needed.is_none() && pod::stateful_set(&target.subject.pod).is_none() {
        (
            "only a StatefulSet provides the replica count",
            "set min-members to a number",
        )
    } else if settings.service.is_none() {
        (
            "the group contains only this Pod",
            "kubesup.dev/service: NAME",
        )
    } else if !is_parallel(set?) {
        (
            "with OrderedReady, Kubernetes creates the second Pod only after the first Pod is ready",
            "spec: {podManagementPolicy: Parallel}",
        )
    } else if needed > replicas && replicas != Some(0) {
        (
            "the StatefulSet has too few replicas",
            "increase replicas, or reduce min-members",
        )
    } else {
        return None;
    };
    let text = format!("min-members blocks startup: {cause}");
    let finding = Finding::new(Rule::MinMembers, text).with_suggestion(&[suggestion]);
    Some(finding.with_setting(Key::MinMembers))
}
