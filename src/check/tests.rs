//! Shared fixtures, and tests for the checks that need only the Pod.

mod grace;
mod objects;
mod package;

use std::collections::BTreeMap;

use kubesup_settings::{Key, Layer, Origin, load};
use serde_json::{Value, json};

use super::*;

/// Returns a valid Pod.
fn valid_pod() -> Value {
    json!({
        "metadata": {"name": "demo-0", "namespace": "shop", "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {}},
        "spec": {
            "subdomain": "demo",
            "containers": [{
                "name": "demo",
                "ports": [{"name": "http", "containerPort": 8080}],
                "livenessProbe": {"httpGet": {"path": "/livez", "port": 9631}},
                "readinessProbe": {"httpGet": {"path": "/readyz", "port": 9631}},
            }],
        },
    })
}

/// Returns the objects that the valid Pod requires.
fn valid_inventory() -> Inventory {
    let service = serde_json::from_value(json!({"spec": {"clusterIP": "None"}}));
    Inventory {
        services: [("shop/demo".to_owned(), service.expect("a Service"))].into(),
        ..Inventory::default()
    }
}

/// Returns the valid Pod with a single field changed.
fn with(pointer: &str, value: Value) -> Value {
    changed(valid_pod(), pointer, value)
}

fn changed(mut pod: Value, pointer: &str, value: Value) -> Value {
    let (parent, name) = pointer.rsplit_once('/').expect("a pointer");
    pod.pointer_mut(parent).expect("a parent")[name] = value;
    pod
}

fn subject(pod: Value) -> Subject {
    let pod: Pod = serde_json::from_value(pod).expect("a Pod");
    Subject::in_cluster(pod, None)
}

fn resolved(pod: Value, flags: &[(Key, &str)]) -> ResolvedPod {
    let flags = flags
        .iter()
        .fold(Layer::new(Origin::Flag), |layer, (key, value)| {
            layer.with(*key, *value)
        });
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    };
    resolve_pod(&CheckInput {
        subject: &subject(pod),
        identity: &PodIdentity::default(),
        layers: &layers,
        unknown_variables: &[],
        selecting_services: &[],
    })
}

/// Returns the findings for the Pod and its related objects.
fn found(
    pod: Value,
    flags: &[(Key, &str)],
    inventory: &Inventory,
    post_stop: PostStop,
) -> Vec<Finding> {
    let resolved = resolved(pod.clone(), flags);
    let mut findings = resolved.findings;
    if let Some(settings) = &resolved.settings {
        let subject = subject(pod);
        findings.extend(related_objects(
            &subject, settings, "shop", inventory, post_stop,
        ));
    }
    findings
}

fn violation_lines(findings: &[Finding]) -> Vec<String> {
    let failed = findings
        .iter()
        .filter(|finding| finding.severity != Severity::Ok);
    failed
        .map(|finding| format!("{}: {}", finding.rule.id(), finding.message))
        .collect()
}

fn violations(pod: Value, flags: &[(Key, &str)]) -> Vec<String> {
    violation_lines(&found(pod, flags, &valid_inventory(), PostStop::NotFound))
}

#[track_caller]
fn assert_single(pod: Value, flags: &[(Key, &str)], start: &str) {
    let violations = violations(pod, flags);
    assert!(
        violations.len() == 1 && violations[0].starts_with(start),
        "expected only {start:?}, got {violations:#?}"
    );
}

const CONTAINER: &str = "/spec/containers/0/";

#[test]
fn valid_pod_has_no_violations() {
    assert_eq!(violations(valid_pod(), &[]), Vec::<String>::new());
}

#[test]
fn liveness_probe_on_blocking_path_is_error() {
    for path in [
        "/readyz",
        "/readyz?verbose",
        "/services",
        "/services/demo/default/health",
    ] {
        let probe = json!({"httpGet": {"path": path, "port": 9631}});
        let pod = with(&format!("{CONTAINER}livenessProbe"), probe);
        assert_single(pod, &[], "probe-deadlock: liveness probe on /");
    }
}

#[test]
fn swapped_startup_and_readiness_paths_are_errors() {
    let probe = json!({"httpGet": {"path": "/readyz", "port": 9631}});
    let pod = with(&format!("{CONTAINER}startupProbe"), probe);
    assert_single(pod, &[], "probe-deadlock: startup probe on /readyz");
    let probe = json!({"httpGet": {"path": "/livez", "port": 9631}});
    let pod = with(&format!("{CONTAINER}readinessProbe"), probe);
    assert_single(pod, &[], "probe-ineffective: readiness probe on /livez");
}

#[test]
fn undeclared_port_warns_and_unknown_name_fails() {
    let readiness = |port: Value| {
        with(
            &format!("{CONTAINER}readinessProbe"),
            json!({"tcpSocket": {"port": port}}),
        )
    };
    assert_single(
        readiness(json!(9999)),
        &[],
        "probe-port: readiness probe: port 9999 may be closed",
    );
    assert_eq!(Rule::ProbePort.severity(), Severity::Warning);
    assert_single(
        readiness(json!("htpp")),
        &[],
        "probe-unreachable: readiness probe: the container has no port named htpp",
    );
    for port in [json!(8080), json!("http"), json!(9631)] {
        assert_eq!(violations(readiness(port), &[]), Vec::<String>::new());
    }
}

#[test]
fn probes_require_reachable_server_and_matching_scheme() {
    let off = violations(valid_pod(), &[(Key::ListenHttp, "none")]);
    assert_eq!(off.len(), 2, "{off:#?}");
    assert!(off[0].contains("HTTP server is disabled"), "{off:#?}");
    let inside = violations(valid_pod(), &[(Key::ListenHttp, "127.0.0.1:9631")]);
    assert!(
        inside.len() == 2 && inside[0].contains("loopback"),
        "{inside:#?}"
    );
    let tls = violations(valid_pod(), &[(Key::Key, "k"), (Key::Certs, "c")]);
    assert!(tls.len() == 2 && tls[0].contains("HTTPS"), "{tls:#?}");
}

#[test]
fn missing_readiness_probe_warns_with_suggestion() {
    let resolved = resolved(
        with(&format!("{CONTAINER}readinessProbe"), Value::Null),
        &[],
    );
    let mut findings = resolved.findings.iter();
    let warning = findings.find(|finding| finding.rule == Rule::NoReadinessProbe);
    assert_eq!(warning.expect("a warning").suggestion[0], "readinessProbe:");
}

#[test]
fn jobs_skip_service_and_probe_warnings() {
    let alone = changed(valid_pod(), "/spec/subdomain", Value::Null);
    let plain = changed(alone, &format!("{CONTAINER}readinessProbe"), Value::Null);
    let selected = Inventory {
        selecting_services: vec!["web".to_owned()],
        ..Inventory::default()
    };
    let violations = |pod: Value, flags: &[(Key, &str)]| {
        violation_lines(&found(pod, flags, &selected, PostStop::NotFound))
    };
    assert_eq!(violations(plain.clone(), &[]).len(), 2);
    let job = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "u"}]);
    for pod in [
        changed(plain.clone(), "/metadata/ownerReferences", job),
        changed(plain.clone(), "/spec/restartPolicy", json!("OnFailure")),
    ] {
        assert_eq!(violations(pod, &[]), Vec::<String>::new());
    }
    assert_eq!(
        violations(plain, &[(Key::Once, "true")]),
        Vec::<String>::new()
    );
}

#[test]
fn misspelled_annotations_variables_and_gates_are_errors() {
    for (annotation, text) in [
        ("kubesup.dev/confg", "did you mean kubesup.dev/config?"),
        ("dmo.kubesup.dev/config", "did you mean demo?"),
    ] {
        let pod = with("/metadata/annotations", json!({annotation: "x"}));
        let violations = violations(pod, &[]);
        assert!(
            violations.len() == 1
                && violations[0].starts_with("unknown-annotation: ")
                && violations[0].contains(text),
            "{violations:#?}"
        );
    }
    let gate = json!([{"conditionType": "kubesup.dev/health"}]);
    assert_single(
        with("/spec/readinessGates", gate),
        &[],
        "unknown-gate: readiness gate kubesup.dev/health: kubesup does not set",
    );
    let variables = BTreeMap::from([
        ("KUBESUP_GRUOP".to_owned(), "x".to_owned()),
        ("KUBESUP_SERVICE_HOST".to_owned(), "10.0.0.1".to_owned()),
    ]);
    assert_eq!(load::environment(&variables).1.len(), 1);
}

#[test]
fn findings_point_to_their_fields() {
    let pod = with(
        "/metadata/annotations",
        json!({"kubesup.dev/on-exit": "never", "kubesup.dev/confg": "x"}),
    );
    let pod = changed(
        pod,
        "/spec/containers/0/env",
        json!([{"name": "A"}, {"name": "KUBESUP_GRUOP"}]),
    );
    let subject = subject(pod);
    let flags = Layer::new(Origin::Flag).with(Key::Group, "a.b");
    let variables = Layer::new(Origin::Environment).with(Key::Org, "a.b");
    let resolved = resolve_pod(&CheckInput {
        subject: &subject,
        identity: &PodIdentity::default(),
        layers: &Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![variables.in_container("demo"), flags.in_container("demo")],
        },
        unknown_variables: &load::environment(
            &[("KUBESUP_GRUOP".to_owned(), String::new())].into(),
        )
        .1,
        selecting_services: &[],
    });
    let fields: Vec<(&str, &str)> = resolved
        .findings
        .iter()
        .map(|finding| (finding.rule.id(), finding.place.field.as_str()))
        .collect();
    assert_eq!(
        fields,
        [
            ("unknown-variable", "/spec/containers/0/env/1"),
            (
                "unknown-annotation",
                "/metadata/annotations/kubesup.dev~1confg"
            ),
            ("invalid-setting", "/spec/containers/0/args"),
            ("invalid-setting", ""),
            (
                "invalid-setting",
                "/metadata/annotations/kubesup.dev~1on-exit"
            ),
        ],
        "{:#?}",
        resolved.findings
    );
    assert!(
        resolved
            .findings
            .iter()
            .all(|found| found.object == "Pod shop/demo-0")
    );
}

#[test]
fn ambiguous_container_is_error() {
    let pod = with(
        "/spec/containers",
        json!([{"name": "demo"}, {"name": "sidecar"}]),
    );
    assert_single(
        pod,
        &[],
        "ambiguous-container: cannot determine which container",
    );
}

#[test]
fn effective_settings_include_origin() {
    let pod = with("/metadata/annotations", json!({"kubesup.dev/config": "a"}));
    let effective = resolved(pod, &[(Key::Group, "blue")]).effective;
    let origin = |key: &str| {
        let setting = effective.iter().find(|setting| setting.key == key);
        setting.map(|setting| (setting.value.as_str(), setting.origin.as_str()))
    };
    assert_eq!(
        origin("config"),
        Some(("a", "Pod shop/demo-0, annotation kubesup.dev/config"))
    );
    assert_eq!(
        origin("name"),
        Some(("demo", "Pod shop/demo-0, label app.kubernetes.io/name"))
    );
    assert_eq!(
        origin("service"),
        Some(("demo", "Pod shop/demo-0, spec.subdomain"))
    );
    assert_eq!(origin("group"), Some(("blue", "flag")));
    assert_eq!(origin("drain-timeout"), Some(("10s", "built-in defaults")));
    assert_eq!(origin("bind"), None);
}

#[test]
fn role_label_without_leader_topology_warns() {
    let pod = with(
        "/metadata/annotations",
        json!({"kubesup.dev/role-label": "true"}),
    );
    assert_single(pod, &[], "unused-role-label: role-label has no effect");
}
