//! Lets a command continue without the required Secrets that another tool creates, such as external-secrets.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Secret;
use kubesup_manifests::generator::without_hash;
use kubesup_manifests::{MissingKey, Objects};
use kubesup_render::template::undefined::UnknownValues;
use kubesup_settings::keys::hint;
use kubesup_settings::{Key, ObjectKind, Settings};
use kubesup_state::References;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// Returns the objects with an empty Secret in place of each required Secret that the manifests lack.
pub fn with_external_secrets(objects: &Objects, settings: &Settings) -> Objects {
    let mut all = objects.clone();
    for name in ExternalSecrets::of(objects, settings, &[]).names {
        let mut secret = Secret::default();
        secret.metadata.name = Some(name);
        all.secrets.push(secret);
    }
    all
}

/// The required Secrets that are not in the manifests.
#[derive(Debug, Default)]
pub struct ExternalSecrets {
    /// The names of the Secrets.
    pub names: BTreeSet<String>,
    /// The values that these Secrets may supply.
    pub values: UnknownValues,
}

impl ExternalSecrets {
    /// Finds the external Secrets among those that the settings and the missing keys name.
    pub fn of(objects: &Objects, settings: &Settings, keys: &[MissingKey]) -> ExternalSecrets {
        let mut external = ExternalSecrets::default();
        for (setting, kind, object) in References::of(settings).iter() {
            // The Pod must work without an optional Secret.
            if kind != ObjectKind::Secret || object.optional || !is_external(objects, &object.name)
            {
                continue;
            }
            external.names.insert(object.name.clone());
            match setting {
                Key::Env => external.values.env = true,
                Key::Files => external.values.files = true,
                _ => external.values.cfg = true,
            }
        }
        for key in keys {
            external.values.cfg = true;
            if is_external(objects, &key.secret) {
                external.names.insert(key.secret.clone());
            }
        }
        external
    }

    /// Returns one note for each Secret, and an error for each key that a Secret in the manifests lacks.
    pub(crate) fn findings(&self, target: &Target<'_>) -> Vec<Finding> {
        let note = |name: &String| {
            let text = format!(
                "Secret {}/{name} is not in the manifests, so its keys were not checked; the Pod waits until it \
                 exists{}",
                target.namespace,
                hint(name, names(target.objects))
            );
            Finding::new(Rule::NotChecked, text)
        };
        let keys = target.missing_keys.iter();
        let errors = keys
            .filter(|key| !self.names.contains(&key.secret))
            .map(|key| Finding::new(Rule::Dependency, key.to_string()));
        self.names.iter().map(note).chain(errors).collect()
    }
}

/// Returns whether the manifests lack the Secret. A generated Secret is not external, but misnamed.
fn is_external(objects: &Objects, secret: &str) -> bool {
    !names(objects).any(|name| name == secret || without_hash(name) == Some(secret))
}

fn names(objects: &Objects) -> impl Iterator<Item = &str> {
    let secrets = objects.secrets.iter();
    secrets.filter_map(|secret| secret.metadata.name.as_deref())
}
