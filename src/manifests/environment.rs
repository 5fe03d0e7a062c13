//! Derives a container's environment from the manifests, in place of the kubelet.
//!
//! Only the variables that can be configuration layers are read from Secrets. kubesup redacts their values, but its
//! messages can quote a setting.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, SecretKeySelector};
use kubesup_settings::keys::CFG_VARIABLE;
use kubesup_state::pod::{containers, is_marked_as_self};
use kubesup_state::{PodIdentity, secret_content};

use super::Objects;

/// A required `secretKeyRef` that the manifests do not satisfy.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "cannot set {variable}: the manifests have no Secret {secret} with UTF-8 text in the key {key}; add it, or set \
     {variable} for this command"
)]
pub struct MissingKey {
    variable: String,
    /// The Secret's name.
    pub secret: String,
    key: String,
}

impl Objects {
    /// Returns the literal `env` values of the container that runs kubesup, and its configuration from Secrets.
    pub fn environment(&self, identity: &PodIdentity) -> BTreeMap<String, String> {
        let resolve = |variable: &EnvVar| {
            let value = match secret_layer(variable) {
                Some(selector) => self.secret_text(selector)?,
                None => variable.value.clone()?,
            };
            Some((variable.name.clone(), value))
        };
        self.variables(identity).filter_map(resolve).collect()
    }

    /// Returns an error for each required configuration variable from a Secret that `environment` lacks.
    pub fn missing_keys(
        &self,
        identity: &PodIdentity,
        environment: &BTreeMap<String, String>,
    ) -> Vec<MissingKey> {
        let required = |variable: &EnvVar| {
            let selector = secret_layer(variable)?;
            (selector.optional != Some(true)).then(|| MissingKey {
                variable: variable.name.clone(),
                secret: selector.name.clone(),
                key: selector.key.clone(),
            })
        };
        let is_unset = |variable: &&EnvVar| !environment.contains_key(&variable.name);
        let unset = self.variables(identity).filter(is_unset);
        unset.filter_map(required).collect()
    }

    /// Returns the `env` of the container that runs kubesup.
    fn variables(&self, identity: &PodIdentity) -> impl Iterator<Item = &EnvVar> {
        let all = || self.local_pod.iter().flat_map(containers);
        let own = match &identity.container {
            Some(name) => all().find(|container| container.name == *name),
            None => all().find(|it| is_marked_as_self(it)).or(all().next()),
        };
        own.into_iter().flat_map(|own| own.env.iter().flatten())
    }

    fn secret_text(&self, selector: &SecretKeySelector) -> Option<String> {
        let content = secret_content(self.find(&self.secrets, None, &selector.name)?);
        String::from_utf8(content.get(&selector.key)?.to_vec()).ok()
    }
}

/// Returns the `secretKeyRef` of `KUBESUP_CFG` or `HAB_<PACKAGE>`. The package's name is not known yet, but Habitat's
/// tokens, such as `HAB_AUTH_TOKEN`, are not layers.
fn secret_layer(variable: &EnvVar) -> Option<&SecretKeySelector> {
    let selector = variable.value_from.as_ref()?.secret_key_ref.as_ref()?;
    let name = &variable.name;
    let is_layer = name == CFG_VARIABLE || name.starts_with("HAB_") && !name.ends_with("_TOKEN");
    is_layer.then_some(selector)
}
