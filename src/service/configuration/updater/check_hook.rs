//! Describes the failure of the `check` hook.

use kubesup_lifecycle::Event;
use kubesup_render::package::redaction::Secrets;
use kubesup_settings::{private, truncate};

use crate::Write;
use crate::error::{CheckError, CheckExit};

/// The number of bytes of `check` hook output in a rejection message.
///
/// At the limit, `…` replaces the earlier lines, which are in `logs/check.stdout.log` and `logs/check.stderr.log`.
const MAX_OUTPUT_BYTES: usize = 700;

/// Returns the reason for a rejection, or `None` if the hook succeeded.
///
/// If the hook tests an edit, an OOM kill of any process is a failure too.
pub(super) fn error(
    write: &Write,
    ended: &Event,
    has_timed_out: bool,
    is_edit: bool,
    known: &Secrets,
) -> Option<CheckError> {
    let Event::Ended {
        code,
        output,
        cause,
        ..
    } = ended
    else {
        return None;
    };
    let exit = if has_timed_out {
        CheckExit::TimedOut(write.settings.check_timeout)
    } else if *code != 0 {
        CheckExit::Exited {
            code: *code,
            cause: *cause,
        }
    } else if is_edit {
        CheckExit::KilledOther(cause.out_of_memory?)
    } else {
        return None;
    };
    Some(describe(write, exit, shown_output(write, output, known)))
}

/// Returns the error of a check that tested the staged files of `write`.
pub(super) fn describe(write: &Write, exit: CheckExit, output: Vec<String>) -> CheckError {
    CheckError {
        is_setting: write.settings.check.is_some(),
        is_leader: write.config.staged.first().is_some_and(|it| it.is_leader),
        exit,
        output,
        blank_ports: write.config.blank_ports.clone(),
    }
}

/// Returns the last lines of the hook's output, with staging paths made relative to the service directory.
fn shown_output(write: &Write, output: &[String], known: &Secrets) -> Vec<String> {
    let staged = format!("{}/", write.paths.staged().svc.display());
    let mut secrets = write.secrets();
    secrets.join(known);
    let lines = output.iter().rev().map(|line| line.trim());
    let lines = secrets.sanitize(lines.filter(|line| !line.is_empty()));
    let mut shown = Vec::new();
    let mut bytes = 0;
    for line in lines {
        let line = line.replace(&staged, "");
        bytes += line.len();
        if bytes > MAX_OUTPUT_BYTES && !shown.is_empty() {
            shown.push(private::mark(truncate::ELLIPSIS));
            break;
        }
        bytes += CheckError::LINE_SEPARATOR.len();
        shown.push(line);
    }
    shown.reverse();
    shown
}
