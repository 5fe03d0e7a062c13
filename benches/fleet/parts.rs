//! The scenarios that the fleet benchmark measures.

use std::fs::read_to_string;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::counts::{Requests, connections, spread};
use super::group::processor;
use super::supervisors::Supervisors;
use super::table::Figure;
use crate::measure::{field, median, status};

/// A group of measurements that can be selected by name on the command line.
#[derive(Clone, Copy)]
pub struct Part {
    pub name: &'static str,
    /// The number of supervisors in the baseline run: 0 if the scenario measures the API server, 1 if it measures the
    /// supervisors.
    pub bare: usize,
    pub measure: fn(&mut Supervisors<'_>) -> Vec<Figure>,
}

/// All scenarios in execution order. The other scenarios depend on the first.
pub const PARTS: [Part; 6] = [
    part("start", 1, start),
    part("rest", 0, rest),
    part("memory", 1, memory),
    part("edit", 1, edit),
    part("outage", 0, outage),
    part("rollout", 1, rollout),
];

const fn part(
    name: &'static str,
    bare: usize,
    measure: fn(&mut Supervisors<'_>) -> Vec<Figure>,
) -> Part {
    Part {
        name,
        bare,
        measure,
    }
}

/// How long to wait for remaining activity after the last supervisor reports.
const AFTERWARDS: Duration = Duration::from_secs(1);
/// How long to observe idle supervisors. The API server sends one bookmark each minute.
const REST: Duration = Duration::from_secs(60);
/// How long startup activity lasts. A revision becomes the last known good after 30 s and is written to disk within 5
/// s.
const SETTLING: Duration = Duration::from_secs(36);
const EDITS: u32 = 5;
/// The duration of the API server outage.
const OUTAGE: Duration = Duration::from_secs(20);
/// The number of steps in the rollout.
const STEPS: usize = 10;

// These four budgets are the results measured with 1,000 Pods on two cores. A higher result indicates a regression.
/// API server CPU time for the startup of one Pod.
const STARTUP_CPU_MS: f64 = 11.1;
/// Anonymous API server memory for one Pod.
const SERVER_MEMORY_KIB: f64 = 450.0;
/// Supervisor CPU time for one member and one edit.
const EDIT_CPU_MS: f64 = 2.6;
/// Time from the readiness of a restarted API server until all Pods are up to date.
const RECOVERY_SECONDS: f64 = 11.0;

/// A snapshot of request counts and CPU times, for computing differences.
struct Since<'a, 'b> {
    supervisors: &'a Supervisors<'b>,
    requests: Requests,
    /// The CPU seconds of the API server and of the supervisors.
    processor: [f64; 2],
}

impl<'a, 'b> Since<'a, 'b> {
    fn now(supervisors: &'a Supervisors<'b>) -> Since<'a, 'b> {
        // Fetch the metrics first so that their CPU cost is not attributed to the supervisors.
        let requests = supervisors.group.requests();
        Since {
            supervisors,
            requests,
            processor: processors(supervisors),
        }
    }

    /// Returns the requests and both CPU times since the snapshot.
    fn until_now(&self) -> (Requests, [f64; 2]) {
        let [server, own] = processors(self.supervisors);
        let processor = [server - self.processor[0], own - self.processor[1]];
        (self.supervisors.group.requests() - self.requests, processor)
    }
}

fn processors(supervisors: &Supervisors<'_>) -> [f64; 2] {
    let server = supervisors.group.server_pid();
    [processor(server), supervisors.processor()]
}

/// Starts all supervisors together and measures until every program is running.
fn start(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let requests = supervisors.group.requests();
    let server = processor(supervisors.group.server_pid());
    let begun = Instant::now();
    supervisors.start();
    let took = begun.elapsed().as_secs_f64();
    sleep(AFTERWARDS);
    let [server_after, own] = processors(supervisors);
    let requests = supervisors.group.requests() - requests;
    let mut figures = vec![
        Figure::new("simultaneous start: until every program runs", "s", took).each("ms", 1000.0),
        Figure::new("… API server CPU time", "s", server_after - server)
            .each("ms", 1000.0)
            .beside_at_most(STARTUP_CPU_MS),
        Figure::new("… supervisor CPU time", "s", own).each("ms", 1000.0),
    ];
    // One list each for Pods, EndpointSlices and ConfigMaps.
    figures.extend(by_kind(requests, Some(3.0)));
    figures
}

fn by_kind(requests: Requests, most_lists: Option<f64>) -> [Figure; 4] {
    let lists = Figure::new("… LIST", "", requests.lists).each("", 1.0);
    [
        match most_lists {
            Some(most) => lists.beside_at_most(most),
            None => lists,
        },
        Figure::new("… WATCH", "", requests.watches).each("", 1.0),
        Figure::new("… other requests", "", requests.others).each("", 1.0),
        Figure::new("… rejected", "", requests.refused).each("", 1.0),
    ]
}

/// Measures idle supervisors.
fn rest(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let group = supervisors.group;
    if supervisors.count > 0 {
        sleep(SETTLING);
    }
    let needs = group.server_needs();
    let switches = || supervisors.mean(|pid| status(pid, "voluntary_ctxt_switches:"));
    let (since, before) = (Since::now(supervisors), switches());
    sleep(REST);
    let woken = switches() - before;
    let (requests, [server, own]) = since.until_now();
    let tcp = read_to_string("/proc/net/tcp").expect("the connections");
    let connected = connections(&tcp, group.server().port());
    let [pss, anonymous] = memory_of(group.server_pid());
    #[expect(clippy::cast_precision_loss, reason = "the count is only in the thousands")]
    let connected = connected as f64;
    vec![
        Figure::new("idle for one minute: requests", "", requests.all()).each_more("", 1.0),
        Figure::new("… API server CPU time", "s", server).each_more("ms", 1000.0),
        Figure::new("… supervisor CPU time", "s", own).each("ms", 1000.0),
        Figure::new("… context switches per supervisor", "", woken).at_most(12.0),
        Figure::new("connections to the API server", "", connected).each_more("", 1.0),
        Figure::new("watches", "", requests.open).each_more("", 1.0),
        Figure::new("memory of the API server, PSS", "MiB", pss).each_more("KiB", 1024.0),
        Figure::new("… anonymous", "MiB", anonymous)
            .each_more("KiB", 1024.0)
            .beside_at_most(SERVER_MEMORY_KIB),
        Figure::new("… heap and stacks in use", "MiB", needs).each_more("KiB", 1024.0),
    ]
}

/// Returns the proportional set size and the anonymous memory of a process, in MiB.
fn memory_of(pid: u32) -> [f64; 2] {
    let text = read_to_string(format!("/proc/{pid}/smaps_rollup")).expect("the process is running");
    ["Pss:", "Anonymous:"].map(|name| field(&text, name).expect("a size") / 1024.0)
}

fn memory(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let mean = |index: usize| supervisors.mean(|pid| memory_of(pid)[index]);
    vec![
        Figure::new("memory per supervisor, PSS", "MiB", mean(0)).at_most(3.0),
        Figure::new("… anonymous", "MiB", mean(1)).at_most(2.0),
    ]
}

/// Edits the shared ConfigMap and measures until every `reconfigure` hook runs.
fn edit(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let since = Since::now(supervisors);
    let mut times = [vec![], vec![], vec![]];
    for _ in 0..EDITS {
        let sent = Instant::now();
        let word = supervisors.group.edit();
        let moments = supervisors.wait_for(&word, supervisors.count);
        let came = moments
            .iter()
            .map(|moment| (*moment - sent).as_secs_f64() * 1000.0);
        let spread = spread(came.collect()).expect("at least one supervisor");
        for (times, time) in times.iter_mut().zip(spread) {
            times.push(time);
        }
        sleep(AFTERWARDS);
    }
    let (_, processor) = since.until_now();
    let [server, own] = processor.map(|seconds| seconds / f64::from(EDITS));
    let [first, middle, last] = times.map(median);
    vec![
        Figure::new("edit latency: first supervisor", "ms", first),
        Figure::new("… median", "ms", middle),
        Figure::new("… last supervisor", "ms", last),
        Figure::new("… API server CPU time", "s", server).each("ms", 1000.0),
        Figure::new("… supervisor CPU time", "s", own)
            .each("ms", 1000.0)
            .beside_at_most(EDIT_CPU_MS),
    ]
}

/// Kills the API server and restarts it after the outage.
fn outage(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let (group, before) = (supervisors.group, supervisors.processor());
    group.server().kill();
    sleep(OUTAGE);
    let away = supervisors.processor() - before;
    let begun = Instant::now();
    group.server().resume();
    let ready = Instant::now();
    // A supervisor that applies this edit has reconnected.
    let word = group.edit();
    let moments = supervisors.wait_for(&word, supervisors.count);
    let last = moments
        .last()
        .map_or(f64::NAN, |last| (*last - ready).as_secs_f64());
    sleep(AFTERWARDS);
    let [server, own] = processors(supervisors);
    // The counters were reset when the API server restarted.
    let requests = group.requests();
    let mut figures = vec![
        Figure::new(
            "20 s API server outage: supervisor CPU time",
            "s",
            away,
        )
        .each("ms", 1000.0),
        Figure::new(
            "… from API server restart until ready",
            "s",
            (ready - begun).as_secs_f64(),
        ),
        Figure::new("… from ready until all supervisors are up to date", "s", last).at_most(RECOVERY_SECONDS),
        Figure::new("… API server CPU time", "s", server).each_more("ms", 1000.0),
        Figure::new("… supervisor CPU time", "s", own - before - away).each("ms", 1000.0),
    ];
    figures.extend(by_kind(requests, None));
    figures
}

/// Replaces all supervisors, 10% at a time. Each batch becomes unready, exits and is replaced.
fn rollout(supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    let group = supervisors.group;
    let requests = group.requests();
    let server = processor(group.server_pid());
    let begun = Instant::now();
    let step = supervisors.count.div_ceil(STEPS);
    for first in (0..supervisors.count).step_by(step) {
        let some = first..supervisors.count.min(first + step);
        group.endpoints_without(some.clone());
        supervisors.replace(some);
        group.endpoints_without(0..0);
    }
    let took = begun.elapsed().as_secs_f64();
    sleep(AFTERWARDS);
    let server = processor(group.server_pid()) - server;
    let mut figures = vec![
        Figure::new("rollout, 10% at a time", "s", took).each("ms", 1000.0),
        Figure::new("… API server CPU time", "s", server).each("ms", 1000.0),
    ];
    figures.extend(by_kind(group.requests() - requests, None));
    figures
}
