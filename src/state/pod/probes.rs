//! Describes the kubelet's probes of this Pod.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Pod, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::Listen;

/// The paths that kubesup provides for probes.
pub const PATHS: [&str; 2] = ["/readyz", "/livez"];

/// The probes of a Pod. Omitted fields have the defaults of the Kubernetes API.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Probes {
    /// The readiness probe of this container.
    pub readiness: Option<ProbeTiming>,
    /// The readiness and liveness probes of all containers.
    pub all: Vec<ProbeTiming>,
}

/// The time that a probe needs to reach a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeTiming {
    target: ProbeTarget,
    /// The longest time between a failure of the program and the kubelet's verdict.
    pub time_to_fail: Duration,
}

/// The endpoint that a probe tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbeTarget {
    /// The port of an HTTP or TCP probe.
    Port(u16),
    /// The control socket of this container's kubesup.
    ControlSocket,
    Other,
}

impl Probes {
    /// Returns the probes of a Pod in which kubesup runs in the container `own`.
    pub(super) fn of(pod: &Pod, own: &Container) -> Probes {
        let all = super::containers(pod).flat_map(|container| {
            let timing = move |probe| ProbeTiming::of(probe, container, own);
            let mut liveness = container.liveness_probe.as_ref().map(timing);
            // The Pod stays ready, and the container gets no signal, until its `preStop` hook has ended.
            if let Some(liveness) = &mut liveness {
                liveness.time_to_fail += pre_stop_duration(container).unwrap_or_default();
            }
            container.readiness_probe.iter().map(timing).chain(liveness)
        });
        Probes {
            readiness: own
                .readiness_probe
                .as_ref()
                .map(|probe| ProbeTiming::of(probe, own, own)),
            all: all.collect(),
        }
    }
}

impl ProbeTiming {
    /// Returns the timing of a container's probe, in a Pod in which kubesup runs in the container `own`.
    fn of(probe: &Probe, container: &Container, own: &Container) -> ProbeTiming {
        let target = if container.name == own.name && socket_path(probe).is_some() {
            ProbeTarget::ControlSocket
        } else {
            port(probe, container).map_or(ProbeTarget::Other, ProbeTarget::Port)
        };
        let timeout = seconds(probe.timeout_seconds, 1);
        let interval = seconds(probe.period_seconds, 10).max(timeout);
        let failures = probe.failure_threshold.map_or(3, i32::unsigned_abs);
        ProbeTiming {
            target,
            time_to_fail: interval.saturating_mul(failures) + timeout,
        }
    }

    /// Returns whether the probe tests a program instead of kubesup, which listens at `listen`.
    pub fn tests_program(self, listen: Option<Listen>) -> bool {
        match self.target {
            ProbeTarget::Port(port) => Some(port) != listen.map(Listen::port),
            ProbeTarget::ControlSocket => false,
            ProbeTarget::Other => true,
        }
    }
}

/// Returns the duration of a `preStop` hook. Assumes the default grace period for an action other than `sleep`.
///
/// The Pod's own grace period is a strict limit, but is often many minutes, which would delay every good edit twice.
fn pre_stop_duration(container: &Container) -> Option<Duration> {
    let hook = container.lifecycle.as_ref()?.pre_stop.as_ref()?;
    let sleep = hook.sleep.as_ref();
    let duration = sleep.map_or(super::DEFAULT_GRACE_SECONDS, |it| it.seconds);
    Some(seconds(duration.try_into().ok(), 0))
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

/// Returns the path that a probe requests through the control socket, if it runs `kubesup probe PATH`.
pub fn socket_path(probe: &Probe) -> Option<&str> {
    match probe.exec.as_ref()?.command.as_deref()? {
        [program, command, arguments @ ..]
            if program.rsplit('/').next() == Some("kubesup") && command == "probe" =>
        {
            let mut arguments = arguments.iter().map(String::as_str);
            arguments.find(|argument| PATHS.contains(argument))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn probe_command_tests_kubesup_only_in_own_container() {
        let probed = |name, command: &[&str]| json!({"name": name, "readinessProbe": {"exec": {"command": command}}});
        let kubesup = ["/kubesup/kubesup", "probe", "/readyz"];
        for (own, expected) in [
            (probed("a", &kubesup), [false, true]),
            (probed("a", &["agent", "probe", "/readyz"]), [true, true]),
        ] {
            let pod = json!({"spec": {"containers": [own, probed("b", &kubesup)]}});
            let pod = serde_json::from_value(pod).expect("a Pod");
            let all = Probes::of(&pod, &serde_json::from_value(own).expect("a container")).all;
            let found: Vec<_> = all.iter().map(|it| it.tests_program(None)).collect();
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn pre_stop_hook_delays_only_liveness_verdict() {
        for (hook, liveness) in [
            (json!(null), 31),
            (json!({"sleep": {"seconds": 5}}), 36),
            (json!({"exec": {"command": ["sleep", "15"]}}), 61),
            (json!({"httpGet": {"port": 80}}), 61),
        ] {
            let pod = json!({"spec": {"terminationGracePeriodSeconds": 300, "containers": [{
                "name": "a", "readinessProbe": {}, "livenessProbe": {}, "lifecycle": {"preStop": hook},
            }]}});
            let pod = serde_json::from_value(pod).expect("a Pod");
            let all = Probes::of(&pod, &Container::default()).all;
            let times: Vec<_> = all.iter().map(|it| it.time_to_fail.as_secs()).collect();
            assert_eq!(times, [31, liveness], "{hook}");
        }
    }
}
