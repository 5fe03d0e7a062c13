//! Owns what `/readyz` says: one check for each thing that a ready service needs, with its reason. Pure.

use std::fmt::Write as _;

use kubesup_common::excerpt;
use kubesup_common::printable;
use kubesup_common::settings::Topology;
use kubesup_lifecycle::status::{Health, Phase};
use kubesup_render::package::binds;
use kubesup_service::snapshot::Snapshot;
use kubesup_state::{Progress, WatchKey};

/// One check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// Its name in the report.
    pub name: &'static str,
    /// Why it fails; empty when it is fine, and never long, whatever there is.
    pub reasons: Vec<String>,
    /// Whether a failure makes the whole not ready.
    pub gating: Gating,
}

/// Whether a failed check counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gating {
    /// It does.
    Gates,
    /// It is shown only, so that an outage of the API server or a rejected edit does not empty a Service.
    Shown,
}

/// All checks of a moment.
pub fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let gate = |name, reasons| Check {
        name,
        reasons,
        gating: Gating::Gates,
    };
    let show = |name, reasons| Check {
        name,
        reasons,
        gating: Gating::Shown,
    };
    let mut checks = vec![
        gate("synced", synced(snapshot)),
        Check {
            name: "binds",
            reasons: binds(snapshot),
            gating: if snapshot.waiting_for_binds {
                Gating::Gates
            } else {
                Gating::Shown
            },
        },
        gate("rendered", rendered(snapshot)),
        gate("running", running(snapshot)),
        gate("healthy", healthy(snapshot)),
        show("fresh", fresh(snapshot)),
        show("accepted", accepted(snapshot)),
    ];
    // What never starts without a leader is held back by `running`; later a failover must not empty a Service.
    checks.extend(leader(snapshot).map(|reasons| show("leader", reasons)));
    checks
}

/// Whether nothing that gates fails.
pub fn is_ready(checks: &[Check]) -> bool {
    checks
        .iter()
        .all(|check| check.reasons.is_empty() || check.gating == Gating::Shown)
}

/// A line for each check, as the API server's `?verbose` has them.
pub fn report(checks: &[Check]) -> String {
    let mut report = String::new();
    for check in checks {
        // Writing to a String cannot fail.
        let _ = if check.reasons.is_empty() {
            writeln!(report, "[+]{} ok", check.name)
        } else {
            let note = if check.gating == Gating::Shown {
                " (not gating)"
            } else {
                ""
            };
            writeln!(
                report,
                "[-]{} failed{note}: {}",
                check.name,
                check.reasons.join("; ")
            )
        };
    }
    report.push_str(&verdict(checks));
    report
}

/// The last line of it: all that those may see who have no token.
pub fn verdict(checks: &[Check]) -> String {
    let verdict = if is_ready(checks) { "passed" } else { "failed" };
    format!("readyz check {verdict}\n")
}

/// Once everything was seen it stays so: what goes away later is shown by `fresh` and `accepted`.
fn synced(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.service.is_some() || snapshot.view.world.is_some() {
        return Vec::new();
    }
    if snapshot.view.problems.is_empty() {
        return vec!["nothing has been observed yet".to_owned()];
    }
    excerpt::lines(&snapshot.view.problems)
}

fn fresh(snapshot: &Snapshot) -> Vec<String> {
    let troubles = &snapshot.view.troubles;
    let mut lines: Vec<String> = troubles
        .iter()
        .take(excerpt::LINES)
        .map(|(watch, trouble)| excerpt::line(&format!("{watch}: {trouble}")))
        .collect();
    let recalled = snapshot.view.recalled.as_ref();
    if let Some(at) = recalled {
        lines.insert(0, format!("starting from what was known at {at}"));
    }
    if troubles.len() + recalled.iter().len() > lines.len() {
        lines.push(format!(
            "and {} more",
            troubles.len() + recalled.iter().len() - lines.len()
        ));
    }
    lines
}

/// Whether somebody leads; `None` where nobody is to.
fn leader(snapshot: &Snapshot) -> Option<Vec<String>> {
    let service = snapshot.service.as_ref()?;
    let lease = service
        .settings
        .lease_name()
        .map(|name| WatchKey::Lease { name });
    let trouble = lease.and_then(|lease| snapshot.view.troubles.get(&lease));
    (service.settings.topology == Topology::Leader).then(|| match service.world.election.progress {
        Progress::Finished => Vec::new(),
        _ if trouble.is_some() => vec![format!(
            "nobody leads: {}",
            excerpt::line(trouble.map_or("", String::as_str))
        )],
        Progress::NoQuorum => vec!["nobody leads, and the API server cannot be asked".to_owned()],
        Progress::None | Progress::InProgress => {
            vec!["nobody leads yet: the election goes on".to_owned()]
        }
    })
}

/// In the binding mode strict they hold back the first start; after it, and in the mode relaxed, they are shown.
fn binds(snapshot: &Snapshot) -> Vec<String> {
    excerpt::lines(snapshot.binds.iter().flat_map(binds::Status::problems))
}

fn rendered(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.waiting_for_binds {
        return vec!["nothing is rendered before the binds are satisfied".to_owned()];
    }
    match (&snapshot.service, snapshot.rejections.is_empty()) {
        (Some(_), _) => Vec::new(),
        (None, true) if snapshot.checking => {
            vec!["the check hook looks at the first configuration".to_owned()]
        }
        (None, true) => vec!["nothing has been rendered yet".to_owned()],
        (None, false) => excerpt::lines(&snapshot.rejections),
    }
}

fn running(snapshot: &Snapshot) -> Vec<String> {
    let status = &snapshot.status;
    if status.stopping && snapshot.view.departing.is_none() {
        // The kubelet is about to restart the container, or the node goes down: no endpoint says so but we.
        return vec!["stopping".to_owned()];
    }
    if status.pid.is_some() {
        return Vec::new();
    }
    let down = match status.phase {
        Phase::Waiting => "not started".to_owned(),
        Phase::Initializing => return vec!["the init hook runs".to_owned()],
        Phase::BackingOff => {
            let last = status
                .last_process
                .map(|last| last.reason.as_str())
                .unwrap_or_default();
            format!(
                "down, waiting for the next start ({last}, {} restarts)",
                status.restart_count
            )
        }
        _ => "down".to_owned(),
    };
    // Of what ended as it was told there is nothing to say.
    let last = status.last_end.as_deref().filter(|last| !last.wanted);
    vec![match last {
        Some(last) => {
            let text = format!("{down}: the {} hook {}", last.job.name(), last.account());
            excerpt::line(&printable::line(&text))
        }
        None => down,
    }]
}

fn healthy(snapshot: &Snapshot) -> Vec<String> {
    match snapshot.status.health {
        Health::Ok | Health::Warning => Vec::new(),
        Health::Critical | Health::Unknown => {
            vec![excerpt::line(&printable::line(
                &snapshot.status.health_line(),
            ))]
        }
    }
}

fn accepted(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.service.is_none() {
        return Vec::new();
    }
    let parts = [
        &snapshot.rejections,
        &snapshot.view.problems,
        &snapshot.pending,
    ];
    let reasons = parts.into_iter().flatten();
    excerpt::lines(reasons.chain(&snapshot.status.reconfigure_failure))
}
