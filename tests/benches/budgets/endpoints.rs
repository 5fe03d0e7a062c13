//! Measures a large group: memory with many endpoints, and CPU time for one endpoint change.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

use super::measure::{Budget, Row, cpu_time, millis, resident};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, SERVICE};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// The default maximum number of endpoints that the EndpointSlice controller puts in one slice.
const ENDPOINTS_PER_SLICE: usize = 100;
const CHANGES: u32 = 10;
const LIST: &str = "{{#each svc.members}}{{sys.ip}}\n{{/each}}";

pub fn measure() -> Vec<Row> {
    let names = [
        (
            "10,000 endpoints, no template lists them: memory",
            "… one endpoint change",
        ),
        (
            "10,000 endpoints, a template lists them: memory",
            "… one endpoint change",
        ),
        (
            "1,000 endpoints, a template lists them: memory",
            "… one endpoint change",
        ),
    ];
    let cases = [(10_000, None), (10_000, Some(LIST)), (1_000, Some(LIST))];
    let budgets = [(32.0, 20.0), (192.0, 250.0), (32.0, 25.0)];
    let mut rows = Vec::new();
    for ((count, template), ((memory, change), (memory_budget, change_budget))) in
        cases.into_iter().zip(names.into_iter().zip(budgets))
    {
        let (measured_memory, measured_change) = group(count, template);
        let row = |what, measured, unit, limit| Row {
            label: what,
            measured,
            unit,
            compared: None,
            budget: Budget::AtMost(limit),
        };
        rows.push(row(memory, measured_memory, "MiB", memory_budget));
        rows.push(row(change, measured_change, "ms of CPU", change_budget));
    }
    rows
}

/// Returns kubesup's resident memory in MiB and CPU time in ms for one change, in a group of `count` endpoints.
fn group(count: usize, template: Option<&str>) -> (f64, f64) {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.put::<Service>(
        json!({"metadata": {"name": SERVICE}, "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 8080}]}}),
    );
    for slice in 0..count / ENDPOINTS_PER_SLICE {
        put_slice(&namespace, slice, true);
    }
    namespace.pod(json!({}));
    let package = demo_package();
    if let Some(template) = template {
        package.write("config/peers", template);
        package.write("hooks/reconfigure", "#!/bin/sh\n");
    }
    let kubesup = start(&namespace, &package, count);
    let before = cpu_time(kubesup.pid());
    for change in 0..CHANGES {
        put_slice(&namespace, 0, change % 2 == 1);
        // Wait longer than the debounce period so that each change is rendered separately.
        std::thread::sleep(Duration::from_millis(400));
    }
    wait_idle(&kubesup);
    let change = millis(cpu_time(kubesup.pid()).saturating_sub(before)) / f64::from(CHANGES);
    (resident(kubesup.pid()), change)
}

fn start(namespace: &Namespace<'_>, package: &TestDir, count: usize) -> Kubesup {
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    wait_until(
        "kubesup has observed all endpoints",
        || members(&kubesup),
        |members| *members == count + 1,
    );
    wait_idle(&kubesup);
    kubesup
}

/// Reads the member count from the metrics, whose size does not depend on the group size.
fn members(kubesup: &Kubesup) -> usize {
    let metrics = kubesup.get("/metrics").1;
    let states = metrics
        .lines()
        .filter(|line| line.starts_with("kubesup_members{"));
    states
        .filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok())
        .sum()
}

/// Waits until kubesup is idle.
fn wait_idle(kubesup: &Kubesup) {
    let mut last = Duration::ZERO;
    wait_until(
        "kubesup is idle",
        || {
            std::thread::sleep(Duration::from_millis(300));
            let now = cpu_time(kubesup.pid());
            let spent = now.saturating_sub(last);
            last = now;
            spent
        },
        |spent| *spent < Duration::from_millis(2),
    );
}

/// Creates or updates an EndpointSlice. `first_ready` sets the readiness of its first endpoint.
fn put_slice(namespace: &Namespace<'_>, slice: usize, first_ready: bool) {
    namespace.put::<EndpointSlice>(endpoint_slice(namespace, SERVICE, slice, first_ready));
}

/// Returns a full EndpointSlice with the name `SERVICE-SLICE`.
pub fn endpoint_slice(
    namespace: &Namespace<'_>,
    service: &str,
    slice: usize,
    first_ready: bool,
) -> Value {
    let endpoints: Vec<Value> = (0..ENDPOINTS_PER_SLICE)
        .map(|index| {
            let number = slice * ENDPOINTS_PER_SLICE + index;
            let (high, low) = (number / 250, number % 250 + 1);
            json!({
                "addresses": [format!("10.{}.{}.{low}", 100 + high / 250, high % 250)],
                "conditions": {"ready": index > 0 || first_ready, "serving": true, "terminating": false},
                "hostname": format!("db-{number}"), "nodeName": "node-1", "zone": "a",
                "targetRef": {"kind": "Pod", "name": format!("db-{number}"), "namespace": namespace.name, "uid": format!("00000000-0000-0000-0000-{number:012}")},
            })
        })
        .collect();
    json!({
        "metadata": {"name": format!("{service}-{slice}"), "labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
    })
}
