//! Starts the `check` hook with the staged files instead of the written files.

use std::ffi::OsString;
use std::time::Duration;

use kubesup_lifecycle::Event;
use kubesup_os::process::{Forwarding, GroupRole, OutputMode, ProcessSpec, Stdin};
use kubesup_service::{DiskError, Write};
use kubesup_settings::Hook;
use kubesup_settings::signal::KILL;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::command::{format, log_files, removed};
use super::{Jobs, KILLED, NOT_FOUND, SpawnContext, not_started};

/// The environment variable that contains the path of the staged files.
const STAGED: &str = "KUBESUP_STAGED";

/// How long kubesup waits for a killed `check` hook to exit.
///
/// Only a process that is blocked in the kernel, for example on a volume, survives `SIGKILL` this long. At the limit,
/// kubesup abandons the process and continues with the next check.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of abandoned `check` hooks.
///
/// Each retry on an unresponsive volume leaves another process behind. At the limit, kubesup rejects changes that need
/// a check, until one of the processes exits.
const MAX_ABANDONED: usize = 8;

/// Completes if the job is a `check` hook that `SIGKILL` has not ended in time.
pub(super) async fn abandoned(job: Hook, killed: CancellationToken) {
    if job != Hook::Check {
        return std::future::pending().await;
    }
    killed.cancelled().await;
    tokio::time::sleep(KILL_TIMEOUT).await;
}

impl Jobs {
    /// Stops waiting for a killed `check` hook, and returns its exit event.
    pub(super) fn abandon_check(&mut self, pid: i32) -> Event {
        warn!(
            pid,
            "the check is still running after SIGKILL, continuing without waiting"
        );
        self.children.retain(|child| child.pid != pid);
        self.abandoned_checks.push(pid);
        not_started(Hook::Check, KILLED, Vec::new())
    }

    /// Returns an error if too many abandoned `check` hooks are still running.
    pub(crate) fn check_limit_error(&mut self) -> Option<DiskError> {
        let processes = &self.processes;
        self.abandoned_checks
            .retain(|pid| processes.signal(*pid, KILL));
        (self.abandoned_checks.len() >= MAX_ABANDONED)
            .then_some(DiskError::AbandonedChecks(MAX_ABANDONED))
    }

    /// Starts the `check` hook of a staged revision and returns the resulting event.
    pub(crate) fn start_check(&mut self, write: &Write, context: Option<&SpawnContext>) -> Event {
        // Earlier kills do not concern this check.
        self.check_oom.poll();
        match self.check_command(write, context) {
            Some(command) => self.spawn(Hook::Check, &command),
            None => not_started(Hook::Check, NOT_FOUND, Vec::new()),
        }
    }

    fn check_command(&self, write: &Write, context: Option<&SpawnContext>) -> Option<ProcessSpec> {
        let context = context?;
        let hook = Hook::Check.name();
        let staged = write.paths.staged().svc;
        let config = &write.config;
        let mut env = self.environment_of(&config.package.metadata, &config.environment);
        let (program, args) = if let Some([program, args @ ..]) = write.settings.check.as_deref() {
            (program.into(), args.iter().map(OsString::from).collect())
        } else {
            env.push((OsString::from(STAGED), staged.clone().into_os_string()));
            (staged.join("hooks").join(hook), Vec::new())
        };
        Some(ProcessSpec {
            program,
            args,
            env,
            env_remove: removed(&config.environment),
            current_dir: self.directory(),
            stdin: Stdin::Null,
            output: OutputMode::Logged {
                files: log_files(context, Hook::Check),
                forwarding: Forwarding::Deferred,
            },
            format: format(Hook::Check, &write.settings),
            text_watches: Vec::new(),
            user: context.user.clone(),
            group_role: GroupRole::Background,
        })
    }
}
