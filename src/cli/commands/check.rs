//! Implements `kubesup check`: runs the checks for every container that uses kubesup and prints the report.

pub mod arguments;
mod manifests;

use kubesup_check::{Finding, Format, Report, Rule, Severity};
use kubesup_manifests::Files;
use kubesup_settings::private::Audience;

use super::inspect::{load_files, load_manifests, print};
use crate::commands::check::arguments::{Arguments, Detail, FailOn};
use crate::error::EXIT_PROBLEMS;
use crate::{ProcessEnv, StartError};

const NO_MANIFESTS: &str = "cannot check without manifests: kubesup check does not read a cluster; pass -f or -k, or \
                            run kubesup status to inspect a running Pod";

/// Prints the report, and returns exit status 1 if the check fails.
pub fn check(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, StartError> {
    let mut report = match report(arguments, process_env) {
        Ok(report) => report,
        Err(error) => return failed(arguments.format, error),
    };
    let errors = report.count(Severity::Error);
    let warnings = match arguments.fail_on {
        FailOn::Errors => 0,
        FailOn::Warnings => report.count(Severity::Warning),
    };
    match arguments.detail {
        Detail::Findings if arguments.format == Format::Text => {
            for subject in &mut report.subjects {
                subject.settings.clear();
            }
        }
        Detail::Everything | Detail::Findings => {}
        Detail::Problems => report = report.quiet(),
    }
    print(&report.render(arguments.format))?;
    Ok(if errors + warnings > 0 {
        EXIT_PROBLEMS
    } else {
        0
    })
}

fn report(arguments: &Arguments, process_env: &ProcessEnv) -> Result<Report, StartError> {
    if arguments.run.manifests.is_empty() {
        return Err(StartError::Usage(vec![NO_MANIFESTS.to_owned()]));
    }
    let loaded = load_manifests(&arguments.run, process_env)?;
    Ok(manifests::report(loaded, &arguments.run.manifests))
}

/// Returns the findings for manifests that another command has read or written.
pub(super) fn findings(files: &Files) -> Result<Vec<Finding>, StartError> {
    Ok(manifests::report(load_files(files)?, &files.paths).findings)
}

/// Reports an error that prevented the check, in the requested format.
///
/// In text format, the error is returned for printing on stderr.
pub fn failed(format: Format, error: StartError) -> Result<i32, StartError> {
    let code = error.exit_code();
    let lines = match error {
        error if format == Format::Text => return Err(error),
        StartError::ClosedPipe => return Err(StartError::ClosedPipe),
        StartError::Usage(lines) | StartError::Problems(lines) => lines,
        StartError::Unavailable(line) => vec![line],
    };
    let findings = lines
        .into_iter()
        .map(|line| Finding::new(Rule::Usage, Audience::Trusted.view(&line).into_owned()));
    let report = Report::new(Vec::new(), findings.collect());
    print(&report.render(format))?;
    Ok(code)
}
