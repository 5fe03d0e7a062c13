//! Makes the canary the default if this Pod can use its rollout state.
//!
//! The first cluster state waits for that fact, and the choice then lasts as long as the container. Otherwise, deleting
//! the state or the Role would release a failed edit to every member.

use kubesup_settings::Settings;

use super::{PodState, Store};

/// Whether this Pod can use a rollout state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateAccess {
    /// The name of the ConfigMap.
    pub name: String,
    /// Whether the ConfigMap exists, and this Pod may watch and patch it.
    pub is_usable: bool,
}

impl Store {
    /// Returns the settings while the first cluster state waits for [`Store::set_state_access`] about the rollout state
    /// that they imply.
    pub fn unprobed_settings(&self) -> Option<&Settings> {
        let (PodState::Present(present), Some(settings)) = (&self.pod, &self.settings) else {
            return None;
        };
        if !self.is_in_cluster || self.startup_settings.is_some() || present.own.container.is_task {
            return None;
        }
        let name = settings.default_rollout_state_name()?;
        let is_known = self.state_access.as_ref().is_some_and(|it| it.name == name);
        (!is_known).then_some(settings)
    }

    /// Records whether this Pod can use its rollout state. Returns whether the store was waiting for that answer.
    pub fn set_state_access(&mut self, access: StateAccess) -> bool {
        let settings = match self.unprobed_settings() {
            Some(it) if it.default_rollout_state_name().as_ref() == Some(&access.name) => {
                it.clone()
            }
            _ => return false,
        };
        self.state_access = Some(access);
        self.set_settings(settings);
        self.members.take();
        self.update_watches();
        true
    }

    /// Repeats the choice of the previous container, unless this container has made its own.
    pub(super) fn restore_state_access(&mut self, is_usable: bool) {
        let settings = self.unprobed_settings();
        if let Some(name) = settings.and_then(Settings::default_rollout_state_name) {
            self.set_state_access(StateAccess { name, is_usable });
        }
    }

    pub(super) fn has_default_canary(&self) -> bool {
        self.state_access.as_ref().is_some_and(|it| it.is_usable)
    }
}
