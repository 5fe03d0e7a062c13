//! Checks that a group rolls out its edits, and that a canary rollout can detect a bad edit.

use std::collections::BTreeSet;

use kubesup_render::package::Package;
use kubesup_settings::Hook;
use kubesup_settings::{Key, Layer, Layers, ObjectKind, Origin, Reconfigure, Rollout, Settings};

use super::pod::runs_to_completion;
use super::{Finding, Rule, Subject, probes, rbac};

const FIELD: &str = "/metadata/annotations/kubesup.dev~1rollout";

/// Warns if several replicas read ConfigMaps and `rollout` has only its default.
pub(super) fn unset(
    subject: &Subject,
    settings: &Settings,
    layers: &Layers,
    pod: &Layer,
) -> Option<Finding> {
    let origin = layers.find(pod, Key::Rollout).map(|(origin, _)| origin);
    let applies = subject.is_replicated
        && origin == Some(&Origin::Defaults)
        && !runs_to_completion(subject, settings)
        && !rbac::names(settings, ObjectKind::ConfigMap).is_empty();
    applies.then(|| {
        let text =
            "rollout is not set, so all replicas apply a ConfigMap edit together, even a bad edit";
        Finding::violation(Rule::RolloutUnset, text)
            .with_field("/metadata/annotations")
            .with_suggestion(&[
                "kubesup.dev/rollout: canary     # try each edit on one Pod first",
                "or kubesup.dev/rollout: parallel to keep this behavior",
            ])
    })
}

/// Checks that the state ConfigMap exists. `config_maps` has the names of the existing ConfigMaps.
pub(super) fn state(
    settings: &Settings,
    namespace: &str,
    config_maps: &BTreeSet<String>,
) -> Option<Finding> {
    let name = settings.rollout_state_name()?;
    let object = format!("ConfigMap {namespace}/{name}");
    Some(if config_maps.contains(&name) {
        Finding::ok(Rule::RolloutStateMissing, format!("{object}: found"))
    } else {
        let text = format!("{object}: not found, so running Pods do not apply edits");
        Finding::violation(Rule::RolloutStateMissing, text)
            .with_field(FIELD)
            .with_suggestion(&[
                "apiVersion: v1",
                "kind: ConfigMap",
                &format!("metadata: {{name: {name}, namespace: {namespace}}}"),
            ])
    })
}

/// Warns if a member could count as healthy although the program does not work with the new revision.
pub(super) fn verification(
    subject: &Subject,
    package: &Package,
    settings: &Settings,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if settings.rollout != Rollout::Canary {
        return findings;
    }
    let container = subject.manifest();
    let has_health_check = settings.has_health_check()
        || package.hooks.contains_key(&Hook::HealthCheck)
        || container.is_some_and(|container| probes::readiness_tests_program(container, settings));
    if !has_health_check {
        let text = "no health check: a rollout continues as long as the program keeps running";
        findings.push(
            Finding::violation(Rule::RolloutNoHealthCheck, text)
                .with_field(FIELD)
                .with_suggestion(&[
                    "kubesup.dev/health-check: http://:PORT/PATH",
                    "or add a health-check hook",
                ]),
        );
    }
    let is_signal = matches!(settings.reconfigure, Some(Reconfigure::Signal(_)));
    let has_check = settings.check.is_some() || package.hooks.contains_key(&Hook::Check);
    // In a larger group, the canary restarts to prove that the program accepts the edit.
    if is_signal && !subject.is_replicated && !has_check {
        let text = "reload by signal without a check: the only member of a group does not restart, so if the \
                    program ignores an invalid configuration, the rollout completes and new Pods start with it";
        findings.push(
            Finding::violation(Rule::RolloutUncheckedReload, text)
                .with_field("/metadata/annotations/kubesup.dev~1reconfigure")
                .with_suggestion(&[
                    "kubesup.dev/check: COMMAND   # such as nginx -t",
                    "or add a check hook that validates the files",
                ]),
        );
    }
    findings
}
