//! Tracks the current and recent Secret values that the program and its hooks could print, and redacts them from
//! output.

use std::collections::VecDeque;
use std::sync::Arc;

use kubesup_lifecycle::Event;
use kubesup_render::package::redaction::Secrets;
use kubesup_settings::Hook;
use kubesup_state::RevisionId;

use super::{Service, Write};

/// The number of Secret versions, including the current version, that kubesup redacts from captured output.
///
/// A hook or its log rarely outlives two password changes, and kubesup searches every line for every value.
/// At the limit, the oldest version is no longer redacted, unless the main process started with it.
const MAX_VERSIONS: usize = 4;

/// The Secrets of the most recently written configurations.
#[derive(Debug, Default)]
pub(super) struct RecentSecrets {
    /// The revision of the most recent write.
    of: RevisionId,
    each: VecDeque<Secrets>,
    /// The values of the container's `secretKeyRef` variables.
    variables: Secrets,
    all: Arc<Secrets>,
}

impl Write {
    /// Returns the Secret values that this write exposes to hooks.
    pub(super) fn secrets(&self) -> Secrets {
        let (revision, inputs) = (&self.revision, &self.cluster_state.inputs);
        Secrets::of(
            &revision.secret_paths,
            &revision.cfg,
            &revision.environment,
            inputs,
        )
    }
}

impl RecentSecrets {
    /// Records the Secrets of a write. A hook can read them even if the write fails.
    pub(super) fn record(&mut self, write: &Write) {
        let revision = &write.cluster_state.inputs.revision;
        if self.of == *revision {
            return;
        }
        self.of = revision.clone();
        let secrets = write.secrets().superseded();
        if self.each.front() == Some(&secrets) {
            return;
        }
        self.each.push_front(secrets);
        self.each.truncate(MAX_VERSIONS);
        self.join();
    }

    fn join(&mut self) {
        let mut all = self.variables.clone();
        self.each.iter().for_each(|secrets| all.join(secrets));
        self.all = Arc::new(all);
    }

    pub(super) fn all(&self) -> &Arc<Secrets> {
        &self.all
    }
}

impl Service {
    /// Records which variables of kubesup's environment come from Secrets.
    pub(super) fn record_secret_variables(&mut self) {
        let restored = self.observed.state.as_ref().map(|state| &state.pod);
        let Some(pod) = self.observed.pod.as_deref().or(restored) else {
            return;
        };
        if self.local_layers.container != pod.container {
            self.local_layers.container.clone_from(&pod.container);
            self.recent_secrets.variables = self.local_layers.secrets();
            self.recent_secrets.join();
        }
    }

    /// Returns the Secret values that a process could print: current, recent, and those that the main process started
    /// with.
    pub(super) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        let now = self.current.service();
        let before = self.started_with.as_ref();
        let before = before.filter(|before| now.is_none_or(|now| !Arc::ptr_eq(now, before)));
        for service in now.into_iter().chain(before) {
            secrets.join(&service.secrets());
        }
        secrets.join(self.recent_secrets.all());
        secrets
    }

    /// Sanitizes the output of an exit event, or discards the output if no message shows it.
    pub(super) fn without_secrets(&self, mut event: Event) -> Event {
        let Event::Ended {
            job, code, output, ..
        } = &mut event
        else {
            return event;
        };
        // The program's last line is shown for any exit status.
        let is_shown = *code != 0 || matches!(job, Hook::Init | Hook::Run);
        *output = if is_shown && !output.is_empty() {
            self.secrets().sanitize(output.iter().map(String::as_str))
        } else {
            Vec::new()
        };
        event
    }
}
