//! Random delays differ between Pods.

use super::*;

/// Returns the delays before the restarts of a program that keeps failing.
fn restart_delays(uid: &str) -> Vec<Duration> {
    let mut simulator = Simulator::new(&[]);
    simulator.see_pods(&[json!({
        "metadata": {"name": "db-0", "namespace": "shop", "uid": uid},
        "spec": {"containers": [{"name": "db"}]},
        "status": {"podIP": "10.0.0.1"},
    })]);
    let fail = |_| {
        simulator.end(Hook::Run, 1);
        let restart_at = simulator
            .service
            .lifecycle
            .next_deadline()
            .expect("a backoff");
        let delay = restart_at.saturating_sub(simulator.now);
        simulator.advance(delay);
        delay
    };
    (0..4).map(fail).collect()
}

#[test]
fn restart_backoff_differs_between_pods() {
    assert_ne!(restart_delays("u-0"), restart_delays("u-1"));
    assert_eq!(restart_delays("u-0"), restart_delays("u-0"));
}
