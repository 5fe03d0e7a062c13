//! Checks that the Pod's Service selects the Pod. Otherwise, each Pod runs as a group of one, without any error.

use kubesup_settings::names::ROLE_LABEL;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// Labels that a controller adds to Pods, so the Pod template does not contain them.
const CONTROLLER_LABELS: [&str; 8] = [
    "job-name",
    "controller-uid",
    "controller-revision-hash",
    "pod-template-hash",
    "rollouts-pod-template-hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
];

/// The prefix of the other labels that the Job controller adds.
const JOB_LABEL_PREFIX: &str = "batch.kubernetes.io/";

pub(crate) fn findings(target: &Target<'_>) -> Option<Finding> {
    let name = target.settings.service.as_ref()?;
    let selector = target.service(name)?.spec.as_ref()?.selector.as_ref()?;
    let labels = target.subject.pod.metadata.labels.as_ref();
    let mut missing = Vec::new();
    for (key, value) in selector {
        let matches = match labels.and_then(|labels| labels.get(key)) {
            Some(label) => label == value,
            None => CONTROLLER_LABELS.contains(&key.as_str()) || key.starts_with(JOB_LABEL_PREFIX),
        };
        if !matches {
            missing.push(format!("{key}: {value}"));
        }
    }
    let suggestion = if selector.contains_key(ROLE_LABEL) {
        format!("remove {ROLE_LABEL} from this selector, and select the role with a second Service")
    } else if missing.is_empty() {
        return None;
    } else {
        let labels = missing.join(", ");
        format!("fix the selector, or add to the Pod's labels: {{{labels}}}")
    };
    let text = format!(
        "the selector does not match every Pod, so the members of {} cannot discover each other",
        target.subject.object
    );
    Some(
        Finding::new(Rule::ServiceSelector, text)
            .with_object(format!("Service {}/{name}", target.namespace))
            .with_key("selector")
            .with_suggestion(&[suggestion]),
    )
}
