//! Determines the mode and the owner of written files.

use super::{CONFIG, Owner, Secrecy};
use kubesup_common::settings::FileModes;

/// The mode of a service file, as in Habitat. The file may contain a secret.
///
/// Not a limit: a file mode.
const SERVICE_FILE: u32 = 0o640;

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
    /// The modes configured in the settings.
    pub(super) named: FileModes,
}

impl Modes {
    /// Returns the mode for a path relative to the service directory.
    pub(super) fn of(&self, path: &str) -> u32 {
        match path.split_once('/') {
            Some(("hooks", _)) => self.secrecy.hook_mode(),
            Some((top, rest)) => self.named.of(rest).unwrap_or_else(|| usual(top)),
            None => CONFIG,
        }
    }

    /// Returns whether the mode differs from the previously assigned mode. An unknown previous mode is assumed to be
    /// the default.
    pub(super) fn have_changed(&self, path: &str, given: Option<Attributes>) -> bool {
        let before = given.map(|given| given.mode);
        let before = before.or_else(|| path.split_once('/').map(|(top, _)| usual(top)));
        before.is_some_and(|before| before != self.of(path))
    }
}

/// Returns the default mode for files in a top-level directory.
fn usual(top: &str) -> u32 {
    match top {
        "hooks" => Secrecy::Open.hook_mode(),
        "files" => SERVICE_FILE,
        _ => CONFIG,
    }
}

/// Merges attributes so that the latest change takes precedence. If kubesup's desired value equals the previously
/// assigned value, the value `found` on disk is preserved. Otherwise, the desired value is used.
pub(super) fn newest(
    ours: Attributes,
    given: Option<Attributes>,
    found: Option<Attributes>,
) -> Attributes {
    let (Some(given), Some(found)) = (given, found) else {
        return ours;
    };
    let id = |ours: u32, given: u32, found: u32| if ours == given { found } else { ours };
    Attributes {
        mode: id(ours.mode, given.mode, found.mode),
        owner: Owner {
            uid: id(ours.owner.uid, given.owner.uid, found.owner.uid),
            gid: id(ours.owner.gid, given.owner.gid, found.owner.gid),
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
        let (usual, changed) = (attributes(0o740, 1, 1), attributes(0o604, 7, 1));
        let named = attributes(0o640, 1, 1);
        for (what, ours, given, found, expected) in [
            ("a new file", usual, None, None, usual),
            ("an unmanaged file", usual, None, Some(changed), usual),
            ("a removed file", usual, Some(usual), None, usual),
            (
                "an unchanged file",
                usual,
                Some(usual),
                Some(usual),
                usual,
            ),
            (
                "an externally changed file",
                usual,
                Some(usual),
                Some(changed),
                changed,
            ),
            ("a new setting", named, Some(usual), Some(usual), named),
            (
                "a new mode setting after an external change of mode and owner",
                named,
                Some(usual),
                Some(changed),
                attributes(0o640, 7, 1),
            ),
        ] {
            assert_eq!(newest(ours, given, found), expected, "{what}");
        }
    }

    #[test]
    fn mode_depends_on_directory_secrecy_and_settings() {
        let mut modes = Modes {
            secrecy: Secrecy::Open,
            named: FileModes::parse("tls/*=0600,run=0600").unwrap(),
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
