//! Measures the latency from sending a ConfigMap edit until the `reconfigure` hook runs.

use std::time::Instant;

use serde_json::json;

use super::baseline::BaselineProcess;
use super::measure::{Budget, FifoNotifier, Row, median, millis};
use crate::support::api_server::{ApiServer, User};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// Enough samples for a stable median on a busy machine.
const EDITS: u32 = 60;
/// The default of the setting `debounce`.
const DEBOUNCE_MILLIS: f64 = 50.0;

pub fn measure() -> Vec<Row> {
    let (immediate, baseline_ms) = edits(Some("0s"));
    let (debounced, second_baseline_ms) = edits(None);
    vec![
        Row {
            label: "ConfigMap edit → `reconfigure` hook running, no debounce",
            measured: immediate,
            unit: "ms",
            compared: Some((baseline_ms, "minimal watcher that renders and writes")),
            budget: Budget::TimesCompared(2.0),
        },
        Row {
            label: "ConfigMap edit → `reconfigure` hook running, defaults",
            measured: debounced,
            unit: "ms",
            compared: Some((
                second_baseline_ms + DEBOUNCE_MILLIS,
                "the same watcher, plus the debounce period",
            )),
            budget: Budget::TimesCompared(1.5),
        },
    ]
}

/// Returns the median latencies of kubesup and of the baseline watcher for the same edits.
fn edits(debounce: Option<&str>) -> (f64, f64) {
    let server = ApiServer::shared();
    let namespace = Namespace::new(server);
    namespace.grant(&["demo-config"]);
    namespace.endpoints(&[]);
    namespace.config_map("demo-config", json!({"number": "0"}));
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = TestDir::new();
    let hook = FifoNotifier::new(package.path(), "hook-bell");
    let baseline_notifier = FifoNotifier::new(package.path(), "bare-bell");
    package
        .write("config/number", "{{cfg.number}}")
        .write("hooks/run", "#!/bin/sh\nexec sleep 10000\n")
        .write(
            "hooks/reconfigure",
            &format!("#!/bin/sh\n{}\n", hook.notify()),
        );
    let mut kubesup = namespace.kubesup().package(package.path());
    if let Some(debounce) = debounce {
        kubesup = kubesup.flag("--debounce", debounce);
    }
    let kubesup = kubesup.start();
    kubesup.wait_ready();
    let mut bare = BaselineProcess::start(&[
        "bare-watch",
        &server.kubeconfig(User::Admin).display().to_string(),
        &namespace.name,
        "demo-config",
        &package.path().join("bare").display().to_string(),
        &baseline_notifier.path.display().to_string(),
    ]);
    bare.first_line();
    baseline_notifier.wait();
    let mut times = (Vec::new(), Vec::new());
    for number in 1..=EDITS {
        let sent = Instant::now();
        namespace.config_map("demo-config", json!({"number": number.to_string()}));
        times.0.push(millis(hook.wait() - sent));
        times.1.push(millis(baseline_notifier.wait() - sent));
    }
    (median(times.0), median(times.1))
}
