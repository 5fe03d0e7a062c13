//! Compares renders to determine which files to write or remove, and which action the program needs.
//!
//! The action depends on the files that the program has *applied*, not the files on disk. A failed reload leaves the
//! program in an unknown state, so the hook runs until it succeeds, even if the change is reverted.
//!
//! Contents are only compared, so a digest can represent a file. A path outside `hooks/`, `files/` and
//! `config_install/` counts as configuration.

use std::collections::BTreeSet;

use kubesup_settings::EnvironmentDigest;
use kubesup_settings::{Files, Hook};

use crate::ReconfigureKind;
use crate::status::TerminationReason;

/// The hooks that deliver changed files, in the order in which they run.
pub(crate) const RELOAD_HOOKS: [Hook; 2] = [Hook::FileUpdated, Hook::Reconfigure];

/// A set of keys of [`Files`].
pub(crate) type PathSet = BTreeSet<String>;

/// The last applied version of each file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Applied {
    /// `None` until the program has started once.
    files: Option<Files>,
    /// The environment that the program started with.
    environment: EnvironmentDigest,
    /// The files of which the program may have any version, because a reload failed or a write overlapped with a read.
    unknown: PathSet,
    /// Whether `reconfigure` must run even if no file changed.
    reconfigures: bool,
    /// Whether only a restart can apply the change. The flag persists, because a later run of the hook that requested
    /// the restart may see only a later change.
    restarts: bool,
}

impl Applied {
    /// Records that the program started with these files and this environment.
    pub fn started(&mut self, rendered: &Files, environment: EnvironmentDigest) {
        *self = Self {
            files: Some(rendered.clone()),
            environment,
            ..Self::default()
        };
    }

    /// Returns the environment that the program started with.
    pub fn environment(&self) -> EnvironmentDigest {
        self.environment
    }

    /// Records the `run` hook that the main process started from, which may be newer than the other files.
    pub(crate) fn main_started(&mut self, rendered: &Files) {
        self.take(rendered, |part| part == Part::Run);
    }

    /// Records that a reload hook succeeded with these files.
    pub(crate) fn reloaded(&mut self, hook: Hook, rendered: &Files) {
        self.take(rendered, |part| part.hook(rendered) == Some(hook));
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

    /// Records that these files count as changed until they are applied, whatever their content.
    pub(crate) fn mark_unknown(&mut self, paths: PathSet) {
        self.unknown.extend(paths);
    }

    /// Records a write, which applies the hooks that are read again for each run. A program that watches its own files
    /// also applies the files that `reconfigure` would deliver.
    pub(crate) fn written(&mut self, rendered: &Files, by: ReconfigureKind) {
        self.take(rendered, |part| part == Part::Other);
        if by == ReconfigureKind::None {
            self.reloaded(Hook::Reconfigure, rendered);
        }
    }

    /// Returns the changed configuration and service files that this hook delivers.
    pub(crate) fn changed_for(&self, hook: Hook, rendered: &Files) -> PathSet {
        let paths = self.changed(rendered);
        let paths = paths.filter(|path| is_data(path) && part(path).hook(rendered) == Some(hook));
        paths.cloned().collect()
    }

    /// Returns whether `reconfigure` would deliver only the files that the program is last known to have loaded.
    pub(crate) fn is_restored_by(&self, rendered: &Files) -> bool {
        let is_delivered =
            |path: &String| is_data(path) && part(path).hook(rendered) == Some(Hook::Reconfigure);
        let known = self.files.as_ref();
        known.is_some_and(|files| !differing(files, rendered).any(is_delivered))
    }

    /// Returns the files that the program may not have applied. A path can occur twice.
    fn changed<'a>(&'a self, rendered: &'a Files) -> impl Iterator<Item = &'a String> {
        let known = self.files.iter();
        known
            .flat_map(|files| differing(files, rendered))
            .chain(&self.unknown)
    }

    fn changed_parts(&self, rendered: &Files) -> BTreeSet<Part> {
        let parts = self.changed(rendered).map(|path| part(path));
        parts
            .chain(self.reconfigures.then_some(Part::Config))
            .collect()
    }

    /// Updates the selected kinds of files, including removals. Has no effect before the program first starts.
    fn take(&mut self, rendered: &Files, wanted: impl Fn(Part) -> bool) {
        self.unknown.retain(|path| !wanted(part(path)));
        if let Some(files) = &mut self.files {
            files.retain(|path, _| !wanted(part(path)) || rendered.contains_key(path));
            for (path, text) in rendered.iter().filter(|(path, _)| wanted(part(path))) {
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
/// Added and removed files count as changes, and a changed environment requires a restart. Before the program first
/// starts, the result is always `RenderOnly`.
pub fn required_action(
    applied: &Applied,
    rendered: &Files,
    environment: EnvironmentDigest,
    by: ReconfigureKind,
) -> Action {
    if applied.files.is_none() {
        return Action::RenderOnly;
    }
    let changed = applied.changed_parts(rendered);
    let needs_restart = match by {
        ReconfigureKind::Restart => changed.iter().any(|part| part.is_data()),
        ReconfigureKind::None => false,
        _ => changed.contains(&Part::Config) && !can_reconfigure(rendered, by),
    };
    if changed.contains(&Part::Init) {
        Action::Restart(TerminationReason::InitHookUpdated)
    } else if changed.contains(&Part::Run) {
        Action::Restart(TerminationReason::RunHookUpdated)
    } else if changed.contains(&Part::PostRun) {
        Action::Restart(TerminationReason::PostRunHookUpdated)
    } else if applied.environment != environment || applied.restarts || needs_restart {
        Action::Restart(TerminationReason::AppConfigUpdated)
    } else if !hooks_for(&changed, rendered, by).is_empty() {
        Action::Reconfigure
    } else if changed.is_empty() {
        Action::None
    } else {
        Action::RenderOnly
    }
}

/// Returns whether a `reconfigure` hook or setting can reload the program.
pub(crate) fn can_reconfigure(rendered: &Files, by: ReconfigureKind) -> bool {
    match by {
        ReconfigureKind::Hook => rendered.contains_key(Hook::Reconfigure.path()),
        ReconfigureKind::Setting | ReconfigureKind::Signal => true,
        ReconfigureKind::Restart | ReconfigureKind::None => false,
    }
}

/// Returns the reload hooks that must run to apply these files.
pub(crate) fn due_hooks(applied: &Applied, rendered: &Files, by: ReconfigureKind) -> Vec<Hook> {
    hooks_for(&applied.changed_parts(rendered), rendered, by)
}

fn hooks_for(changed: &BTreeSet<Part>, rendered: &Files, by: ReconfigureKind) -> Vec<Hook> {
    let is_due = |hook: &Hook| {
        // The setting overrides the `reconfigure` hook, so an edit to that hook has no effect.
        let counts = |part: &Part| part.is_data() || by == ReconfigureKind::Hook;
        let mut parts = changed.iter().copied().filter(counts);
        parts.any(|part| part.hook(rendered) == Some(*hook))
            && (*hook == Hook::FileUpdated || can_reconfigure(rendered, by))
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
    let paths = differing(known, stray).filter(|path| part(path) != Part::Other);
    paths.cloned().collect()
}

/// The role of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Init,
    Run,
    PostRun,
    Reconfigure,
    Config,
    ServiceFile,
    /// Hooks whose changes affect only their own next run.
    Other,
}

impl Part {
    /// Returns whether the program itself reads this kind of file.
    fn is_data(self) -> bool {
        matches!(self, Part::Config | Part::ServiceFile)
    }

    /// Returns the reload hook that delivers this kind of file.
    fn hook(self, rendered: &Files) -> Option<Hook> {
        match self {
            Part::ServiceFile if rendered.contains_key(Hook::FileUpdated.path()) => {
                Some(Hook::FileUpdated)
            }
            Part::ServiceFile | Part::Config | Part::Reconfigure => Some(Hook::Reconfigure),
            Part::Init | Part::Run | Part::PostRun | Part::Other => None,
        }
    }
}

fn is_data(path: &str) -> bool {
    part(path).is_data()
}

fn part(path: &str) -> Part {
    // Only the `install` hook reads these files.
    if path.starts_with("config_install/") {
        return Part::Other;
    }
    match path.strip_prefix("hooks/").map(Hook::named) {
        None if path.starts_with("files/") => Part::ServiceFile,
        None => Part::Config,
        Some(Some(Hook::Init)) => Part::Init,
        Some(Some(Hook::Run)) => Part::Run,
        Some(Some(Hook::PostRun)) => Part::PostRun,
        Some(Some(Hook::Reconfigure)) => Part::Reconfigure,
        Some(_) => Part::Other,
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
    fn required_action(applied: &Applied, rendered: &Files) -> Action {
        let none = EnvironmentDigest::default();
        super::required_action(applied, rendered, none, ReconfigureKind::Hook)
    }

    fn started(rendered: &Files) -> Applied {
        let mut applied = Applied::default();
        applied.started(rendered, EnvironmentDigest::default());
        applied
    }

    fn restart(reason: TerminationReason) -> Action {
        Action::Restart(reason)
    }

    #[test]
    fn install_files_are_render_only() {
        let applied = started(&with(&[("hooks/install", "1"), ("config_install/a", "1")]));
        let changed = with(&[("hooks/install", "2"), ("config_install/a", "2")]);
        assert_eq!(required_action(&applied, &changed), Action::RenderOnly);
    }

    #[test]
    fn config_change_restarts_without_reconfigure_hook() {
        let applied = started(&with(&[]));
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
                required_action(&applied, &with(&[(path, "new")])),
                expected,
                "{path} changed"
            );
            assert_eq!(
                required_action(&applied, &without(path)),
                expected,
                "{path} removed"
            );
            assert_eq!(
                required_action(&started(&without(path)), &with(&[])),
                expected,
                "{path} added"
            );
        }
        assert_eq!(required_action(&applied, &with(&[])), Action::None);
    }

    #[test]
    fn config_change_reconfigures_with_hook() {
        let hook = ("hooks/reconfigure", "x");
        let applied = started(&with(&[hook]));
        let react = |changes: &[(&str, &str)]| required_action(&applied, &with(changes));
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
                let mut rendered = before.clone();
                rendered.extend(rendering(changes));
                let action = super::required_action(
                    &started(&before),
                    &rendered,
                    EnvironmentDigest::default(),
                    ReconfigureKind::Setting,
                );
                assert_eq!(action, expected, "{changes:?}");
            }
        }
    }

    #[test]
    fn highest_priority_action_wins() {
        let applied = started(&with(&[("hooks/reconfigure", "x")]));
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
            assert_eq!(required_action(&applied, &with(&changes)), expected);
        }
    }

    #[test]
    fn changes_before_startup_are_render_only() {
        let mut applied = Applied::default();
        assert_eq!(required_action(&applied, &with(&[])), Action::RenderOnly);
        applied.written(&with(&[]), ReconfigureKind::Hook);
        assert_eq!(
            required_action(&applied, &with(&[("config/app.conf", "new")])),
            Action::RenderOnly
        );
    }

    #[test]
    fn written_but_unapplied_change_still_needs_reconfigure() {
        let hook = ("hooks/reconfigure", "x");
        let (old, new) = (
            with(&[hook]),
            with(&[hook, ("config/app.conf", "new"), ("hooks/post-stop", "new")]),
        );
        let mut applied = started(&old);
        applied.written(&new, ReconfigureKind::Hook);
        assert_eq!(required_action(&applied, &new), Action::Reconfigure);
        assert_eq!(
            required_action(&applied, &with(&[hook, ("hooks/post-stop", "new")])),
            Action::None,
            "reverted in time"
        );
        applied.reloaded(Hook::Reconfigure, &new);
        assert_eq!(required_action(&applied, &new), Action::None);
    }

    #[test]
    fn revert_after_failure_needs_reconfigure() {
        let hook = ("hooks/reconfigure", "x");
        let old = with(&[hook]);
        let mut applied = started(&old);
        applied.require_reconfigure();
        assert_eq!(required_action(&applied, &old), Action::Reconfigure);
        assert_eq!(
            required_action(&applied, &with(&[])),
            restart(TerminationReason::AppConfigUpdated)
        );
        applied.reloaded(Hook::Reconfigure, &old);
        assert_eq!(required_action(&applied, &old), Action::None);
        applied.require_reconfigure();
        applied.started(&old, EnvironmentDigest::default());
        assert_eq!(required_action(&applied, &old), Action::None);
    }

    #[test]
    fn reconfigure_does_not_clear_pending_restart() {
        let hook = ("hooks/reconfigure", "x");
        let new = with(&[hook, ("config/app.conf", "new"), ("hooks/run", "new")]);
        let mut applied = started(&with(&[hook]));
        applied.reloaded(Hook::Reconfigure, &new);
        assert_eq!(
            required_action(&applied, &new),
            restart(TerminationReason::RunHookUpdated)
        );
    }

    #[test]
    fn reconfigure_applies_removed_file() {
        let hook = ("hooks/reconfigure", "x");
        let mut new = with(&[hook]);
        new.remove("config/sub/b.conf");
        let mut applied = started(&with(&[hook]));
        assert_eq!(required_action(&applied, &new), Action::Reconfigure);
        applied.reloaded(Hook::Reconfigure, &new);
        assert_eq!(required_action(&applied, &new), Action::None);
    }
}
