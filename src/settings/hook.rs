//! Defines the hooks and their names.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A hook of a package. At most one instance of each hook runs at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Runs once for each package, before the first start.
    Install,
    /// Runs before every start of the main process.
    Init,
    /// The main process, even if it is a command instead of a hook.
    Run,
    /// Runs after the main process starts.
    PostRun,
    /// Runs periodically while the main process is running.
    HealthCheck,
    /// Runs after a configuration change that does not require a restart.
    Reconfigure,
    /// Runs after a service file changes.
    FileUpdated,
    /// Runs after the drain and before the main process receives the stop signal.
    PreStop,
    /// Runs after the main process exits.
    PostStop,
    /// Runs before an election, independently of the program's lifecycle.
    Suitability,
    /// Validates staged files before a new revision becomes current.
    Check,
}

impl Hook {
    /// All hooks.
    pub const ALL: [Hook; 11] = [
        Hook::Install,
        Hook::Init,
        Hook::Run,
        Hook::PostRun,
        Hook::HealthCheck,
        Hook::Reconfigure,
        Hook::FileUpdated,
        Hook::PreStop,
        Hook::PostStop,
        Hook::Suitability,
        Hook::Check,
    ];

    /// Returns the hyphenated file name in `hooks/`.
    pub fn name(self) -> &'static str {
        self.path().split_at("hooks/".len()).1
    }

    /// Returns the path relative to the package or service directory.
    pub fn path(self) -> &'static str {
        match self {
            Hook::Install => "hooks/install",
            Hook::Init => "hooks/init",
            Hook::Run => "hooks/run",
            Hook::PostRun => "hooks/post-run",
            Hook::HealthCheck => "hooks/health-check",
            Hook::Reconfigure => "hooks/reconfigure",
            Hook::FileUpdated => "hooks/file-updated",
            Hook::PreStop => "hooks/pre-stop",
            Hook::PostStop => "hooks/post-stop",
            Hook::Suitability => "hooks/suitability",
            Hook::Check => "hooks/check",
        }
    }

    /// Returns the subject for a message. It names no hook if a command or a setting can replace the hook.
    pub fn subject(self) -> String {
        match self {
            Hook::Run => "the program".to_owned(),
            Hook::Reconfigure => "the reload".to_owned(),
            Hook::HealthCheck => "the health check".to_owned(),
            Hook::Check => "the check".to_owned(),
            hook => format!("the {} hook", hook.name()),
        }
    }

    /// Returns the hook with this name.
    pub fn named(name: &str) -> Option<Hook> {
        Hook::ALL.into_iter().find(|hook| hook.name() == name)
    }

    /// Returns the names of all hooks except `run`, which is the main process.
    pub fn names_except_run() -> impl Iterator<Item = &'static str> {
        let hooks = Hook::ALL.into_iter().filter(|hook| *hook != Hook::Run);
        hooks.map(Hook::name)
    }
}

impl Serialize for Hook {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Hook {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Hook, D::Error> {
        Hook::named(&String::deserialize(deserializer)?)
            .ok_or_else(|| D::Error::custom("unknown hook"))
    }
}
