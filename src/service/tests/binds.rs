//! Tests the first start with an unready bind, and the status after a change of the endpoints.

use kubesup_state::{Delta, TypedDelta, WatchKey};

use super::*;

/// Sets the only endpoint of the bound Service `pg`.
pub(super) fn see_endpoint(simulator: &mut Simulator, ready: bool) {
    let slice = json!({
        "metadata": {"name": "pg-1", "labels": {"kubernetes.io/service-name": "pg"}},
        "addressType": "IPv4", "endpoints": [{"addresses": ["10.2.0.1"], "conditions": {"ready": ready}}],
    });
    let slices = WatchKey::BoundSlices {
        namespace: None,
        services: ["pg".to_owned()].into(),
    };
    let service = WatchKey::BoundService {
        namespace: None,
        service: "pg".to_owned(),
    };
    let slice = serde_json::from_value(slice).expect("an EndpointSlice");
    simulator.send(Input::Observed(vec![
        slices.update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice]))),
        service.update(TypedDelta::Services(Delta::Reset(Vec::new()))),
    ]));
}

fn with_unready_bind(mode: &str) -> Simulator {
    let mut simulator = Simulator::new(&[(Key::Bind, "db:pg"), (Key::BindingMode, mode)]);
    simulator.see_pod(json!({}));
    simulator.see_config("a");
    see_endpoint(&mut simulator, false);
    simulator
}

#[test]
fn unready_bind_does_not_delay_first_start() {
    let simulator = with_unready_bind("strict");
    assert_eq!(simulator.started, [Hook::Run]);
    assert_eq!(simulator.service.snapshot().binds[0].unsatisfied, None);
}

#[test]
fn relaxed_bind_does_not_wait() {
    assert_eq!(with_unready_bind("relaxed").started, [Hook::Run]);
}

#[test]
fn unwritten_endpoints_do_not_reject_running_revision() {
    let mut simulator = with_unready_bind("relaxed");
    simulator.fails_writes = true;
    see_endpoint(&mut simulator, true);
    simulator.advance(S);
    let snapshot = simulator.service.snapshot();
    assert_eq!(snapshot.config_errors.len(), 1);
    assert_eq!(snapshot.revision_states().rejected, None);

    simulator.see_config("b");
    simulator.advance(S);
    let snapshot = simulator.service.snapshot();
    assert_eq!(
        snapshot.revision_states().rejected,
        snapshot.revisions.latest.as_ref()
    );
}
