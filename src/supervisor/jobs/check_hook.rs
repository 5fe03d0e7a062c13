//! Starts the `check` hook with the staged files instead of the current files.

use std::ffi::OsString;

use kubesup_common::Hook;
use kubesup_lifecycle::Event;
use kubesup_os::process::{Forwarding, GroupRole, OutputMode, ProcessSpec, Stdin};
use kubesup_service::Write;

use super::command::{format, log_access, secrets};
use super::{Jobs, NOT_FOUND, SpawnContext, not_started};

/// The environment variable that contains the path of the staged files.
const STAGED: &str = "KUBESUP_STAGED";

impl Jobs {
    /// Starts the `check` hook of a staged revision and returns the resulting event.
    pub(crate) fn start_check(&mut self, write: &Write, context: Option<&SpawnContext>) -> Event {
        match self.check_command(write, context) {
            Some(command) => self.spawn(Hook::Check, &command),
            None => not_started(Hook::Check, NOT_FOUND, Vec::new()),
        }
    }

    fn check_command(&self, write: &Write, context: Option<&SpawnContext>) -> Option<ProcessSpec> {
        let context = context?;
        let hook = Hook::Check.name();
        let staged = write.paths.staged().svc;
        let log = |stream: &str| context.svc.join(format!("logs/{hook}.{stream}.log"));
        let revision = &write.revision;
        let mut env = self.environment_of(&revision.package.metadata, &revision.environment);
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
                access: log_access(&revision.secret_paths, &revision.environment),
                forwarding: Forwarding::Deferred,
            },
            format: format(Hook::Check, &write.settings),
            user: context.user.clone(),
            group_role: GroupRole::Background,
        })
    }
}
