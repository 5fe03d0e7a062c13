//! Tracks the current and recent Secret values that the program and its hooks could print, and redacts them from
//! output.

use std::collections::VecDeque;
use std::sync::Arc;

use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_render::package::redaction::Secrets;
use kubesup_state::RevisionId;

use super::{Service, Write};

/// The number of Secret versions, including the current version, that kubesup redacts from captured output.
///
/// Rationale: a hook or its log rarely outlives two password changes, and kubesup searches every line for every value.
/// At the limit: the oldest version is no longer redacted, unless the main process started with it.
const MAX_VERSIONS: usize = 4;

/// The maximum number of characters in each captured line of a process's final output.
///
/// Rationale: people read these lines in status messages.
/// At the limit: the line is truncated.
const MAX_LINE_CHARS: usize = 1000;

/// The Secrets of the most recently written configurations.
#[derive(Debug, Default)]
pub(super) struct RecentSecrets {
    /// The revision of the most recent write.
    of: RevisionId,
    each: VecDeque<Secrets>,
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
        let mut all = Secrets::default();
        self.each.iter().for_each(|secrets| all.join(secrets));
        self.all = Arc::new(all);
    }

    pub(super) fn all(&self) -> &Arc<Secrets> {
        &self.all
    }
}

impl Service {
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

    /// Redacts Secret values from the output of an exit event, then truncates the lines.
    pub(super) fn without_secrets(&self, mut event: Event) -> Event {
        let Event::Ended {
            job, code, output, ..
        } = &mut event
        else {
            return event;
        };
        // The program's last line is shown for any exit status.
        let is_shown = *code != 0 || matches!(job, Hook::Init | Hook::Run);
        if is_shown && !output.is_empty() {
            *output = self.secrets().scrub(output.iter().map(String::as_str));
        }
        for line in output {
            *line = line.chars().take(MAX_LINE_CHARS).collect();
        }
        event
    }
}
