//! Determines the mode and the owner of written files.

use kubesup_settings::FileModes;

use super::{Owner, READABLE, SERVICE_DIRECTORY, Secrecy};

/// The users that can read config files and service files by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Readers {
    /// The owner and the group, as in Habitat.
    #[default]
    Group,
    /// Every user, as in a ConfigMap or Secret volume. A program can read the files after it drops privileges.
    All,
}

impl Readers {
    /// Returns the default mode for files in a top-level directory.
    fn file_mode(self, top: &str) -> u32 {
        match (top, self) {
            ("hooks", _) => Secrecy::Open.hook_mode(),
            (_, Readers::All) => READABLE,
            ("files", Readers::Group) => 0o640,
            (_, Readers::Group) => 0o740,
        }
    }

    /// Returns the mode of the directories that contain the files.
    pub(super) fn directory_mode(self) -> u32 {
        match self {
            Readers::Group => SERVICE_DIRECTORY,
            Readers::All => 0o755,
        }
    }
}

/// Mode and owner of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Attributes {
    pub(super) mode: u32,
    pub(super) owner: Owner,
}

/// The inputs that determine file modes.
#[derive(Debug, Default)]
pub(super) struct Modes {
    /// Whether the files may contain Secret values.
    pub(super) secrecy: Secrecy,
    pub(super) readers: Readers,
    /// The modes configured in the settings.
    pub(super) configured: FileModes,
}

impl Modes {
    /// Returns the mode for a path relative to the service directory.
    pub(super) fn of(&self, path: &str) -> u32 {
        match path.split_once('/') {
            Some(("hooks", _)) => self.secrecy.hook_mode(),
            Some((top, rest)) => self
                .configured
                .mode_for(rest)
                .unwrap_or_else(|| self.readers.file_mode(top)),
            None => self.readers.file_mode("config"),
        }
    }

    /// Returns whether the mode differs from the previously assigned mode. An unknown previous mode is assumed to be
    /// the default.
    pub(super) fn have_changed(&self, path: &str, assigned: Option<Attributes>) -> bool {
        let before = assigned.map(|assigned| assigned.mode);
        let before = before.or_else(|| {
            path.split_once('/')
                .map(|(top, _)| self.readers.file_mode(top))
        });
        before.is_some_and(|before| before != self.of(path))
    }
}

/// Merges attributes so that the latest change takes precedence. If kubesup's desired value equals the previously
/// assigned value, the value `found` on disk is preserved. Otherwise, the desired value is used.
pub(super) fn merge_attributes(
    desired: Attributes,
    assigned: Option<Attributes>,
    found: Option<Attributes>,
) -> Attributes {
    let (Some(assigned), Some(found)) = (assigned, found) else {
        return desired;
    };
    let id =
        |desired: u32, assigned: u32, found: u32| if desired == assigned { found } else { desired };
    Attributes {
        mode: id(desired.mode, assigned.mode, found.mode),
        owner: Owner {
            uid: id(desired.owner.uid, assigned.owner.uid, found.owner.uid),
            gid: id(desired.owner.gid, assigned.owner.gid, found.owner.gid),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attributes(mode: u32, uid: u32, gid: u32) -> Attributes {
        let owner = Owner { uid, gid };
        Attributes { mode, owner }
    }

    #[test]
    fn latest_attribute_change_takes_precedence() {
        let (default_mode, changed) = (attributes(0o740, 1, 1), attributes(0o604, 7, 1));
        let configured = attributes(0o640, 1, 1);
        for (case, desired, assigned, found, expected) in [
            ("a new file", default_mode, None, None, default_mode),
            (
                "an unmanaged file",
                default_mode,
                None,
                Some(changed),
                default_mode,
            ),
            (
                "a removed file",
                default_mode,
                Some(default_mode),
                None,
                default_mode,
            ),
            (
                "an unchanged file",
                default_mode,
                Some(default_mode),
                Some(default_mode),
                default_mode,
            ),
            (
                "an externally changed file",
                default_mode,
                Some(default_mode),
                Some(changed),
                changed,
            ),
            (
                "a new setting",
                configured,
                Some(default_mode),
                Some(default_mode),
                configured,
            ),
            (
                "a new mode setting after an external change of mode and owner",
                configured,
                Some(default_mode),
                Some(changed),
                attributes(0o640, 7, 1),
            ),
        ] {
            assert_eq!(
                merge_attributes(desired, assigned, found),
                expected,
                "{case}"
            );
        }
    }

    #[test]
    fn mode_depends_on_directory_secrecy_and_settings() {
        let mut modes = Modes {
            secrecy: Secrecy::Open,
            readers: Readers::Group,
            configured: FileModes::parse("tls/*=0600,run=0600").unwrap(),
        };
        for (path, mode) in [
            ("hooks/run", 0o755),
            ("config/app.conf", 0o740),
            ("config/tls/key", 0o600),
            ("config_install/tls/key", 0o600),
            ("files/ca.pem", 0o640),
            ("files/run", 0o600),
        ] {
            assert_eq!(modes.of(path), mode, "{path}");
        }
        modes.secrecy = Secrecy::Secret;
        assert_eq!(modes.of("hooks/run"), 0o750);
        assert!(modes.have_changed("hooks/run", Some(attributes(0o755, 0, 0))));
        assert!(modes.have_changed("config/tls/key", None));
        assert!(!modes.have_changed("config/app.conf", None));
    }
}
