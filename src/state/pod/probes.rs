//! Describes the kubelet's probes of this Pod, and their effect on the stability window.

mod request;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Pod, Probe};
use kubesup_settings::{Listen, Settings};

use self::request::Request;
pub use self::request::{DEFAULT_TIMEOUT, PATHS, port, socket_path, wrapped_check};

/// The probes of a Pod. Omitted fields have the defaults of the Kubernetes API.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Probes {
    /// The readiness probe of this container.
    pub readiness: Option<ProbeTiming>,
    /// How long the startup probe, or the initial delay of the liveness probe, lets this container take to start.
    pub startup_time: Duration,
    /// The readiness and liveness probes of all containers.
    all: Vec<ContainerProbe>,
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

/// A readiness or liveness probe of any container.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ContainerProbe {
    container: String,
    kind: ProbeKind,
    timing: ProbeTiming,
    /// The request, if the probe belongs to kubesup's container and a health check can express it.
    request: Option<Request>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbeKind {
    Readiness,
    /// The Pod stays ready, and the container gets no signal, until its `preStop` hook has ended.
    Liveness {
        pre_stop: Duration,
    },
}

/// A stability window that waits for the kubelet's verdict on a probe. The text has its length and its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LongerWindow {
    /// The length of the window.
    pub length: Duration,
    /// The `stability-window` setting.
    setting: Duration,
    container: String,
    kind: ProbeKind,
    time_to_fail: Duration,
    /// Whether the probe counts only because a health check with the same request was not good enough for it.
    follows_bad_check: bool,
}

impl Probes {
    /// Returns the probes of a Pod in which kubesup runs in the container `own`.
    pub fn of(pod: &Pod, own: &Container) -> Probes {
        let all = super::containers(pod).flat_map(|container| {
            let pre_stop = pre_stop_duration(container).unwrap_or_default();
            let probes = [
                (ProbeKind::Readiness, &container.readiness_probe),
                (ProbeKind::Liveness { pre_stop }, &container.liveness_probe),
            ];
            probes.into_iter().filter_map(move |(kind, probe)| {
                let probe = probe.as_ref()?;
                Some(ContainerProbe {
                    container: container.name.clone(),
                    kind,
                    timing: ProbeTiming::of(probe, container, own),
                    request: Request::of(probe, container).filter(|_| container.name == own.name),
                })
            })
        });
        Probes {
            readiness: own
                .readiness_probe
                .as_ref()
                .map(|probe| ProbeTiming::of(probe, own, own)),
            startup_time: startup_time(own),
            all: all.collect(),
        }
    }

    /// Returns the stability window of a rollout, if a probe needs longer than the setting to fail.
    ///
    /// A probe that makes the same request as the health check does not count while every check in the window passes
    /// within that probe's timeout. After any other check, only the kubelet knows whether the probe fails.
    /// `slowest_check` is the longest time that a check took to pass, and [`Duration::MAX`] after a failure.
    pub fn longer_window(
        &self,
        settings: &Settings,
        slowest_check: Duration,
    ) -> Option<LongerWindow> {
        let time_limit = |probe: &ContainerProbe| {
            let request = probe.request.as_ref()?;
            request.time_limit_for(settings.health_check.as_ref()?)
        };
        let probe = (self.all.iter())
            .filter(|probe| probe.timing.tests_program(settings.listen_http))
            .filter(|probe| time_limit(probe).is_none_or(|limit| slowest_check >= limit))
            .max_by_key(|probe| probe.time_to_fail())?;
        let length = probe.time_to_fail().min(settings.rollout_timeout);
        (length > settings.stability_window).then(|| LongerWindow {
            length,
            setting: settings.stability_window,
            container: probe.container.clone(),
            kind: probe.kind,
            time_to_fail: probe.time_to_fail(),
            follows_bad_check: time_limit(probe).is_some(),
        })
    }
}

impl ContainerProbe {
    /// Returns the longest time between a failure of the program and its effect on the Pod's readiness.
    fn time_to_fail(&self) -> Duration {
        match self.kind {
            ProbeKind::Readiness => self.timing.time_to_fail,
            ProbeKind::Liveness { pre_stop } => self.timing.time_to_fail + pre_stop,
        }
    }
}

impl fmt::Display for LongerWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, hook) = match self.kind {
            ProbeKind::Readiness => ("readiness", ""),
            ProbeKind::Liveness { pre_stop } if pre_stop.is_zero() => ("liveness", ""),
            ProbeKind::Liveness { .. } => ("liveness", ", including the preStop hook"),
        };
        write!(
            f,
            "{:?} instead of {:?}, because ",
            self.length, self.setting
        )?;
        if self.follows_bad_check {
            f.write_str("a health check failed or was slow, and ")?;
        }
        write!(
            f,
            "the {kind} probe of container {} can take {:?} to fail{hook}",
            self.container, self.time_to_fail
        )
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
        ProbeTiming {
            target,
            time_to_fail: time_to_fail(probe),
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

fn time_to_fail(probe: &Probe) -> Duration {
    let timeout = request::timeout(probe);
    let interval = seconds(probe.period_seconds, 10).max(timeout);
    let failures = probe.failure_threshold.map_or(3, i32::unsigned_abs);
    interval.saturating_mul(failures) + timeout
}

/// Returns how long the kubelet ignores the liveness probe of a container that is starting.
pub fn startup_time(container: &Container) -> Duration {
    let delay = |probe: &Probe| seconds(probe.initial_delay_seconds, 0);
    let startup =
        (container.startup_probe.as_ref()).map_or_default(|it| delay(it) + time_to_fail(it));
    startup.max(container.liveness_probe.as_ref().map_or_default(delay))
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
