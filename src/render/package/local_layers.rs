//! Adds the container's local configuration layers to a package: environment variables and `user.toml`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use kubesup_state::Container;

use super::location::Location;
use super::redaction::Secrets;
use super::{Package, Source, variables};
use crate::error::{ConfigErrorKind, ConfigErrors};

/// The package as read from its directory, or the errors from reading it.
pub type BasePackage = Result<Arc<Package>, ConfigErrors>;

/// The content of `user.toml`, or the error from reading it.
pub type UserToml = Result<Option<Source>, ConfigErrors>;

/// The layers between a package's `default.toml` and the ConfigMaps.
#[derive(Debug)]
pub struct LocalLayers {
    environment: Arc<BTreeMap<String, String>>,
    /// This container, which determines the environment variables that come from Secrets.
    pub container: Container,
    /// The `user.toml` layer, or `None` until the file has been read.
    pub user: Option<UserToml>,
}

impl LocalLayers {
    /// Converts the result of reading `user.toml` at `path`. `Ok(None)` means that the file does not exist.
    pub fn user_toml(path: &Path, read: Result<Option<String>, impl Display>) -> UserToml {
        let origin = Location::File(path.display().to_string());
        match read {
            Ok(text) => Ok(text.map(|text| Source { origin, text })),
            Err(cause) => {
                let message = format!("cannot load {}: {cause}", path.display());
                Err(ConfigErrors::of(ConfigErrorKind::Layer, [message]))
            }
        }
    }

    /// Creates the layers from kubesup's own environment.
    pub fn new(environment: BTreeMap<String, String>) -> Self {
        LocalLayers {
            environment: Arc::new(environment),
            container: Container::default(),
            user: None,
        }
    }

    /// Returns the values of the environment variables that come from Secrets.
    pub fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        let names = self.container.secret_variables.iter();
        for value in names.filter_map(|name| self.environment.get(name)) {
            secrets.add(value);
        }
        secrets
    }

    /// Returns the package with these layers added. `name` is the service name.
    pub fn apply(&self, base: &BasePackage, name: &str) -> BasePackage {
        let user = self.user.as_ref().map_or(Ok(None), Clone::clone);
        let (package, user) = match (base, user) {
            (Ok(package), Ok(user)) => (package, user),
            (base, user) => {
                let mut problems = base.clone().err().unwrap_or_default();
                problems.append(user.err().unwrap_or_default());
                return Err(problems);
            }
        };
        let name = if package.metadata.installed {
            &package.metadata.name
        } else {
            name
        };
        let variables = variables::layers(name, &self.environment, &self.container);
        if self.environment.is_empty() && user.is_none() {
            return base.clone();
        }
        let mut package = (**package).clone();
        package.variables = variables;
        package.container_env = Arc::clone(&self.environment);
        package.user_toml = user;
        Ok(Arc::new(package))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::PackageMetadata;

    fn package(metadata: PackageMetadata) -> Arc<Package> {
        Arc::new(Package {
            metadata,
            ..Package::default()
        })
    }

    #[test]
    fn variable_uses_package_name_or_service_name() {
        let local = LocalLayers::new(
            ["HAB_WEB", "HAB_DEMO"]
                .map(|name| (name.to_owned(), String::new()))
                .into(),
        );
        let origin = |metadata: PackageMetadata| {
            let applied = local
                .apply(&Ok(package(metadata)), "demo")
                .expect("a package");
            applied.variables[0].0.origin.to_string()
        };
        assert_eq!(
            origin(PackageMetadata::default()),
            "environment variable HAB_DEMO"
        );
        let installed = PackageMetadata {
            installed: true,
            name: "web".into(),
            ..PackageMetadata::default()
        };
        assert_eq!(origin(installed), "environment variable HAB_WEB");
    }

    #[test]
    fn package_is_reused_without_local_layers() {
        let before = package(PackageMetadata::default());
        let after = LocalLayers::new(BTreeMap::new()).apply(&Ok(Arc::clone(&before)), "demo");
        assert!(Arc::ptr_eq(&before, &after.expect("a package")));
    }

    #[test]
    fn package_and_user_toml_errors_are_reported_together() {
        let mut local = LocalLayers::new(BTreeMap::new());
        let error = |text| ConfigErrors::of(crate::error::ConfigErrorKind::Layer, [text]);
        local.user = Some(Err(error("b")));
        let lines = |base| local.apply(&base, "demo").expect_err("errors").lines();
        assert_eq!(lines(Err(error("a"))), ["a", "b"]);
        assert_eq!(lines(Ok(package(PackageMetadata::default()))), ["b"]);
    }
}
