//! Reads a Pod's annotations and settings as the injection policy does.

use k8s_openapi::api::core::v1::Container;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::Reconfigure;
use kubesup_settings::keys::{ANNOTATION_PREFIX, ENVIRONMENT_PREFIX};

/// How an edit reaches the running program of a labeled container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reload {
    /// No valid method is set.
    Unset,
    /// The method is `restart`, which has no effect in a labeled container.
    Restart,
    /// The program reloads in place.
    InPlace,
}

impl Reload {
    /// Returns the reload that the Pod's annotations and the container's variables request.
    pub fn of(metadata: &ObjectMeta, container: &Container) -> Reload {
        let setting = |name| setting(metadata, container, name);
        let has_hooks = !setting("hooks").is_empty() || !setting("package").is_empty();
        if setting("reconfigure").is_empty() && has_hooks {
            return Reload::InPlace;
        }
        match Reconfigure::parse(setting("reconfigure")) {
            Err(_) => Reload::Unset,
            Ok(Reconfigure::Restart) => Reload::Restart,
            Ok(_) => Reload::InPlace,
        }
    }
}

/// Returns the trimmed value of a setting from the container's variable, the annotation for this container or the
/// Pod's annotation, in that order of precedence.
pub fn setting<'a>(metadata: &'a ObjectMeta, container: &'a Container, name: &str) -> &'a str {
    let variable_name = format!(
        "{ENVIRONMENT_PREFIX}{}",
        name.replace('-', "_").to_ascii_uppercase()
    );
    let mut variables = container.env.iter().flatten();
    if let Some(variable) = variables.rfind(|variable| variable.name == variable_name) {
        return variable.value.as_deref().unwrap_or_default().trim();
    }
    let shared = format!("{ANNOTATION_PREFIX}{name}");
    let own = format!("{}.{shared}", container.name);
    match metadata.annotations.as_ref().and_then(|all| all.get(&own)) {
        Some(value) => value.trim(),
        None => annotation(metadata, &shared),
    }
}

/// Returns the trimmed value of an annotation, or an empty string.
pub fn annotation<'a>(metadata: &'a ObjectMeta, name: &str) -> &'a str {
    let value = metadata.annotations.as_ref().and_then(|all| all.get(name));
    value.map_or("", |value| value.trim())
}

/// Returns the items of a comma-separated list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    let items = list.split(',').map(str::trim);
    items.filter(|item| !item.is_empty())
}
