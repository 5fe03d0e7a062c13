//! Reads the structured details of the API server's error responses.

use kube::core::Status;
use kube::core::response::StatusCause;

/// The messages of the `ResourceQuota` admission plugin for an object count.
const QUOTA_ERRORS: [&str; 2] = ["exceeded quota: ", "status unknown for quota: "];

/// Returns the cause of a validation error (422) that concerns `field`, such as `metadata.uid`.
pub(super) fn invalid_field<'a>(status: &'a Status, field: &str) -> Option<&'a StatusCause> {
    if status.code != 422 {
        return None;
    }
    let causes = &status.details.as_ref()?.causes;
    causes.iter().find(|cause| cause.field == field)
}

/// Returns whether the authorizer denied the request, so that a permission would help.
///
/// Admission control also responds with 403. The authorizer's response has details without causes, a policy adds its
/// message as a cause, and a webhook normally sends no details. A quota differs from the authorizer only in its message.
pub(super) fn lacks_permission(status: &Status) -> bool {
    let details = status.details.as_ref();
    let is_quota = QUOTA_ERRORS.iter().any(|it| status.message.contains(it));
    status.code == 403 && !is_quota && details.is_some_and(|details| details.causes.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn admission_denial_is_not_missing_permission() {
        let lacks = |details: Value| {
            let status = json!({"code": 403, "details": details});
            lacks_permission(&serde_json::from_value(status).unwrap())
        };
        assert!(lacks(json!({"kind": "configmaps"})));
        assert!(!lacks(
            json!({"kind": "configmaps", "causes": [{"message": "no"}]})
        ));
        assert!(!lacks(Value::Null));
        let message =
            "configmaps \"a\" is forbidden: exceeded quota: objects, requested: configmaps=1";
        let quota = json!({"code": 403, "details": {"kind": "configmaps"}, "message": message});
        assert!(!lacks_permission(&serde_json::from_value(quota).unwrap()));
    }
}
