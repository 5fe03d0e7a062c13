//! Determines the request that a probe makes, in the terms of the `health-check` setting.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::supervision::{Host, Url};
use kubesup_settings::{HealthCheck, command, duration};

/// The paths that kubesup provides for probes.
pub const PATHS: [&str; 2] = ["/readyz", "/livez"];

/// The default timeout of a probe in the Kubernetes API, and of `kubesup probe CHECK`.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);

/// The request of a probe that a health check can express.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Request {
    check: HealthCheck,
    timeout: Duration,
}

impl Request {
    /// Returns the request of a container's probe, or `None` if it has headers or another host, or uses gRPC.
    pub(super) fn of(probe: &Probe, container: &Container) -> Option<Request> {
        let mut timeout = timeout(probe);
        let is_pod = |host: &Option<String>| host.as_ref().is_none_or(String::is_empty);
        let check = if let Some(get) = &probe.http_get {
            if !is_pod(&get.host) || get.http_headers.iter().flatten().next().is_some() {
                return None;
            }
            let path = get.path.as_deref().unwrap_or_default();
            HealthCheck::Http(Url {
                is_https: get.scheme.as_deref() == Some("HTTPS"),
                host: Host::PodIp,
                port: port(probe, container)?,
                path: format!("/{}", path.strip_prefix('/').unwrap_or(path)),
            })
        } else if let Some(socket) = &probe.tcp_socket {
            let (host, port) = (Host::PodIp, port(probe, container)?);
            is_pod(&socket.host).then_some(HealthCheck::Tcp { host, port })?
        } else {
            let words = expanded_command(probe, container)?;
            match ProbeCommand::of(&words) {
                Some(command) => {
                    let own = command.timeout.map_or(Ok(DEFAULT_TIMEOUT), duration::parse);
                    timeout = timeout.min(own.ok()?);
                    HealthCheck::parse(command.check).ok()?
                }
                None => HealthCheck::Exec(words),
            }
        };
        Some(Request { check, timeout })
    }

    /// Returns how quickly `health_check` must pass to show that this request would pass too, or `None` if it cannot.
    pub(super) fn time_limit_for(&self, health_check: &HealthCheck) -> Option<Duration> {
        match (&self.check, health_check) {
            // The kernel accepts a connection however slowly the program responds.
            (HealthCheck::Tcp { host, port }, HealthCheck::Http(url)) => {
                ((*host, *port) == (url.host, url.port)).then_some(Duration::MAX)
            }
            (own, other) => (own == other).then_some(self.timeout),
        }
    }
}

/// Returns the command of a probe as the kubelet runs it. A variable with `valueFrom` expands to an empty string.
fn expanded_command(probe: &Probe, container: &Container) -> Option<Vec<String>> {
    let variable = |name: &str| {
        let found = container.env.iter().flatten().rfind(|it| it.name == name)?;
        Some(found.value.as_deref().unwrap_or_default())
    };
    let words = command_of(probe)?.iter();
    Some(words.map(|word| command::expand(word, variable)).collect())
}

fn command_of(probe: &Probe) -> Option<&[String]> {
    probe.exec.as_ref()?.command.as_deref()
}

/// The arguments of a probe that runs `kubesup probe`.
struct ProbeCommand<'a> {
    /// One of [`PATHS`], or a check of the program.
    check: &'a str,
    timeout: Option<&'a str>,
}

impl<'a> ProbeCommand<'a> {
    fn of(words: &'a [String]) -> Option<ProbeCommand<'a>> {
        let mut words = words.iter().map(String::as_str);
        if words.next()?.rsplit('/').next() != Some("kubesup") || words.next()? != "probe" {
            return None;
        }
        let (mut check, mut timeout) = (None, None);
        while let Some(word) = words.next() {
            match word.strip_prefix("--") {
                None => check = Some(word),
                Some("") => {}
                // Every flag has a value.
                Some(flag) => {
                    let (name, value) = flag
                        .split_once('=')
                        .or_else(|| Some((flag, words.next()?)))?;
                    if name == "timeout" {
                        timeout = Some(value);
                    }
                }
            }
        }
        Some(ProbeCommand {
            check: check?,
            timeout,
        })
    }
}

/// Returns the time after which the kubelet abandons one run of a probe.
pub(super) fn timeout(probe: &Probe) -> Duration {
    let seconds = probe.timeout_seconds.map(i32::unsigned_abs);
    seconds.map_or(DEFAULT_TIMEOUT, |it| Duration::from_secs(it.into()))
}

/// Returns the port number of an HTTP or TCP probe, including one that runs `kubesup probe CHECK`.
pub fn port(probe: &Probe, container: &Container) -> Option<u16> {
    if let Some(HealthCheck::Http(Url { port, .. }) | HealthCheck::Tcp { port, .. }) =
        wrapped_check(probe)
    {
        return Some(port);
    }
    let http = probe.http_get.as_ref().map(|get| &get.port);
    let number = match http.or(probe.tcp_socket.as_ref().map(|socket| &socket.port))? {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => *crate::pod::ports(container).get(name)?,
    };
    u16::try_from(number).ok()
}

/// Returns the path that a probe requests through the control socket, if it runs `kubesup probe PATH`.
pub fn socket_path(probe: &Probe) -> Option<&str> {
    let check = ProbeCommand::of(command_of(probe)?)?.check;
    PATHS.contains(&check).then_some(check)
}

/// Returns the check of the program, if a probe runs `kubesup probe CHECK`.
pub fn wrapped_check(probe: &Probe) -> Option<HealthCheck> {
    HealthCheck::parse(ProbeCommand::of(command_of(probe)?)?.check).ok()
}
