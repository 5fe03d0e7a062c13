//! Describes the kubelet's probes of this Pod.

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::Listen;

/// The probes of a Pod. Omitted fields have the defaults of the Kubernetes API.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Probes {
    /// The readiness probe of this container.
    pub readiness: Option<ProbeTiming>,
    /// The readiness and liveness probes of all containers.
    pub all: Vec<ProbeTiming>,
    /// The HTTP and TCP probes of this container, including its startup probe.
    pub copies: Vec<ProbeCopy>,
}

/// The time that a probe needs to reach a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeTiming {
    /// The port of an HTTP or TCP probe.
    port: Option<u16>,
    /// The longest time between a failure of the program and the kubelet's verdict.
    pub time_to_fail: Duration,
    /// The longest time between the program's recovery and the kubelet's verdict, if one more attempt fails.
    pub time_to_pass: Duration,
}

/// An HTTP or TCP probe that kubesup can repeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeCopy {
    /// `startup`, `readiness` or `liveness`.
    pub kind: &'static str,
    /// The address, or `None` for the Pod's address.
    pub host: Option<IpAddr>,
    /// The port.
    pub port: u16,
    /// The request, or `None` if the probe only connects.
    pub request: Option<ProbeRequest>,
    /// The timeout of one attempt.
    pub timeout: Duration,
}

/// The GET request of an HTTP probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeRequest {
    /// Whether the request uses TLS.
    pub is_https: bool,
    /// The path, which starts with a slash.
    pub path: String,
    /// The name and the value of each additional header.
    pub headers: Vec<(String, String)>,
}

impl Probes {
    /// Returns the probes of a Pod in which kubesup runs in the container `own`.
    pub(super) fn of(spec: Option<&PodSpec>, own: &Container) -> Probes {
        let containers = spec.into_iter().flat_map(|spec| {
            spec.containers
                .iter()
                .chain(spec.init_containers.iter().flatten())
        });
        let all = containers.flat_map(|container| {
            let probes = container
                .readiness_probe
                .iter()
                .chain(&container.liveness_probe);
            probes.map(|probe| ProbeTiming::of(probe, container))
        });
        let kinds = [
            ("startup", &own.startup_probe),
            ("readiness", &own.readiness_probe),
            ("liveness", &own.liveness_probe),
        ];
        let copies = kinds
            .into_iter()
            .filter_map(|(kind, probe)| ProbeCopy::of(kind, probe.as_ref()?, own));
        Probes {
            readiness: own
                .readiness_probe
                .as_ref()
                .map(|probe| ProbeTiming::of(probe, own)),
            all: all.collect(),
            copies: copies.collect(),
        }
    }
}

impl ProbeTiming {
    /// Returns the timing of a container's probe.
    pub fn of(probe: &Probe, container: &Container) -> ProbeTiming {
        let timeout = seconds(probe.timeout_seconds, 1);
        let interval = seconds(probe.period_seconds, 10).max(timeout);
        let count = |field: Option<i32>, default| field.map_or(default, i32::unsigned_abs);
        ProbeTiming {
            port: port(probe, container),
            time_to_fail: interval.saturating_mul(count(probe.failure_threshold, 3)) + timeout,
            time_to_pass: interval
                .saturating_mul(count(probe.success_threshold, 1).saturating_add(1))
                + timeout,
        }
    }

    /// Returns whether the probe tests a program instead of kubesup, which listens at `listen`.
    pub fn tests_program(self, listen: Option<Listen>) -> bool {
        let own = listen.map(|listen| match listen {
            Listen::Any(port) => port,
            Listen::At(address) => address.port(),
        });
        self.port.is_none() || self.port != own
    }
}

impl ProbeCopy {
    /// Returns `None` for a command, a gRPC call, or a host that is not an IP address.
    fn of(kind: &'static str, probe: &Probe, container: &Container) -> Option<ProbeCopy> {
        let host = match &probe.http_get {
            Some(get) => get.host.as_deref(),
            None => probe.tcp_socket.as_ref()?.host.as_deref(),
        };
        let request = probe.http_get.as_ref().map(|get| {
            let path = get.path.as_deref().unwrap_or_default();
            let headers = get.http_headers.iter().flatten();
            ProbeRequest {
                is_https: get.scheme.as_deref() == Some("HTTPS"),
                path: format!("/{}", path.strip_prefix('/').unwrap_or(path)),
                headers: headers
                    .map(|it| (it.name.clone(), it.value.clone()))
                    .collect(),
            }
        });
        Some(ProbeCopy {
            kind,
            host: host
                .filter(|it| !it.is_empty())
                .map(str::parse)
                .transpose()
                .ok()?,
            port: port(probe, container)?,
            request,
            timeout: seconds(probe.timeout_seconds, 1),
        })
    }
}

fn seconds(field: Option<i32>, default: u32) -> Duration {
    Duration::from_secs(field.map_or(default, i32::unsigned_abs).into())
}

/// Returns the port number of an HTTP or TCP probe.
pub fn port(probe: &Probe, container: &Container) -> Option<u16> {
    let http = probe.http_get.as_ref().map(|get| &get.port);
    let number = match http.or(probe.tcp_socket.as_ref().map(|socket| &socket.port))? {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => *super::ports(container).get(name)?,
    };
    u16::try_from(number).ok()
}
