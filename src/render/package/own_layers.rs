//! Adds the container's local configuration layers to a package: environment variables and `user.toml`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Package, Source, variables};

/// The package as read from its directory, or the errors from reading it.
pub type Base = Result<Arc<Package>, Vec<String>>;

/// The content of `user.toml`, or the error from reading it.
pub type UserToml = Result<Option<Source>, String>;

/// The layers between a package's `default.toml` and the ConfigMaps.
#[derive(Debug)]
pub struct OwnLayers {
    environment: BTreeMap<String, String>,
    /// The `user.toml` layer, or `None` until the file has been read.
    pub user: Option<UserToml>,
}

impl OwnLayers {
    /// Creates the layers from kubesup's own environment.
    pub fn new(environment: BTreeMap<String, String>) -> Self {
        OwnLayers {
            environment,
            user: None,
        }
    }

    /// Returns the package with these layers added. `name` is the service name.
    pub fn lay(&self, base: &Base, name: &str) -> Base {
        let user = self.user.as_ref().map_or(Ok(None), Clone::clone);
        let (package, user) = match (base, user) {
            (Ok(package), Ok(user)) => (package, user),
            (base, user) => {
                let mut problems = base.clone().err().unwrap_or_default();
                problems.extend(user.err());
                return Err(problems);
            }
        };
        let name = if package.facts.installed {
            &package.facts.name
        } else {
            name
        };
        let variables = variables::layers(name, &self.environment);
        if variables.is_empty() && user.is_none() {
            return base.clone();
        }
        let mut package = (**package).clone();
        package.variables = variables;
        package.user_toml = user;
        Ok(Arc::new(package))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::Facts;

    fn package(facts: Facts) -> Arc<Package> {
        Arc::new(Package {
            facts,
            ..Package::default()
        })
    }

    #[test]
    fn variable_uses_package_name_or_service_name() {
        let own = OwnLayers::new(
            ["HAB_WEB", "HAB_DEMO"]
                .map(|name| (name.to_owned(), String::new()))
                .into(),
        );
        let origin = |facts: Facts| {
            let laid = own.lay(&Ok(package(facts)), "demo").expect("a package");
            laid.variables[0].origin.clone()
        };
        assert_eq!(origin(Facts::default()), "environment variable HAB_DEMO");
        let installed = Facts {
            installed: true,
            name: "web".into(),
            ..Facts::default()
        };
        assert_eq!(origin(installed), "environment variable HAB_WEB");
    }

    #[test]
    fn package_is_reused_without_local_layers() {
        let before = package(Facts::default());
        let after = OwnLayers::new(BTreeMap::new()).lay(&Ok(Arc::clone(&before)), "demo");
        assert!(Arc::ptr_eq(&before, &after.expect("a package")));
    }

    #[test]
    fn package_and_user_toml_errors_are_reported_together() {
        let mut own = OwnLayers::new(BTreeMap::new());
        own.user = Some(Err("b".into()));
        assert_eq!(
            own.lay(&Err(vec!["a".into()]), "demo"),
            Err(vec!["a".into(), "b".into()])
        );
        assert_eq!(
            own.lay(&Ok(package(Facts::default())), "demo"),
            Err(vec!["b".into()])
        );
    }
}
