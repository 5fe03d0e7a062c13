//! Converts manifest load errors, validation errors and skipped files into findings.

use kubesup_check::{Finding, Manifests, Rule, SourceObject, pointer};
use kubesup_manifests::{FieldError, LoadError};

/// Converts a load error.
pub(super) fn error(error: &LoadError) -> Finding {
    match error {
        LoadError::Read { path: file, .. } | LoadError::Empty { file, .. } => {
            Finding::violation(Rule::Manifest, error.to_string()).in_file(file, None)
        }
        LoadError::Invalid(fault) => {
            let object = fault.object.clone().unwrap_or_default();
            field_error(Rule::Manifest, &fault.error, &fault.file).with_object(object)
        }
        LoadError::SeveralPods { .. } | LoadError::NoSuchPod { .. } => {
            Finding::violation(Rule::AmbiguousPod, error.to_string())
        }
    }
}

/// Converts an error that strict API server validation would report.
pub(super) fn strict_error(
    manifests: &Manifests,
    object: &SourceObject,
    found: &FieldError,
) -> Finding {
    // An error without a field concerns `kind` or `apiVersion`.
    let rule = if found.field.is_empty() {
        Rule::Manifest
    } else {
        Rule::UnknownField
    };
    field_error(rule, found, &object.file).with_object(manifests.name(object))
}

/// Converts the notice for a skipped file.
pub(super) fn notice(line: &String) -> Finding {
    Finding::ok(Rule::Manifest, line)
}

fn field_error(rule: Rule, field_error: &FieldError, file: &str) -> Finding {
    let line = Some(field_error.line).filter(|line| *line > 0);
    Finding::violation(rule, field_error.to_string())
        .with_field(pointer(&field_error.field))
        .in_file(file, line)
}
