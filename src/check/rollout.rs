//! Checks that a group rolls out its edits, and that a canary rollout can detect a bad edit.

use kubesup_settings::{Hook, Key, ObjectKind, Origin, Reconfigure, RolloutMode};

use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    if target.settings.rollout != RolloutMode::Canary {
        return no_service(target)
            .into_iter()
            .chain(unset(target))
            .collect();
    }
    let mut findings = Vec::new();
    // In a labeled Pod, `injected::findings` requires a readiness probe instead.
    if target.settings.injection.is_none() {
        findings.extend(no_health_check(target));
    }
    findings.extend(unconfirmed_reload(target));
    findings.extend(missing_objects(target));
    findings
}

/// Warns if the replicas cannot see each other, which they need to take turns.
fn no_service(target: &Target<'_>) -> Option<Finding> {
    let applies = target.subject.is_replicated
        && target.settings.service.is_none()
        && target.settings.injection.is_none()
        && !target.is_task();
    applies.then(|| {
        let text =
            "service is not set, so all replicas restart together if a change needs a restart";
        Finding::new(Rule::ServiceUnset, text)
            .with_setting(Key::Service)
            .with_suggestion(&["kubesup.dev/service: NAME     # a Service that selects these Pods"])
    })
}

/// Warns if several replicas read ConfigMaps and `rollout` has only its default.
fn unset(target: &Target<'_>) -> Option<Finding> {
    let (origin, _) = target.layers.find(target.pod_layer, Key::Rollout)?;
    // In a labeled Pod, `injected::findings` covers a missing canary.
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
        Finding::new(Rule::NotChecked, text)
            .with_suggestion(&["apply the output of kubesup rbac, or add it to the manifests"])
    } else {
        Finding::new(Rule::Dependency, text).with_suggestion(&[
            "add the output of kubesup rbac to the manifests, or running Pods do not apply edits",
        ])
    };
    Some(finding.with_setting(Key::Rollout))
}

/// Warns if a member could count as healthy although the program does not work with the new revision.
fn no_health_check(target: &Target<'_>) -> Option<Finding> {
    if target.settings.health_check.is_some()
        || target.package()?.hooks.contains_key(&Hook::HealthCheck)
        || target.readiness_tests_program()
    {
        return None;
    }
    let text = "no health check: a rollout continues as long as the program keeps running";
    Some(
        Finding::new(Rule::RolloutNoHealthCheck, text)
            .with_setting(Key::Rollout)
            .with_suggestion(&[
                "kubesup.dev/health-check: http://:PORT/PATH",
                "or add a health-check hook",
            ]),
    )
}

/// Warns if no reload can prove an edit, and no checksum starts a container that would.
fn unconfirmed_reload(target: &Target<'_>) -> Option<Finding> {
    let (subject, settings) = (target.subject, target.settings);
    let reports_no_result = matches!(
        settings.reconfigure,
        Some(Reconfigure::Signal(_) | Reconfigure::None)
    );
    if !reports_no_result || settings.reconfigure_confirm.is_some() || subject.checksum().is_some()
    {
        return None;
    }
    let text = "the program does not confirm a reload, so an edit becomes stable only after a container has started \
                with it; until then, kubesup rollout status --wait exits with status 3";
    Some(
        Finding::new(Rule::RolloutUnconfirmedReload, text)
            .with_setting(Key::Reconfigure)
            .with_suggestion(&[
                "kubesup.dev/reconfigure-confirm: workers   # or output:TEXT",
                "or reload with a request or a command that reports the result",
            ]),
    )
}
