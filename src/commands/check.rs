//! Implements `kubesup check`: runs the checks for every container that uses kubesup and prints the report.

pub mod arguments;
mod cluster;
mod manifests;
mod package;

pub(super) use cluster::overlay_config_maps;
use kubesup_check::{EffectiveSetting, Finding, Format, Report, Rule, Severity};
pub(super) use package::stateful_set_rule;

use super::inspect::{Inspected, in_cluster, load_manifests, print};
use crate::app::{EXIT_PROBLEMS, ProcessEnv, StartError};
use crate::commands::check::arguments::{Arguments, Detail, FailOn};

/// Prints the report, and returns exit status 1 if the check fails.
pub async fn check(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let report = match report(&arguments, &process_env).await {
        Ok(report) => report,
        Err(error) => return failed(arguments.format, error),
    };
    let errors = report.count(Severity::Error);
    let warnings = match arguments.fail_on {
        FailOn::Errors => 0,
        FailOn::Warnings => report.count(Severity::Warning),
    };
    let report = match arguments.detail {
        Detail::Findings if arguments.format == Format::Text => Report {
            subjects: Vec::new(),
            ..report
        },
        Detail::Everything | Detail::Findings => report,
        Detail::Problems => report.quiet(),
    };
    print(&report.render(arguments.format))?;
    Ok(if errors + warnings > 0 {
        EXIT_PROBLEMS
    } else {
        0
    })
}

async fn report(arguments: &Arguments, process_env: &ProcessEnv) -> Result<Report, StartError> {
    let run = &arguments.run;
    if !run.manifests.is_empty() {
        return Ok(manifests::report(load_manifests(run, process_env)?));
    }
    let live_pod = in_cluster(run, process_env).await?;
    Ok(cluster::report(&live_pod.client, &live_pod.inspected).await)
}

/// Reports an error that prevented the check, in the requested format.
///
/// In text format, only errors about the Pod become findings. Other errors are returned for printing on stderr.
pub fn failed(format: Format, error: StartError) -> Result<i32, StartError> {
    let code = error.exit_code();
    let (rule, lines) = match error {
        StartError::Problems(lines) => (Rule::PodUnavailable, lines),
        error if format == Format::Text => return Err(error),
        StartError::ClosedPipe => return Err(StartError::ClosedPipe),
        StartError::Usage(lines) => (Rule::Usage, lines),
        StartError::Unavailable(line) => (Rule::Usage, vec![line]),
    };
    let findings = lines.into_iter().map(|line| Finding::violation(rule, line));
    let report = Report::new(Vec::new(), findings.collect());
    print(&report.render(format))?;
    Ok(code)
}

/// Returns the report heading and effective settings of a container.
fn subject(inspected: &Inspected) -> (String, Vec<EffectiveSetting>) {
    (inspected.name(), inspected.resolved.effective.clone())
}
