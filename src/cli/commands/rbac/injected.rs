//! Generates the objects that an injected workload lacks.
//!
//! Helm rejects an object of its chart that already exists, so the output has no service account. It also has no
//! admission policies, so that a namespace's administrator can apply it.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt;
use kubesup_check::rbac::{self, ACCOUNT, POD_ROLE, Rule};
use kubesup_manifests::inject::LABEL;
use kubesup_settings::injection::peer_service;
use kubesup_settings::{RolloutMode, Settings};
use serde::Deserialize as _;
use serde_json::Value;

use super::{
    DEFAULT, Input, Inspected, is_defined, is_in_namespace, missing_state, print_error, rules, warn,
};

/// Returns the YAML documents for one workload, and prints warnings.
pub(super) fn documents(
    user: &Inspected,
    settings: &Settings,
    input: &Input,
    force: bool,
) -> Result<Vec<String>, String> {
    let object = &user.subject.object;
    for problem in user.problems() {
        warn(&problem);
    }
    if !settings.uses_api_server() {
        print_error(&format!(
            "{object} needs no permissions; to add the canary, set the annotation kubesup.dev/rollout: canary"
        ));
        return Ok(Vec::new());
    }
    let is_namesake = |other: &&Inspected| {
        other.subject.object != *object
            && other.namespace == user.namespace
            && workload_name(other) == workload_name(user)
            && other
                .resolved
                .settings
                .as_ref()
                .is_some_and(Settings::uses_api_server)
    };
    if let Some(other) = input.users.iter().find(is_namesake) {
        return Err(format!(
            "cannot generate the objects for {object}: those for {} would have the same names; rename one workload",
            other.subject.object
        ));
    }
    // Many charts cannot set a service account. The canary alone needs no access to Secrets.
    let allows_default = force || settings.needs_api_server().is_empty();
    let (mut subject, rules) = rules(user, settings, input, allows_default)?;
    warn_about_account(user, input, &rules, force);
    let workload = input.workloads.get(object).unwrap_or_default();
    // The default name would be the container's, which all releases of a chart share.
    subject.service = workload_name(user);
    let mut documents = rbac::roles(&rules, &subject);
    if let Some(name) = generated_service(settings)
        && !is_defined(&input.objects.services, &name, user)
    {
        let selector = selector(workload, user.subject.pod.labels()).ok_or_else(|| {
            format!("cannot generate Service {name}: {object} has no selector; pass the workload's manifest with -f")
        })?;
        documents.push(rbac::peer_service(&name, &subject.namespace, &selector));
    }
    documents.extend(missing_state(user, settings, input, &subject));
    Ok(documents)
}

/// Returns the name of the workload, or of a Pod without one.
pub(super) fn workload_name(user: &Inspected) -> String {
    match &user.resolved.owner {
        Some(owner) => owner.name.clone(),
        None => user.subject.pod.name_any(),
    }
}

/// Returns the name of the peer Service, unless the Pod needs none or names its own.
pub(super) fn generated_service(settings: &Settings) -> Option<String> {
    let name = peer_service(settings.injection.as_ref()?.workload.as_ref()?);
    (settings.service.as_ref() == Some(&name)).then_some(name)
}

/// Returns the Pod's labels that the workload selects by, and the injection label. Other labels can change in an
/// upgrade.
fn selector(
    workload: &Value,
    labels: &BTreeMap<String, String>,
) -> Option<BTreeMap<String, String>> {
    let of_workload = LabelSelector::deserialize(workload.pointer("/spec/selector")?).ok()?;
    let label = |key: String| labels.get(&key).map(|value| (key, value.clone()));
    let mut selector = of_workload.match_labels.unwrap_or_default();
    // A Service cannot select by expression.
    let expressions = of_workload.match_expressions.into_iter().flatten();
    selector.extend(expressions.filter_map(|expression| label(expression.key)));
    if selector.is_empty() {
        return None;
    }
    selector.extend(label(LABEL.to_owned()));
    Some(selector)
}

/// Warns about each ConfigMap that the canary manages although the release does not define it.
pub(crate) fn warn_about_external_config_maps(user: &Inspected, input: &Input) {
    let Some(settings) = &user.resolved.settings else {
        return;
    };
    for mount in settings.mounts() {
        let name = &mount.config_map.name;
        if settings.rollout == RolloutMode::Canary
            && !is_defined(&input.objects.config_maps, name, user)
        {
            warn(&format!(
                "{}: ConfigMap {name} is not in the input, and a failed release would also block its edits; if \
                 another tool edits it, add {} to the annotation kubesup.dev/watch",
                user.subject.object, mount.mount_path
            ));
        }
    }
}

fn warn_about_account(user: &Inspected, input: &Input, rules: &[Rule], force: bool) {
    let (object, account) = (&user.subject.object, &user.resolved.service_account);
    let mut accounts = input.objects.accounts.clone();
    accounts.retain(|account| is_in_namespace(account, user));
    if let Some(finding) = kubesup_check::missing_token(&user.subject, &accounts) {
        warn(&format!(
            "{object}: {}; set automountServiceAccountToken: true",
            finding.message
        ));
    }
    if account == DEFAULT && !force {
        warn(&format!(
            "{object} uses the service account {DEFAULT}, so every Pod without a dedicated account can read its \
             ConfigMaps and change its rollout state; set serviceAccountName"
        ));
    }
    if rules.iter().any(|rule| rule.permission == POD_ROLE) {
        let (key, value) = ACCOUNT;
        warn(&format!(
            "{object}: the output omits the admission policy that restricts writes to pods; install it, and label \
             the service account {account} with {key}={value}"
        ));
    }
}
