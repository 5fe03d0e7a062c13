//! Registers all metrics. Uses Habitat's names where they apply, and `kubesup_*` otherwise. Components report through a
//! [`Metrics`] handle.

mod process;

use std::fmt::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kubesup_settings::Hook;
use process::Process;
pub use process::ResourceUsage;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry};

/// The `Content-Type` of [`Metrics::text`].
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Labels with static values.
type StaticLabels<const N: usize> = [(&'static str, &'static str); N];
/// One label with a dynamic value, such as a watch name.
type DynamicLabel = [(&'static str, String); 1];
/// Two labels with dynamic values, such as a revision's state and ID.
type DynamicLabelPair = [(&'static str, String); 2];
type Timed = Family<StaticLabels<1>, Histogram, fn() -> Histogram>;
type Seconds = Gauge<f64, AtomicU64>;

/// A handle to all metrics. Clones share state.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    descriptions: Arc<Vec<MetricDescription>>,
    requests: Family<StaticLabels<1>, Counter>,
    request_duration: Timed,
    hook_duration: Timed,
    open_files: Gauge,
    cpu_time: Gauge,
    service: Family<DynamicLabelPair, Gauge>,
    ready: Gauge,
    health: Family<StaticLabels<1>, Gauge>,
    main_process_up: Gauge,
    members: Family<StaticLabels<1>, Gauge>,
    leader: Gauge,
    leader_term: Gauge,
    leader_changes: Family<StaticLabels<1>, Counter>,
    generation: Gauge,
    revisions: Family<DynamicLabelPair, Gauge>,
    revision_since: Family<StaticLabels<1>, Gauge>,
    rejected: Gauge,
    unapplied: Gauge,
    rollout_phase: Family<StaticLabels<1>, Gauge>,
    checks: Family<StaticLabels<1>, Gauge>,
    renders: Family<StaticLabels<1>, Counter>,
    render_duration: Histogram,
    actions: Family<StaticLabels<1>, Counter>,
    restarts: Family<StaticLabels<1>, Counter>,
    hook_exits: Family<StaticLabels<2>, Counter>,
    orphans: Counter,
    cache_failures: Counter,
    out_of_memory: Counter,
    watch_age: Family<DynamicLabel, Seconds>,
    watch_relists: Family<DynamicLabel, Counter>,
    watch_errors: Family<DynamicLabel, Counter>,
    stream_clients: Gauge,
    process: Process,
}

/// The name, help text and labels of a metric, for the reference documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricDescription {
    /// The name in queries. Counter names end in `_total`.
    pub name: String,
    /// The help text, without the final period.
    pub help: &'static str,
    /// Label names.
    pub labels: &'static [&'static str],
}

/// The gauge values, sampled at scrape time.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each field is a separate metric"
)]
pub struct GaugeValues<'a> {
    /// The service group, if known.
    pub service_group: Option<String>,
    /// The Service whose endpoints are the members, if any. Distinguishes groups with the same name.
    pub peers: Option<String>,
    /// Whether `/readyz` returns 200.
    pub ready: bool,
    /// The current health and all possible health values.
    pub health: (&'static str, &'a [&'static str]),
    /// Whether the main process is running.
    pub up: bool,
    /// The number of members in each state.
    pub members: [(&'static str, usize); 3],
    /// Whether this member is the leader, and its program is promoted.
    pub is_promoted: bool,
    /// The term of the known leader.
    pub term: Option<u64>,
    /// The number of accepted configurations.
    pub generation: u64,
    /// The revision in each state, and when it reached that state, in Unix seconds.
    pub revisions: [(&'static str, Option<(String, u64)>); 6],
    /// Whether the latest revision was rejected.
    pub rejected: bool,
    /// Whether the program has not received the files on disk.
    pub unapplied: bool,
    /// The phase of the group's rollout, if known.
    pub rollout_phase: Option<String>,
    /// The name of each `/readyz` check, and whether the check passes.
    pub checks: Vec<(&'static str, bool)>,
    /// The watches: name, age in seconds, relists, errors.
    pub watches: Vec<(String, Option<f64>, u64, u64)>,
    /// The resource usage of kubesup.
    pub usage: ResourceUsage,
}

/// Label values whose counters start at 0, so that graphs have no gaps and the first event shows as an increase.
const CHANGES: [&str; 4] = ["acquired", "stepped_down", "lost", "new_leader"];
const RESULTS: [&str; 2] = ["accepted", "rejected"];
const ACTIONS: [&str; 4] = ["none", "start", "reconfigure", "restart"];
const REASONS: [&str; 7] = [
    "init_hook_failed",
    "run_hook_failed",
    "app_config_updated",
    "init_hook_updated",
    "run_hook_updated",
    "post_run_hook_updated",
    "manual",
];

/// Responses take microseconds, and hooks take up to minutes.
const REQUEST_BUCKETS: [f64; 8] = [0.000_1, 0.000_5, 0.001, 0.005, 0.01, 0.05, 0.1, 1.0];
const HOOK_BUCKETS: [f64; 9] = [0.005, 0.01, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0, 60.0];
const RENDER_BUCKETS: [f64; 7] = [0.000_5, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5];

fn request_histogram() -> Histogram {
    Histogram::new(REQUEST_BUCKETS)
}

fn hook_histogram() -> Histogram {
    Histogram::new(HOOK_BUCKETS)
}

/// Registers metrics and collects their descriptions.
struct RegistryBuilder {
    registry: Registry,
    descriptions: Vec<MetricDescription>,
}

impl RegistryBuilder {
    fn add<M: Metric + Clone>(
        &mut self,
        name: &str,
        help: &'static str,
        labels: &'static [&'static str],
        metric: M,
    ) -> M {
        // The encoder appends `_total` to counters.
        let registered = match metric.metric_type() {
            prometheus_client::metrics::MetricType::Counter => name.trim_end_matches("_total"),
            _ => name,
        };
        self.registry.register(registered, help, metric.clone());
        self.descriptions.push(MetricDescription {
            name: name.to_owned(),
            help,
            labels,
        });
        metric
    }
}

impl Metrics {
    /// Creates all metrics with their initial values.
    pub fn new() -> Metrics {
        let mut new = RegistryBuilder {
            registry: Registry::default(),
            descriptions: Vec::new(),
        };
        let build = Family::<StaticLabels<1>, Gauge>::default();
        build
            .get_or_create(&[("version", env!("CARGO_PKG_VERSION"))])
            .set(1);
        new.add(
            "kubesup_build_info",
            "Always 1, with the kubesup version as a label",
            &["version"],
            build,
        );
        let metrics = Metrics {
            requests: new.add("hab_sup_http_gateway_requests_total", "Number of HTTP requests, by route", &["path"], Family::default()),
            request_duration: new.add("hab_sup_http_gateway_request_duration_seconds", "Duration of HTTP requests in seconds, by route", &["path"], Family::new_with_constructor(request_histogram as fn() -> Histogram)),
            hook_duration: new.add("hab_sup_hook_duration_seconds", "Duration of hook runs in seconds", &["hook"], Family::new_with_constructor(hook_histogram as fn() -> Histogram)),
            open_files: new.add("hab_sup_open_file_descriptors_total", "Number of open file descriptors of kubesup", &[], Gauge::default()),
            cpu_time: new.add("hab_sup_cpu_time_nanoseconds", "CPU time used by kubesup in nanoseconds, excluding child processes", &[], Gauge::default()),
            service: new.add("kubesup_service_info", "Always 1, with the service group (such as demo.default) and the Service that defines its members as \
             labels", &["service_group", "peers"], Family::default()),
            ready: new.add("kubesup_ready", "1 if /readyz returns 200, otherwise 0", &[], Gauge::default()),
            health: new.add("kubesup_health", "1 for the result of the last health check, 0 for the other results", &["health"], Family::default()),
            main_process_up: new.add("kubesup_main_process_up", "1 if the main process is running, otherwise 0", &[], Gauge::default()),
            members: new.add("kubesup_members", "Number of service group members by state, including this member", &["state"], Family::default()),
            leader: new.add("kubesup_leader", "1 if this member is the leader and its program is promoted, otherwise 0", &[], Gauge::default()),
            leader_term: new.add("kubesup_leader_term", "Term of the current leader, or 0 if no leader is known", &[], Gauge::default()),
            leader_changes: new.add("kubesup_leader_changes_total", "Number of leadership changes observed by this member: acquired, stepped_down, lost (not renewed in \
             time, or acquired by another member) or new_leader (another member became the leader)", &["change"], Family::default()),
            generation: new.add("kubesup_configuration_generation", "Number of configurations accepted since kubesup started", &[], Gauge::default()),
            revisions: new.add("kubesup_revision_info", "Always 1, with the revision in each state (latest, applied, signaled, stable, rejected or failed) as labels", &["state", "revision"], Family::default()),
            revision_since: new.add("kubesup_revision_timestamp_seconds", "Time when the revision reached this state, in Unix seconds", &["state"], Family::default()),
            rejected: new.add("kubesup_configuration_rejected", "1 if the latest revision was rejected or has failed, the files cannot be updated, or a bind blocks new Pods, otherwise 0", &[], Gauge::default()),
            unapplied: new.add("kubesup_configuration_unapplied", "1 if the files on disk are neither applied nor signaled, for example after a failed reconfigure hook, \
             otherwise 0", &[], Gauge::default()),
            rollout_phase: new.add("kubesup_rollout_phase", "1 for the phase of the group's rollout (Progressing, Complete, Unconfirmed or Failed), otherwise 0. Always 0 \
             unless rollout is canary", &["phase"], Family::default()),
            checks: new.add("kubesup_readiness_check", "1 if this /readyz check passes, otherwise 0", &["check"], Family::default()),
            renders: new.add("kubesup_renders_total", "Number of renders, by result: accepted or rejected", &["result"], Family::default()),
            render_duration: new.add("kubesup_render_duration_seconds", "Duration of renders in seconds, including writing the files", &[], Histogram::new(RENDER_BUCKETS)),
            actions: new.add("kubesup_actions_total", "Number of rendered changes, by required action: start, reconfigure, restart or none (includes \
             changes that only update files)", &["action"], Family::default()),
            restarts: new.add("kubesup_restarts_total", "Number of completed restarts of the main process, by Habitat termination reason or manual", &["reason"], Family::default()),
            hook_exits: new.add("kubesup_hook_exits_total", "Number of hook exits, by result: ok (status 0) or failed", &["hook", "result"], Family::default()),
            orphans: new.add("kubesup_orphans_reaped_total", "Number of orphaned processes that kubesup reaped", &[], Counter::default()),
            cache_failures: new.add("kubesup_cache_failures_total", "Number of failed writes to the cache for starting without the API server", &[], Counter::default()),
            out_of_memory: new.add("kubesup_oom_kills_total", "Number of OOM-killed processes in the container, checked when the program or its init hook exits", &[], Counter::default()),
            watch_age: new.add("kubesup_watch_age_seconds", "Seconds since the last contact with the API server on this watch", &["watch"], Family::default()),
            watch_relists: new.add("kubesup_watch_relists_total", "Number of complete lists on this watch, excluding the first", &["watch"], Family::default()),
            watch_errors: new.add("kubesup_watch_errors_total", "Number of failures of this watch", &["watch"], Family::default()),
            stream_clients: new.add("kubesup_stream_clients", "Number of clients connected to /v1/watch", &[], Gauge::default()),
            process: Process::register(&mut new),
            registry: Arc::new(new.registry),
            descriptions: Arc::new(new.descriptions),
        };
        metrics.init_counters();
        metrics
    }

    fn init_counters(&self) {
        init_labels(&self.leader_changes, "change", &CHANGES);
        init_labels(&self.renders, "result", &RESULTS);
        init_labels(&self.actions, "action", &ACTIONS);
        init_labels(&self.restarts, "reason", &REASONS);
        for hook in Hook::names_except_run() {
            for result in ["ok", "failed"] {
                let labels = [("hook", hook), ("result", result)];
                drop(self.hook_exits.get_or_create(&labels));
            }
        }
    }

    /// Initializes the request counter of each route to 0.
    pub fn init_routes(&self, routes: &[&'static str]) {
        init_labels(&self.requests, "path", routes);
    }

    /// Returns the descriptions of all metrics, in scrape order.
    #[cfg(test)]
    pub fn descriptions(&self) -> &[MetricDescription] {
        &self.descriptions
    }

    /// Records a request. `path` is the route pattern, which keeps the label cardinality low.
    pub fn record_request(&self, path: &'static str, took: Duration) {
        let labels = [("path", path)];
        self.requests.get_or_create(&labels).inc();
        let histogram = self.request_duration.get_or_create(&labels);
        histogram.observe(took.as_secs_f64());
    }

    /// Records a hook exit.
    pub fn record_hook_exit(&self, hook: &'static str, code: i32, took: Duration) {
        let histogram = self.hook_duration.get_or_create(&[("hook", hook)]);
        histogram.observe(took.as_secs_f64());
        let result = if code == 0 { "ok" } else { "failed" };
        let labels = [("hook", hook), ("result", result)];
        self.hook_exits.get_or_create(&labels).inc();
    }

    /// Records a render.
    pub fn rendered(&self, result: &'static str, took: Duration) {
        self.renders.get_or_create(&[("result", result)]).inc();
        self.render_duration.observe(took.as_secs_f64());
    }

    /// Records the action that a change required.
    pub fn record_action(&self, action: &'static str) {
        self.actions.get_or_create(&[("action", action)]).inc();
    }

    /// Records a leadership change.
    pub fn record_leadership_change(&self, change: &'static str) {
        self.leader_changes
            .get_or_create(&[("change", change)])
            .inc();
    }

    /// Records a restart of the main process.
    pub fn restarted(&self, reason: &'static str) {
        self.restarts.get_or_create(&[("reason", reason)]).inc();
    }

    /// Sets the total number of reaped orphans.
    pub fn orphans_reaped(&self, count: u64) {
        self.orphans.inner().store(count, Ordering::Relaxed);
    }

    /// Records a failed cache write.
    pub fn cache_failures(&self) {
        self.cache_failures.inc();
    }

    /// Records OOM kills in the container.
    pub fn out_of_memory(&self, kills: u64) {
        self.out_of_memory.inc_by(kills);
    }

    /// Counts a `/v1/watch` client until the returned guard is dropped.
    pub fn stream_client(&self) -> StreamClient {
        self.stream_clients.inc();
        StreamClient(self.stream_clients.clone())
    }

    /// Encodes all metrics in `OpenMetrics` format.
    pub fn text(&self, values: &GaugeValues<'_>) -> String {
        self.service.clear();
        if let Some(group) = &values.service_group {
            let peers = values.peers.clone().unwrap_or_default();
            let labels = [("service_group", group.clone()), ("peers", peers)];
            self.service.get_or_create(&labels).set(1);
        }
        self.ready.set(i64::from(values.ready));
        let (health, all) = values.health;
        for label_value in all {
            let gauge = self.health.get_or_create(&[("health", *label_value)]);
            gauge.set(i64::from(*label_value == health));
        }
        self.main_process_up.set(i64::from(values.up));
        for (state, count) in values.members {
            self.members
                .get_or_create(&[("state", state)])
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        let number =
            |term: Option<u64>| i64::try_from(term.unwrap_or_default()).unwrap_or(i64::MAX);
        self.leader.set(i64::from(values.is_promoted));
        self.leader_term.set(number(values.term));
        self.generation
            .set(i64::try_from(values.generation).unwrap_or(i64::MAX));
        // Remove the series of earlier revisions.
        self.revisions.clear();
        self.revision_since.clear();
        for (state, revision) in &values.revisions {
            let Some((revision, since)) = revision else {
                continue;
            };
            let labels = [
                ("state", (*state).to_owned()),
                ("revision", revision.clone()),
            ];
            self.revisions.get_or_create(&labels).set(1);
            let since = i64::try_from(*since).unwrap_or(i64::MAX);
            let series = self.revision_since.get_or_create(&[("state", *state)]);
            series.set(since);
        }
        self.rejected.set(i64::from(values.rejected));
        self.unapplied.set(i64::from(values.unapplied));
        for phase in ["Progressing", "Complete", "Unconfirmed", "Failed"] {
            let series = self.rollout_phase.get_or_create(&[("phase", phase)]);
            series.set(i64::from(values.rollout_phase.as_deref() == Some(phase)));
        }
        self.checks.clear();
        for (check, passing) in &values.checks {
            let series = self.checks.get_or_create(&[("check", *check)]);
            series.set(i64::from(*passing));
        }
        // Remove the series of stopped watches.
        self.watch_age.clear();
        self.watch_relists.clear();
        self.watch_errors.clear();
        for (watch, age, relists, errors) in &values.watches {
            let labels = [("watch", watch.clone())];
            if let Some(age) = age {
                self.watch_age.get_or_create(&labels).set(*age);
            }
            let store = |family: &Family<DynamicLabel, Counter>, count: u64| {
                let counter = family.get_or_create(&labels);
                counter.inner().store(count, Ordering::Relaxed);
            };
            store(&self.watch_relists, *relists);
            store(&self.watch_errors, *errors);
        }
        let (open, _) = values.usage.open;
        self.open_files.set(i64::try_from(open).unwrap_or(i64::MAX));
        self.cpu_time
            .set(i64::try_from(values.usage.cpu.as_nanos()).unwrap_or(i64::MAX));
        self.process.set(&values.usage);
        let mut text = String::new();
        if encode(&mut text, &self.registry).is_err() {
            // Writing to a String cannot fail.
            let _ = write!(text, "# EOF");
        }
        text
    }
}

/// Initializes the counter for each label value to 0.
fn init_labels(
    family: &Family<StaticLabels<1>, Counter>,
    label: &'static str,
    label_values: &[&'static str],
) {
    for label_value in label_values {
        drop(family.get_or_create(&[(label, *label_value)]));
    }
}

/// A guard that counts one `/v1/watch` client.
#[derive(Debug)]
pub struct StreamClient(Gauge);

impl Drop for StreamClient {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Metrics({} registered)", self.descriptions.len())
    }
}

#[cfg(test)]
mod tests;
