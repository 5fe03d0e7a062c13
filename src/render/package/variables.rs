//! Selects the environment variables that are configuration layers: `HAB_<PACKAGE>`, as in Habitat, and `KUBESUP_CFG`.

use std::collections::BTreeMap;

use kubesup_settings::keys::CFG_VARIABLE;
use kubesup_state::{Container, Sensitivity};

use super::Source;
use super::location::Location;

/// Returns Habitat's variable name for a package, such as `HAB_MY_APP` for `my-app`.
pub fn name(package: &str) -> String {
    format!("HAB_{}", package.to_ascii_uppercase().replace('-', "_"))
}

/// Returns the layers that are set, in order of increasing precedence.
pub fn layers(
    package: &str,
    environment: &BTreeMap<String, String>,
    container: &Container,
) -> Vec<(Source, Sensitivity)> {
    [name(package), CFG_VARIABLE.to_owned()]
        .into_iter()
        .filter_map(|name| {
            let text = environment.get(&name)?.clone();
            let origin = Location::Variable(name.clone());
            let sensitivity = if container.may_be_secret(&name) {
                Sensitivity::Secret
            } else {
                Sensitivity::Public
            };
            Some((Source { origin, text }, sensitivity))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_is_named_after_package() {
        assert_eq!(name("my-app_2"), "HAB_MY_APP_2");
        let environment = ["HAB_MY_APP", "HAB_OTHER", "KUBESUP_CFG"]
            .map(|name| (name.to_owned(), name.to_owned()))
            .into();
        let origins: Vec<_> = layers("my-app", &environment, &Container::default())
            .into_iter()
            .map(|(source, _)| source.origin.to_string())
            .collect();
        assert_eq!(
            origins,
            [
                "environment variable HAB_MY_APP",
                "environment variable KUBESUP_CFG"
            ]
        );
    }
}
