//! Measures the latency from sending a change to a bound Service's EndpointSlice until the `reconfigure` hook runs.

use std::fs;
use std::time::Instant;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::json;

use super::baseline::BaselineProcess;
use super::endpoints::endpoint_slice;
use super::measure::{Budget, FifoNotifier, Row, median, millis};
use crate::support::api_server::User;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// Enough samples for a stable median on a busy machine.
const CHANGES: u32 = 60;
const TEMPLATE: &str =
    "{{#eachAlive bind.db.members as |m|}}server {{m.sys.ip}}:{{m.cfg.port}};\n{{/eachAlive}}";

pub fn measure() -> Vec<Row> {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["services"], "verbs": ["list", "watch"]}),
    ]);
    namespace.put::<Service>(
        json!({"metadata": {"name": "db"}, "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 8080}]}}),
    );
    let mut slice = endpoint_slice(&namespace, "db", 0, true);
    namespace.put::<EndpointSlice>(slice.clone());
    namespace.pod(json!({"kubesup.dev/bind": "db:db"}));
    let package = TestDir::new();
    let hook = FifoNotifier::new(package.path(), "hook-fifo");
    let baseline_notifier = FifoNotifier::new(package.path(), "baseline-fifo");
    package
        .write("config/servers", TEMPLATE)
        .write("hooks/run", "#!/bin/sh\nexec sleep 10000\n")
        .write(
            "hooks/reconfigure",
            &format!("#!/bin/sh\n{}\n", hook.notify()),
        );
    let kubesup = namespace.kubesup().package(package.path());
    let kubesup = kubesup.flag("--debounce", "0s").start();
    kubesup.wait_ready();
    let baseline_file = package.path().join("baseline");
    let _baseline = BaselineProcess::start(&[
        "bare-watch-slice",
        &namespace
            .server()
            .kubeconfig(User::Admin)
            .display()
            .to_string(),
        &namespace.name,
        "db-0",
        &baseline_file.display().to_string(),
        &baseline_notifier.path.display().to_string(),
    ]);
    baseline_notifier.wait();
    let (mut times, mut baseline_times) = (Vec::new(), Vec::new());
    for number in 1..=CHANGES {
        slice["endpoints"][0]["addresses"] = json!([format!("10.200.0.{number}")]);
        let change = slice.clone();
        let sent = Instant::now();
        namespace.put::<EndpointSlice>(change);
        times.push(millis(hook.wait() - sent));
        baseline_times.push(millis(baseline_notifier.wait() - sent));
        assert_eq!(
            sorted_lines(&kubesup.read("config/servers")),
            sorted_lines(&fs::read_to_string(&baseline_file).expect("a file")),
            "kubesup and the baseline must render the same servers"
        );
    }
    vec![Row {
        label: "EndpointSlice change in a bind with 100 endpoints → `reconfigure` hook running, no debounce",
        measured: median(times),
        unit: "ms",
        compared: Some((
            median(baseline_times),
            "minimal watcher that renders and writes",
        )),
        budget: Budget::TimesCompared(2.0),
    }]
}

fn sorted_lines(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().collect();
    lines.sort_unstable();
    lines
}
