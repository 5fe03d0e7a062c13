//! Tests when an ignored annotation prevents the start.

use super::*;

const TYPO: &str = "kubesup.dev/healthcheck";
const START: &str = "2026-01-01T00:00:00Z";
const LATER: &str = "2026-01-01T00:00:05Z";

/// Sends a Pod with this annotation, `Ready` condition and restart count.
fn see(store: &mut Store, annotation: &str, ready: (&str, &str), restarts: u32) -> ObservedState {
    let mut pod = pod(
        "u",
        json!({annotation: "x", "kubesup.dev/rollout": "parallel"}),
    );
    pod.status = Some(object(json!({
        "podIP": "10.0.0.1",
        "startTime": START,
        "conditions": [{"type": "Ready", "status": ready.0, "lastTransitionTime": ready.1}],
        "containerStatuses": [{"name": "demo", "restartCount": restarts}],
    })));
    store.apply(WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![pod]))));
    store.apply(slices(&["10.0.0.1"]));
    store.observed_state()
}

#[test]
fn ignored_annotation_stops_only_never_ready_pod() {
    for annotation in [TYPO, "demo.kubesup.dev/healthcheck", "kubesup.dev/root"] {
        for (ready, restarts, starts) in [
            (("False", START), 0, false),
            (("False", START), 1, false),
            (("False", LATER), 1, true),
            (("True", LATER), 0, true),
        ] {
            let observed = see(&mut store().in_cluster(), annotation, ready, restarts);
            let case = format!("{annotation} {ready:?} {restarts}");
            assert_eq!(observed.state.is_some(), starts, "{case}");
            assert_eq!(observed.problems.is_empty(), starts, "{case}");
            assert_eq!(observed.warnings.len(), 1, "{case}");
        }
    }
}

#[test]
fn corrected_pod_starts_and_later_annotation_only_warns() {
    let (mut store, unready) = (store().in_cluster(), ("False", START));
    let problem = see(&mut store, TYPO, unready, 0).problems[0].to_string();
    let fix = "did you mean kubesup.dev/health-check? (correct or remove";
    assert!(problem.contains(fix), "{problem}");
    assert!(see(&mut store, "other", unready, 0).state.is_some());
    let running = see(&mut store, TYPO, unready, 0);
    assert_eq!((running.problems, running.warnings.len()), (vec![], 1));
}
