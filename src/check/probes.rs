//! Checks the container's probes for deadlocks, unnecessary restarts and misleading results.

use k8s_openapi::api::core::v1::{Container, HTTPGetAction, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::{Listen, Settings};

use super::pod::runs_to_completion;
use super::{Finding, Rule, Subject};

/// Paths that return 503 at least until the cluster state has synced.
const BLOCKING_PATHS: [&str; 3] = ["/services", "/census", "/readyz"];
/// Paths that return 200 regardless of the state of the service.
const ALWAYS_OK_PATHS: [&str; 2] = ["/", "/livez"];

/// The manifest lines of a correct readiness probe.
const READINESS: [&str; 2] = ["readinessProbe:", "  httpGet: {path: /readyz, port: 9631}"];
const LIVENESS: [&str; 2] = ["livenessProbe:", "  httpGet: {path: /livez, port: 9631}"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Liveness,
    Readiness,
    Startup,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Liveness => "liveness probe",
            Kind::Readiness => "readiness probe",
            Kind::Startup => "startup probe",
        }
    }

    fn field(self) -> &'static str {
        match self {
            Kind::Liveness => "livenessProbe",
            Kind::Readiness => "readinessProbe",
            Kind::Startup => "startupProbe",
        }
    }
}

pub(super) fn findings(subject: &Subject, settings: &Settings) -> Vec<Finding> {
    let Some(container) = subject.manifest() else {
        return Vec::new();
    };
    let probes = [
        (Kind::Liveness, &container.liveness_probe),
        (Kind::Readiness, &container.readiness_probe),
        (Kind::Startup, &container.startup_probe),
    ];
    let is_sidecar = container.restart_policy.as_deref() == Some("Always")
        && subject.field().starts_with("/spec/initContainers");
    let own = subject.field();
    let mut findings = Vec::new();
    for (kind, probe) in probes {
        let Some(probe) = probe else { continue };
        // The startup probe of a sidecar delays the other containers until the program is ready.
        let may_block = is_sidecar && kind == Kind::Startup;
        for finding in check_probe(kind, probe, container, settings) {
            if !may_block || finding.rule != Rule::ProbeDeadlock {
                findings.push(finding.with_field(format!("{own}/{}", kind.field())));
            }
        }
    }
    let is_finite = runs_to_completion(subject, settings);
    if container.readiness_probe.is_none() && !is_finite {
        let text = "no readiness probe: the Pod becomes ready before the program runs";
        findings.push(
            Finding::violation(Rule::NoReadinessProbe, text)
                .with_field(own)
                .with_suggestion(&READINESS),
        );
    }
    if findings.is_empty() && !is_finite {
        findings.push(Finding::ok(
            Rule::ProbeDeadlock,
            "the probes are configured correctly",
        ));
    }
    findings
}

/// Returns whether the container's readiness probe tests the program instead of kubesup's port.
pub(super) fn readiness_tests_program(container: &Container, settings: &Settings) -> bool {
    let probe = kubesup_state::pod::ReadinessProbe::of(container);
    probe.is_some_and(|probe| probe.tests_program(settings.listen_http))
}

fn port_of(probe: &Probe) -> Option<&IntOrString> {
    let http = probe.http_get.as_ref().map(|get| &get.port);
    http.or(probe.tcp_socket.as_ref().map(|socket| &socket.port))
}

fn check_probe(
    kind: Kind,
    probe: &Probe,
    container: &Container,
    settings: &Settings,
) -> Vec<Finding> {
    let http = probe.http_get.as_ref();
    let Some(port) = port_of(probe) else {
        return Vec::new();
    };
    let name = kind.name();
    let number = match (port, number(port, container)) {
        (_, Some(number)) => number,
        (IntOrString::String(port), None) => {
            let text = format!("{name}: the container has no port named {port}");
            let line = format!("  - {{name: {port}, containerPort: 9631}}");
            return vec![
                Finding::violation(Rule::ProbeUnreachable, text)
                    .with_suggestion(&["ports:", &line]),
            ];
        }
        (IntOrString::Int(_), None) => return Vec::new(),
    };
    let own = match settings.listen_http {
        None => None,
        Some(Listen::Any(port)) => Some((port, true)),
        Some(Listen::At(address)) => Some((address.port(), !address.ip().is_loopback())),
    };
    match own {
        Some((own, reachable)) if i32::from(own) == number => {
            let mut findings = Vec::new();
            if !reachable {
                let text = format!(
                    "{name}: kubesup listens on the loopback address, which the kubelet cannot reach"
                );
                findings.push(
                    Finding::violation(Rule::ProbeUnreachable, text).with_suggestion(&[
                        "env:",
                        "  - {name: KUBESUP_LISTEN_HTTP, value: \"[::]:9631\"}",
                    ]),
                );
            }
            findings.extend(http.and_then(|get| scheme(kind, get, settings)));
            findings.extend(http.and_then(|get| path(kind, get)));
            findings
        }
        _ => check_other_port(kind, number, own.map(|(port, _)| port), container)
            .into_iter()
            .collect(),
    }
}

fn number(port: &IntOrString, container: &Container) -> Option<i32> {
    match port {
        IntOrString::Int(number) => Some(*number),
        IntOrString::String(name) => {
            let ports = container.ports.as_deref().unwrap_or_default().iter();
            ports
                .filter(|port| port.name.as_ref() == Some(name))
                .map(|port| port.container_port)
                .next()
        }
    }
}

/// Checks a probe on a port other than kubesup's HTTP port.
fn check_other_port(
    kind: Kind,
    number: i32,
    own: Option<u16>,
    container: &Container,
) -> Option<Finding> {
    let name = kind.name();
    let ports = container.ports.as_deref().unwrap_or_default();
    let declared = ports.iter().any(|port| port.container_port == number);
    if own.is_none() && number == 9631 {
        let text = format!("{name}: port 9631 is closed because kubesup's HTTP server is disabled");
        let suggestion = "remove --listen-http none, -D or KUBESUP_LISTEN_HTTP";
        return Some(
            Finding::violation(Rule::ProbeUnreachable, text).with_suggestion(&[suggestion]),
        );
    }
    if declared {
        return None;
    }
    let served = own.map_or("none".to_owned(), |own| own.to_string());
    let text = format!(
        "{name}: port {number} may be closed: the container does not declare this port, and kubesup's port is \
         {served}"
    );
    let lines = match kind {
        Kind::Readiness => &READINESS,
        Kind::Liveness | Kind::Startup => &LIVENESS,
    };
    Some(Finding::violation(Rule::ProbePort, text).with_suggestion(lines))
}

fn scheme(kind: Kind, get: &HTTPGetAction, settings: &Settings) -> Option<Finding> {
    let https = get.scheme.as_deref() == Some("HTTPS");
    let name = kind.name();
    match &settings.tls {
        Some(tls) if tls.ca_certs.is_some() => Some(Finding::violation(
            Rule::ProbeScheme,
            format!(
                "{name}: kubesup requires a client certificate (ca-certs), which the kubelet cannot send"
            ),
        )),
        Some(_) if !https => Some(
            Finding::violation(
                Rule::ProbeScheme,
                format!("{name}: kubesup serves HTTPS, but the probe uses HTTP"),
            )
            .with_suggestion(&["httpGet:", "  scheme: HTTPS"]),
        ),
        None if https => Some(
            Finding::violation(
                Rule::ProbeScheme,
                format!("{name}: kubesup serves HTTP, but the probe uses HTTPS"),
            )
            .with_suggestion(&["httpGet:", "  scheme: HTTP"]),
        ),
        _ => None,
    }
}

fn path(kind: Kind, get: &HTTPGetAction) -> Option<Finding> {
    let path = get.path.as_deref().unwrap_or("/");
    let path = path.split('?').next().unwrap_or(path);
    let blocking = BLOCKING_PATHS.iter().any(|blocking| {
        path == *blocking
            || path
                .strip_prefix(blocking)
                .is_some_and(|rest| rest.starts_with('/'))
    });
    match kind {
        Kind::Liveness if blocking => Some(
            Finding::violation(
                Rule::ProbeDeadlock,
                format!(
                    "liveness probe on {path}: this path fails while kubesup waits for the group, the \
                     configuration or the program, so the kubelet kills the container"
                ),
            )
            .with_suggestion(&LIVENESS),
        ),
        Kind::Startup if blocking => Some(
            Finding::violation(
                Rule::ProbeDeadlock,
                format!(
                    "startup probe on {path}: the kubelet kills the container while kubesup waits for a \
                     dependency, such as a missing ConfigMap"
                ),
            )
            .with_suggestion(&["startupProbe:", "  httpGet: {path: /livez, port: 9631}"]),
        ),
        Kind::Readiness if ALWAYS_OK_PATHS.contains(&path) => Some(
            Finding::violation(
                Rule::ProbeIneffective,
                format!("readiness probe on {path}: this path returns 200 even if the program is not running"),
            )
            .with_suggestion(&READINESS),
        ),
        _ => None,
    }
}
