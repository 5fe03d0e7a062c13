//! Compares renders to determine which files to write or remove, and which action the program needs.
//!
//! The action depends on the files that the program has *loaded*, not the files on disk. A failed reload leaves the
//! program in an unknown state, so the hook runs until it succeeds, even if the change is reverted.
//!
//! Contents are only compared, so a digest can represent a file. A path outside `hooks/`, `files/` and
//! `config_install/` counts as configuration.

use std::collections::BTreeSet;

use kubesup_settings::{EnvironmentDigest, Files, Hook, StartupChange, StartupLines};

use crate::ReconfigureKind;
use crate::status::TerminationReason;

/// The hooks that reload changed files, in the order in which they run.
pub(crate) const RELOAD_HOOKS: [Hook; 2] = [Hook::FileUpdated, Hook::Reconfigure];

/// A set of keys of [`Files`].
pub(crate) type PathSet = BTreeSet<String>;

/// The last loaded version of each file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LoadedFiles {
    /// `None` until the program has started once.
    files: Option<Files>,
    /// The environment that the program started with.
    environment: EnvironmentDigest,
    /// The lines of `restart-if-changed` that the program started with.
    startup_lines: StartupLines,
    /// The files of which the program may have any version, because a reload failed or a write overlapped with a read.
    unknown: PathSet,
    /// Whether `reconfigure` must run even if no file changed.
    reconfigures: bool,
    /// Whether only a restart can apply the change. The flag persists, because a later run of the hook that requested
    /// the restart may see only a later change.
    restarts: bool,
}

impl LoadedFiles {
    /// Records that the program started with these files and this environment.
    pub fn started(
        &mut self,
        delivered: &Files,
        environment: EnvironmentDigest,
        startup_lines: &StartupLines,
    ) {
        *self = Self {
            files: Some(delivered.clone()),
            environment,
            startup_lines: startup_lines.clone(),
            ..Self::default()
        };
    }

    /// Returns the environment that the program started with.
    pub fn environment(&self) -> EnvironmentDigest {
        self.environment
    }

    /// Returns the setting of `restart-if-changed` because of which a reload cannot apply these files.
    pub(crate) fn startup_change(
        &self,
        delivered: &Files,
        lines: &StartupLines,
    ) -> Option<StartupChange> {
        self.files.as_ref()?;
        self.startup_lines.change(lines).or_else(|| {
            let setting = lines
                .forbids_reload()
                .or(self.startup_lines.forbids_reload())?;
            let has_changes = self
                .changed_kinds(delivered)
                .into_iter()
                .any(FileKind::is_data);
            has_changes.then(|| setting.clone())
        })
    }

    /// Records the `run` hook that the main process started from, which may be newer than the other files.
    pub(crate) fn main_started(&mut self, delivered: &Files) {
        self.take(delivered, |kind| kind == FileKind::Run);
    }

    /// Records that a reload hook succeeded with these files.
    pub(crate) fn reloaded(&mut self, hook: Hook, delivered: &Files) {
        self.take(delivered, |kind| kind.hook(delivered) == Some(hook));
        self.reconfigures &= hook != Hook::Reconfigure;
    }

    /// Records that `reconfigure` must run, even if no file changed.
    pub(crate) fn require_reconfigure(&mut self) {
        self.reconfigures = true;
    }

    /// Records that only a restart can apply the next render.
    pub(crate) fn restart_requested(&mut self) {
        self.restarts = true;
    }

    /// Records that these files count as changed until they are loaded, whatever their content.
    pub(crate) fn mark_unknown(&mut self, paths: PathSet) {
        self.unknown.extend(paths);
    }

    /// Records a write, which loads the hooks that are read again for each run. A program that watches its own files
    /// also loads the files that `reconfigure` would reload.
    pub(crate) fn record_delivery(&mut self, delivered: &Files, by: ReconfigureKind) {
        self.take(delivered, |kind| kind == FileKind::Other);
        if by == ReconfigureKind::None {
            self.reloaded(Hook::Reconfigure, delivered);
        }
    }

    /// Returns the changed configuration and service files that this hook reloads.
    pub(crate) fn changed_for(&self, hook: Hook, delivered: &Files) -> PathSet {
        let paths = self.changed(delivered);
        let paths =
            paths.filter(|path| is_data(path) && kind_of(path).hook(delivered) == Some(hook));
        paths.cloned().collect()
    }

    /// Returns whether `reconfigure` would reload only the files that the program is last known to have loaded.
    pub(crate) fn is_restored_by(&self, delivered: &Files) -> bool {
        let is_reloaded = |path: &String| {
            is_data(path) && kind_of(path).hook(delivered) == Some(Hook::Reconfigure)
        };
        let known = self.files.as_ref();
        known.is_some_and(|files| !differing(files, delivered).any(is_reloaded))
    }

    /// Returns the files that the program may not have loaded. A path can occur twice.
    fn changed<'a>(&'a self, delivered: &'a Files) -> impl Iterator<Item = &'a String> {
        let known = self.files.iter();
        known
            .flat_map(|files| differing(files, delivered))
            .chain(&self.unknown)
    }

    fn changed_kinds(&self, delivered: &Files) -> BTreeSet<FileKind> {
        let kinds = self.changed(delivered).map(|path| kind_of(path));
        kinds
            .chain(self.reconfigures.then_some(FileKind::Config))
            .collect()
    }

    /// Updates the selected kinds of files, including removals. Has no effect before the program first starts.
    fn take(&mut self, delivered: &Files, matches: impl Fn(FileKind) -> bool) {
        self.unknown.retain(|path| !matches(kind_of(path)));
        if let Some(files) = &mut self.files {
            files.retain(|path, _| !matches(kind_of(path)) || delivered.contains_key(path));
            for (path, text) in delivered.iter().filter(|(path, _)| matches(kind_of(path))) {
                if files.get(path) != Some(text) {
                    files.insert(path.clone(), text.clone());
                }
            }
        }
    }
}

/// The action that a render requires of a running program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// No files changed.
    None,
    /// Only write the files. Each hook uses its new version on its next run.
    RenderOnly,
    /// Reload the program through the `file-updated` hook, or the `reconfigure` hook or setting.
    Reconfigure,
    /// Restart without backoff.
    Restart(TerminationReason),
}

/// Returns the action needed to apply these files and this environment.
///
/// Added and removed files count as changes, and a changed environment or startup line requires a restart. Before the
/// program first starts, the result is always `RenderOnly`.
pub fn required_action(
    loaded: &LoadedFiles,
    delivered: &Files,
    environment: EnvironmentDigest,
    startup_lines: &StartupLines,
    by: ReconfigureKind,
) -> Action {
    if loaded.files.is_none() {
        return Action::RenderOnly;
    }
    let changed = loaded.changed_kinds(delivered);
    let needs_restart = changed.iter().any(|kind| kind.needs_restart(delivered, by))
        || loaded.startup_change(delivered, startup_lines).is_some();
    if changed.contains(&FileKind::Init) {
        Action::Restart(TerminationReason::InitHookUpdated)
    } else if changed.contains(&FileKind::Run) {
        Action::Restart(TerminationReason::RunHookUpdated)
    } else if changed.contains(&FileKind::PostRun) {
        Action::Restart(TerminationReason::PostRunHookUpdated)
    } else if loaded.environment != environment || loaded.restarts || needs_restart {
        Action::Restart(TerminationReason::AppConfigUpdated)
    } else if !hooks_for(&changed, delivered, by).is_empty() {
        Action::Reconfigure
    } else if changed.is_empty() {
        Action::None
    } else {
        Action::RenderOnly
    }
}

/// Returns whether a `reconfigure` hook or setting can reload the program.
pub(crate) fn can_reconfigure(delivered: &Files, by: ReconfigureKind) -> bool {
    match by {
        ReconfigureKind::Hook | ReconfigureKind::HabitatHook => {
            delivered.contains_key(Hook::Reconfigure.path())
        }
        ReconfigureKind::Setting | ReconfigureKind::Signal => true,
        ReconfigureKind::Restart | ReconfigureKind::None => false,
    }
}

/// Returns the reload hooks that must run to apply these files.
pub(crate) fn due_hooks(loaded: &LoadedFiles, delivered: &Files, by: ReconfigureKind) -> Vec<Hook> {
    hooks_for(&loaded.changed_kinds(delivered), delivered, by)
}

fn hooks_for(changed: &BTreeSet<FileKind>, delivered: &Files, by: ReconfigureKind) -> Vec<Hook> {
    let is_due = |hook: &Hook| {
        // The setting overrides the `reconfigure` hook, so an edit to that hook has no effect.
        let uses_hook = matches!(by, ReconfigureKind::Hook | ReconfigureKind::HabitatHook);
        let counts = |kind: &FileKind| kind.is_data() || uses_hook;
        let mut kinds = changed.iter().copied().filter(counts);
        kinds.any(|kind| kind.hook(delivered) == Some(*hook))
            && (*hook == Hook::FileUpdated || can_reconfigure(delivered, by))
    };
    RELOAD_HOOKS.into_iter().filter(is_due).collect()
}

/// Returns the configuration and service files that differ. Hooks are excluded, because a hook is read only when it
/// starts.
pub(crate) fn differing_data(before: &Files, after: &Files) -> PathSet {
    let paths = differing(before, after);
    paths.filter(|path| is_data(path)).cloned().collect()
}

/// Returns the differing files that can have a lasting effect on a running program.
pub(crate) fn possibly_loaded(known: &Files, stray: &Files) -> PathSet {
    let paths = differing(known, stray).filter(|path| kind_of(path) != FileKind::Other);
    paths.cloned().collect()
}

/// The role of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FileKind {
    Init,
    Run,
    PostRun,
    Reconfigure,
    Config,
    ServiceFile,
    /// Hooks whose changes affect only their own next run.
    Other,
}

impl FileKind {
    /// Returns whether the program itself reads this kind of file.
    fn is_data(self) -> bool {
        matches!(self, FileKind::Config | FileKind::ServiceFile)
    }

    /// Returns whether the program reads this kind of file, and only a restart makes it load a change.
    fn needs_restart(self, delivered: &Files, by: ReconfigureKind) -> bool {
        let has_reload = match by {
            ReconfigureKind::Restart => false,
            ReconfigureKind::None | ReconfigureKind::Setting | ReconfigureKind::Signal => true,
            ReconfigureKind::HabitatHook if self == FileKind::ServiceFile => true,
            ReconfigureKind::Hook | ReconfigureKind::HabitatHook => self
                .hook(delivered)
                .is_some_and(|hook| delivered.contains_key(hook.path())),
        };
        self.is_data() && !has_reload
    }

    /// Returns the reload hook for this kind of file.
    fn hook(self, delivered: &Files) -> Option<Hook> {
        match self {
            FileKind::ServiceFile if delivered.contains_key(Hook::FileUpdated.path()) => {
                Some(Hook::FileUpdated)
            }
            FileKind::ServiceFile | FileKind::Config | FileKind::Reconfigure => {
                Some(Hook::Reconfigure)
            }
            FileKind::Init | FileKind::Run | FileKind::PostRun | FileKind::Other => None,
        }
    }
}

pub(crate) fn is_data(path: &str) -> bool {
    kind_of(path).is_data()
}

fn kind_of(path: &str) -> FileKind {
    // Only the `install` hook reads these files.
    if path.starts_with("config_install/") {
        return FileKind::Other;
    }
    match path.strip_prefix("hooks/").map(Hook::named) {
        None if path.starts_with("files/") => FileKind::ServiceFile,
        None => FileKind::Config,
        Some(Some(Hook::Init)) => FileKind::Init,
        Some(Some(Hook::Run)) => FileKind::Run,
        Some(Some(Hook::PostRun)) => FileKind::PostRun,
        Some(Some(Hook::Reconfigure)) => FileKind::Reconfigure,
        Some(_) => FileKind::Other,
    }
}

/// Returns the files that were added, changed or removed.
fn differing<'a>(before: &'a Files, after: &'a Files) -> impl Iterator<Item = &'a String> {
    let new_or_changed = after
        .iter()
        .filter(|(path, text)| before.get(*path) != Some(text));
    let gone = before.keys().filter(|path| !after.contains_key(*path));
    new_or_changed.map(|(path, _)| path).chain(gone)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: [(&str, &str); 9] = [
        ("hooks/init", "i"),
        ("hooks/run", "r"),
        ("hooks/post-run", "p"),
        ("hooks/health-check", "h"),
        ("hooks/file-updated", "f"),
        ("hooks/suitability", "s"),
        ("hooks/post-stop", "o"),
        ("config/app.conf", "a"),
        ("config/sub/b.conf", "b"),
    ];

    fn rendering(pairs: &[(&str, &str)]) -> Files {
        pairs
            .iter()
            .map(|(path, text)| ((*path).into(), (*text).into()))
            .collect()
    }

    fn with(changes: &[(&str, &str)]) -> Files {
        let mut files = rendering(&BASE);
        files.extend(rendering(changes));
        files
    }

    fn without(path: &str) -> Files {
        let mut files = rendering(&BASE);
        files.remove(path);
        files
    }

    /// Returns the action when the `reconfigure` hook, if present, applies changes.
    fn required_action(loaded: &LoadedFiles, delivered: &Files) -> Action {
        let none = EnvironmentDigest::default();
        super::required_action(
            loaded,
            delivered,
            none,
            &StartupLines::default(),
            ReconfigureKind::Hook,
        )
    }

    fn started(delivered: &Files) -> LoadedFiles {
        let mut loaded = LoadedFiles::default();
        loaded.started(
            delivered,
            EnvironmentDigest::default(),
            &StartupLines::default(),
        );
        loaded
    }

    fn restart(reason: TerminationReason) -> Action {
        Action::Restart(reason)
    }

    #[test]
    fn install_files_are_render_only() {
        let loaded = started(&with(&[("hooks/install", "1"), ("config_install/a", "1")]));
        let changed = with(&[("hooks/install", "2"), ("config_install/a", "2")]);
        assert_eq!(required_action(&loaded, &changed), Action::RenderOnly);
    }

    #[test]
    fn config_change_restarts_without_reconfigure_hook() {
        let loaded = started(&with(&[]));
        for (path, expected) in [
            ("hooks/init", restart(TerminationReason::InitHookUpdated)),
            ("hooks/run", restart(TerminationReason::RunHookUpdated)),
            (
                "hooks/post-run",
                restart(TerminationReason::PostRunHookUpdated),
            ),
            (
                "config/app.conf",
                restart(TerminationReason::AppConfigUpdated),
            ),
            (
                "config/sub/b.conf",
                restart(TerminationReason::AppConfigUpdated),
            ),
            ("hooks/health-check", Action::RenderOnly),
            ("hooks/file-updated", Action::RenderOnly),
            ("hooks/suitability", Action::RenderOnly),
            ("hooks/post-stop", Action::RenderOnly),
        ] {
            assert_eq!(
                required_action(&loaded, &with(&[(path, "new")])),
                expected,
                "{path} changed"
            );
            assert_eq!(
                required_action(&loaded, &without(path)),
                expected,
                "{path} removed"
            );
            assert_eq!(
                required_action(&started(&without(path)), &with(&[])),
                expected,
                "{path} added"
            );
        }
        assert_eq!(required_action(&loaded, &with(&[])), Action::None);
    }

    #[test]
    fn config_change_reconfigures_with_hook() {
        let hook = ("hooks/reconfigure", "x");
        let loaded = started(&with(&[hook]));
        let react = |changes: &[(&str, &str)]| required_action(&loaded, &with(changes));
        assert_eq!(react(&[hook]), Action::None);
        assert_eq!(
            react(&[hook, ("config/app.conf", "new")]),
            Action::Reconfigure
        );
        assert_eq!(react(&[hook, ("config/new", "")]), Action::Reconfigure);
        assert_eq!(react(&[("hooks/reconfigure", "new")]), Action::Reconfigure);
        assert_eq!(
            required_action(&started(&with(&[])), &with(&[hook])),
            Action::Reconfigure,
            "added"
        );
        assert_eq!(react(&[]), Action::RenderOnly, "removed");
        assert_eq!(
            react(&[("config/app.conf", "new")]),
            restart(TerminationReason::AppConfigUpdated)
        );
    }

    #[test]
    fn reconfigure_setting_ignores_hook_changes() {
        let hook = ("hooks/reconfigure", "x");
        for before in [with(&[]), with(&[hook])] {
            for (changes, expected) in [
                (&[][..], Action::None),
                (&[("config/app.conf", "new")], Action::Reconfigure),
                (&[("config/new", "")], Action::Reconfigure),
                (&[("hooks/reconfigure", "new")], Action::RenderOnly),
                (
                    &[("config/app.conf", "new"), ("hooks/run", "new")],
                    restart(TerminationReason::RunHookUpdated),
                ),
            ] {
                let mut delivered = before.clone();
                delivered.extend(rendering(changes));
                let action = super::required_action(
                    &started(&before),
                    &delivered,
                    EnvironmentDigest::default(),
                    &StartupLines::default(),
                    ReconfigureKind::Setting,
                );
                assert_eq!(action, expected, "{changes:?}");
            }
        }
    }

    #[test]
    fn highest_priority_action_wins() {
        let loaded = started(&with(&[("hooks/reconfigure", "x")]));
        let mut changes = vec![
            ("hooks/reconfigure", "y"),
            ("config/app.conf", "new"),
            ("hooks/health-check", "new"),
        ];
        for (path, expected) in [
            ("hooks/health-check", Action::Reconfigure),
            (
                "hooks/post-run",
                restart(TerminationReason::PostRunHookUpdated),
            ),
            ("hooks/run", restart(TerminationReason::RunHookUpdated)),
            ("hooks/init", restart(TerminationReason::InitHookUpdated)),
        ] {
            changes.push((path, "new"));
            assert_eq!(required_action(&loaded, &with(&changes)), expected);
        }
    }

    #[test]
    fn changes_before_startup_are_render_only() {
        let mut loaded = LoadedFiles::default();
        assert_eq!(required_action(&loaded, &with(&[])), Action::RenderOnly);
        loaded.record_delivery(&with(&[]), ReconfigureKind::Hook);
        assert_eq!(
            required_action(&loaded, &with(&[("config/app.conf", "new")])),
            Action::RenderOnly
        );
    }

    #[test]
    fn written_change_needs_reconfigure_until_loaded() {
        let hook = ("hooks/reconfigure", "x");
        let (old, new) = (
            with(&[hook]),
            with(&[hook, ("config/app.conf", "new"), ("hooks/post-stop", "new")]),
        );
        let mut loaded = started(&old);
        loaded.record_delivery(&new, ReconfigureKind::Hook);
        assert_eq!(required_action(&loaded, &new), Action::Reconfigure);
        assert_eq!(
            required_action(&loaded, &with(&[hook, ("hooks/post-stop", "new")])),
            Action::None,
            "reverted in time"
        );
        loaded.reloaded(Hook::Reconfigure, &new);
        assert_eq!(required_action(&loaded, &new), Action::None);
    }

    #[test]
    fn revert_after_failure_needs_reconfigure() {
        let hook = ("hooks/reconfigure", "x");
        let old = with(&[hook]);
        let mut loaded = started(&old);
        loaded.require_reconfigure();
        assert_eq!(required_action(&loaded, &old), Action::Reconfigure);
        assert_eq!(
            required_action(&loaded, &with(&[])),
            restart(TerminationReason::AppConfigUpdated)
        );
        loaded.reloaded(Hook::Reconfigure, &old);
        assert_eq!(required_action(&loaded, &old), Action::None);
        loaded.require_reconfigure();
        loaded.started(&old, EnvironmentDigest::default(), &StartupLines::default());
        assert_eq!(required_action(&loaded, &old), Action::None);
    }

    #[test]
    fn reconfigure_does_not_clear_pending_restart() {
        let hook = ("hooks/reconfigure", "x");
        let new = with(&[hook, ("config/app.conf", "new"), ("hooks/run", "new")]);
        let mut loaded = started(&with(&[hook]));
        loaded.reloaded(Hook::Reconfigure, &new);
        assert_eq!(
            required_action(&loaded, &new),
            restart(TerminationReason::RunHookUpdated)
        );
    }

    #[test]
    fn reconfigure_applies_removed_file() {
        let hook = ("hooks/reconfigure", "x");
        let mut new = with(&[hook]);
        new.remove("config/sub/b.conf");
        let mut loaded = started(&with(&[hook]));
        assert_eq!(required_action(&loaded, &new), Action::Reconfigure);
        loaded.reloaded(Hook::Reconfigure, &new);
        assert_eq!(required_action(&loaded, &new), Action::None);
    }
}
