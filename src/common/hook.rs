//! Owns which hooks there are, and their names. What each is for decides `lifecycle`.

/// Something of a package that runs as a process. At most one of each at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Once for a package, before its first start.
    Install,
    /// Before every start of the main process.
    Init,
    /// The main process itself, also where that is a command and no hook.
    Run,
    /// After the main process was started.
    PostRun,
    /// Periodically while it runs.
    HealthCheck,
    /// When configuration changed and no restart is due.
    Reconfigure,
    /// When a service file changed.
    FileUpdated,
    /// After the main process has ended.
    PostStop,
    /// Before an election, apart from the life cycle: whatever the program does.
    Suitability,
    /// Before a new configuration replaces the one in force, on files that nothing uses yet.
    Check,
}

impl Hook {
    /// All that there are.
    pub const ALL: [Hook; 10] = [
        Hook::Install,
        Hook::Init,
        Hook::Run,
        Hook::PostRun,
        Hook::HealthCheck,
        Hook::Reconfigure,
        Hook::FileUpdated,
        Hook::PostStop,
        Hook::Suitability,
        Hook::Check,
    ];

    /// The file name in `hooks/`, hyphenated.
    pub fn name(self) -> &'static str {
        self.path().split_at("hooks/".len()).1
    }

    /// Where it is in a package and in a rendering.
    pub fn path(self) -> &'static str {
        match self {
            Hook::Install => "hooks/install",
            Hook::Init => "hooks/init",
            Hook::Run => "hooks/run",
            Hook::PostRun => "hooks/post-run",
            Hook::HealthCheck => "hooks/health-check",
            Hook::Reconfigure => "hooks/reconfigure",
            Hook::FileUpdated => "hooks/file-updated",
            Hook::PostStop => "hooks/post-stop",
            Hook::Suitability => "hooks/suitability",
            Hook::Check => "hooks/check",
        }
    }

    /// The hook of this name.
    pub fn named(name: &str) -> Option<Hook> {
        Hook::ALL.into_iter().find(|hook| hook.name() == name)
    }

    /// The names of all but `run`, which is the main process.
    pub fn beside_the_program() -> impl Iterator<Item = &'static str> {
        let hooks = Hook::ALL.into_iter().filter(|hook| *hook != Hook::Run);
        hooks.map(Hook::name)
    }
}
