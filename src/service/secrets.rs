//! Owns which values of Secrets the program and its hooks may know, and so print: it is not only those in force. Never shows one.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Service, Write};
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_render::package::taint::Secrets;
use kubesup_state::RevisionId;

/// Configurations with other Secrets whose values are hidden in what is printed, the newest among them.
///
/// Limit: a hook that runs, or its log, outlives one change of a password and seldom two; each is looked for in each line.
/// At it: the oldest is forgotten, unless the main process was started with it.
const RECENT: usize = 4;

/// Characters of a line of a child's last output.
///
/// Limit: it is for people.
/// At it: it is cut.
const LONGEST_SHOWN: usize = 1000;

/// The Secrets of the last configurations that went to disk.
#[derive(Debug, Default)]
pub(super) struct RecentSecrets {
    /// Of which inputs the last one is.
    of: RevisionId,
    each: VecDeque<Secrets>,
    all: Arc<Secrets>,
}

impl Write {
    /// What hooks have of Secrets by it.
    pub(super) fn secrets(&self) -> Secrets {
        let (revision, inputs) = (&self.revision, &self.world.inputs);
        Secrets::of(
            &revision.taint,
            &revision.cfg,
            &revision.environment,
            inputs,
        )
    }
}

impl RecentSecrets {
    /// This goes to disk: from now on a hook may have it, whatever comes of the write.
    pub(super) fn note(&mut self, write: &Write) {
        let revision = &write.world.inputs.revision;
        if self.of == *revision {
            return;
        }
        self.of = revision.clone();
        let secrets = write.secrets().former();
        if self.each.front() == Some(&secrets) {
            return;
        }
        self.each.push_front(secrets);
        self.each.truncate(RECENT);
        let mut all = Secrets::default();
        self.each.iter().for_each(|secrets| all.join(secrets));
        self.all = Arc::new(all);
    }

    pub(super) fn all(&self) -> &Arc<Secrets> {
        &self.all
    }
}

impl Service {
    /// What a program may print of Secrets: of those that are in force, were a moment ago, or that the main process was started with.
    pub(super) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        let now = self.in_force.service();
        let before = self.started_with.as_ref();
        let before = before.filter(|before| now.is_none_or(|now| !Arc::ptr_eq(now, before)));
        for service in now.into_iter().chain(before) {
            secrets.join(&service.secrets());
        }
        secrets.join(self.recent_secrets.all());
        secrets
    }

    /// What a program has said at its end is shown, told and kept: without the values of Secrets that it may have printed, and only then
    /// cut to size.
    pub(super) fn without_secrets(&self, mut event: Event) -> Event {
        let Event::Ended {
            job, code, output, ..
        } = &mut event
        else {
            return event;
        };
        // The program's last line is shown whatever its code is.
        let is_shown = *code != 0 || matches!(job, Hook::Init | Hook::Run);
        if is_shown && !output.is_empty() {
            *output = self.secrets().scrub(output.iter().map(String::as_str));
        }
        for line in output {
            *line = line.chars().take(LONGEST_SHOWN).collect();
        }
        event
    }
}
