//! Derives the paths of the service directory and `user.toml` from the settings.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kubesup_settings::Settings;
use kubesup_settings::paths::Paths;

/// The working directory of kubesup, which is the base for relative paths.
const DIRECTORY: &str = "/";

/// Returns the service's paths under `<root>/svc/<name>`, with the HTTP address.
pub fn paths(settings: &Settings, http: Option<SocketAddr>) -> Paths {
    let root = absolute(&settings.root);
    Paths {
        svc: root.join("svc").join(&settings.name),
        root,
        http,
    }
}

/// Returns the path of `user.toml`. Defaults to Habitat's location.
pub fn user_toml(settings: &Settings) -> PathBuf {
    let path = settings.user_toml.clone().unwrap_or_else(|| {
        let directory = settings.root.join("user").join(&settings.name);
        directory.join("config").join("user.toml")
    });
    absolute(&path)
}

/// Makes a path absolute, because hooks may run in another directory.
fn absolute(path: &Path) -> PathBuf {
    Path::new(DIRECTORY).join(path).components().collect()
}

#[cfg(test)]
mod tests {
    use kubesup_settings::Key;

    use super::*;
    use crate::test_support::settings;

    #[test]
    fn service_directory_is_under_root() {
        let paths = paths(&settings(&[(Key::Root, "/hab")]), None);
        assert_eq!(paths.root, Path::new("/hab"));
        assert_eq!(paths.svc, Path::new("/hab/svc/db"));
    }

    #[test]
    fn user_toml_defaults_to_habitat_path() {
        let root = (Key::Root, "/hab");
        assert_eq!(
            user_toml(&settings(&[root])),
            Path::new("/hab/user/db/config/user.toml")
        );
        assert_eq!(
            user_toml(&settings(&[root, (Key::UserToml, "/etc/own.toml")])),
            Path::new("/etc/own.toml")
        );
    }

    #[test]
    fn relative_root_becomes_absolute() {
        let given = settings(&[(Key::Root, "./hab")]);
        assert_eq!(paths(&given, None).svc, Path::new("/hab/svc/db"));
        assert!(user_toml(&given).starts_with("/hab/user"));
    }
}
