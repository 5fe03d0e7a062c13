//! Tracks the current and recent Secret values that the program and its hooks could print, and redacts them from
//! output.

use std::collections::VecDeque;
use std::sync::Arc;

use kubesup_lifecycle::Event;
use kubesup_render::package::redaction::Secrets;
use kubesup_settings::Hook;
use kubesup_state::RevisionId;

use crate::Write;
use crate::snapshot::CurrentConfig;

/// The number of Secret versions, including the current version, that kubesup redacts from captured output.
///
/// A hook or its log rarely outlives two password changes, and kubesup searches every line for every value.
/// At the limit, the oldest version is no longer redacted, unless the main process started with it.
const MAX_VERSIONS: usize = 4;

/// The Secrets of the most recently written configurations, of the environment and of the main process.
#[derive(Debug, Default)]
pub(super) struct KnownSecrets {
    /// The revision of the most recent write.
    of: RevisionId,
    each: VecDeque<Secrets>,
    /// The values of the container's `secretKeyRef` variables.
    variables: Secrets,
    all: Arc<Secrets>,
    /// The configuration that the main process started with. The process still knows those values.
    started_with: Option<Arc<CurrentConfig>>,
}

impl Write {
    /// Returns the Secret values that this write exposes to hooks.
    pub(super) fn secrets(&self) -> Secrets {
        let (revision, inputs) = (&self.config, &self.cluster_state.inputs);
        Secrets::of(
            &revision.secret_paths,
            &revision.cfg,
            &revision.environment,
            inputs,
        )
    }
}

impl KnownSecrets {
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

    /// Returns the Secret values of the recent configurations and of the environment.
    pub(super) fn recent(&self) -> &Arc<Secrets> {
        &self.all
    }

    /// Records the values of kubesup's environment that come from Secrets.
    pub(super) fn set_variables(&mut self, variables: Secrets) {
        self.variables = variables;
        self.join();
    }

    pub(super) fn program_started(&mut self, current: Option<&Arc<CurrentConfig>>) {
        self.started_with = current.cloned();
    }

    /// Returns the Secret values that a process could print: current, recent, and those that the main process started
    /// with.
    pub(super) fn printable(&self, current: Option<&Arc<CurrentConfig>>) -> Secrets {
        let mut secrets = Secrets::default();
        let before = self.started_with.as_ref();
        let before = before.filter(|before| current.is_none_or(|it| !Arc::ptr_eq(it, before)));
        for config in current.into_iter().chain(before) {
            secrets.join(&config.secrets());
        }
        secrets.join(&self.all);
        secrets
    }

    /// Sanitizes the output of an exit or a refusal, or discards the output if no message shows it.
    pub(super) fn sanitize(&self, mut event: Event, current: Option<&Arc<CurrentConfig>>) -> Event {
        if let Event::Refused { line, .. } = &mut event {
            let marked = kubesup_settings::private::mark(line);
            *line = self.printable(current).sanitize([marked.as_str()]).concat();
        }
        let Event::Ended {
            job, code, output, ..
        } = &mut event
        else {
            return event;
        };
        // The program's last line is shown for any exit status.
        let is_shown = *code != 0 || matches!(job, Hook::Init | Hook::Run);
        *output = if is_shown && !output.is_empty() {
            self.printable(current)
                .sanitize(output.iter().map(String::as_str))
        } else {
            Vec::new()
        };
        event
    }
}
