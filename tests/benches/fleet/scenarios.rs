//! The scenarios that the fleet benchmark measures.

use std::fs::read_to_string;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::counts::{Requests, connections, spread};
use super::group::{cpu_seconds, shell_cpu_seconds};
use super::supervisors::Supervisors;
use super::table::Measurement;
use crate::measure::{field, median, status};

/// A group of measurements that can be selected by name on the command line.
#[derive(Clone, Copy)]
pub struct Scenario {
    pub name: &'static str,
    /// The number of supervisors in the baseline run: 0 if the scenario measures the API server, 1 if it measures the
    /// supervisors.
    pub baseline_count: usize,
    pub measure: fn(&mut Supervisors<'_>) -> Vec<Measurement>,
}

/// All scenarios in execution order. The other scenarios depend on the first.
pub const SCENARIOS: [Scenario; 6] = [
    scenario("start", 1, start),
    scenario("rest", 0, rest),
    scenario("memory", 1, memory),
    scenario("edit", 1, edit),
    scenario("outage", 0, outage),
    scenario("rollout", 1, rollout),
];

const fn scenario(
    name: &'static str,
    baseline_count: usize,
    measure: fn(&mut Supervisors<'_>) -> Vec<Measurement>,
) -> Scenario {
    Scenario {
        name,
        baseline_count,
        measure,
    }
}

/// How long to wait for remaining activity after the last supervisor reports.
const COOLDOWN: Duration = Duration::from_secs(1);
/// How long to observe idle supervisors. The API server sends one bookmark each minute.
const IDLE_PERIOD: Duration = Duration::from_secs(60);
/// How long startup activity lasts. A revision becomes stable after 30 s and is written to disk within 5
/// s.
const WARMUP: Duration = Duration::from_secs(36);
const EDITS: u32 = 5;
/// The duration of the API server outage.
const OUTAGE: Duration = Duration::from_secs(20);
/// The number of steps in the rollout.
const STEPS: usize = 10;

// These budgets come from earlier results for 1,000 Pods on two cores. `docs/measurements.md` explains them.
/// API server CPU time for the startup of one Pod, as a multiple of its CPU time for creating that Pod.
const STARTUP_CPU_RATIO: f64 = 2.2;
/// Anonymous API server memory for one Pod.
const SERVER_MEMORY_KIB: f64 = 450.0;
/// Supervisor CPU time for one member and one edit, as a multiple of the CPU time for starting a shell.
const EDIT_CPU_RATIO: f64 = 6.0;
/// Anonymous memory of one supervisor, as a multiple of that of a single supervisor, which `make bench` limits.
const SUPERVISOR_MEMORY_RATIO: f64 = 1.2;

/// The budget for the time from the readiness of a restarted API server until all Pods are up to date. A Pod waits up
/// to 30 s between two attempts, and the lists of 1,000 Pods take about 10 s on two cores.
const RECOVERY_SECONDS: f64 = 40.0;
/// The time until a restarted API server is ready, as a multiple of that time without supervisors.
const READY_RATIO: f64 = 3.0;
/// The requests of one Pod that a restarted API server rejects.
const REJECTED_REQUESTS: f64 = 3.0;

/// A snapshot of request counts and CPU times, for computing differences.
struct Snapshot<'a, 'b> {
    supervisors: &'a Supervisors<'b>,
    requests: Requests,
    /// The CPU seconds of the API server and of the supervisors.
    cpu: [f64; 2],
}

impl<'a, 'b> Snapshot<'a, 'b> {
    fn now(supervisors: &'a Supervisors<'b>) -> Snapshot<'a, 'b> {
        // Fetch the metrics first so that their CPU cost is not attributed to the supervisors.
        let requests = supervisors.group.requests();
        Snapshot {
            supervisors,
            requests,
            cpu: cpu_times(supervisors),
        }
    }

    /// Returns the requests and both CPU times since the snapshot.
    fn until_now(&self) -> (Requests, [f64; 2]) {
        let [server, supervisor_cpu] = cpu_times(self.supervisors);
        let cpu = [server - self.cpu[0], supervisor_cpu - self.cpu[1]];
        (self.supervisors.group.requests() - self.requests, cpu)
    }
}

fn cpu_times(supervisors: &Supervisors<'_>) -> [f64; 2] {
    let server = supervisors.group.server_pid();
    [cpu_seconds(server), supervisors.cpu_seconds()]
}

/// Starts all supervisors together and measures until every program is running.
fn start(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let requests = supervisors.group.requests();
    let server = cpu_seconds(supervisors.group.server_pid());
    let started_at = Instant::now();
    supervisors.start();
    let elapsed = started_at.elapsed().as_secs_f64();
    sleep(COOLDOWN);
    let [server_after, supervisor_cpu] = cpu_times(supervisors);
    let requests = supervisors.group.requests() - requests;
    let mut results = vec![
        Measurement::new("simultaneous start: until every program runs", "s", elapsed)
            .each("ms", 1000.0),
        Measurement::new("… API server CPU time", "s", server_after - server).each("ms", 1000.0),
        Measurement::new(
            "… compared with creating the Pods",
            "s",
            server_after - server,
        )
        .each("times", 1.0 / supervisors.group.creation_cpu)
        .derived_at_most(STARTUP_CPU_RATIO),
        Measurement::new("… supervisor CPU time", "s", supervisor_cpu).each("ms", 1000.0),
    ];
    // An overloaded API server rejects some requests, and each retry lists again. `rollout` has the budget for lists.
    results.extend(by_kind(requests, None, None));
    results
}

/// Returns the request counts, with budgets for each Pod.
fn by_kind(
    requests: Requests,
    max_lists: Option<f64>,
    max_rejected: Option<f64>,
) -> [Measurement; 4] {
    let count = |label, value, max: Option<f64>| {
        let count = Measurement::new(label, "", value).each("", 1.0);
        match max {
            Some(max) => count.derived_at_most(max),
            None => count,
        }
    };
    [
        count("… LIST", requests.lists, max_lists),
        count("… WATCH", requests.watches, None),
        count("… other requests", requests.others, None),
        count("… rejected", requests.rejected, max_rejected),
    ]
}

/// Measures idle supervisors.
fn rest(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let group = supervisors.group;
    if supervisors.count > 0 {
        sleep(WARMUP);
    }
    let memory_in_use = group.server_memory_in_use();
    let switches = || supervisors.mean(|pid| status(pid, "voluntary_ctxt_switches:"));
    let (snapshot, before) = (Snapshot::now(supervisors), switches());
    sleep(IDLE_PERIOD);
    let woken = switches() - before;
    let (requests, [server, supervisor_cpu]) = snapshot.until_now();
    let tcp = read_to_string("/proc/net/tcp").expect("the connections");
    let connected = connections(&tcp, group.server().port());
    let [pss, anonymous] = memory_of(group.server_pid());
    #[expect(
        clippy::cast_precision_loss,
        reason = "the count is only in the thousands"
    )]
    let connected = connected as f64;
    vec![
        Measurement::new("idle for one minute: requests", "", requests.all())
            .each_above_baseline("", 1.0),
        Measurement::new("… API server CPU time", "s", server).each_above_baseline("ms", 1000.0),
        Measurement::new("… supervisor CPU time", "s", supervisor_cpu).each("ms", 1000.0),
        Measurement::new("… context switches per supervisor", "", woken),
        Measurement::new("connections to the API server", "", connected)
            .each_above_baseline("", 1.0),
        Measurement::new("watches", "", requests.open).each_above_baseline("", 1.0),
        Measurement::new("memory of the API server, PSS", "MiB", pss)
            .each_above_baseline("KiB", 1024.0),
        Measurement::new("… anonymous", "MiB", anonymous)
            .each_above_baseline("KiB", 1024.0)
            .derived_at_most(SERVER_MEMORY_KIB),
        Measurement::new("… heap and stacks in use", "MiB", memory_in_use)
            .each_above_baseline("KiB", 1024.0),
    ]
}

/// Returns the proportional set size and the anonymous memory of a process, in MiB.
fn memory_of(pid: u32) -> [f64; 2] {
    let text = read_to_string(format!("/proc/{pid}/smaps_rollup")).expect("the process is running");
    ["Pss:", "Anonymous:"].map(|name| field(&text, name).expect("a size") / 1024.0)
}

fn memory(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let mean = |index: usize| supervisors.mean(|pid| memory_of(pid)[index]);
    vec![
        Measurement::new("memory per supervisor, PSS", "MiB", mean(0)).at_most(3.0),
        Measurement::new("… anonymous", "MiB", mean(1)).derived_at_most(SUPERVISOR_MEMORY_RATIO),
    ]
}

/// Edits the shared ConfigMap and measures until every `reconfigure` hook runs.
fn edit(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let snapshot = Snapshot::now(supervisors);
    let mut times = [vec![], vec![], vec![]];
    for _ in 0..EDITS {
        let sent = Instant::now();
        let event = supervisors.group.edit();
        let timestamps = supervisors.wait_for(&event, supervisors.count);
        let latencies = timestamps
            .iter()
            .map(|timestamp| (*timestamp - sent).as_secs_f64() * 1000.0);
        let spread = spread(latencies.collect()).expect("at least one supervisor");
        for (times, time) in times.iter_mut().zip(spread) {
            times.push(time);
        }
        sleep(COOLDOWN);
    }
    let (_, cpu) = snapshot.until_now();
    let [server, supervisor_cpu] = cpu.map(|seconds| seconds / f64::from(EDITS));
    let [first, middle, last] = times.map(median);
    vec![
        Measurement::new("edit latency: first supervisor", "ms", first),
        Measurement::new("… median", "ms", middle),
        Measurement::new("… last supervisor", "ms", last),
        Measurement::new("… API server CPU time", "s", server).each("ms", 1000.0),
        Measurement::new("… supervisor CPU time", "s", supervisor_cpu).each("ms", 1000.0),
        Measurement::new("… compared with starting a shell", "s", supervisor_cpu)
            .each("times", 1.0 / shell_cpu_seconds())
            .derived_at_most(EDIT_CPU_RATIO),
    ]
}

/// Kills the API server and restarts it after the outage.
fn outage(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let (group, before) = (supervisors.group, supervisors.cpu_seconds());
    group.server().kill();
    sleep(OUTAGE);
    let outage_cpu = supervisors.cpu_seconds() - before;
    let started_at = Instant::now();
    group.server().resume();
    let ready = Instant::now();
    // A supervisor that applies this edit has reconnected.
    let event = group.edit();
    let timestamps = supervisors.wait_for(&event, supervisors.count);
    let last = timestamps
        .last()
        .map_or(f64::NAN, |last| (*last - ready).as_secs_f64());
    sleep(COOLDOWN);
    let [server, supervisor_cpu] = cpu_times(supervisors);
    // The counters were reset when the API server restarted.
    let requests = group.requests();
    let mut results = vec![
        Measurement::new(
            "20 s API server outage: supervisor CPU time",
            "s",
            outage_cpu,
        )
        .each("ms", 1000.0),
        Measurement::new(
            "… from API server restart until ready",
            "s",
            (ready - started_at).as_secs_f64(),
        )
        .derived_at_most(READY_RATIO),
        Measurement::new(
            "… from ready until all supervisors are up to date",
            "s",
            last,
        )
        .at_most(RECOVERY_SECONDS),
        Measurement::new("… API server CPU time", "s", server).each_above_baseline("ms", 1000.0),
        Measurement::new(
            "… supervisor CPU time",
            "s",
            supervisor_cpu - before - outage_cpu,
        )
        .each("ms", 1000.0),
    ];
    results.extend(by_kind(requests, None, Some(REJECTED_REQUESTS)));
    results
}

/// Replaces all supervisors, 10% at a time. Each batch becomes unready, exits and is replaced.
fn rollout(supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    let group = supervisors.group;
    let requests = group.requests();
    let server = cpu_seconds(group.server_pid());
    let started_at = Instant::now();
    let step = supervisors.count.div_ceil(STEPS);
    for first in (0..supervisors.count).step_by(step) {
        let batch = first..supervisors.count.min(first + step);
        group.endpoints_without(batch.clone());
        supervisors.replace(batch);
        group.endpoints_without(0..0);
    }
    let elapsed = started_at.elapsed().as_secs_f64();
    sleep(COOLDOWN);
    let server = cpu_seconds(group.server_pid()) - server;
    let mut results = vec![
        Measurement::new("rollout, 10% at a time", "s", elapsed).each("ms", 1000.0),
        Measurement::new("… API server CPU time", "s", server).each("ms", 1000.0),
    ];
    // One list each for Pods, EndpointSlices and ConfigMaps.
    results.extend(by_kind(group.requests() - requests, Some(3.0), None));
    results
}
