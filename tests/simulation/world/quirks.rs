//! Models the behaviors of programs that only fixed scenarios select.

use std::time::Duration;

use kubesup_lifecycle::Event;
use kubesup_service::Input;

use super::pod::Pod;
use super::{Edit, World};
use crate::secs;

/// A fault of one Pod. The guarantees still consider [`Edit::New`] good, so a scenario with a quirk cannot settle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quirk {
    /// The health check reports a warning with `New`.
    Warns,
    /// The check of `New` never exits.
    HangsCheck,
    /// The program exits as soon as it has loaded `New`.
    Exits,
    /// The program can start with `New`, but exits a second after it has reloaded that edit.
    ExitsAfterReload,
    /// The program exits as soon as it has loaded a bad Secret.
    ExitsWithBadSecret,
    /// The program is healthy with `Old`, but another container keeps the Pod unready.
    UnreadyWithOld,
    /// Every reload fails once the program has loaded another edit than the one with which it started.
    LosesReload,
    /// The program accepts no health check for 3 seconds after it has reloaded `New`.
    Pauses,
    /// With `New`, the program responds within the timeout of a health check, but not within that of a probe.
    RespondsSlowly,
}

impl Pod {
    pub(super) fn warns(&self) -> bool {
        self.quirk == Some(Quirk::Warns) && self.loaded() == Some(Edit::New)
    }

    pub(super) fn responds_slowly(&self) -> bool {
        self.quirk == Some(Quirk::RespondsSlowly) && self.loaded() == Some(Edit::New)
    }

    pub(super) fn has_lost_reload(&self) -> bool {
        self.quirk == Some(Quirk::LosesReload)
            && (self.program()).is_some_and(|it| it.content.edit != it.started_with)
    }

    pub(super) fn pauses(&self, now: Duration) -> bool {
        self.quirk == Some(Quirk::Pauses)
            && self.loaded() == Some(Edit::New)
            && (self.program()).is_some_and(|it| now < it.loaded_at + secs(3))
    }
}

impl World {
    /// Gives the quirk to every existing Pod.
    pub fn set_quirk(&mut self, quirk: Option<Quirk>) {
        for pod in &mut self.pods {
            pod.quirk = quirk;
        }
    }

    /// Returns when the Pod's quirk makes its program exit.
    pub(super) fn quirk_exit_at(&self, pod: &Pod) -> Option<Duration> {
        let (quirk, program) = (pod.quirk?, pod.program()?);
        match (quirk, pod.loaded()?) {
            (Quirk::Exits, Edit::New) => Some(self.now),
            (Quirk::ExitsAfterReload, Edit::New) if program.started_with != Edit::New => {
                Some(program.loaded_at + secs(1))
            }
            (Quirk::ExitsWithBadSecret, _) if self.bad_secrets[program.content.secret] => {
                Some(self.now)
            }
            _ => None,
        }
    }

    /// Starts a reload after a write, if the program watches its files.
    pub(super) fn notice_files(&mut self, index: usize) {
        if self.setup.annotations.contains(&("reconfigure", "none")) {
            self.begin_reload(index);
        }
    }

    /// Confirms a reload, if `reconfigure-confirm` waits for one.
    pub fn confirm_reload(&mut self, index: usize) {
        if let Some(since) = self.container(index).service.awaited_confirmation() {
            self.step(index, Input::Lifecycle(Event::Confirmed { since }));
        }
    }
}
