//! Builds the document that `kubesup rollout status --wait` prints as JSON or YAML.
//!
//! All text is the same as in the messages, so it has passed the same rules for private output.

use kubesup_rollout::RolloutPhase;
use kubesup_settings::printable;
use serde_json::{Value, json};

use super::reason::{Reason, Stop};
use super::report::Report;

/// Returns the document for the last report. `details` has the lines of the failure message.
pub(super) fn of_report(report: &Report, reason: Reason, details: &[String]) -> Value {
    let stall = match (&report.details.unready, report.exceeded_deadline()) {
        (Some(pod), _) => {
            let (cause, output) = (&pod.diagnosis.reason, &pod.diagnosis.output);
            let failure = json!({"pod": pod.name, "reason": cause, "output": output});
            json!({"phase": RolloutPhase::Failed, "message": pod.line(), "failure": failure})
        }
        (None, Some((_, message))) if reason == Reason::ProgressDeadlineExceeded => {
            json!({"phase": RolloutPhase::Failed, "message": message})
        }
        _ => Value::Null,
    };
    let result = json!({"reason": reason, "details": details});
    merged([report.to_json(), stall, result])
}

/// Returns the document for a command without a result. `known` is the document of its last poll, or null.
pub(super) fn of_stop(stop: &Stop, known: Value) -> Value {
    let message = stop.failure.to_string();
    // Any other phase is the result of another change, and must not pass for the caller's.
    let progressing = RolloutPhase::Progressing.to_string();
    let is_progressing = known.get("phase").is_some_and(|it| *it == progressing);
    let result = json!({
        "phase": is_progressing.then_some(progressing),
        "reason": stop.reason,
        "message": printable::line(&message),
        "details": [],
    });
    merged([known, result])
}

/// Returns the fields of all objects. A later object takes precedence.
fn merged<const N: usize>(values: [Value; N]) -> Value {
    let objects = values.into_iter().filter_map(|value| match value {
        Value::Object(fields) => Some(fields),
        _ => None,
    });
    Value::Object(objects.flatten().collect())
}
