//! Defines why a revision did not reach the disk, and why kubesup gave up on a revision.
//!
//! The service passes these values on unchanged. It formats them only for the log, the status, the history and the
//! rollout state.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::exit::OutOfMemory;
use kubesup_lifecycle::status::{Condition, Health, health_cause};
use kubesup_lifecycle::{ExitCause, Lifecycle, Notice, ReloadError};
use kubesup_render::error::ConfigErrors;
use kubesup_render::template::context::missing_port::MissingPort;
use kubesup_settings::{printable, truncate};
use kubesup_state::RevisionId;

/// A failure to stage or write rendered files. Each `String` is the redacted text of an error from the operating system
/// layer, which names the path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The service user cannot be determined.
    #[error("{0}")]
    User(String),
    /// The service user can modify a path that kubesup trusts.
    #[error("{0}")]
    UntrustedPath(String),
    /// The service directory cannot be opened or written.
    #[error("{0}")]
    Files(String),
    /// A file has a name that no volume accepts.
    #[error("{0}")]
    FileName(String),
    /// The files have content from a Secret, but their directory is on a disk.
    #[error(
        "cannot write the content of a Secret to {}, which is not in memory; mount an emptyDir with medium: Memory \
         at {}, or accept a disk with KUBESUP_CACHE_SECRETS=true",
        directory.display(),
        mount_path.display()
    )]
    SecretOnDisk {
        /// The directory that is on a disk.
        directory: std::path::PathBuf,
        /// The path at which to mount the volume.
        mount_path: std::path::PathBuf,
    },
    /// A link cannot be created.
    #[error("{0}")]
    Link(String),
    /// A link that existed cannot be recreated.
    #[error("cannot restore the link {}, because another process has changed that path; replace the Pod, which may be compromised", .0.display())]
    LostLink(std::path::PathBuf),
    /// A hook cannot be started.
    #[error("cannot start hook {name}: {cause}")]
    Hook {
        /// The name of the hook.
        name: String,
        /// The problem with the hook's interpreter, and the fix.
        cause: String,
    },
    /// The environment exceeds the kernel's size limit.
    #[error("cannot use environment: {0}; provide large values as files with kubesup.dev/files")]
    Environment(String),
    /// This many killed `check` hooks have not exited.
    #[error(
        "cannot run the check: {0} earlier checks are still running after SIGKILL; check the volumes that the \
         check reads"
    )]
    AbandonedChecks(usize),
    /// The writer thread panicked.
    #[error("internal error: writing this configuration panicked; please report this bug")]
    Panicked,
}

impl DiskError {
    /// Returns whether the cause is in this Pod, so that another Pod may be able to write the same files.
    fn is_fault(&self) -> bool {
        match self {
            DiskError::User(_)
            | DiskError::UntrustedPath(_)
            | DiskError::Files(_)
            | DiskError::Link(_)
            | DiskError::LostLink(_)
            | DiskError::AbandonedChecks(_) => true,
            DiskError::FileName(_)
            | DiskError::SecretOnDisk { .. }
            | DiskError::Hook { .. }
            | DiskError::Environment(_)
            | DiskError::Panicked => false,
        }
    }
}

/// A failure of the `check` hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CheckError {
    /// Whether the command of the `check` setting ran instead of the hook.
    pub(crate) is_setting: bool,
    /// Whether the hook tested the leader's files.
    pub(crate) is_leader: bool,
    pub(crate) exit: CheckExit,
    /// The last lines of the hook's output, redacted.
    pub(crate) output: Vec<String>,
    pub(crate) blank_ports: Vec<MissingPort>,
}

impl CheckError {
    /// Joins the lines of the output in the message, which is one line.
    pub(crate) const LINE_SEPARATOR: &str = " | ";
}

/// How a failed `check` hook ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckExit {
    TimedOut(Duration),
    Exited {
        code: i32,
        cause: ExitCause,
    },
    /// The kernel killed another process of the container while the check tested an edit.
    KilledOther(OutOfMemory),
}

impl fmt::Display for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MEMORY_FIX: &str = "raise the container's memory limit, or remove the check";
        if self.is_leader {
            f.write_str("with the leader's files, ")?;
        }
        f.write_str(if self.is_setting {
            "the check command "
        } else {
            "the check hook "
        })?;
        match self.exit {
            CheckExit::TimedOut(timeout) => {
                write!(f, "timed out after {timeout:?} and was killed")?;
            }
            CheckExit::Exited { code, cause } if cause.out_of_memory.is_some() => {
                write!(f, "{}; {MEMORY_FIX}", cause.with_code(code))?;
            }
            CheckExit::KilledOther(memory) => {
                write!(
                    f,
                    "was running when the kernel killed another process: {memory}; {MEMORY_FIX}"
                )?;
            }
            CheckExit::Exited { code, cause } if cause.signal.is_some() => {
                f.write_str(&cause.with_code(code))?;
            }
            CheckExit::Exited { code, .. } => write!(f, "exited with status {code}")?,
        }
        if !self.output.is_empty() {
            write!(f, ": {}", self.output.join(Self::LINE_SEPARATOR))?;
        }
        Ok(())
    }
}

/// The reason why the files of a revision did not reach the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum UpdateError {
    Config(ConfigErrors),
    RenderTimeout(Duration),
    Check(CheckError),
    Disk(Vec<DiskError>),
}

impl UpdateError {
    /// Returns whether a retry can succeed without a change to the revision or the cluster state.
    pub(crate) fn is_temporary(&self) -> bool {
        match self {
            UpdateError::Config(_) => false,
            // Each retry could get the program killed again.
            UpdateError::Check(error) => !matches!(error.exit, CheckExit::KilledOther(_)),
            UpdateError::RenderTimeout(_) | UpdateError::Disk(_) => true,
        }
    }

    /// Returns whether a template or the check has rejected the inputs, so that other inputs may succeed.
    pub(crate) fn is_invalid_input(&self) -> bool {
        matches!(self, UpdateError::Config(_) | UpdateError::Check(_))
    }

    /// Returns whether the error is a fault of this Pod, which proves nothing about the revision.
    pub(crate) fn is_fault(&self) -> bool {
        matches!(self, UpdateError::Disk(errors) if errors.iter().all(DiskError::is_fault))
    }

    /// Returns the last lines of a failed check's output. Other errors have none.
    pub(crate) fn check_output(&self) -> Vec<String> {
        match self {
            UpdateError::Check(error) => error.output.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns one truncated line for each error.
    pub(crate) fn lines(&self) -> Vec<String> {
        let lines = match self {
            UpdateError::Config(errors) => errors.marked_lines(),
            UpdateError::RenderTimeout(timeout) => vec![format!(
                "cannot render the configuration: timed out after {timeout:?}; give kubesup more CPU, or \
                 shorten the loops in the templates"
            )],
            UpdateError::Check(error) => {
                let ports = error.blank_ports.iter().map(MissingPort::to_string);
                [error.to_string()].into_iter().chain(ports).collect()
            }
            UpdateError::Disk(errors) => errors.iter().map(DiskError::to_string).collect(),
        };
        truncate::lines(&lines)
    }
}

/// The reason why a revision does not work on this member.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RevisionError {
    #[error("{}", .0.lines().join("; "))]
    Rejected(UpdateError),
    /// The program exited or could not be started, or kubesup restarts it because of its health.
    #[error("{0}")]
    Exited(Box<Notice>),
    #[error("{0}")]
    Reload(ReloadError),
    #[error("{}", health_cause(*.health, .reason.as_deref()))]
    Unhealthy {
        health: Health,
        reason: Option<Arc<str>>,
    },
    #[error("the program did not become healthy within {0:?}")]
    Timeout(Duration),
    /// The rollout state reports a failure. Another Pod wrote the text.
    #[error("{reason} (on Pod {pod})")]
    InRollout { pod: String, reason: String },
}

impl RevisionError {
    /// Returns whether health checks, and not the program itself, reported the error.
    pub(crate) fn concerns_health(&self) -> bool {
        match self {
            RevisionError::Exited(notice) => matches!(**notice, Notice::Unhealthy { .. }),
            RevisionError::Unhealthy { .. } | RevisionError::Timeout(_) => true,
            _ => false,
        }
    }

    /// Returns the error for the last health check.
    pub(crate) fn unhealthy(program: &Lifecycle) -> RevisionError {
        let status = program.status();
        RevisionError::Unhealthy {
            health: match (program.condition(), status.health) {
                // The check has failed, although the Pod is still ready.
                (Condition::Failing(_), Health::Warning) => Health::Critical,
                (_, health) => health,
            },
            reason: status.health_reason.clone(),
        }
    }
}

/// A bind whose latest data a template or the check rejects.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "bind {name} keeps its previous data in this Pod; check the ports, exports and endpoints of Service {service}"
)]
pub(crate) struct RejectedBind {
    pub(crate) name: String,
    pub(crate) service: String,
}

/// The reason why a running program keeps its previous files.
#[derive(Debug, Clone)]
pub(crate) struct LoadError {
    /// The changed Secrets that the program has not loaded, such as `Secret shop/tls`.
    pub(crate) secrets: Vec<String>,
    /// The changed binds that are not on disk.
    pub(crate) binds: Vec<RejectedBind>,
    /// Whether this member holds the Lease.
    pub(crate) is_leader: bool,
    pub(crate) cause: RevisionError,
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names_role =
            matches!(&self.cause, RevisionError::Rejected(UpdateError::Check(it)) if it.is_leader);
        match self.secrets.as_slice() {
            [] if self.is_leader && !names_role => write!(f, "cannot update the leader's files")?,
            [] => write!(f, "cannot update the files")?,
            names => write!(f, "cannot load the changed {}", names.join(", "))?,
        }
        if self.secrets.is_empty() && !self.binds.is_empty() {
            let services: Vec<_> = self.binds.iter().map(|it| it.service.as_str()).collect();
            write!(f, " after a change to Service {}", services.join(" and "))?;
        }
        write!(f, ": {}", self.cause)
    }
}

/// A change that kubesup rolled back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Rollback {
    Failed {
        failed: RevisionId,
        fallback: RevisionId,
        error: RevisionError,
    },
    InPreviousContainer(RevisionId),
}

impl Rollback {
    pub(crate) fn failed(&self) -> &RevisionId {
        match self {
            Rollback::Failed { failed, .. } | Rollback::InPreviousContainer(failed) => failed,
        }
    }

    /// Returns the error that caused the rollback as one line, or `None` if only a previous container knew the error.
    pub(crate) fn reason(&self) -> Option<String> {
        match self {
            Rollback::Failed { error, .. } => {
                Some(truncate::line(&printable::line(&error.to_string())))
            }
            Rollback::InPreviousContainer(_) => None,
        }
    }
}

impl fmt::Display for Rollback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = match self {
            // The failure can be that of a later edit, which this Pod has never tried.
            Rollback::Failed {
                failed,
                fallback,
                error: error @ RevisionError::InRollout { .. },
            } => {
                format!(
                    "the rollout failed: {error}; rolling back from revision {failed} to revision {fallback}"
                )
            }
            Rollback::Failed {
                failed,
                fallback,
                error,
            } => {
                format!("revision {failed} failed: {error}; rolling back to revision {fallback}")
            }
            Rollback::InPreviousContainer(failed) => {
                format!("revision {failed} failed in a previous container and stays rolled back")
            }
        };
        f.write_str(&truncate::line(&printable::line(&line)))
    }
}
