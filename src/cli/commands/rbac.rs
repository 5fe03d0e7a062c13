//! Implements `kubesup rbac`: prints the permissions and the other objects that the Pods need.

pub mod arguments;
mod replicas;

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use kube::ResourceExt;
use kubesup_check::rbac::{self, MANAGED_BY, Rule, Subject};
use kubesup_check::{Finding, Manifests};
use kubesup_cluster::access;
use kubesup_cluster::workload::Workloads;
use kubesup_manifests::{Files, Objects};
use kubesup_render::package::problems::Problems;
use kubesup_rollout::{MAX_MEMBERS, WorkloadKind};
use kubesup_settings::Settings;
use serde_json::Value;

use self::replicas::stateful_set_rule;
use super::failure::print_error;
use super::inspect::{Inspected, LoadedManifests, in_cluster, load_files, load_manifests, print};
use crate::commands::rbac::arguments::Arguments;
use crate::{ProcessEnv, StartError};

/// The default service account of a Pod.
const DEFAULT: &str = "default";

/// The containers that use kubesup, and their related objects.
#[derive(Default)]
pub(super) struct Input {
    users: Vec<Inspected>,
    objects: Objects,
    /// The objects as written. Empty for a Pod from a cluster.
    manifests: Manifests,
    /// Whether the cluster or the caller determines the namespace of a manifest that has none.
    has_default_namespace: bool,
    /// Whether the groups can be large, even if their manifests do not show it.
    has_large_groups: bool,
}

/// Prints the Roles and their bindings, and the other objects that the workloads lack.
pub async fn rbac(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let mut input = if arguments.run.manifests.is_empty() {
        Box::pin(from_cluster(&arguments, &process_env)).await?
    } else {
        let has_namespace = arguments.run.namespace.is_some()
            || process_env.environment.contains_key("POD_NAMESPACE");
        Input::of(load_manifests(&arguments.run, &process_env)?, has_namespace)?
    };
    input.has_large_groups |= arguments.large_group;
    let documents = documents(&input, arguments.force, arguments.gate.as_deref())?;
    print(&documents.join("---\n"))?;
    for user in &input.users {
        if omits_namespace(user, &input) {
            print_error(&format!(
                "the manifest of {} has no namespace; apply the output in the same namespace as the workload",
                workload_name(user)
            ));
        }
    }
    Ok(0)
}

/// Returns the YAML documents. `gate` is the image of the Jobs, if they are requested.
pub(super) fn documents(
    input: &Input,
    force: bool,
    gate: Option<&str>,
) -> Result<Vec<String>, StartError> {
    let mut granted: Vec<(Subject, Vec<Rule>)> = Vec::new();
    let mut additions = Vec::new();
    let mut problems = Problems::default();
    for user in &input.users {
        match &user.resolved.settings {
            None => problems.extend(user.problems()),
            Some(settings) => match rules(user, settings, input, force) {
                Ok((subject, rules)) => {
                    additions.extend(account_documents(user, input, &subject, &rules));
                    additions.extend(missing_state(user, settings, input, &subject));
                    grant(&mut granted, subject, rules);
                }
                Err(line) => problems.extend([line]),
            },
        }
    }
    if let Some(image) = gate {
        let jobs: Vec<_> = input
            .users
            .iter()
            .filter_map(|user| gate_of(user, input, image))
            .collect();
        if jobs.is_empty() && problems.is_empty() {
            problems.extend(["cannot generate the gate: no Deployment, StatefulSet or DaemonSet has a canary; set the \
                              annotation kubesup.dev/rollout to canary"]);
        }
        additions.extend(jobs);
    }
    if !problems.is_empty() {
        return Err(StartError::Problems(problems.into_lines()));
    }
    let roles = granted
        .iter()
        .flat_map(|(subject, rules)| rbac::roles(rules, subject));
    // Workloads can share a service account, a Service and its rollout state.
    let mut seen = BTreeSet::new();
    Ok(roles
        .chain(additions)
        .filter(|document| seen.insert(document.clone()))
        .collect())
}

/// Returns the service account if the input lacks it. The permission to patch Pods is the only one that RBAC cannot
/// restrict by name, so it always comes with its admission policy and the account that the policy selects.
fn account_documents(
    user: &Inspected,
    input: &Input,
    subject: &Subject,
    rules: &[Rule],
) -> Vec<String> {
    let name = &subject.service_account;
    if rules.iter().any(|rule| rule.permission == rbac::POD_ROLE) {
        vec![rbac::account(subject), rbac::ROLE_LABEL_POLICY.to_owned()]
    } else if name == DEFAULT || is_defined(&input.objects.accounts, name, user) {
        Vec::new()
    } else {
        vec![rbac::account(subject)]
    }
}

/// Returns the ConfigMap for the rollout state, if the user has a canary and the input lacks the ConfigMap.
fn missing_state(
    user: &Inspected,
    settings: &Settings,
    input: &Input,
    subject: &Subject,
) -> Option<String> {
    let name = settings.rollout_state_name()?;
    if is_defined(&input.objects.config_maps, &name, user) {
        return None;
    }
    Some(rbac::rollout_state(&name, &subject.namespace))
}

/// Returns whether the user's objects have no namespace, because kubectl or Helm determines it.
fn omits_namespace(user: &Inspected, input: &Input) -> bool {
    let workload = input.manifests.find(&user.subject.object);
    let namespace = workload
        .and_then(|workload| workload.value.pointer("/metadata/namespace"))
        .and_then(Value::as_str);
    !input.has_default_namespace && namespace.is_none_or(str::is_empty)
}

/// Returns whether the input defines an object, other than as earlier output of this command.
fn is_defined<K: ResourceExt>(objects: &[K], name: &str, user: &Inspected) -> bool {
    let (key, value) = MANAGED_BY;
    objects.iter().any(|object| {
        object.name_any() == name
            && object
                .namespace()
                .is_none_or(|namespace| namespace == user.namespace)
            && object
                .labels()
                .get(key)
                .is_none_or(|manager| manager != value)
    })
}

/// Returns the Job that waits for the user's rollout, if the user is a workload with a canary.
fn gate_of(user: &Inspected, input: &Input, image: &str) -> Option<String> {
    user.resolved.settings.as_ref()?.rollout_state_name()?;
    let owner = user.resolved.owner.as_ref()?;
    let subject = Subject {
        namespace: if omits_namespace(user, input) {
            String::new()
        } else {
            user.namespace.clone()
        },
        service_account: user.resolved.service_account.clone(),
        service: owner.name.clone(),
    };
    let (kind, pod) = (format!("{:?}", owner.kind), user.subject.pod.spec.as_ref()?);
    Some(rbac::gate(&kind, pod, &subject, image))
}

/// Returns the name of the workload, or of a Pod without one.
fn workload_name(user: &Inspected) -> String {
    match &user.resolved.owner {
        Some(owner) => owner.name.clone(),
        None => user.subject.pod.name_any(),
    }
}

impl Input {
    /// Returns the input from the text of manifests, or their errors.
    pub(super) fn parse(text: &str) -> Result<Input, StartError> {
        Input::of(load_files(&Files::of_text(text))?, false)
    }

    /// Returns the input from manifests, or their errors.
    fn of(loaded: LoadedManifests, has_default_namespace: bool) -> Result<Input, StartError> {
        if !loaded.errors.is_empty() {
            let problems = Problems::of(loaded.errors);
            return Err(StartError::Problems(problems.into_lines()));
        }
        let no_subject = |no_subject: Finding| StartError::Problems(vec![no_subject.summary()]);
        let mut users = loaded.users.map_err(no_subject)?;
        for user in &mut users {
            let settings = user.resolved.settings.as_ref();
            if settings.is_some_and(|it| kubesup_check::wanted_state(&user.subject, it).is_some()) {
                user.default_to_canary();
            }
        }
        Ok(Input {
            manifests: loaded.manifests,
            users,
            objects: loaded.objects,
            has_default_namespace,
            has_large_groups: false,
        })
    }
}

async fn from_cluster(
    arguments: &Arguments,
    process_env: &ProcessEnv,
) -> Result<Input, StartError> {
    let pod = in_cluster(&arguments.run, process_env).await?;
    let user = pod.inspected;
    let mut input = Input {
        has_default_namespace: true,
        ..Input::default()
    };
    if let Some(settings) = &user.resolved.settings {
        input.objects.config_maps =
            overlay_config_maps(&pod.client, &user.namespace, settings).await;
    }
    if let (Some(owner), Some(settings)) = (&user.resolved.owner, &user.resolved.settings)
        && settings.rollout_state_name().is_some()
    {
        // Without access to the workload, the user can pass --large-group.
        let workloads = Workloads::new(pod.client.clone(), &user.namespace);
        let found = workloads.read(owner).await;
        input.has_large_groups = found.is_ok_and(|it| it.workload.replicas > MAX_MEMBERS);
    }
    // The API server admits a Pod only if its service account exists.
    let mut account = ServiceAccount::default();
    account.metadata.name = Some(user.resolved.service_account.clone());
    input.objects.accounts.push(account);
    input.users.push(user);
    Ok(input)
}

/// Reads the ConfigMaps that the `hooks` and `templates` settings name. Skips missing and unreadable ConfigMaps.
async fn overlay_config_maps(
    client: &kube::Client,
    namespace: &str,
    settings: &Settings,
) -> Vec<ConfigMap> {
    let mut config_maps = Vec::new();
    for object in settings.hooks.iter().chain(&settings.templates) {
        let read = access::read(client.clone(), namespace, &object.name).await;
        config_maps.extend(read.ok().flatten());
    }
    config_maps
}

/// Merges rules for the same account and service into a single Role. Otherwise, the second Role would overwrite the
/// first.
fn grant(granted: &mut Vec<(Subject, Vec<Rule>)>, subject: Subject, rules: Vec<Rule>) {
    match granted.iter_mut().find(|(other, _)| *other == subject) {
        None => granted.push((subject, rules)),
        Some((_, existing)) => {
            for rule in rules {
                if !existing.contains(&rule) {
                    existing.push(rule);
                }
            }
        }
    }
}

fn rules(
    user: &Inspected,
    settings: &Settings,
    input: &Input,
    force: bool,
) -> Result<(Subject, Vec<Rule>), String> {
    let resolved = &user.resolved;
    if resolved.service_account == DEFAULT && !force {
        return Err(format!(
            "{} uses the service account {DEFAULT} in namespace {}, so every Pod without a dedicated account \
             would get these permissions; set spec.serviceAccountName or pass --force",
            user.subject.object, user.namespace
        ));
    }
    let mut subject = Subject {
        namespace: user.namespace.clone(),
        service_account: resolved.service_account.clone(),
        service: match &settings.service {
            Some(service) => format!("{service}.{}", settings.group),
            None => settings.service_group(),
        },
    };
    let mut rules = rbac::rules(settings, resolved.owner.as_ref());
    if let Some(state) = settings.rollout_state_name()
        && can_be_large(user, input)
    {
        rules.push(rbac::rollout_reports(&state));
    }
    rules.extend(stateful_set_rule(
        user,
        settings,
        &input.objects.config_maps,
    ));
    if omits_namespace(user, input) {
        if rules.iter().any(|rule| rule.namespace.is_some()) {
            return Err(format!(
                "cannot grant {} access to another namespace: its own namespace is unknown; pass --namespace",
                user.subject.object
            ));
        }
        subject.namespace.clear();
    }
    Ok((subject, rules))
}

/// Returns whether the user's group can have more than [`MAX_MEMBERS`] Pods. A DaemonSet grows with its cluster.
fn can_be_large(user: &Inspected, input: &Input) -> bool {
    let owner = user.resolved.owner.as_ref();
    input.has_large_groups
        || user.subject.exceeds_small_group()
        || owner.is_some_and(|owner| owner.kind == WorkloadKind::DaemonSet)
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};

    use super::*;

    #[test]
    fn merges_rules_for_same_account_and_service() {
        let subject = |account: &str| Subject {
            namespace: "shop".to_owned(),
            service_account: account.to_owned(),
            service: "db.default".to_owned(),
        };
        let rules = |map: &str| {
            let layers = Layers {
                below_pod: vec![load::defaults()],
                above_pod: vec![
                    Layer::new(Origin::Flag)
                        .with(Key::Name, "db")
                        .with(Key::Config, map),
                ],
            };
            rbac::rules(&resolve(&layers, None).expect("settings"), None)
        };
        let mut granted = Vec::new();
        grant(&mut granted, subject("db"), rules("a"));
        grant(&mut granted, subject("db"), rules("b"));
        grant(&mut granted, subject("other"), rules("a"));
        let [(_, both), (_, one)] = &granted[..] else {
            unreachable!("two accounts");
        };
        assert_eq!(both.len(), one.len() + 1);
        let manifest = rbac::roles(both, &subject("db")).concat();
        assert_eq!(manifest.matches("kind: Role\n").count(), 2, "{manifest}");
        assert!(
            manifest.contains("[\"a\"]") && manifest.contains("[\"b\"]"),
            "{manifest}"
        );
    }
}
