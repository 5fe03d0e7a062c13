//! Owns where things are that the settings place: the service's directory and `user.toml`. Never looks whether they are
//! there.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kubesup_common::paths::Paths;
use kubesup_common::settings::Settings;

/// kubesup's own working directory, to which whatever is relative is relative.
const DIRECTORY: &str = "/";

/// `<root>/svc/<name>` and where HTTP listens.
pub fn paths(settings: &Settings, http: Option<SocketAddr>) -> Paths {
    let root = absolute(&settings.root);
    Paths {
        svc: root.join("svc").join(&settings.name),
        root,
        http,
    }
}

/// Where `user.toml` is: as in Habitat, unless the setting says it.
pub fn user_toml(settings: &Settings) -> PathBuf {
    let path = settings.user_toml.clone().unwrap_or_else(|| {
        let directory = settings.root.join("user").join(&settings.name);
        directory.join("config").join("user.toml")
    });
    absolute(&path)
}

/// Hooks may run elsewhere: what they are given has to be true from everywhere.
fn absolute(path: &Path) -> PathBuf {
    Path::new(DIRECTORY).join(path).components().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::settings;
    use kubesup_common::settings::Key;

    #[test]
    fn a_service_lives_below_the_root() {
        let paths = paths(&settings(&[(Key::Root, "/hab")]), None);
        assert_eq!(paths.root, Path::new("/hab"));
        assert_eq!(paths.svc, Path::new("/hab/svc/db"));
    }

    #[test]
    fn user_toml_is_where_habitat_has_it_unless_the_setting_says_where() {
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
    fn a_relative_root_is_made_absolute_since_hooks_may_run_elsewhere() {
        let given = settings(&[(Key::Root, "./hab")]);
        assert_eq!(paths(&given, None).svc, Path::new("/hab/svc/db"));
        assert!(user_toml(&given).starts_with("/hab/user"));
    }
}
