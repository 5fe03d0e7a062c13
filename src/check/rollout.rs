//! Checks that a group rolls out its edits, and that a canary rollout can detect a bad edit.

use kubesup_settings::{Hook, Key, ObjectKind, Origin, Reconfigure, Rollout};

use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    if target.settings.rollout != Rollout::Canary {
        return unset(target).into_iter().collect();
    }
    let mut findings = verification(target);
    findings.extend(missing_objects(target));
    findings
}

/// Warns if several replicas read ConfigMaps and `rollout` has only its default.
fn unset(target: &Target<'_>) -> Option<Finding> {
    let (origin, _) = target.layers.find(target.pod_layer, Key::Rollout)?;
    // In a labeled Pod, `Rule::Checksum` covers the loss of the rolling update.
    let applies = target.subject.is_replicated
        && *origin == Origin::Defaults
        && target.settings.injection.is_none()
        && !target.is_task()
        && !rbac::names(target.settings, ObjectKind::ConfigMap).is_empty();
    applies.then(|| {
        let text =
            "rollout is not set, so all replicas apply a ConfigMap edit together, even a bad edit";
        Finding::new(Rule::RolloutUnset, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                "kubesup.dev/rollout: canary     # try each edit on one Pod first",
                "or kubesup.dev/rollout: parallel to keep this behavior",
            ])
    })
}

/// Reports the objects that only the canary needs, if the manifests lack them. kubesup does not create them.
fn missing_objects(target: &Target<'_>) -> Option<Finding> {
    let (settings, objects) = (target.settings, target.objects);
    // A labeled Pod works without these objects, and users usually apply them separately.
    let is_optional = settings.injection.is_some() && settings.needs_api_server().is_empty();
    let mut missing = Vec::new();
    if let Some(service) = &settings.service
        && is_optional
        && target.service(service).is_none()
    {
        missing.push(format!("Service {service}"));
    }
    let state = settings.rollout_state_name()?;
    let mut config_maps = objects.config_maps.iter();
    if !config_maps.any(|found| found.metadata.name.as_ref() == Some(&state)) {
        missing.push(format!("ConfigMap {state}"));
    }
    if missing.is_empty() {
        return None;
    }
    let text = format!(
        "the manifests lack {}, which the canary needs",
        missing.join(" and ")
    );
    let finding = if is_optional {
        Finding::new(Rule::CanaryObjects, text)
            .with_suggestion(&["apply the output of kubesup rbac, or add it to the manifests"])
    } else {
        Finding::new(Rule::Dependency, text).with_suggestion(&[
            "add an empty ConfigMap with this name, or running Pods do not apply edits",
        ])
    };
    Some(finding.with_setting(Key::Rollout))
}

/// Warns if a member could count as healthy although the program does not work with the new revision.
fn verification(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let Some(package) = target.package() else {
        return findings;
    };
    let settings = target.settings;
    let has_health_check = settings.has_health_check()
        || package.hooks.contains_key(&Hook::HealthCheck)
        || target.readiness_tests_program();
    if !has_health_check {
        let text = "no health check: a rollout continues as long as the program keeps running";
        findings.push(
            Finding::new(Rule::RolloutNoHealthCheck, text)
                .with_setting(Key::Rollout)
                .with_suggestion(&[
                    "kubesup.dev/health-check: http://:PORT/PATH",
                    "or add a health-check hook",
                ]),
        );
    }
    let is_signal = matches!(settings.reconfigure, Some(Reconfigure::Signal(_)))
        && settings.reconfigure_confirm.is_none();
    let has_check = settings.check.is_some() || package.hooks.contains_key(&Hook::Check);
    // In a larger group, the canary restarts to prove that the program accepts the edit.
    if is_signal && !target.subject.is_replicated && !has_check {
        let text = "reload by signal without a check: the only member of a group does not restart, so if the \
                    program ignores an invalid configuration, the rollout completes and new Pods start with it";
        findings.push(
            Finding::new(Rule::RolloutUncheckedReload, text)
                .with_setting(Key::Reconfigure)
                .with_suggestion(&[
                    "kubesup.dev/check: COMMAND   # such as nginx -t",
                    "or add a check hook that validates the files",
                ]),
        );
    }
    findings
}
