//! Compares renders to determine which files to write or remove, and which action the program needs.
//!
//! The action depends on the files that the program has *applied*, not the files on disk. A failed `reconfigure` leaves
//! the program in an unknown state, so the hook runs until it succeeds, even if the change is reverted.

use kubesup_common::EnvironmentDigest;
use kubesup_common::{Files, Hook};

use crate::ReconfigureKind;
use crate::status::TerminationReason;

/// The last applied version of each file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Applied {
    /// `None` until the program has started once.
    files: Option<Files>,
    /// The environment that the program started with.
    environment: EnvironmentDigest,
    /// Whether the program's version of `config/` is unknown, because a `reconfigure` failed or a write overlapped with
    /// a read.
    is_unknown: bool,
    /// Whether a `reconfigure` requested a restart. The flag persists, because a later run of the hook may see only a
    /// later change.
    restarts: bool,
}

impl Applied {
    /// Records that the program started with these files and this environment.
    pub fn started(&mut self, rendered: &Files, environment: EnvironmentDigest) {
        *self = Self {
            files: Some(rendered.clone()),
            environment,
            is_unknown: false,
            restarts: false,
        };
    }

    /// Records the `run` hook that the main process started from, which may be newer than the other files.
    pub fn main_started(&mut self, rendered: &Files) {
        self.take(rendered, |part| part == Part::Run);
    }

    /// Records that `reconfigure` succeeded with these files.
    pub fn reconfigured(&mut self, rendered: &Files) {
        self.take(rendered, |part| {
            matches!(part, Part::Config | Part::Reconfigure)
        });
        self.is_unknown = false;
    }

    /// Records that `reconfigure` failed. The next render must be applied even if it is unchanged.
    pub fn reconfigure_failed(&mut self) {
        self.is_unknown = true;
    }

    /// Records that only a restart can apply the next render.
    pub fn restart_requested(&mut self) {
        self.is_unknown = true;
        self.restarts = true;
    }

    /// Records that a write may have overlapped with a read. The next render must be applied even if it is unchanged.
    pub fn overwritten(&mut self) {
        if self.files.is_some() {
            self.is_unknown = true;
        }
    }

    /// Records a write, which applies the hooks that are read again for each run.
    pub fn written(&mut self, rendered: &Files) {
        self.take(rendered, |part| part == Part::Other);
    }

    /// Updates the selected kinds of files, including removals. Has no effect before the program first starts.
    fn take(&mut self, rendered: &Files, wanted: impl Fn(Part) -> bool) {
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
    /// Run the `reconfigure` hook or setting.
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
    let Some(files) = &applied.files else {
        return Action::RenderOnly;
    };
    let changed = changed_parts(files, rendered);
    let config_changed = changed.contains(&Part::Config) || applied.is_unknown;
    let (can_reconfigure, hook_changed) = match by {
        ReconfigureKind::Hook => (
            rendered.contains_key(Hook::Reconfigure.path()),
            changed.contains(&Part::Reconfigure),
        ),
        // The setting overrides the hook.
        ReconfigureKind::Setting | ReconfigureKind::Signal => (true, false),
        ReconfigureKind::Restart => (false, false),
    };
    let can_reconfigure = can_reconfigure && !applied.restarts;
    if changed.contains(&Part::Init) {
        Action::Restart(TerminationReason::InitHookUpdated)
    } else if changed.contains(&Part::Run) {
        Action::Restart(TerminationReason::RunHookUpdated)
    } else if changed.contains(&Part::PostRun) {
        Action::Restart(TerminationReason::PostRunHookUpdated)
    } else if applied.environment != environment || config_changed && !can_reconfigure {
        Action::Restart(TerminationReason::AppConfigUpdated)
    } else if can_reconfigure && (config_changed || hook_changed) {
        Action::Reconfigure
    } else if changed.is_empty() {
        Action::None
    } else {
        Action::RenderOnly
    }
}

/// Returns whether the configuration files differ. Hooks are excluded, because a hook is read only when it starts.
pub fn config_differs(before: &Files, rendered: &Files) -> bool {
    changed_parts(before, rendered).contains(&Part::Config)
}

/// The possible effect of stray files on the program, in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PossiblyLoaded {
    /// The program may have read the configuration and must reload.
    Read,
    /// The program may have started from a stray hook and must restart.
    Started,
}

/// Returns the possible effect of `stray` files on a program that has the `known` files.
pub fn possibly_loaded(known: &Files, stray: &Files) -> Option<PossiblyLoaded> {
    let of = |part| match part {
        Part::Init | Part::Run | Part::PostRun => Some(PossiblyLoaded::Started),
        Part::Config | Part::Reconfigure => Some(PossiblyLoaded::Read),
        Part::Other => None,
    };
    changed_parts(known, stray).into_iter().filter_map(of).max()
}

/// The role of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Init,
    Run,
    PostRun,
    Reconfigure,
    Config,
    /// Hooks whose changes affect only their own next run.
    Other,
}

fn part(path: &str) -> Part {
    // Only the `install` hook reads these files.
    if path.starts_with("config_install/") {
        return Part::Other;
    }
    match path.strip_prefix("hooks/").map(Hook::named) {
        None => Part::Config,
        Some(Some(Hook::Init)) => Part::Init,
        Some(Some(Hook::Run)) => Part::Run,
        Some(Some(Hook::PostRun)) => Part::PostRun,
        Some(Some(Hook::Reconfigure)) => Part::Reconfigure,
        Some(_) => Part::Other,
    }
}

fn changed_parts(applied: &Files, rendered: &Files) -> Vec<Part> {
    let new_or_changed = rendered
        .iter()
        .filter(|(path, text)| applied.get(*path) != Some(text));
    let gone = applied.keys().filter(|path| !rendered.contains_key(*path));
    new_or_changed
        .map(|(path, _)| path)
        .chain(gone)
        .map(|path| part(path))
        .collect()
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
        applied.written(&with(&[]));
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
        applied.written(&new);
        assert_eq!(required_action(&applied, &new), Action::Reconfigure);
        assert_eq!(
            required_action(&applied, &with(&[hook, ("hooks/post-stop", "new")])),
            Action::None,
            "reverted in time"
        );
        applied.reconfigured(&new);
        assert_eq!(required_action(&applied, &new), Action::None);
    }

    #[test]
    fn revert_after_failure_needs_reconfigure() {
        let hook = ("hooks/reconfigure", "x");
        let old = with(&[hook]);
        let mut applied = started(&old);
        applied.reconfigure_failed();
        assert_eq!(required_action(&applied, &old), Action::Reconfigure);
        assert_eq!(
            required_action(&applied, &with(&[])),
            restart(TerminationReason::AppConfigUpdated)
        );
        applied.reconfigured(&old);
        assert_eq!(required_action(&applied, &old), Action::None);
        applied.reconfigure_failed();
        applied.started(&old, EnvironmentDigest::default());
        assert_eq!(required_action(&applied, &old), Action::None);
    }

    #[test]
    fn reconfigure_does_not_clear_pending_restart() {
        let hook = ("hooks/reconfigure", "x");
        let new = with(&[hook, ("config/app.conf", "new"), ("hooks/run", "new")]);
        let mut applied = started(&with(&[hook]));
        applied.reconfigured(&new);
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
        applied.reconfigured(&new);
        assert_eq!(required_action(&applied, &new), Action::None);
    }
}
