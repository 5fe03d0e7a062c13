//! Builds the container's termination message, which `kubectl describe pod` shows.

use std::fmt::Write as _;

use kubesup_lifecycle::ExitCause;
use kubesup_lifecycle::exit::advice;
use kubesup_lifecycle::status::{Ended, Status};
use kubesup_settings::printable::count;

/// The maximum size of the termination message, in bytes.
///
/// The kubelet reads no more (`MaxContainerTerminationMessageLength`).
const MAX_BYTES: usize = 4096;

/// Returns why kubesup exits, or `None` after a clean stop. Omits the program's output, because other Pods can read the
/// message in this Pod's status.
///
/// `own_code` is the program's exit status before remapping.
pub fn report(status: &Status, own_code: i32, code: i32) -> Option<String> {
    let ended = status
        .last_end
        .as_deref()
        .filter(|ended| !is_clean_exit(ended))?;
    let subject = ended.job.subject();
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let is_plain = ended.hint.is_none() && ended.cause == ExitCause::default();
    let _ = match (ended.killed, is_plain, ended.failed_to_start) {
        (true, ..) => write!(text, "{subject} did not stop in time and was killed"),
        (_, false, _) => write!(text, "{subject} {}", ended.summary()),
        (_, true, true) => write!(
            text,
            "{subject} failed to start: exited with status {}",
            ended.code
        ),
        (_, true, false) => write!(text, "{subject} exited with status {}", ended.code),
    };
    if status.restart_count > 0 {
        let _ = write!(text, " ({})", count(status.restart_count, "restart"));
    }
    if let Some(advice) = ended.last_output().and_then(advice) {
        let _ = write!(text, "; {advice}");
    }
    if own_code != code {
        let _ = write!(text, "; exit status {own_code} was remapped to {code}");
    }
    text.push('\n');
    Some(text)
}

/// Returns whether the process stopped on request or exited with status 0 as expected.
fn is_clean_exit(ended: &Ended) -> bool {
    !ended.killed && (ended.requested || (ended.code == 0 && ended.hint.is_none()))
}

/// Truncates the text to the size that the kubelet reads.
pub fn truncate(text: &str) -> &str {
    text.get(..text.floor_char_boundary(MAX_BYTES))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use kubesup_lifecycle::exit::OutOfMemory;
    use kubesup_settings::Hook;

    use super::*;

    fn ended(job: Hook, code: i32) -> Ended {
        Ended {
            job,
            code,
            duration: Duration::from_secs(5),
            failed_to_start: false,
            requested: false,
            killed: false,
            cause: ExitCause::default(),
            hint: None,
            output: vec!["one".into(), "two".into()],
            at: 0,
        }
    }

    fn reported(ended: Ended) -> Option<String> {
        let status = Status {
            last_end: Some(Arc::new(ended)),
            ..Status::default()
        };
        report(&status, 7, 7)
    }

    #[test]
    fn message_has_reason_without_output() {
        assert_eq!(
            reported(ended(Hook::Run, 7)).as_deref(),
            Some("the program exited with status 7\n")
        );
        assert_eq!(
            reported(ended(Hook::Init, 1)).as_deref(),
            Some("the init hook exited with status 1\n")
        );
        let killed = Ended {
            killed: true,
            requested: true,
            ..ended(Hook::Run, 137)
        };
        assert!(
            reported(killed)
                .is_some_and(|text| text.starts_with("the program did not stop in time"))
        );
        let early = Ended {
            failed_to_start: true,
            ..ended(Hook::Run, 1)
        };
        assert!(reported(early).is_some_and(|text| text.contains("failed to start")));
        let memory = OutOfMemory {
            kills: 1,
            limit: Some(64 << 20),
        };
        let killed = Ended {
            cause: ExitCause {
                signal: Some(9),
                out_of_memory: Some(memory),
                ..ExitCause::default()
            },
            ..ended(Hook::Run, 137)
        };
        assert_eq!(
            reported(killed).as_deref(),
            Some(
                "the program was killed by an external SIGKILL: out of memory (limit \
                 64Mi)\n"
            )
        );
    }

    #[test]
    fn one_restart_is_singular() {
        let status = Status {
            last_end: Some(Arc::new(ended(Hook::Run, 7))),
            restart_count: 1,
            ..Status::default()
        };
        assert!(report(&status, 7, 7).is_some_and(|text| text.ends_with(" (1 restart)\n")));
    }

    #[test]
    fn message_includes_hint() {
        let task = Ended {
            hint: Some("exited with status 0 and will be restarted: set once".into()),
            ..ended(Hook::Run, 0)
        };
        assert_eq!(
            reported(task).as_deref(),
            Some("the program exited with status 0 and will be restarted: set once\n")
        );
        let output = vec!["bind: address already in use".to_owned()];
        let refused = reported(Ended {
            output,
            ..ended(Hook::Run, 1)
        });
        assert!(refused.is_some_and(|text| {
            text.starts_with("the program exited with status 1; another process is using the port")
        }));
    }

    #[test]
    fn clean_exit_has_no_message() {
        assert_eq!(reported(ended(Hook::Run, 0)), None);
        assert_eq!(
            reported(Ended {
                requested: true,
                ..ended(Hook::Run, 143)
            }),
            None
        );
        assert_eq!(report(&Status::default(), 0, 0), None);
    }

    #[test]
    fn long_message_is_truncated_at_char_boundary() {
        assert_eq!(truncate(&"é".repeat(4000)).len(), MAX_BYTES);
        assert_eq!(
            truncate(&format!("x{}", "é".repeat(4000))).len(),
            MAX_BYTES - 1
        );
    }
}
