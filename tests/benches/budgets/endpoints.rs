//! Measures a large group: memory with many endpoints, and CPU time for one endpoint change.

use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};

use super::measure::{Budget, Row, cpu_time, median, millis, resident};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, SERVICE};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// The default maximum number of endpoints that the EndpointSlice controller puts in one slice.
const ENDPOINTS_PER_SLICE: usize = 100;
const CHANGES: u32 = 10;
const LIST: &str = "{{#each svc.members}}{{sys.ip}}\n{{/each}}";

/// A group to measure, and its budgets.
struct Case {
    label: &'static str,
    count: usize,
    template: Option<&'static str>,
    max_memory_mib: f64,
    /// The CPU time for one change, as a multiple of the result of [`parse_slices`].
    max_cpu_ratio: f64,
}

const CASES: [Case; 3] = [
    Case {
        label: "10,000 endpoints, no template lists them: memory",
        count: 10_000,
        template: None,
        max_memory_mib: 32.0,
        max_cpu_ratio: 0.2,
    },
    Case {
        label: "10,000 endpoints, a template lists them: memory",
        count: 10_000,
        template: Some(LIST),
        max_memory_mib: 192.0,
        max_cpu_ratio: 3.5,
    },
    Case {
        label: "1,000 endpoints, a template lists them: memory",
        count: 1_000,
        template: Some(LIST),
        max_memory_mib: 32.0,
        max_cpu_ratio: 3.5,
    },
];

pub fn measure() -> Vec<Row> {
    CASES.iter().flat_map(group).collect()
}

/// Returns kubesup's resident memory, and its CPU time for one change.
fn group(case: &Case) -> [Row; 2] {
    let count = case.count;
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
    if let Some(template) = case.template {
        package.write("config/peers", template);
        package.write("hooks/reconfigure", "#!/bin/sh\n");
    }
    let kubesup = start(&namespace, &package, count);
    let slice = endpoint_slice(&namespace, SERVICE, 0, true).to_string();
    let (mut changes, mut baselines) = (Vec::new(), Vec::new());
    for change in 0..CHANGES {
        let before = cpu_time(kubesup.pid());
        put_slice(&namespace, 0, change % 2 == 1);
        wait_idle(&kubesup);
        changes.push(millis(cpu_time(kubesup.pid()).saturating_sub(before)));
        baselines.push(millis(parse_slices(&slice, count / ENDPOINTS_PER_SLICE)));
    }
    [
        Row {
            label: case.label,
            measured: resident(kubesup.pid()),
            unit: "MiB",
            compared: None,
            budget: Budget::AtMost(case.max_memory_mib),
        },
        Row {
            label: "… one endpoint change",
            measured: median(changes),
            unit: "ms of CPU",
            compared: Some((median(baselines), "parsing all endpoints")),
            budget: Budget::TimesCompared(case.max_cpu_ratio),
        },
    ]
}

/// Returns the CPU time for parsing `count` copies of a slice. Like a render, this work mostly allocates memory.
fn parse_slices(slice: &str, count: usize) -> Duration {
    let now =
        || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("a positive time");
    let before = now();
    let parse = |_| serde_json::from_str(slice).expect("JSON");
    std::hint::black_box((0..count).map(parse).collect::<Vec<Value>>());
    now().saturating_sub(before)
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
