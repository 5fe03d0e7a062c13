//! Converts manifest load errors, validation errors and skipped files into findings.

use kubesup_check::{Finding, Manifests, Rule, Written, pointer};
use kubesup_manifests::{LoadError, Misfit};

/// Converts a load error.
pub(super) fn error(error: &LoadError) -> Finding {
    match error {
        LoadError::Read { path: file, .. } | LoadError::Empty { file, .. } => {
            Finding::bad(Rule::Manifest, error.to_string()).in_file(file, None)
        }
        LoadError::Refused(fault) => {
            let object = fault.object.clone().unwrap_or_default();
            misfit(Rule::Manifest, &fault.misfit, &fault.file).of(object)
        }
        LoadError::SeveralPods { .. } | LoadError::NoSuchPod { .. } => {
            Finding::bad(Rule::WhichPod, error.to_string())
        }
    }
}

/// Converts an error that strict API server validation would report.
pub(super) fn refused(manifests: &Manifests, object: &Written, found: &Misfit) -> Finding {
    // An error without a field concerns `kind` or `apiVersion`.
    let rule = if found.field.is_empty() {
        Rule::Manifest
    } else {
        Rule::UnknownField
    };
    misfit(rule, found, &object.file).of(manifests.name(object))
}

/// Converts the notice for a skipped file.
pub(super) fn note(line: &String) -> Finding {
    Finding::ok(Rule::Manifest, line)
}

fn misfit(rule: Rule, misfit: &Misfit, file: &str) -> Finding {
    let line = Some(misfit.line).filter(|line| *line > 0);
    Finding::bad(rule, misfit.to_string())
        .at(pointer(&misfit.field))
        .in_file(file, line)
}
