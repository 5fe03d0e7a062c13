//! Finds Pods in which kubesup and Kubernetes wait for each other, and probes that test the wrong thing.

use std::path::Path;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Probe;
use kubesup_settings::{HealthCheck, Key};
use kubesup_state::pod::probes::PATHS as PROBE_PATHS;
use kubesup_state::{Replicas, pod};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// The paths that return 503 at least until the cluster state has synced.
const BLOCKING_PATHS: [&str; 3] = ["/services", "/census", "/readyz"];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = probes(target);
    findings.extend(wrapped_readiness(target));
    findings.extend(min_members(target));
    findings
}

/// Reports probes with which the kubelet kills the container while kubesup waits, and probes on the wrong port.
fn probes(target: &Target<'_>) -> Vec<Finding> {
    let Some(container) = target.subject.manifest() else {
        return Vec::new();
    };
    // The startup probe of a sidecar delays the other containers until the program is ready.
    let is_sidecar = container.restart_policy.as_deref() == Some("Always");
    let probes = [
        ("livenessProbe", &container.liveness_probe, true),
        ("startupProbe", &container.startup_probe, !is_sidecar),
        ("readinessProbe", &container.readiness_probe, false),
    ];
    // Some programs, such as etcd, have these paths too.
    let check = target.settings.raw_values.get(&Key::HealthCheck);
    let has_own_paths = check.is_some_and(|it| PROBE_PATHS.iter().any(|path| it.contains(path)));
    let finding = |(field, probe, must_not_wait): (&str, &Option<Probe>, bool)| {
        let probe = probe.as_ref()?;
        let deadlock = |path: &str| {
            let is_blocking = BLOCKING_PATHS
                .iter()
                .any(|it| Path::new(path).starts_with(it));
            let text = format!(
                "{field} on {path}: this path fails while kubesup waits for the group, the configuration or the \
                 program, so the kubelet kills the container"
            );
            (must_not_wait && is_blocking).then(|| {
                Finding::new(Rule::ProbeDeadlock, text)
                    .with_suggestion(&["use the path /livez, or probe the program's own port"])
            })
        };
        let finding = if let Some(path) = pod::probes::socket_path(probe) {
            deadlock(path)?
        } else {
            let path = match pod::probes::wrapped_check(probe) {
                Some(HealthCheck::Http(url)) => url.path,
                _ => probe.http_get.as_ref()?.path.clone()?,
            };
            let path = path.split('?').next()?;
            let port = pod::probes::port(probe, container)?;
            let own_port = target.settings.listen_http?.port();
            let is_for_probes = |it: &&str| Path::new(path).starts_with(it);
            if port == own_port && !PROBE_PATHS.iter().chain(&BLOCKING_PATHS).any(is_for_probes) {
                let text = format!(
                    "{field} requests {path} at kubesup's port {port}, which does not test the program"
                );
                let fix = "use the path /readyz or /livez, and put the program's request in kubesup.dev/health-check";
                Finding::new(Rule::ProbePort, text).with_suggestion(&[fix])
            } else if port == own_port {
                deadlock(path)?
            } else if PROBE_PATHS.contains(&path) && !has_own_paths {
                let text =
                    format!("{field} on {path} uses port {port}, but kubesup's is {own_port}");
                let fix = "change the port, or, if the program has this path too, use it in kubesup.dev/health-check";
                Finding::new(Rule::ProbePort, text).with_suggestion(&[fix])
            } else {
                return None;
            }
        };
        Some(finding.with_key(target.subject.container_field(field)))
    };
    probes.into_iter().filter_map(finding).collect()
}

/// Reports a readiness probe that ignores a restart, as only a liveness probe should.
fn wrapped_readiness(target: &Target<'_>) -> Option<Finding> {
    pod::probes::wrapped_check(target.subject.manifest()?.readiness_probe.as_ref()?)?;
    let text = "readinessProbe passes while kubesup restarts the program, so the Pod gets requests that it cannot serve";
    let finding = Finding::new(Rule::ReadinessProbeCheck, text)
        .with_suggestion(&["move the check to kubesup.dev/health-check, and probe /readyz"]);
    Some(finding.with_key(target.subject.container_field("readinessProbe")))
}

/// Checks that the group can reach `min-members`.
fn min_members(target: &Target<'_>) -> Option<Finding> {
    let (settings, set) = (target.settings, target.objects.stateful_set());
    let replicas = set.and_then(|set| Replicas::of(set).count());
    let needed = settings.min_members.resolve(replicas);
    let is_parallel =
        |set: &StatefulSet| set.spec.pod_management_policy.as_deref() == Some("Parallel");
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
