//! Decides how the Pods of one workload differ from a checkout, and describes that, without any I/O.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod;
use kubesup_cluster::access::AccessError;
use kubesup_rollout::{Blob, ConfigMapRevision, ConfigMapRevisionId, Contents, Load, Row};
use kubesup_settings::{printable, truncate};

use super::template;
use crate::commands::failure::{EXIT_FAILURE, EXIT_QUERY_FAILED};
use crate::commands::rollout::revisions::Revisions;
use crate::display::diff;
use crate::display::table::ColorMode;

/// Maximum number of Pods, keys or parts of a template that a line names.
const MAX_NAMES: usize = 5;

/// The result of a comparison. The highest one decides the exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Same,
    Different,
    Unknown,
}

impl Outcome {
    /// Returns the exit status that `kubectl diff` has for this result.
    pub(super) fn exit_status(self) -> i32 {
        match self {
            Outcome::Same => 0,
            Outcome::Different => EXIT_FAILURE,
            Outcome::Unknown => EXIT_QUERY_FAILED,
        }
    }
}

/// The differences between a checkout and the Pods of one workload.
pub(super) struct Comparison {
    checkout: ConfigMapRevision,
    findings: Vec<(Outcome, String)>,
    /// The other revisions that Pods run.
    others: Vec<ConfigMapRevision>,
}

impl Comparison {
    /// Returns the comparison for a workload that does not exist.
    pub(super) fn without_workload(checkout: ConfigMapRevision) -> Comparison {
        Comparison {
            checkout,
            findings: vec![(
                Outcome::Different,
                "The workload does not exist.".to_owned(),
            )],
            others: vec![ConfigMapRevision::new(Contents::new())],
        }
    }

    /// Compares the checkout's ConfigMaps with the revision that each Pod has reported. `missing` has the cluster's
    /// ConfigMaps that the checkout lacks.
    pub(super) fn new(own: &Contents, missing: Contents, revisions: &Revisions) -> Comparison {
        let names = list(missing.keys().cloned());
        let mut comparison = Comparison {
            checkout: ConfigMapRevision::new(missing.into_iter().chain(own.clone()).collect()),
            findings: Vec::new(),
            others: Vec::new(),
        };
        if !names.is_empty() {
            // The cluster always matches itself.
            let outcome = if own.is_empty() {
                Outcome::Unknown
            } else {
                Outcome::Same
            };
            comparison.add(outcome, format!("The checkout lacks ConfigMap {names}, so its revision has the cluster's content"));
        }
        let (group, latest) = (&revisions.group, revisions.live.revision.id());
        let mut counts = BTreeMap::<ConfigMapRevisionId, u64>::new();
        for row in revisions.members.iter().filter_map(|it| it.row) {
            *counts.entry(row.revision).or_default() += 1;
        }
        let total: u64 = counts.values().sum();
        for (id, count) in counts {
            let verb = if count == 1 { "runs" } else { "run" };
            let text = format!(
                "{count} of {} {verb} revision {id}",
                printable::count(total, "Pod")
            );
            comparison.add_revision(id, text, revisions);
        }
        let has_failed = group.target == latest && group.failure().is_some();
        if revisions.workload.workload.replicas == 0 && total == 0 {
            let next = if has_failed { group.stable } else { latest };
            let text =
                format!("The workload has no Pods. A new Pod would start with revision {next}");
            comparison.add_revision(next, text, revisions);
        } else if total == 0 {
            comparison.add(
                Outcome::Unknown,
                "No Pod has reported its revision".to_owned(),
            );
        }
        comparison.add_unsettled_pods(revisions);
        if has_failed {
            let text =
                format!("The ConfigMaps in the cluster have revision {latest}, which has failed");
            comparison.add(Outcome::Same, text);
        } else if latest != comparison.checkout.id() {
            comparison.add(
                Outcome::Same,
                format!("The ConfigMaps in the cluster have revision {latest}"),
            );
        }
        comparison
    }

    fn add_revision(&mut self, id: ConfigMapRevisionId, text: String, revisions: &Revisions) {
        if id == self.checkout.id() {
            self.add(Outcome::Same, text);
        } else if let Some(content) = revisions.timeline.content(id) {
            self.others.push(content.clone());
            self.add(Outcome::Different, text);
        } else {
            self.add(
                Outcome::Different,
                format!("{text}, of which the history has no copy"),
            );
        }
    }

    /// Adds the Pods whose revision alone does not show what they run.
    fn add_unsettled_pods(&mut self, revisions: &Revisions) {
        let is_loading = |row: Row| row.slot.is_some() && !row.outcome.has_worked();
        let lacks_inputs =
            |row: Row| row.load == Load::Pending || row.load == Load::Rejected(row.revision);
        let mut pods = BTreeMap::<(Outcome, &str), Vec<String>>::new();
        for member in &revisions.members {
            let finding = match member.row {
                None if member.available => (Outcome::Unknown, "The revision is unknown on"),
                None => (Outcome::Same, "No program is ready on"),
                Some(row) if is_loading(row) => {
                    (Outcome::Different, "A change is not loaded yet on")
                }
                Some(row) if lacks_inputs(row) => (
                    Outcome::Different,
                    "The current Secrets, watched files or endpoints are not loaded on",
                ),
                Some(_) => continue,
            };
            pods.entry(finding).or_default().push(member.name.clone());
        }
        for ((outcome, text), names) in pods {
            self.add(outcome, format!("{text} {}", list(names)));
        }
    }

    /// Compares the checkout's Pod template with the workload.
    pub(super) fn add_template(&mut self, checkout: &Pod, revisions: &Revisions) {
        let parts = template::differences(checkout, &revisions.workload.pod);
        if !parts.is_empty() {
            let text = format!(
                "The Pod template differs in {}. kubectl diff has the details",
                list(parts)
            );
            self.add(Outcome::Different, text);
        } else if revisions.is_updating {
            let text = "The rolling update to the current Pod template has not finished";
            self.add(Outcome::Different, text.to_owned());
        }
    }

    /// Compares an object that belongs to no revision with the result of reading it. Names only its keys.
    pub(super) fn add_object(
        &mut self,
        object: &str,
        checkout: &BTreeMap<String, Blob>,
        live: Result<Option<BTreeMap<String, Blob>>, AccessError>,
    ) {
        match live {
            Err(error) => self.add(
                Outcome::Unknown,
                format!("{object} cannot be read: {error}"),
            ),
            Ok(None) => self.add(Outcome::Different, format!("{object} does not exist")),
            Ok(Some(live)) if live != *checkout => {
                let keys: BTreeSet<_> = live.keys().chain(checkout.keys()).collect();
                let keys = keys
                    .into_iter()
                    .filter(|key| live.get(*key) != checkout.get(*key));
                self.add(
                    Outcome::Different,
                    format!("{object} differs in {}", list(keys.cloned())),
                );
            }
            Ok(Some(_)) => {}
        }
    }

    fn add(&mut self, outcome: Outcome, sentence: String) {
        self.findings.push((outcome, sentence + "."));
    }

    pub(super) fn outcome(&self) -> Outcome {
        let outcomes = self.findings.iter().map(|(outcome, _)| *outcome);
        outcomes.max().unwrap_or(Outcome::Unknown)
    }

    /// Returns the escaped report.
    pub(super) fn text(&self, workload: &str, color: ColorMode) -> String {
        let findings = self.findings.iter().map(|(_, it)| format!("  {it}"));
        let lines = std::iter::once(heading(workload, &self.checkout)).chain(findings);
        let lines = lines.map(|it| printable::line(&it).into_owned() + "\n");
        let diffs = (self.others.iter()).map(|it| diff::unified(it, &self.checkout, color));
        lines.chain(diffs).collect()
    }
}

/// Returns the first line about a workload.
pub(super) fn heading(workload: &str, checkout: &ConfigMapRevision) -> String {
    format!("{workload}: the checkout has revision {}", checkout.id())
}

fn list(names: impl IntoIterator<Item = String>) -> String {
    truncate::list(names.into_iter(), MAX_NAMES)
}
