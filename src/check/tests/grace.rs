//! Tests for the grace period checks.

use super::*;

const GRACE: &str = "/spec/terminationGracePeriodSeconds";

fn grace_finding(
    pod: Value,
    flags: &[(Key, &str)],
    post_stop: PostStop,
    inventory: &Inventory,
) -> Finding {
    let findings = found(pod, flags, inventory, post_stop).into_iter();
    let rules = [Rule::GracePeriod, Rule::ShortDrain];
    let mut findings = findings.filter(|finding| rules.contains(&finding.rule));
    findings.next().expect("a finding")
}

fn with_grace(seconds: i64, flags: &[(Key, &str)], post_stop: PostStop) -> Finding {
    let pod = with(GRACE, json!(seconds));
    grace_finding(pod, flags, post_stop, &Inventory::default())
}

#[test]
fn short_drain_warns_with_sufficient_grace_period() {
    let short = with_grace(10, &[], PostStop::NotFound);
    assert_eq!(
        (short.rule, short.severity),
        (Rule::ShortDrain, Severity::Warning)
    );
    assert!(
        short
            .message
            .ends_with("the drain ends after 5s, and the program has 5s"),
        "{}",
        short.message
    );
    assert_eq!(
        short.suggestion,
        ["spec:", "  terminationGracePeriodSeconds: 21"]
    );
    assert_eq!(
        with_grace(21, &[], PostStop::NotFound).severity,
        Severity::Ok
    );
    let none = with_grace(0, &[], PostStop::NotFound).message;
    assert!(none.starts_with("grace period 0s is too short"), "{none}");
}

#[test]
fn pod_without_service_does_not_drain() {
    let alone = changed(with(GRACE, json!(5)), "/spec/subdomain", Value::Null);
    let empty = Inventory::default();
    let ok = grace_finding(alone.clone(), &[], PostStop::NotFound, &empty);
    assert_eq!(
        (ok.severity, ok.message.as_str()),
        (Severity::Ok, "grace period 5s: the program has 5s")
    );
    let selected = Inventory {
        selecting_services: vec!["web".to_owned()],
        ..Inventory::default()
    };
    let short = grace_finding(alone, &[], PostStop::NotFound, &selected);
    assert_eq!(short.rule, Rule::ShortDrain);
}

#[test]
fn shutdown_timeout_shortfall_sets_severity() {
    let flags = [(Key::ShutdownTimeout, "25s")];
    let rule = |seconds| with_grace(seconds, &flags, PostStop::NotFound).rule;
    assert_eq!((rule(20), rule(30)), (Rule::GracePeriod, Rule::ShortDrain));
    let error = with_grace(20, &flags, PostStop::NotFound);
    assert_eq!(error.severity, Severity::Error);
    assert_eq!(
        error.suggestion,
        ["spec:", "  terminationGracePeriodSeconds: 36"]
    );
    assert_eq!(
        with_grace(36, &flags, PostStop::NotFound).severity,
        Severity::Ok
    );
}

#[test]
fn grace_period_includes_post_stop_hook() {
    let flags = [(Key::ShutdownTimeout, "25s")];
    let short = with_grace(36, &flags, PostStop::Present);
    assert_eq!(short.rule, Rule::ShortDrain);
    assert!(
        short
            .message
            .contains("drain-timeout 10s and shutdown-timeout 25s and post-stop 5s"),
        "{}",
        short.message
    );
    assert_eq!(
        short.suggestion,
        ["spec:", "  terminationGracePeriodSeconds: 41"]
    );
    assert_eq!(
        with_grace(41, &flags, PostStop::Present).severity,
        Severity::Ok
    );
    let plain = with_grace(30, &[], PostStop::Present);
    assert_eq!(
        plain.message,
        "grace period 30s for drain-timeout 10s and post-stop 5s: the program has 15s"
    );
    let short_hook = [(Key::ShutdownTimeout, "25s"), (Key::PostStopTimeout, "1s")];
    assert_eq!(
        with_grace(36, &short_hook, PostStop::Present).severity,
        Severity::Ok
    );
}

#[test]
fn reports_short_probe_grace_period() {
    let probe = |name: &str, seconds| {
        let probe = json!({"tcpSocket": {"port": 9631}, "terminationGracePeriodSeconds": seconds});
        violations(with(&format!("{CONTAINER}{name}"), probe), &[])
    };
    for name in ["livenessProbe", "startupProbe"] {
        let short = probe(name, 5);
        let text = format!("probe-grace: {name}.terminationGracePeriodSeconds is 5s");
        assert!(
            short.iter().any(|line| line.starts_with(&text)),
            "{short:#?}"
        );
        let long = probe(name, 600);
        assert!(
            !long.iter().any(|line| line.contains("GracePeriod")),
            "{long:#?}"
        );
    }
}
