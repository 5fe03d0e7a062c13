//! Checks the Pod's Service, whose endpoints are the members, and the bound Services.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Pod, Service};
use kubesup_settings::names::{EXPORT_PREFIX, ROLE_LABEL};
use kubesup_settings::{Bind, Settings};

use super::pod::runs_to_completion;
use super::{Finding, Inventory, Rule, Subject};

/// Labels that a controller adds to Pods, so the Pod template does not contain them.
const CONTROLLER_LABELS: [&str; 9] = [
    "job-name",
    "controller-uid",
    "controller-revision-hash",
    "pod-template-hash",
    "rollouts-pod-template-hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    ROLE_LABEL,
];
/// The prefix of the other labels that the Job controller adds.
const JOB_LABEL_PREFIX: &str = "batch.kubernetes.io/";

pub(super) fn findings(
    subject: &Subject,
    settings: &Settings,
    namespace: &str,
    inventory: &Inventory,
) -> Vec<Finding> {
    let own = match &settings.service {
        Some(service) => Some(check_peer_service(
            &subject.pod,
            service,
            namespace,
            inventory,
        )),
        None => check_without_service(subject, settings, inventory),
    };
    let binds = settings.binds.iter();
    let binds = binds.map(|bind| check_bind(bind, namespace, inventory));
    own.into_iter().chain(binds).collect()
}

/// Checks a Pod without the `service` setting. This is normal if the Pod runs to completion or belongs to no Service.
fn check_without_service(
    subject: &Subject,
    settings: &Settings,
    inventory: &Inventory,
) -> Option<Finding> {
    if runs_to_completion(subject, settings) {
        return None;
    }
    let text = "no Service is configured: the group contains only this Pod";
    Some(match service_suggestion(&inventory.selecting_services) {
        None => Finding::ok(Rule::NoService, text),
        Some(lines) => {
            let finding =
                Finding::violation(Rule::NoService, text).with_field("/metadata/annotations");
            finding.with_suggestion(&lines)
        }
    })
}

/// Returns manifest lines that configure a Service that selects the Pod, if any.
pub(super) fn service_suggestion(selecting: &[String]) -> Option<[String; 3]> {
    let (first, others) = selecting.split_first()?;
    let others = if others.is_empty() {
        String::new()
    } else {
        format!("   # or {}", others.join(", "))
    };
    Some([
        "metadata:".to_owned(),
        "  annotations:".to_owned(),
        format!("    kubesup.dev/service: {first}{others}"),
    ])
}

fn check_peer_service(pod: &Pod, service: &str, namespace: &str, inventory: &Inventory) -> Finding {
    let object = format!("{namespace}/{service}");
    let name = format!("Service {object}");
    if let Some(found) = inventory.services.get(&object) {
        return check_membership(pod, service, found).with_object(name);
    }
    let text = format!("{name}: not found, so startup waits for its EndpointSlices");
    Finding::violation(Rule::ServiceMissing, text)
        .with_field("/metadata/annotations/kubesup.dev~1service")
        .with_suggestion(&[
            "apiVersion: v1",
            "kind: Service",
            &format!("metadata: {{name: {service}, namespace: {namespace}}}"),
            "spec: {clusterIP: None, selector: {…}, ports: […]}",
        ])
}

/// Checks that an existing Service makes this Pod a member.
fn check_membership(pod: &Pod, name: &str, service: &Service) -> Finding {
    let spec = service.spec.clone().unwrap_or_default();
    if let Some(host) = external_name(service) {
        let text =
            format!("type ExternalName ({host}) has no EndpointSlices, which blocks startup");
        return Finding::violation(Rule::ServiceSelector, text)
            .with_field("/spec/type")
            .with_suggestion(&["spec: {clusterIP: None, selector: {…}}"]);
    }
    let unmet = unmet(service, pod);
    if !unmet.is_empty() {
        let text = format!(
            "the selector does not match this Pod, so other members cannot discover the Pod; missing labels: {}",
            unmet.join(", ")
        );
        let labels = format!("  labels: {{{}}}", unmet.join(", "));
        return Finding::violation(Rule::ServiceSelector, text)
            .with_field("/spec/selector")
            .with_suggestion(&["metadata:", &labels]);
    }
    let is_headless = spec.cluster_ip.as_deref() == Some("None");
    let subdomain = pod.spec.as_ref().and_then(|spec| spec.subdomain.as_deref());
    if !is_headless && subdomain == Some(name) {
        let text =
            "not headless: peer discovery works, but the DNS names of the Pods do not resolve";
        return Finding::violation(Rule::ServiceNotHeadless, text)
            .with_field("/spec")
            .with_suggestion(&["spec:", "  clusterIP: None"]);
    }
    let mut text = "provides the members".to_owned();
    if spec.selector.unwrap_or_default().is_empty() {
        text.push_str("; without a selector, another controller must manage the endpoints");
    } else if is_headless && spec.publish_not_ready_addresses != Some(true) {
        text.push_str("; a Pod has a DNS name only when ready (see publishNotReadyAddresses)");
    }
    Finding::ok(Rule::ServiceSelector, text)
}

/// Returns the selector entries that the Pod does not match, as `key: value`.
pub(super) fn unmet(service: &Service, pod: &Pod) -> Vec<String> {
    let labels = pod.metadata.labels.as_ref();
    let is_met = |key: &String, value: &String| match labels.and_then(|labels| labels.get(key)) {
        Some(label) => label == value,
        None => CONTROLLER_LABELS.contains(&key.as_str()) || key.starts_with(JOB_LABEL_PREFIX),
    };
    let selector = service
        .spec
        .iter()
        .filter_map(|spec| spec.selector.as_ref());
    let unmet = selector
        .flatten()
        .filter(|(key, value)| !is_met(key, value));
    unmet
        .map(|(key, value)| format!("{key}: {value}"))
        .collect()
}

fn external_name(service: &Service) -> Option<&str> {
    let spec = service.spec.as_ref()?;
    let is_external = spec.type_.as_deref() == Some("ExternalName");
    is_external.then(|| spec.external_name.as_deref().unwrap_or_default())
}

fn check_bind(bind: &Bind, namespace: &str, inventory: &Inventory) -> Finding {
    let bind_namespace = bind.namespace.as_deref().unwrap_or(namespace);
    let object = format!("{bind_namespace}/{}", bind.service);
    let violation = |text: &str| {
        let text = format!("bind {}: Service {object}: {text}", bind.name);
        Finding::violation(Rule::Bind, text).with_field("/metadata/annotations/kubesup.dev~1bind")
    };
    let Some(service) = inventory.services.get(&object) else {
        let command = format!("kubectl get services -n {bind_namespace}");
        return violation("not found").with_suggestion(&[command]);
    };
    if let Some(host) = external_name(service) {
        let text = format!("type ExternalName ({host}) has no endpoints to bind");
        return violation(&text);
    }
    let exports = exports(service);
    let required = inventory
        .required_exports
        .get(&bind.name)
        .into_iter()
        .flatten();
    let missing: Vec<&str> = required
        .filter(|export| !exports.contains(export.as_str()))
        .map(String::as_str)
        .collect();
    if missing.is_empty() {
        let text = format!("bind {}: Service {object}", bind.name);
        return Finding::ok(Rule::Bind, text);
    }
    let names = missing.join(", ");
    let mut suggestion = vec!["metadata:".to_owned(), "  annotations:".to_owned()];
    for export in &missing {
        suggestion.push(format!("    {EXPORT_PREFIX}{export}: VALUE"));
    }
    let text = format!("does not export {names}, which the package requires");
    violation(&text).with_suggestion(&suggestion)
}

/// Returns the Service's export names: its export annotations, its named ports, and `port` for the first port.
fn exports(service: &Service) -> BTreeSet<&str> {
    let spec = service.spec.as_ref();
    let ports = spec.and_then(|spec| spec.ports.as_deref());
    let ports = ports.unwrap_or_default();
    let annotations = service.metadata.annotations.iter().flatten();
    let annotated = annotations.filter_map(|(name, _)| name.strip_prefix(EXPORT_PREFIX));
    let named = ports.iter().filter_map(|port| port.name.as_deref());
    let first = ports.first().map(|_| "port");
    annotated.chain(named).chain(first).collect()
}
