//! Evaluates the `/readyz` checks and formats their failure reasons.

use std::fmt::Write as _;

use kubesup_lifecycle::status::Phase;
use kubesup_render::package::binds;
use kubesup_service::snapshot::Snapshot;
use kubesup_service::status_body::CheckName;
use kubesup_settings::Topology;
use kubesup_settings::names::ROLE_LABEL;
use kubesup_settings::printable;
use kubesup_settings::private::Audience;
use kubesup_settings::truncate;
use kubesup_state::{Progress, WatchKey};

/// A readiness check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// The name in the report.
    pub name: CheckName,
    /// The truncated failure reasons. Empty if the check passes.
    pub reasons: Vec<String>,
    /// Whether a failure makes the service not ready.
    pub requirement: Requirement,
}

/// Whether a check affects readiness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// A failure makes the service not ready.
    Required,
    /// A failure is only reported, so that an API server outage or a rejected revision does not remove all endpoints
    /// from a Service.
    Informational,
}

/// Evaluates all checks for a snapshot.
pub fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let required = |name, reasons| Check {
        name,
        reasons,
        requirement: Requirement::Required,
    };
    let informational = |name, reasons| Check {
        name,
        reasons,
        requirement: Requirement::Informational,
    };
    let mut checks = vec![
        required(CheckName::Synced, synced(snapshot)),
        Check {
            name: CheckName::Binds,
            reasons: binds(snapshot),
            requirement: if snapshot.waiting_for_binds {
                Requirement::Required
            } else {
                Requirement::Informational
            },
        },
        required(CheckName::Rendered, rendered(snapshot)),
        required(CheckName::Running, running(snapshot)),
        required(CheckName::Healthy, healthy(snapshot)),
        informational(CheckName::Watches, watches(snapshot)),
        informational(CheckName::Config, config(snapshot)),
    ];
    let missing_members = snapshot.missing_members.clone();
    checks.extend(missing_members.map(|reason| required(CheckName::Members, vec![reason])));
    // Informational, because a failover must not remove all endpoints. `running` covers a program that waits for a
    // leader.
    checks.extend(leader(snapshot).map(|reasons| informational(CheckName::Leader, reasons)));
    if snapshot.has_stale_leader_label() {
        // Without the API server, only the readiness probe can remove this Pod from the leader's Service.
        let reason =
            format!("this Pod is not the leader, but still has the label {ROLE_LABEL}=leader");
        checks.push(required(CheckName::Role, vec![reason]));
    }
    if let Some(wait) = snapshot.restart_wait {
        let reason = format!("{wait}, so the program has its previous values and endpoints");
        checks.push(informational(CheckName::Restart, vec![reason]));
    }
    if let Some(error) = &snapshot.suitability_error {
        let reason = format!("the suitability hook failed, using 0: {error}");
        checks.push(informational(CheckName::Suitability, vec![reason]));
    }
    checks.extend(snapshot.rollout.as_ref().map(|rollout| {
        let reasons = rollout.body.failure.iter().chain(&rollout.body.errors);
        informational(CheckName::Rollout, reasons.cloned().collect())
    }));
    checks
}

/// Returns whether all required checks pass.
pub fn is_ready(checks: &[Check]) -> bool {
    checks
        .iter()
        .all(|check| check.reasons.is_empty() || check.requirement == Requirement::Informational)
}

/// Formats one line per check, like the API server's `/readyz?verbose`.
pub fn report(checks: &[Check], audience: Audience) -> String {
    let mut report = String::new();
    for check in checks {
        // Writing to a String cannot fail.
        let _ = if check.reasons.is_empty() {
            writeln!(report, "[+]{} ok", check.name.as_str())
        } else {
            let suffix = if check.requirement == Requirement::Informational {
                " (informational)"
            } else {
                ""
            };
            let reasons = check.reasons.iter().map(|reason| audience.view(reason));
            let reasons = reasons.collect::<Vec<_>>().join("; ");
            writeln!(
                report,
                "[-]{} failed{suffix}: {reasons}",
                check.name.as_str()
            )
        };
    }
    report.push_str(&summary(checks));
    report
}

/// Returns the report's last line, which is all that the network receives without the token.
pub fn summary(checks: &[Check]) -> String {
    let summary = if is_ready(checks) { "passed" } else { "failed" };
    format!("readyz check {summary}\n")
}

/// Passes permanently after the first sync. The `watches` and `config` checks report later problems.
fn synced(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.config.is_some() || snapshot.observed.state.is_some() {
        return Vec::new();
    }
    if snapshot.observed.problems.is_empty() {
        return vec!["no cluster state received yet".to_owned()];
    }
    truncate::lines(&snapshot.observed.problem_lines())
}

fn watches(snapshot: &Snapshot) -> Vec<String> {
    let watch_errors = &snapshot.observed.watch_errors;
    let mut lines: Vec<String> = watch_errors
        .iter()
        .take(truncate::MAX_LINES)
        .map(|(watch, watch_error)| truncate::line(&format!("{watch}: {watch_error}")))
        .collect();
    let restored = snapshot.observed.restored_at.as_ref();
    if let Some(at) = restored {
        lines.insert(0, format!("using the cached state from {at}"));
    }
    if watch_errors.len() + restored.iter().len() > lines.len() {
        lines.push(format!(
            "and {} more",
            watch_errors.len() + restored.iter().len() - lines.len()
        ));
    }
    lines
}

/// Checks that the group has a leader. Returns `None` for the standalone topology.
fn leader(snapshot: &Snapshot) -> Option<Vec<String>> {
    let service = snapshot.config.as_ref()?;
    let lease = service
        .settings
        .lease_name()
        .map(|name| WatchKey::Lease { name });
    let watch_error = lease.and_then(|lease| snapshot.observed.watch_errors.get(&lease));
    (service.settings.topology == Topology::Leader).then(|| {
        match service.cluster_state.election.progress {
            Progress::Finished => Vec::new(),
            _ if watch_error.is_some() => vec![format!(
                "no leader: {}",
                truncate::line(watch_error.map_or("", |error| &error.message))
            )],
            Progress::NoQuorum => vec!["no leader: the API server is unreachable".to_owned()],
            Progress::None | Progress::InProgress => {
                vec!["no leader: the election is in progress".to_owned()]
            }
        }
    })
}

/// Unsatisfied binds block the first start in strict binding mode. Otherwise, they are informational.
fn binds(snapshot: &Snapshot) -> Vec<String> {
    truncate::lines(snapshot.binds.iter().flat_map(binds::Status::problems))
}

fn rendered(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.waiting_for_binds {
        return vec!["waiting for binds before rendering".to_owned()];
    }
    match (&snapshot.config, snapshot.config_errors.is_empty()) {
        (Some(_), _) => truncate::lines(&snapshot.first_check_errors),
        (None, true) if snapshot.checking => {
            vec!["the check is validating the first configuration".to_owned()]
        }
        (None, true) => vec!["the configuration has not been rendered yet".to_owned()],
        (None, false) => truncate::lines(&snapshot.config_errors),
    }
}

fn running(snapshot: &Snapshot) -> Vec<String> {
    let status = &snapshot.status;
    if status.stopping && snapshot.observed.termination.is_none() {
        // The container is restarting or the node is shutting down. The endpoint is not marked as terminating, so only
        // this check removes traffic.
        return vec!["stopping".to_owned()];
    }
    if status.is_restarting() {
        return vec!["restarting".to_owned()];
    }
    if status.pid.is_some() && snapshot.is_replaying {
        let reason = "the program has started with an older revision, and has not reloaded the later ones yet";
        return vec![reason.to_owned()];
    }
    if status.pid.is_some() {
        return Vec::new();
    }
    let down = match status.phase {
        Phase::Waiting => "not started".to_owned(),
        Phase::Initializing => return vec!["the init hook is running".to_owned()],
        Phase::BackingOff => format!(
            "down, waiting to restart ({})",
            printable::count(status.restart_count, "restart")
        ),
        _ => "down".to_owned(),
    };
    // Do not report an exit that kubesup requested.
    let last = status.last_end.as_deref().filter(|last| !last.requested);
    vec![match last {
        Some(last) => {
            let text = format!("{down}: {} {}", last.job.subject(), last.details());
            truncate::line(&printable::line(&text))
        }
        None => down,
    }]
}

fn healthy(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.status.health.is_passing() {
        return Vec::new();
    }
    let mut reasons = Vec::new();
    // A main process can keep running although it cannot use its files.
    if snapshot.status.is_starting()
        && let Some(failure) = &snapshot.ignored_check
    {
        reasons.clone_from(&failure.errors);
    }
    let health = snapshot.status.health_line();
    reasons.push(truncate::line(&printable::line(&health)));
    reasons
}

fn config(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.config.is_none() {
        return Vec::new();
    }
    let parts = [
        &snapshot.config_errors,
        &snapshot.new_pod_errors,
        &snapshot.observed.problem_lines(),
        &snapshot.pending,
    ];
    let check = snapshot.check_failure();
    let check = check.map(|error| format!("the running program's files fail the check: {error}"));
    let reasons = parts.into_iter().flatten().chain(&check);
    truncate::lines(reasons.chain(&snapshot.status.reconfigure_failure))
}
