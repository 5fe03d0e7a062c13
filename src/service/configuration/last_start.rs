//! Decides whether the last start of the program has succeeded or failed.

use std::time::Duration;

use kubesup_rollout::{ConfigMapRevisionId, StartResult};
use kubesup_settings::{Files, Hook};

/// The last start of the program in this container.
#[derive(Debug, Default)]
pub(crate) struct LastStart {
    state: State,
    /// Whether the previous process has exited before the end of its first stability window.
    has_exited_early: bool,
    /// The `install` hook that has run in this container, and its files.
    installed: Files,
    is_partial: bool,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Down,
    Running {
        revision: ConfigMapRevisionId,
        /// Whether the process may have loaded other ConfigMaps since.
        has_reloaded_other: bool,
        healthy_since: Option<Duration>,
        result: Option<StartResult>,
    },
    Failed(ConfigMapRevisionId),
}

/// Returns the files that only a Pod's first start reads.
fn install_files(files: &Files) -> impl Iterator<Item = (&String, &String)> {
    (files.iter())
        .filter(|(path, _)| **path == Hook::Install.path() || path.starts_with("config_install/"))
}

impl LastStart {
    /// Records that the `install` hook runs with these files.
    pub(super) fn install(&mut self, files: &Files) {
        let files = install_files(files).map(|(path, text)| (path.clone(), text.clone()));
        self.installed = files.collect();
    }

    /// Returns whether a new Pod would run another `install` hook than this one did, which could fail.
    pub(crate) fn is_partial(&self) -> bool {
        self.is_partial
    }

    pub(super) fn begin(&mut self, revision: ConfigMapRevisionId, files: &Files) {
        self.is_partial =
            files.contains_key(Hook::Install.path()) && install_files(files).ne(&self.installed);
        self.state = State::Running {
            revision,
            has_reloaded_other: false,
            healthy_since: None,
            result: None,
        };
    }

    /// Records that a reload of these ConfigMaps has begun.
    pub(super) fn begin_reload(&mut self, reloaded: ConfigMapRevisionId) {
        if let State::Running {
            revision,
            has_reloaded_other,
            ..
        } = &mut self.state
        {
            *has_reloaded_other |= *revision != reloaded;
        }
    }

    /// Returns whether the running program has started with other ConfigMaps than these, or may have reloaded others.
    pub(super) fn has_had_other_than(&self, wanted: ConfigMapRevisionId) -> bool {
        match self.state {
            State::Running {
                revision,
                has_reloaded_other,
                ..
            } => revision != wanted || has_reloaded_other,
            State::Down | State::Failed(_) => false,
        }
    }

    /// Records that the program is healthy. Without a health check, only the end of the `window` shows a success.
    pub(super) fn passed(&mut self, has_check: bool, window: Duration, now: Duration) {
        let State::Running {
            healthy_since,
            result,
            ..
        } = &mut self.state
        else {
            return;
        };
        if healthy_since.get_or_insert(now).saturating_add(window) <= now {
            (*result, self.has_exited_early) = (Some(StartResult::Lasted), false);
        } else if has_check {
            *result = Some(StartResult::Healthy);
        }
    }

    /// Records an unexpected exit. A program that has passed a health check fails its start only at the second early exit.
    pub(super) fn exited(&mut self) {
        let State::Running {
            revision, result, ..
        } = std::mem::take(&mut self.state)
        else {
            return;
        };
        if result == Some(StartResult::Lasted) {
            return;
        }
        let is_repeated = std::mem::replace(&mut self.has_exited_early, true);
        if is_repeated || result.is_none() {
            self.state = State::Failed(revision);
        }
    }

    /// Returns the ConfigMaps with which the running program has started.
    pub(crate) fn revision(&self) -> Option<ConfigMapRevisionId> {
        match self.state {
            State::Running { revision, .. } => Some(revision),
            State::Down | State::Failed(_) => None,
        }
    }

    /// Returns the result of the running program's start, once it is a success.
    pub(crate) fn result(&self) -> Option<StartResult> {
        match &self.state {
            State::Running { result, .. } => result.clone(),
            State::Down | State::Failed(_) => None,
        }
    }

    /// Returns the ConfigMaps with which the start has failed.
    pub(crate) fn failed(&self) -> Option<ConfigMapRevisionId> {
        match self.state {
            State::Failed(revision) => Some(revision),
            State::Down | State::Running { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use kubesup_rollout::ConfigMapRevision;

    use super::*;

    const WINDOW: Duration = Duration::from_secs(10);

    /// Runs programs that are healthy for these times, and returns whether the last one has failed its start.
    fn fails(has_check: bool, runs: &[Option<Duration>]) -> bool {
        let mut start = LastStart::default();
        for healthy_for in runs {
            start.begin(ConfigMapRevision::new([].into()).id(), &Files::new());
            if let Some(time) = healthy_for {
                start.passed(has_check, WINDOW, Duration::ZERO);
                start.passed(has_check, WINDOW, *time);
            }
            start.exited();
        }
        start.failed().is_some()
    }

    #[test]
    fn start_fails_without_health_or_at_second_early_exit() {
        let (brief, long) = (Some(WINDOW / 2), Some(WINDOW));
        assert!(fails(true, &[None]));
        assert!(fails(false, &[brief]));
        assert!(!fails(true, &[brief]));
        assert!(fails(true, &[brief, brief]));
        assert!(!fails(true, &[brief, long, brief]));
        assert!(!fails(false, &[long]));
    }
}
