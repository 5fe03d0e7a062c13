//! Starts the `check` hook with the staged files instead of the current files.

use std::ffi::OsString;

use super::command::{format, readers, secrets};
use super::{Jobs, NOT_FOUND, Place, not_started};
use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_os::process::{Leaves, OutputMode, ProcessSpec, Shown, Stdin};
use kubesup_service::Write;

/// The environment variable that contains the path of the staged files.
const STAGED: &str = "KUBESUP_STAGED";

impl Jobs {
    /// Starts the `check` hook of a staged revision and returns the resulting event.
    pub(crate) fn start_check(&mut self, write: &Write, place: Option<&Place>) -> Event {
        match self.check_command(write, place) {
            Some(command) => self.spawn(Hook::Check, &command),
            None => not_started(Hook::Check, NOT_FOUND, Vec::new()),
        }
    }

    fn check_command(&self, write: &Write, place: Option<&Place>) -> Option<ProcessSpec> {
        let place = place?;
        let hook = Hook::Check.name();
        let staged = write.paths.staged().svc;
        let log = |stream: &str| place.svc.join(format!("logs/{hook}.{stream}.log"));
        let revision = &write.revision;
        let mut env = self.environment_of(&revision.package.facts, &revision.environment);
        env.push((OsString::from(STAGED), staged.clone().into_os_string()));
        Some(ProcessSpec {
            program: staged.join("hooks").join(hook),
            args: Vec::new(),
            env,
            env_remove: secrets(),
            current_dir: self.directory(),
            stdin: Stdin::Null,
            output: OutputMode::Logged {
                stdout: log("stdout"),
                stderr: log("stderr"),
                readers: readers(&revision.taint, &revision.environment),
                shown: Shown::Later,
            },
            format: format(Hook::Check, &write.settings),
            user: place.user.clone(),
            leaves: Leaves::Background,
        })
    }
}
