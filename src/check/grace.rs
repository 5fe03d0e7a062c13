//! Checks that the termination grace period is long enough for the shutdown sequence.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::{Finding, Inventory, Rule, Subject};
use kubesup_common::settings::{POST_STOP_SHARE, Settings};
use kubesup_state::DEFAULT_GRACE_SECONDS;

/// Whether the package has a `post-stop` hook, which runs within the grace period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PostStop {
    /// The hook exists.
    Present,
    /// The available sources do not contain the hook.
    NotSeen,
}

/// Checks that the grace period covers the drain, the shutdown timeout and the `post-stop` hook.
///
/// If time is short, kubesup shortens the drain first. A Pod that belongs to no Service does not drain.
pub(super) fn finding(
    subject: &Subject,
    settings: &Settings,
    post_stop: PostStop,
    seen: &Inventory,
) -> Finding {
    let grace = of_pod(&subject.pod);
    let is_served = settings.service.is_some() || !seen.selecting.is_empty();
    let drain = settings.drain_max * u32::from(is_served);
    let hook = match post_stop {
        PostStop::Present => settings.post_stop_timeout.min(POST_STOP_SHARE),
        PostStop::NotSeen => Duration::ZERO,
    };
    let own = settings.shutdown_timeout;
    let left = grace.saturating_sub(hook);
    let share = own.unwrap_or(left).min(left / 2);
    let drains = drain.min(left.saturating_sub(share));
    let program = left.saturating_sub(drains);
    let parts = parts(&[
        ("drain-max", Some(drain)),
        ("shutdown-timeout", own),
        ("post-stop", Some(hook)),
    ]);
    let bad = |rule, text: String| {
        // Without a shutdown timeout, allow the program as much time as the drain.
        let needed = drain + own.unwrap_or(drain) + hook;
        // Round up to whole seconds and add one second for kubesup to exit.
        let seconds = needed.as_secs() + 1 + u64::from(needed.subsec_nanos() > 0);
        Finding::bad(rule, text)
            .at("/spec/terminationGracePeriodSeconds")
            .add(&[
                "spec:",
                &format!("  terminationGracePeriodSeconds: {seconds}"),
            ])
    };
    let (grace, drained, has) = (shown(grace), shown(drains), shown(program));
    if own.is_some_and(|own| left < own) {
        let text = format!(
            "grace period {grace} is too short for {parts}: the program is killed before its shutdown timeout"
        );
        return bad(Rule::GracePeriod, text);
    }
    if drains < drain || own.is_some_and(|own| program < own) {
        let text = format!(
            "grace period {grace} is too short for {parts}: the drain ends after {drained}, and the program has {has}"
        );
        return bad(Rule::ShortDrain, text);
    }
    let parts = if parts.is_empty() {
        parts
    } else {
        format!(" for {parts}")
    };
    let text = format!("grace period {grace}{parts}: the program has {has}");
    Finding::ok(Rule::GracePeriod, text)
}

/// Formats the nonzero durations, for example `drain-timeout 10s and post-stop 5s`.
fn parts(parts: &[(&str, Option<Duration>)]) -> String {
    let parts = parts.iter().filter_map(|(name, time)| {
        let time = time.filter(|time| !time.is_zero())?;
        Some(format!("{name} {}", shown(time)))
    });
    parts.collect::<Vec<_>>().join(" and ")
}

fn shown(time: Duration) -> String {
    if time.subsec_nanos() == 0 {
        format!("{}s", time.as_secs())
    } else {
        format!("{time:?}")
    }
}

fn of_pod(pod: &Pod) -> Duration {
    let spec = pod.spec.as_ref();
    let grace = spec
        .and_then(|spec| spec.termination_grace_period_seconds)
        .unwrap_or(DEFAULT_GRACE_SECONDS);
    Duration::from_secs(u64::try_from(grace).unwrap_or_default())
}

/// Reports liveness and startup probes that override the Pod's grace period with too short a value.
pub(super) fn of_probes(subject: &Subject, settings: &Settings) -> Vec<Finding> {
    let Some(container) = subject.manifest() else {
        return Vec::new();
    };
    let probes = [
        ("livenessProbe", &container.liveness_probe),
        ("startupProbe", &container.startup_probe),
    ];
    let pods = of_pod(&subject.pod);
    let mut findings = Vec::new();
    for (name, probe) in probes {
        let grace = probe
            .as_ref()
            .and_then(|probe| probe.termination_grace_period_seconds)
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map(Duration::from_secs);
        let needed = settings.drain_max + settings.shutdown_timeout.unwrap_or_default();
        if let Some(grace) = grace.filter(|grace| *grace < pods && *grace <= needed) {
            let text = format!(
                "{name}.terminationGracePeriodSeconds is {}: if the probe fails, the drain is shortened and the \
                 program has only half of this time to stop",
                shown(grace)
            );
            let line = format!("  terminationGracePeriodSeconds: {}", pods.as_secs());
            let finding = Finding::bad(Rule::ProbeGrace, text)
                .at(format!("{}/{name}", subject.field()))
                .add(&[&format!("{name}:"), &line]);
            findings.push(finding);
        }
    }
    findings
}
