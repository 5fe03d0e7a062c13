//! Owns what is refused of what makes Pods: its selector, and the template. Never looks into a container.

use super::at::{At, Refusals};
use super::{metadata, pods};

/// Of the `spec` of a kind that makes Pods; other kinds have nothing to judge.
pub(super) fn workload(kind: &str, spec: &At<'_>, found: &mut Refusals) {
    match kind {
        "DaemonSet" | "Deployment" | "ReplicaSet" | "StatefulSet" => {
            let template = spec.get("template");
            selector(&spec.get("selector"), &template, found);
            let claims = spec.get("volumeClaimTemplates").items();
            let claims = claims.iter().map(|claim| claim.get("metadata").get("name"));
            let claims: Vec<&str> = claims.map(|name| name.text()).collect();
            self::template(&template, &["Always"], &claims, found);
        }
        "ReplicationController" => {
            let template = spec.get("template");
            let (selector, labels) = (spec.get("selector"), template.get("metadata").get("labels"));
            if selector.entries().is_empty() && labels.entries().is_empty() {
                selector.refuse("it is missing, and so are labels of the Pods", found);
            }
            fits(&template, has_all(&template, &selector.entries()), found);
            self::template(&template, &["Always"], &[], found);
        }
        "Job" if spec.get("manualSelector").is_true() => {
            selector(&spec.get("selector"), &spec.get("template"), found);
            job(spec, found);
        }
        "Job" => {
            no_selector(spec, found);
            job(spec, found);
        }
        "CronJob" => {
            spec.get("schedule").needs(|_| None, found);
            let spec = spec.get("jobTemplate").get("spec");
            no_selector(&spec, found);
            job(&spec, found);
        }
        _ => {}
    }
}

/// A Job gets one that no other has.
fn no_selector(spec: &At<'_>, found: &mut Refusals) {
    let selector = spec.get("selector");
    let parts = [
        selector.get("matchLabels"),
        selector.get("matchExpressions"),
    ];
    if parts.iter().any(|part| !part.is_empty()) {
        selector.refuse("a Job gets its own; leave it out", found);
    }
}

fn job(spec: &At<'_>, found: &mut Refusals) {
    let template = spec.get("template");
    let policy = template.get("spec").get("restartPolicy");
    if policy.text().is_empty() {
        policy.refuse("it is missing; a Job needs OnFailure or Never", found);
    }
    self::template(&template, &["OnFailure", "Never"], &[], found);
}

fn template(template: &At<'_>, policies: &[&str], claims: &[&str], found: &mut Refusals) {
    metadata::common(&template.get("metadata"), found);
    let spec = template.get("spec");
    spec.get("restartPolicy").one_of(policies, found);
    pods::spec(&spec, claims, found);
}

/// A selector must be there, and select the Pods that are made.
fn selector(selector: &At<'_>, template: &At<'_>, found: &mut Refusals) {
    let labels = selector.get("matchLabels").entries();
    let expressions = selector.get("matchExpressions").items();
    if labels.is_empty() && expressions.is_empty() {
        selector.refuse(
            "it is missing; name a label of the Pods in matchLabels",
            found,
        );
        return;
    }
    metadata::labels(&selector.get("matchLabels"), found);
    let is_met = expressions
        .iter()
        .all(|expression| meets(template, expression));
    fits(template, is_met && has_all(template, &labels), found);
}

fn fits(template: &At<'_>, is_selected: bool, found: &mut Refusals) {
    if !is_selected {
        let labels = template.get("metadata").get("labels");
        labels.refuse(
            "the selector does not match these labels of the Pods",
            found,
        );
    }
}

fn has_all(template: &At<'_>, wanted: &[(&str, At<'_>)]) -> bool {
    let labels = template.get("metadata").get("labels");
    let labels = labels.entries();
    wanted.iter().all(|(key, value)| {
        let mut labels = labels.iter();
        labels.any(|(name, label)| name == key && label.text() == value.text())
    })
}

fn meets(template: &At<'_>, expression: &At<'_>) -> bool {
    let labels = template.get("metadata").get("labels").entries();
    let key = expression.get("key");
    let mut labels = labels.iter();
    let label = labels.find(|(name, _)| *name == key.text());
    let values = expression.get("values").items();
    let is_among =
        label.is_some_and(|(_, label)| values.iter().any(|value| value.text() == label.text()));
    match expression.get("operator").text() {
        "In" => is_among,
        "NotIn" => !is_among,
        "Exists" => label.is_some(),
        "DoesNotExist" => label.is_none(),
        _ => false,
    }
}
