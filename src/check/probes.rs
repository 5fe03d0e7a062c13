//! Checks the container's probes for deadlocks, unnecessary restarts and misleading results.

use k8s_openapi::api::core::v1::{Container, HTTPGetAction, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::pod::ends_by_itself;
use super::{Finding, Rule, Subject};
use kubesup_common::settings::{Listen, Settings};

/// Paths that return 503 at least until the cluster state has synced.
const LATE: [&str; 4] = ["/services", "/census", "/butterfly", "/readyz"];
/// Paths that return 200 regardless of the state of the service.
const ALWAYS: [&str; 2] = ["/", "/livez"];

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
    let given = probes
        .into_iter()
        .filter_map(|(kind, probe)| Some((kind, probe.as_ref()?)));
    let own = subject.field();
    let mut findings: Vec<Finding> = given
        .flat_map(|(kind, probe)| {
            let field = format!("{own}/{}", kind.field());
            let found = of(kind, probe, container, settings).into_iter();
            found.map(move |finding| finding.at(field.clone()))
        })
        .collect();
    let ends = ends_by_itself(subject, settings);
    if container.readiness_probe.is_none() && !ends {
        let text = "no readiness probe: the Pod becomes ready before the program runs";
        findings.push(
            Finding::bad(Rule::NoReadinessProbe, text)
                .at(own)
                .add(&READINESS),
        );
    }
    if findings.is_empty() && !ends {
        findings.push(Finding::ok(
            Rule::ProbeWaits,
            "the probes are configured correctly",
        ));
    }
    findings
}

fn of(kind: Kind, probe: &Probe, container: &Container, settings: &Settings) -> Vec<Finding> {
    let http = probe.http_get.as_ref();
    let port = http
        .map(|get| &get.port)
        .or(probe.tcp_socket.as_ref().map(|socket| &socket.port));
    let Some(port) = port else {
        return Vec::new();
    };
    let name = kind.name();
    let number = match (port, number(port, container)) {
        (_, Some(number)) => number,
        (IntOrString::String(port), None) => {
            let text = format!("{name}: the container has no port named {port}");
            let line = format!("  - {{name: {port}, containerPort: 9631}}");
            return vec![Finding::bad(Rule::ProbeUnserved, text).add(&["ports:", &line])];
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
                findings.push(Finding::bad(Rule::ProbeUnserved, text).add(&[
                    "env:",
                    "  - {name: KUBESUP_LISTEN_HTTP, value: \"[::]:9631\"}",
                ]));
            }
            findings.extend(http.and_then(|get| scheme(kind, get, settings)));
            findings.extend(http.and_then(|get| path(kind, get)));
            findings
        }
        _ => unserved(kind, number, own.map(|(port, _)| port), container)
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
fn unserved(kind: Kind, number: i32, own: Option<u16>, container: &Container) -> Option<Finding> {
    let name = kind.name();
    let ports = container.ports.as_deref().unwrap_or_default();
    let declared = ports.iter().any(|port| port.container_port == number);
    if own.is_none() && number == 9631 {
        let text = format!("{name}: port 9631 is closed because kubesup's HTTP server is disabled");
        let remedy = "remove --listen-http none, -D or KUBESUP_LISTEN_HTTP";
        return Some(Finding::bad(Rule::ProbeUnserved, text).add(&[remedy]));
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
    Some(Finding::bad(Rule::ProbePort, text).add(lines))
}

fn scheme(kind: Kind, get: &HTTPGetAction, settings: &Settings) -> Option<Finding> {
    let https = get.scheme.as_deref() == Some("HTTPS");
    let name = kind.name();
    match &settings.tls {
        Some(tls) if tls.ca_certs.is_some() => Some(Finding::bad(
            Rule::ProbeScheme,
            format!(
                "{name}: kubesup requires a client certificate (ca-certs), which the kubelet cannot send"
            ),
        )),
        Some(_) if !https => Some(
            Finding::bad(
                Rule::ProbeScheme,
                format!("{name}: kubesup serves HTTPS, but the probe uses HTTP"),
            )
            .add(&["httpGet:", "  scheme: HTTPS"]),
        ),
        None if https => Some(
            Finding::bad(
                Rule::ProbeScheme,
                format!("{name}: kubesup serves HTTP, but the probe uses HTTPS"),
            )
            .add(&["httpGet:", "  scheme: HTTP"]),
        ),
        _ => None,
    }
}

fn path(kind: Kind, get: &HTTPGetAction) -> Option<Finding> {
    let path = get.path.as_deref().unwrap_or("/");
    let path = path.split('?').next().unwrap_or(path);
    let late = LATE.iter().any(|late| {
        path == *late
            || path
                .strip_prefix(late)
                .is_some_and(|rest| rest.starts_with('/'))
    });
    match kind {
        Kind::Liveness if late => Some(
            Finding::bad(
                Rule::ProbeWaits,
                format!(
                    "liveness probe on {path}: this path fails while kubesup waits for the group, the \
                     configuration or the program, so the kubelet kills the container"
                ),
            )
            .add(&LIVENESS),
        ),
        Kind::Startup if late => Some(
            Finding::bad(
                Rule::ProbeWaits,
                format!(
                    "startup probe on {path}: the kubelet kills the container while kubesup waits for a \
                     dependency, such as a missing ConfigMap"
                ),
            )
            .add(&["startupProbe:", "  httpGet: {path: /livez, port: 9631}"]),
        ),
        Kind::Readiness if ALWAYS.contains(&path) => Some(
            Finding::bad(
                Rule::ProbeBlind,
                format!("readiness probe on {path}: this path returns 200 even if the program is not running"),
            )
            .add(&READINESS),
        ),
        _ => None,
    }
}
