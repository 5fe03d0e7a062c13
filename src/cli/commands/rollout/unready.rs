//! Finds out why a Pod is not ready, and decides when to stop waiting for it.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kubesup_lifecycle::status::{Phase, health_cause, health_line, without_last_line};
use kubesup_rollout::TemplateHash;
use kubesup_service::history::Change;
use kubesup_service::status_body::{CheckName, StatusBody};
use kubesup_settings::printable;

use super::program_error::{last_crash, last_lines, last_output};
use super::progress::{LONG_WAIT, quote};

/// How long a new Pod's program can stay down before `kubesup rollout status --wait` fails, unless `rollout-timeout` is
/// shorter.
///
/// The kubelet restarts a container twice in this time, so a brief outage of a dependency fails no release.
const DOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a step of `kubesup rollout status --wait` lasts before the command shows why a program has not started.
const SLOW_START: Duration = Duration::from_secs(15);

/// The newest Pod that is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UnreadyPod {
    pub(super) name: String,
    pub(super) diagnosis: Diagnosis,
    /// The Pod's revision hash label.
    pub(super) template: Option<TemplateHash>,
    /// The change that waits for this Pod, if no member will roll it back.
    pub(super) blocks: Option<Blocked>,
    /// The `rollout-timeout`.
    pub(super) timeout: Duration,
}

/// A change that stalls for as long as a Pod is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Blocked {
    /// The start of a workload that has no available member.
    Start,
    /// The workload's rolling update.
    Update,
    /// A change to a Secret or a watched file.
    Secret,
}

/// The reason why a Pod is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Diagnosis {
    pub(super) condition: Condition,
    pub(super) reason: String,
    /// The last output of the program or the container.
    pub(super) output: Vec<String>,
}

/// The state of a Pod that is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    /// The container has not started, for example because its image is being pulled.
    Pending,
    /// The program is not running, for example because it waits for a dependency.
    Waiting,
    /// The program is running, but is not healthy.
    Starting,
    /// kubesup has rejected the first configuration, or cannot write or link it.
    Rejected,
    /// kubesup does not start the program, because the workload's Pod template has an annotation that it cannot use.
    InvalidTemplate,
    /// The program has exited.
    Down,
    /// The program is starting again after an exit, since this time in Unix seconds.
    Restarted(u64),
    /// The container has exited, after this many restarts.
    Exited(i32),
}

impl Condition {
    /// Returns whether the program has run, so that its image can be a cause.
    pub(super) fn has_started(self) -> bool {
        matches!(
            self,
            Condition::Starting | Condition::Down | Condition::Restarted(_) | Condition::Exited(_)
        )
    }

    /// Returns how long the condition can be a part of a normal start, and needs no explanation.
    pub(super) fn normal_duration(self) -> Duration {
        match self {
            Condition::Pending | Condition::Waiting => SLOW_START,
            Condition::Starting => LONG_WAIT,
            _ => Duration::ZERO,
        }
    }
}

impl Diagnosis {
    /// Returns the first failing readiness check in a `/v1/status` response.
    ///
    /// `invalid_keys` are the errors that the command finds in the current Pod template. They count only if the Pod
    /// reports one too, because its version of kubesup can have more settings.
    pub(super) fn of_status(
        status: &StatusBody<Change>,
        invalid_keys: &[String],
    ) -> Option<Diagnosis> {
        let check = status.checks.iter().find(|it| it.required && !it.ok)?;
        let (mut reason, mut output) = (check.reasons.join("; "), None);
        if let Some(health) = status.health.known() {
            reason = reason.replacen(&health_line(health, None), &health_cause(health, None), 1);
        }
        let names_invalid_key =
            (reason.split([' ', ';'])).any(|word| invalid_keys.iter().any(|it| it == word));
        let condition = if check.name == CheckName::Synced && names_invalid_key {
            Condition::InvalidTemplate
        } else if check.name == CheckName::Rendered && !status.configuration.rejections.is_empty() {
            Condition::Rejected
        } else if status.phase == Phase::BackingOff {
            output = last_output(status.last_changes.iter().rev());
            reason = without_last_line(&reason, output.as_deref().unwrap_or_default());
            Condition::Down
        } else if check.name != CheckName::Healthy {
            Condition::Waiting
        } else if let Some(latest) = &status.revisions.latest
            && let Some(run) = last_crash(&status.last_changes, &latest.id)
        {
            reason = format!(
                "the program exited with status {}, and is starting again",
                run.exit_code?
            );
            output = Some(last_lines(run.output.clone()));
            Condition::Restarted(status.last_transition_at?)
        } else {
            Condition::Starting
        };
        Some(Diagnosis {
            condition,
            reason,
            output: output.unwrap_or_default(),
        })
    }

    /// Returns the name and the last exit of a container that has exited, and is not running again.
    pub(super) fn of_exit(pod: &Pod) -> Option<(&str, Diagnosis)> {
        let status = pod.status.as_ref()?;
        let containers = [&status.init_container_statuses, &status.container_statuses];
        let is_down = |container: &&ContainerStatus| {
            !container.ready && container.state.iter().all(|it| it.running.is_none())
        };
        let containers = containers.into_iter().flatten().flatten();
        containers.filter(is_down).find_map(|container| {
            let mut history = container.state.iter().chain(&container.last_state);
            let exit = history.find_map(|state| state.terminated.as_ref())?;
            let (name, code) = (&container.name, exit.exit_code);
            let message = exit.message.as_deref().and_then(|it| it.lines().next());
            let reason = match message {
                Some(message) => message.to_owned(),
                // With cgroup v2, the kernel also kills kubesup, which then writes no message.
                None if exit.reason.as_deref() == Some("OOMKilled") => {
                    format!("container {name} was OOM-killed; check its memory limit")
                }
                None => format!("container {name} exited with status {code}"),
            };
            let diagnosis = Diagnosis {
                condition: Condition::Exited(container.restart_count),
                reason,
                output: Vec::new(),
            };
            Some((name.as_str(), diagnosis))
        })
    }
}

impl UnreadyPod {
    /// Returns whether the Pod has failed the blocked change. The command saw it in the condition `first`, `elapsed` ago.
    pub(super) fn has_failed(&self, first: Condition, elapsed: Duration) -> bool {
        if self.blocks.is_none() {
            return false;
        }
        let timeout = self.timeout;
        match self.diagnosis.condition {
            Condition::InvalidTemplate => true,
            Condition::Rejected => elapsed >= timeout.min(DOWN_TIMEOUT),
            // The program can depend on a service that was deployed together with it.
            _ if self.blocks == Some(Blocked::Start) => false,
            // The kubelet's backoff can delay a start that would succeed, so only a new exit counts.
            Condition::Exited(_) if self.diagnosis.condition == first => false,
            Condition::Exited(_) | Condition::Down => elapsed >= timeout.min(DOWN_TIMEOUT),
            // A slow program is hardly ever down, and its second start can still succeed.
            Condition::Restarted(last) if let Condition::Restarted(first) = first => {
                last.saturating_sub(first) >= DOWN_TIMEOUT.as_secs() || elapsed >= timeout
            }
            Condition::Waiting | Condition::Starting | Condition::Restarted(_) => {
                elapsed >= timeout
            }
            Condition::Pending => false,
        }
    }

    /// Returns the reason as an escaped line. It is not a warning, because a good release also has unready Pods.
    pub(super) fn line(&self) -> String {
        let state = match self.diagnosis.condition {
            // The error can be minutes old, and precede its fix.
            Condition::Exited(_) => "waits for the kubelet to restart it; its last error was",
            _ => "is not ready",
        };
        let line = format!("{} {state}: {}", self.name, self.diagnosis.reason);
        printable::line(&line).into_owned()
    }

    /// Returns the escaped output.
    pub(super) fn output(&self) -> Vec<String> {
        quote(&self.name, &self.diagnosis.output)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Condition::{Down, Exited, Pending, Restarted, Starting};
    use super::*;
    use crate::display::changes::parse;

    #[test]
    fn reason_omits_output_that_diagnosis_quotes() {
        let diagnose = |output: &[&str], end: &str| {
            let run = json!({"started_at": 1, "hook": "run", "exit_code": 1, "output": output});
            let reason = format!("down: the program exited with status 1{end}");
            let status = json!({
                "phase": "backing_off",
                "checks": [{"name": "running", "required": true, "reasons": [reason]}],
                "last_changes": [parse(&json!({"action": "restart", "hooks": [run]}))],
            });
            let status = serde_json::from_value(status).expect("a status");
            let diagnosis = Diagnosis::of_status(&status, &[]).expect("a diagnosis");
            assert_eq!(diagnosis.condition, Down);
            assert_eq!(diagnosis.output, output);
            diagnosis.reason
        };
        let exit = "down: the program exited with status 1";
        assert_eq!(diagnose(&["a", " typo ", ""], "; last output: typo"), exit);
        assert_eq!(
            diagnose(&["typo"], "; last output: typo (advice)"),
            format!("{exit} (advice)")
        );
        // The history can have dropped the output.
        let end = "; last output: typo";
        assert_eq!(diagnose(&[], end), format!("{exit}{end}"));
    }

    #[test]
    fn only_lasting_error_of_new_pod_fails_update() {
        let fails_after = |first, condition, timeout: Option<u64>| {
            let pod = UnreadyPod {
                name: "web-1".to_owned(),
                diagnosis: Diagnosis {
                    condition,
                    reason: String::new(),
                    output: Vec::new(),
                },
                template: None,
                blocks: timeout.and(Some(Blocked::Update)),
                timeout: Duration::from_secs(timeout.unwrap_or(0)),
            };
            (0..1000).find(|seconds| pod.has_failed(first, Duration::from_secs(*seconds)))
        };
        assert_eq!(fails_after(Down, Down, Some(300)), Some(30));
        assert_eq!(fails_after(Down, Down, Some(10)), Some(10));
        assert_eq!(fails_after(Down, Down, None), None);
        assert_eq!(fails_after(Down, Starting, Some(300)), Some(300));
        assert_eq!(fails_after(Exited(1), Exited(2), Some(300)), Some(30));
        assert_eq!(fails_after(Exited(5), Exited(5), Some(300)), None);
        assert_eq!(
            fails_after(Restarted(5), Restarted(10), Some(300)),
            Some(300)
        );
        assert_eq!(fails_after(Restarted(5), Restarted(50), Some(300)), Some(0));
        assert_eq!(fails_after(Pending, Pending, Some(300)), None);
    }
}
