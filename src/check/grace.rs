//! Checks that the termination grace period is long enough for the shutdown sequence.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kubesup_settings::{POST_STOP_SHARE, Settings};
use kubesup_state::DEFAULT_GRACE_SECONDS;

use super::{Finding, Inventory, Rule, Subject};

/// Whether the package has a `post-stop` hook, which runs within the grace period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PostStop {
    /// The hook exists.
    Present,
    /// The available sources do not contain the hook.
    NotFound,
}

/// Checks that the grace period covers the drain, the shutdown timeout and the `post-stop` hook.
///
/// If time is short, kubesup shortens the drain first. A Pod that belongs to no Service does not drain.
pub(super) fn finding(
    subject: &Subject,
    settings: &Settings,
    post_stop: PostStop,
    inventory: &Inventory,
) -> Finding {
    let grace = pod_grace_period(&subject.pod);
    let is_served = settings.service.is_some() || !inventory.selecting_services.is_empty();
    let drain = if is_served {
        settings.drain_timeout
    } else {
        Duration::ZERO
    };
    let hook = match post_stop {
        PostStop::Present => settings.post_stop_timeout.min(POST_STOP_SHARE),
        PostStop::NotFound => Duration::ZERO,
    };
    let shutdown_timeout = settings.shutdown_timeout;
    let remaining = grace.saturating_sub(hook);
    let share = shutdown_timeout.unwrap_or(remaining).min(remaining / 2);
    let drains = drain.min(remaining.saturating_sub(share));
    let program = remaining.saturating_sub(drains);
    let parts = parts(&[
        ("drain-timeout", Some(drain)),
        ("shutdown-timeout", shutdown_timeout),
        ("post-stop", Some(hook)),
    ]);
    let violation = |rule, text: String| {
        // Without a shutdown timeout, allow the program as much time as the drain.
        let needed = drain + shutdown_timeout.unwrap_or(drain) + hook;
        // Round up to whole seconds and add one second for kubesup to exit.
        let seconds = needed.as_secs() + 1 + u64::from(needed.subsec_nanos() > 0);
        Finding::violation(rule, text)
            .with_field("/spec/terminationGracePeriodSeconds")
            .with_suggestion(&[
                "spec:",
                &format!("  terminationGracePeriodSeconds: {seconds}"),
            ])
    };
    let (grace, drained, program_time) = (
        format_duration(grace),
        format_duration(drains),
        format_duration(program),
    );
    if shutdown_timeout.is_some_and(|shutdown_timeout| remaining < shutdown_timeout) {
        let text = format!(
            "grace period {grace} is too short for {parts}: the program is killed before its shutdown timeout"
        );
        return violation(Rule::GracePeriod, text);
    }
    if drains < drain || shutdown_timeout.is_some_and(|shutdown_timeout| program < shutdown_timeout)
    {
        let text = format!(
            "grace period {grace} is too short for {parts}: the drain ends after {drained}, and the program has {program_time}"
        );
        return violation(Rule::ShortDrain, text);
    }
    let parts = if parts.is_empty() {
        parts
    } else {
        format!(" for {parts}")
    };
    let text = format!("grace period {grace}{parts}: the program has {program_time}");
    Finding::ok(Rule::GracePeriod, text)
}

/// Formats the nonzero durations, for example `drain-timeout 10s and post-stop 5s`.
fn parts(parts: &[(&str, Option<Duration>)]) -> String {
    let parts = parts.iter().filter_map(|(name, time)| {
        let time = time.filter(|time| !time.is_zero())?;
        Some(format!("{name} {}", format_duration(time)))
    });
    parts.collect::<Vec<_>>().join(" and ")
}

fn format_duration(time: Duration) -> String {
    if time.subsec_nanos() == 0 {
        format!("{}s", time.as_secs())
    } else {
        format!("{time:?}")
    }
}

fn pod_grace_period(pod: &Pod) -> Duration {
    let spec = pod.spec.as_ref();
    let grace = spec
        .and_then(|spec| spec.termination_grace_period_seconds)
        .unwrap_or(DEFAULT_GRACE_SECONDS);
    Duration::from_secs(u64::try_from(grace).unwrap_or_default())
}

/// Reports liveness and startup probes that override the Pod's grace period with too short a value.
pub(super) fn check_probes(subject: &Subject, settings: &Settings) -> Vec<Finding> {
    let Some(container) = subject.manifest() else {
        return Vec::new();
    };
    let probes = [
        ("livenessProbe", &container.liveness_probe),
        ("startupProbe", &container.startup_probe),
    ];
    let pod_grace = pod_grace_period(&subject.pod);
    let mut findings = Vec::new();
    for (name, probe) in probes {
        let grace = probe
            .as_ref()
            .and_then(|probe| probe.termination_grace_period_seconds)
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map(Duration::from_secs);
        let needed = settings.drain_timeout + settings.shutdown_timeout.unwrap_or_default();
        if let Some(grace) = grace.filter(|grace| *grace < pod_grace && *grace <= needed) {
            let text = format!(
                "{name}.terminationGracePeriodSeconds is {}: if the probe fails, the drain is shortened and the \
                 program has only half of this time to stop",
                format_duration(grace)
            );
            let line = format!("  terminationGracePeriodSeconds: {}", pod_grace.as_secs());
            let finding = Finding::violation(Rule::ProbeGrace, text)
                .with_field(format!("{}/{name}", subject.field()))
                .with_suggestion(&[&format!("{name}:"), &line]);
            findings.push(finding);
        }
    }
    findings
}
