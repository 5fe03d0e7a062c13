//! Explains why a group's stability window is longer than the setting.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kubesup_check::Subject;
use kubesup_settings::printable;
use kubesup_state::pod::probes::Probes;

use crate::commands::pod_settings::PodSettings;

/// Returns the length of the members' window and its cause, if the window exceeds the setting of this Pod template.
pub(super) fn explain(length: Duration, template: &Pod) -> Option<String> {
    let settings = PodSettings::of(template.clone()).parsed()?;
    let setting = settings.stability_window;
    if length <= setting {
        return None;
    }
    let subject = Subject::in_cluster(template.clone(), None);
    let probes = Probes::of(template, subject.manifest()?);
    Some(match probes.longer_window(&settings, Duration::ZERO) {
        Some(window) if window.length == length => {
            printable::line(&window.to_string()).into_owned()
        }
        // A webhook can add a container with a probe.
        _ => format!(
            "{length:?} instead of {setting:?}, because the Pods differ from their template; run kubesup status to see \
             whether a probe is the cause"
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_probe_only_if_it_explains_members_window() {
        let template = serde_json::from_value(json!({
            "metadata": {"name": "web", "annotations": {"kubesup.dev/stability-window": "10s"}},
            "spec": {"containers": [
                {"name": "web", "command": ["/kubesup/kubesup", "run", "--", "nginx"]},
                {"name": "exporter", "livenessProbe": {"tcpSocket": {"port": 9113}}},
            ]},
        }))
        .expect("a Pod");
        let explained = |seconds| explain(Duration::from_secs(seconds), &template);
        assert_eq!(explained(10), None);
        assert_eq!(
            explained(31).expect("a cause"),
            "31s instead of 10s, because the liveness probe of container exporter can take 31s to fail"
        );
        let injected = explained(63).expect("a hint");
        assert!(
            injected.starts_with("63s instead of 10s, because the Pods differ"),
            "{injected}"
        );
    }
}
