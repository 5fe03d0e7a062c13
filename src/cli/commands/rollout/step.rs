//! Defines the next step of an unfinished rollout, so that `--wait` can tell when a new step begins.

use std::fmt;

use kubesup_cluster::workload::PodCounts;
use kubesup_rollout::{ConfigMapRevisionId, Wait};
use kubesup_settings::printable;

/// The next step of a rollout or a rollback. Displays as one line, which is not escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// The number of updated Pods shows no progress, so only the obstacle is reported.
    Waiting(Obstacle),
    /// The latest revision is not the target yet.
    Proposing {
        latest: ConfigMapRevisionId,
        /// The rolling update that delays the revision.
        update: Option<Obstacle>,
        /// The names of the group's ConfigMaps that do not exist.
        absent_config_maps: Vec<String>,
    },
    /// The members are applying the target.
    Updating {
        updated: usize,
        members: usize,
        next: Option<Obstacle>,
    },
    /// The target has failed.
    Failed {
        target: ConfigMapRevisionId,
        pod: String,
        /// The reason, unless the failure message reports it.
        reason: Option<String>,
        next: Option<Obstacle>,
    },
}

/// A [`Wait`], together with the details that only the command reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The workload's status shows how far its rolling update is.
    RollingUpdate {
        counts: PodCounts,
        replicas: usize,
        unready: usize,
    },
    /// Any other wait.
    Wait {
        wait: Wait,
        /// The names of the Secrets that the members wait for, but that do not exist.
        absent_secrets: Vec<String>,
    },
}

impl From<Wait> for Obstacle {
    fn from(wait: Wait) -> Obstacle {
        Obstacle::Wait {
            wait,
            absent_secrets: Vec::new(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Waiting(obstacle) => write!(f, "{obstacle}"),
            Step::Proposing {
                latest,
                update,
                absent_config_maps,
            } => {
                match update {
                    Some(update) => write!(f, "{update}")?,
                    None => write!(
                        f,
                        "waiting for a Pod to start the rollout of revision {latest}"
                    )?,
                }
                write_absent(f, "ConfigMap", absent_config_maps)
            }
            Step::Updating {
                updated,
                members,
                next,
            } => {
                write!(f, "{updated} of {members} Pods updated")?;
                write_next(f, next.as_ref())
            }
            Step::Failed {
                target,
                pod,
                reason,
                next,
            } => {
                write!(f, "revision {target} failed on {pod}")?;
                if let Some(reason) = reason {
                    write!(f, ": {reason}")?;
                }
                write_next(f, next.as_ref())
            }
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::RollingUpdate {
                counts,
                replicas,
                unready,
            } => {
                write!(
                    f,
                    "waiting for the workload's rolling update: {} of {replicas} new Pods created, {} left",
                    counts.new,
                    printable::count(counts.old as u64, "old Pod")
                )?;
                match unready {
                    0 => Ok(()),
                    count => write!(f, ", {count} not ready"),
                }
            }
            Obstacle::Wait {
                wait,
                absent_secrets,
            } => {
                write!(f, "{wait}")?;
                write_absent(f, "Secret", absent_secrets)
            }
        }
    }
}

fn write_next(f: &mut fmt::Formatter<'_>, next: Option<&Obstacle>) -> fmt::Result {
    match next {
        Some(next) => write!(f, "; {next}"),
        None => Ok(()),
    }
}

fn write_absent(f: &mut fmt::Formatter<'_>, kind: &str, names: &[String]) -> fmt::Result {
    for name in names {
        write!(f, "; {kind} {name} does not exist")?;
    }
    Ok(())
}
