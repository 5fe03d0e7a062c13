//! Turns the readiness probe into the health check, and keeps the liveness probe from killing a planned restart.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};
use kubesup_recipes::workload::Port;
use kubesup_settings::HealthCheck;
use kubesup_state::pod::probes;
use serde_json::{Value, json};

use super::program::expanded;
use super::refusal::{ProbeError, Refusal};
use crate::commands::suggest::line as shell_line;

const BINARY: &str = "/kubesup/kubesup";

/// The defaults of a probe's fields in the Kubernetes API.
const PERIOD_SECONDS: i32 = 10;
const TIMEOUT_SECONDS: i32 = 1;
const FAILURE_THRESHOLD: i32 = 3;
const GRACE_SECONDS: i64 = 30;

/// The default of `health-check-timeout`, which is also the time that kubesup gets to respond to a probe.
const KUBESUP_TIMEOUT_SECONDS: i32 = 5;

/// The default of `rollout-timeout`.
const ROLLOUT_TIMEOUT: Duration = Duration::from_mins(5);

/// The time that a program gets to become healthy after it has started.
const READINESS_ALLOWANCE: Duration = Duration::from_mins(1);

/// The origin of the health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Flag,
    /// The probe with this field name.
    Probe(&'static str),
    /// The container has no probe, so only its port is known to work.
    Port,
}

/// Returns the health check. Unlike a recipe's, the request of a probe is known to succeed for this configuration.
pub(super) fn health_check(
    flag: Option<&String>,
    container: &Container,
    port: Option<Port>,
) -> Result<(String, Origin), Refusal> {
    if let Some(check) = flag {
        return Ok((check.clone(), Origin::Flag));
    }
    if let Some(probe) = &container.readiness_probe {
        let check = request(probe, container).map_err(Refusal::ReadinessProbe)?;
        return Ok((check, Origin::Probe("readinessProbe")));
    }
    let others = [
        ("livenessProbe", &container.liveness_probe),
        ("startupProbe", &container.startup_probe),
    ];
    let probed = others.into_iter().find_map(|(field, probe)| {
        Some((
            request(probe.as_ref()?, container).ok()?,
            Origin::Probe(field),
        ))
    });
    let connected = port.map(|it| {
        (
            format!("{}://pod-ip:{}", it.protocol.name(), it.number),
            Origin::Port,
        )
    });
    probed.or(connected).ok_or(Refusal::NoHealthCheck)
}

/// Returns the request of a probe in the syntax of the health check, or the reason why that cannot express it.
fn request(probe: &Probe, container: &Container) -> Result<String, ProbeError> {
    let address = |host: &Option<String>| {
        let port = probes::port(probe, container).ok_or(ProbeError::UnknownPort)?;
        Ok::<_, ProbeError>(match host.as_deref().unwrap_or_default() {
            "" => format!("pod-ip:{port}"),
            host if host.contains(':') => format!("[{host}]:{port}"),
            host => format!("{host}:{port}"),
        })
    };
    let check = if let Some(get) = &probe.http_get {
        if get.http_headers.iter().flatten().next().is_some() {
            return Err(ProbeError::Headers);
        }
        let scheme = get.scheme.as_deref().unwrap_or("http").to_lowercase();
        let path = get.path.as_deref().unwrap_or_default();
        format!(
            "{scheme}://{}/{}",
            address(&get.host)?,
            path.strip_prefix('/').unwrap_or(path)
        )
    } else if let Some(socket) = &probe.tcp_socket {
        format!("tcp://{}", address(&socket.host)?)
    } else if let Some(exec) = &probe.exec {
        let words = exec
            .command
            .iter()
            .flatten()
            .map(|it| expanded(it, container));
        format!("exec:{}", shell_line(&words.collect::<Vec<_>>()))
    } else {
        return Err(ProbeError::Handler);
    };
    HealthCheck::parse(&check).map_err(ProbeError::Syntax)?;
    Ok(check)
}

/// Returns the settings with which kubesup tolerates as much as the readiness probe and the startup probe do.
pub(super) fn timing(container: &Container) -> Vec<(&'static str, String)> {
    let probe = container.readiness_probe.clone().unwrap_or_default();
    let startup = probes::startup_time(container) + READINESS_ALLOWANCE;
    let seconds = |it: i32| format!("{it}s");
    let settings = [
        (
            "rollout-timeout",
            (startup > ROLLOUT_TIMEOUT).then(|| format!("{}s", startup.as_secs())),
        ),
        (
            "health-check-interval",
            probe
                .period_seconds
                .filter(|it| ![0, PERIOD_SECONDS].contains(it))
                .map(seconds),
        ),
        (
            "health-check-timeout",
            probe
                .timeout_seconds
                .filter(|it| *it > KUBESUP_TIMEOUT_SECONDS)
                .map(seconds),
        ),
        (
            "health-check-threshold",
            probe
                .failure_threshold
                .filter(|it| *it > FAILURE_THRESHOLD)
                .map(|it| it.to_string()),
        ),
    ];
    settings
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// Returns the patch for the readiness probe. Without a `port`, it uses kubesup's control socket.
pub(super) fn readiness(container: &Container, port: Option<u16>) -> Value {
    let mut probe = match port {
        Some(port) => json!({"httpGet": {"path": "/readyz", "port": port}, "periodSeconds": 1}),
        None => json!({"exec": {"command": [BINARY, "probe", "/readyz"]}, "periodSeconds": 2}),
    };
    let own = container.readiness_probe.as_ref();
    if let Value::Object(fields) = &mut probe {
        fields.insert("timeoutSeconds".to_owned(), KUBESUP_TIMEOUT_SECONDS.into());
        fields.insert("failureThreshold".to_owned(), 1.into());
        fields.extend(
            own.and_then(|it| it.initial_delay_seconds)
                .map(|it| ("initialDelaySeconds".to_owned(), it.into())),
        );
        fields.extend(own.map(|_| ("$patch".to_owned(), "replace".into())));
    }
    probe
}

/// The change to a liveness probe.
pub(super) enum Liveness {
    /// `kubesup probe` makes the request, and passes during a planned restart.
    Wrapped { check: String, timeout: i32 },
    /// `kubesup probe` cannot make the request, so the probe tolerates this many failures.
    Tolerant { failures: i32 },
}

impl Liveness {
    pub(super) fn new(spec: &PodSpec, container: &Container) -> Option<Liveness> {
        let probe = container.liveness_probe.as_ref()?;
        if let Ok(check) = request(probe, container) {
            let timeout = field(probe.timeout_seconds, TIMEOUT_SECONDS);
            return Some(Liveness::Wrapped { check, timeout });
        }
        let stop = spec
            .termination_grace_period_seconds
            .unwrap_or(GRACE_SECONDS);
        let restart = stop
            .unsigned_abs()
            .saturating_add(probes::startup_time(container).as_secs());
        let added = restart.div_ceil(
            field(probe.period_seconds, PERIOD_SECONDS)
                .unsigned_abs()
                .into(),
        );
        let failures = field(probe.failure_threshold, FAILURE_THRESHOLD)
            .saturating_add(added.try_into().unwrap_or(i32::MAX));
        Some(Liveness::Tolerant { failures })
    }

    /// Returns the patch, which keeps the other fields of the probe.
    pub(super) fn patch(&self) -> Value {
        match self {
            Liveness::Wrapped { check, timeout } => {
                // The kubelet expands the command of a probe.
                let check = check.replace("$$", "$$$$").replace("$(", "$$(");
                json!({
                    "httpGet": null,
                    "tcpSocket": null,
                    "exec": {"command": [BINARY, "probe", "--timeout", format!("{timeout}s"), check]},
                    "timeoutSeconds": timeout.saturating_add(KUBESUP_TIMEOUT_SECONDS - TIMEOUT_SECONDS),
                })
            }
            Liveness::Tolerant { failures } => json!({"failureThreshold": failures}),
        }
    }
}

/// Returns a field for which the API server replaces 0 with the default.
fn field(value: Option<i32>, default: i32) -> i32 {
    value.filter(|it| *it > 0).unwrap_or(default)
}
