//! Keeps a new Pod from starting with an annotation that kubesup would ignore.
//!
//! The Pod stays unready, so its release stalls while the previous Pods keep serving. A Pod that may have served only
//! gets a warning, because anyone who can annotate it could otherwise cause an outage at its next restart.

use k8s_openapi::api::core::v1::Pod;

use super::{Present, Store};
use crate::Problem;
use crate::pod::container_status;

impl Store {
    /// Returns a problem for each ignored annotation, if they prevent the first cluster state.
    pub(super) fn annotation_problems(&self, present: &Present) -> Vec<Problem> {
        let is_first_start = self.is_in_cluster && self.state.is_none();
        if !is_first_start || may_have_served(&present.source, &present.own.container.name) {
            return Vec::new();
        }
        let messages = present.warnings.iter().cloned();
        messages.map(Problem::IgnoredAnnotation).collect()
    }
}

/// Returns whether the Pod is ready, or may have been ready with a previous container.
///
/// A Pod without a readiness probe is ready as soon as kubesup runs. Waiting could not stall its release.
fn may_have_served(pod: &Pod, container: &str) -> bool {
    let Some(status) = &pod.status else {
        return false;
    };
    let mut conditions = status.conditions.iter().flatten();
    let ready = conditions.find(|condition| condition.type_ == "Ready");
    if ready.is_some_and(|ready| ready.status == "True") {
        return true;
    }
    let has_restarted = container_status(pod, container).is_some_and(|it| it.restart_count > 0);
    // A liveness probe of the program restarts a container that waits, which must not let the release continue.
    let unready_since = ready.and_then(|ready| ready.last_transition_time.as_ref());
    let was_never_ready = match (unready_since, &status.start_time) {
        (Some(since), Some(start)) => since <= start,
        _ => false,
    };
    has_restarted && !was_never_ready
}
