//! Implements `kubesup rbac`: prints the Roles and bindings that the Pods need.

pub mod arguments;

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_check::Finding;
use kubesup_check::rbac::{self, Rule, Subject};
use kubesup_cluster::access;
use kubesup_render::package::problems::Problems;
use kubesup_settings::Settings;

use super::check::stateful_set_rule;
use super::inspect::{Inspected, in_cluster, load_manifests, print};
use crate::app::{ProcessEnv, StartError};
use crate::commands::rbac::arguments::Arguments;

/// The default service account of a Pod.
const DEFAULT: &str = "default";

/// Prints the Roles and their bindings.
pub async fn rbac(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let (users, config_maps) = if arguments.run.manifests.is_empty() {
        let pod = in_cluster(&arguments.run, &process_env).await?;
        let user = pod.inspected;
        let config_maps = match &user.resolved.settings {
            Some(settings) => overlay_config_maps(&pod.client, &user.namespace, settings).await,
            None => Vec::new(),
        };
        (vec![user], config_maps)
    } else {
        let loaded = load_manifests(&arguments.run, &process_env)?;
        if !loaded.errors.is_empty() {
            let problems = Problems::of(loaded.errors);
            return Err(StartError::Problems(problems.into_lines()));
        }
        let no_subject = |no_subject: Finding| StartError::Problems(vec![no_subject.line()]);
        (
            loaded.users.map_err(no_subject)?,
            loaded.objects.config_maps,
        )
    };
    let mut granted: Vec<(Subject, Vec<Rule>)> = Vec::new();
    let mut problems = Problems::default();
    for user in &users {
        match rules(user, &config_maps, arguments.force) {
            Ok((subject, rules)) => grant(&mut granted, subject, rules),
            Err(lines) => problems.extend(lines),
        }
    }
    if !problems.is_empty() {
        return Err(StartError::Problems(problems.into_lines()));
    }
    let manifests = granted
        .iter()
        .map(|(subject, rules)| rbac::manifest(rules, subject));
    print(&manifests.collect::<Vec<_>>().join("---\n"))?;
    Ok(0)
}

/// Reads the ConfigMaps that the `hooks` and `templates` settings name. Skips missing and unreadable ConfigMaps.
async fn overlay_config_maps(
    client: &kube::Client,
    namespace: &str,
    settings: &Settings,
) -> Vec<ConfigMap> {
    let mut config_maps = Vec::new();
    for object in settings.hooks.iter().chain(&settings.templates) {
        let Some(name) = object.name() else { continue };
        let read = access::read(client.clone(), namespace, name).await;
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
    config_maps: &[ConfigMap],
    force: bool,
) -> Result<(Subject, Vec<Rule>), Vec<String>> {
    let resolved = &user.resolved;
    let Some(settings) = &resolved.settings else {
        return Err(user.problems());
    };
    if resolved.service_account == DEFAULT && !force {
        return Err(vec![format!(
            "{} uses the service account {DEFAULT} in namespace {}, so every Pod without a dedicated account \
             would get these permissions; set spec.serviceAccountName or pass --force",
            user.subject.object, user.namespace
        )]);
    }
    let subject = Subject {
        namespace: user.namespace.clone(),
        service_account: resolved.service_account.clone(),
        service: match &settings.service {
            Some(service) => format!("{service}.{}", settings.group),
            None => settings.service_group(),
        },
    };
    let mut rules = rbac::rules(settings, &resolved.features);
    rules.extend(stateful_set_rule(user, settings, config_maps));
    Ok((subject, rules))
}

#[cfg(test)]
mod tests {
    use kubesup_check::rbac::PodFeatures;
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
            rbac::rules(
                &resolve(&layers, None).expect("settings"),
                &PodFeatures::default(),
            )
        };
        let mut granted = Vec::new();
        grant(&mut granted, subject("db"), rules("a"));
        grant(&mut granted, subject("db"), rules("b"));
        grant(&mut granted, subject("other"), rules("a"));
        let [(_, both), (_, one)] = &granted[..] else {
            unreachable!("two accounts");
        };
        assert_eq!(both.len(), one.len() + 1);
        let manifest = rbac::manifest(both, &subject("db"));
        assert_eq!(manifest.matches("kind: Role\n").count(), 2, "{manifest}");
        assert!(
            manifest.contains("[\"a\"]") && manifest.contains("[\"b\"]"),
            "{manifest}"
        );
    }
}
