//! Tests that each metric is exported, documented and initialized to zero.

use super::*;

const STATES: [&str; 6] = [
    "latest", "applied", "signaled", "stable", "rejected", "failed",
];

fn usage() -> ResourceUsage {
    ResourceUsage {
        cpu: Duration::from_millis(5),
        resident: 7_000_000,
        open: (12, 1024),
    }
}

/// Returns the gauge values at startup.
fn initial_values() -> GaugeValues<'static> {
    GaugeValues {
        service_group: None,
        peers: None,
        ready: false,
        health: ("ok", &["ok"]),
        up: false,
        members: [("ready", 0), ("not_ready", 0), ("terminating", 0)],
        is_promoted: false,
        term: None,
        generation: 0,
        revisions: STATES.map(|step| (step, None)),
        rejected: false,
        unapplied: false,
        rollout_phase: None,
        checks: Vec::new(),
        watches: Vec::new(),
        usage: ResourceUsage::default(),
    }
}

/// Returns a scrape with a value for each label.
fn text() -> String {
    let metrics = Metrics::new();
    metrics.record_request("/services", Duration::from_millis(1));
    metrics.record_hook_exit("reconfigure", 1, Duration::from_secs(2));
    metrics.rendered("accepted", Duration::from_millis(2));
    metrics.record_action("restart");
    metrics.restarted("run_hook_failed");
    metrics.orphans_reaped(7);
    metrics.record_leadership_change("acquired");
    let _client = metrics.stream_client();
    metrics.text(&GaugeValues {
        service_group: Some("demo.default".to_owned()),
        peers: Some("demo-peers".to_owned()),
        ready: true,
        health: ("ok", &["ok", "critical"]),
        up: true,
        members: [("ready", 3), ("not_ready", 1), ("terminating", 0)],
        is_promoted: true,
        term: Some(3),
        generation: 4,
        revisions: [
            ("latest", Some(("bbbb".to_owned(), 1_700_000_100))),
            ("applied", Some(("aaaa".to_owned(), 1_700_000_001))),
            ("signaled", None),
            ("stable", Some(("aaaa".to_owned(), 1_700_000_031))),
            ("rejected", None),
            ("failed", None),
        ],
        rejected: false,
        unapplied: true,
        rollout_phase: Some("Failed".to_owned()),
        checks: vec![("synced", true), ("watches", false)],
        watches: vec![("ConfigMap a".to_owned(), Some(1.5), 2, 3)],
        usage: usage(),
    })
}

#[test]
fn every_metric_is_exported_with_help() {
    let text = text();
    for MetricDescription { name, help, labels } in Metrics::new().descriptions() {
        let family = name.trim_end_matches("_total");
        let described = format!("# HELP {family} {help}.");
        let as_it_is = format!("# HELP {name} {help}.");
        assert!(
            text.contains(&described) || text.contains(&as_it_is),
            "{name}:\n{text}"
        );
        let sample = text.lines().find(|line| {
            line.starts_with(name.as_str())
                && labels
                    .iter()
                    .all(|label| line.contains(&format!("{label}=\"")))
        });
        assert!(sample.is_some(), "{name} {labels:?}:\n{text}");
    }
    assert!(text.ends_with("# EOF\n"), "{text}");
}

#[test]
fn labeled_counters_start_at_zero() {
    use kubesup_lifecycle::status::TerminationReason as Reason;
    use kubesup_service::history::leadership::LeadershipEvent;

    let metrics = Metrics::new();
    metrics.init_routes(&["/livez"]);
    let text = metrics.text(&initial_values());
    let mut expected = vec!["hab_sup_http_gateway_requests_total{path=\"/livez\"} 0".to_owned()];
    for event in [
        LeadershipEvent::Acquired,
        LeadershipEvent::SteppedDown,
        LeadershipEvent::Lost,
        LeadershipEvent::NewLeader,
    ] {
        let event = event.as_str();
        expected.push(format!(
            "kubesup_leader_changes_total{{change=\"{event}\"}} 0"
        ));
    }
    for reason in [
        Reason::InitHookFailed,
        Reason::RunHookFailed,
        Reason::AppConfigUpdated,
        Reason::InitHookUpdated,
        Reason::RunHookUpdated,
        Reason::PostRunHookUpdated,
    ] {
        let reason = reason.as_str();
        expected.push(format!("kubesup_restarts_total{{reason=\"{reason}\"}} 0"));
    }
    for job in [
        Hook::Install,
        Hook::Init,
        Hook::PostRun,
        Hook::HealthCheck,
        Hook::Reconfigure,
        Hook::FileUpdated,
        Hook::PreStop,
        Hook::PostStop,
        Hook::Suitability,
        Hook::Check,
    ] {
        let hook = job.name();
        let line = format!("kubesup_hook_exits_total{{hook=\"{hook}\",result=\"failed\"}} 0");
        expected.push(line);
    }
    for line in [
        "kubesup_renders_total{result=\"rejected\"} 0",
        "kubesup_actions_total{action=\"restart\"} 0",
    ] {
        expected.push(line.to_owned());
    }
    for line in expected {
        assert!(text.lines().any(|other| other == line), "{line}:\n{text}");
    }
}

#[test]
fn recorded_values_are_exported() {
    let text = text();
    for line in [
        "hab_sup_http_gateway_requests_total{path=\"/services\"} 1",
        "hab_sup_hook_duration_seconds_count{hook=\"reconfigure\"} 1",
        "kubesup_hook_exits_total{hook=\"reconfigure\",result=\"failed\"} 1",
        "kubesup_orphans_reaped_total 7",
        "kubesup_health{health=\"ok\"} 1",
        "kubesup_health{health=\"critical\"} 0",
        "kubesup_members{state=\"ready\"} 3",
        "kubesup_leader 1",
        "kubesup_leader_term 3",
        "kubesup_leader_changes_total{change=\"acquired\"} 1",
        "kubesup_watch_age_seconds{watch=\"ConfigMap a\"} 1.5",
        "kubesup_watch_errors_total{watch=\"ConfigMap a\"} 3",
        "hab_sup_open_file_descriptors_total 12",
        "hab_sup_cpu_time_nanoseconds 5000000",
        "kubesup_stream_clients 1",
        "kubesup_service_info{service_group=\"demo.default\",peers=\"demo-peers\"} 1",
        "kubesup_revision_info{state=\"latest\",revision=\"bbbb\"} 1",
        "kubesup_revision_info{state=\"applied\",revision=\"aaaa\"} 1",
        "kubesup_revision_timestamp_seconds{state=\"applied\"} 1700000001",
        "kubesup_configuration_unapplied 1",
        "kubesup_rollout_phase{phase=\"Failed\"} 1",
        "kubesup_rollout_phase{phase=\"Complete\"} 0",
        "kubesup_readiness_check{check=\"synced\"} 1",
        "kubesup_readiness_check{check=\"watches\"} 0",
        "process_cpu_seconds_total 0.005",
        "process_resident_memory_bytes 7000000",
        "process_open_fds 12",
        "process_max_fds 1024",
    ] {
        assert!(text.lines().any(|other| other == line), "{line}:\n{text}");
    }
}

#[test]
fn reference_lists_exactly_registered_metrics() {
    let page = include_str!("../../../docs/how-to/alerts.md");
    let (_, reference) = page.split_once("\n## Metrics\n").expect("the section");
    let listed: Vec<&str> = reference
        .lines()
        .filter_map(|line| line.strip_prefix("| `"))
        .filter_map(|line| line.split('`').next())
        .collect();
    let metrics = Metrics::new();
    let names: Vec<&str> = metrics
        .descriptions()
        .iter()
        .map(|metric| metric.name.as_str())
        .collect();
    assert_eq!(listed, names);
    for metric in metrics.descriptions() {
        let labels: Vec<String> = metric
            .labels
            .iter()
            .map(|label| format!("`{label}`"))
            .collect();
        let row = format!(
            "| `{}` | {} | {} |",
            metric.name,
            labels.join(", "),
            metric.help
        );
        assert!(reference.contains(&row), "{row}");
    }
}

#[test]
fn old_revisions_are_removed() {
    let metrics = Metrics::new();
    let scrape = |revision: &str| {
        let of = |step| (step, Some((revision.to_owned(), 1)));
        metrics.text(&GaugeValues {
            revisions: STATES.map(of),
            ..initial_values()
        })
    };
    for number in 0..50 {
        let text = scrape(&format!("revision-{number}"));
        let shown = text.matches("kubesup_revision_info{").count();
        assert_eq!(shown, STATES.len(), "{text}");
    }
}
