//! Records a container's readiness probe, and replaces it so that a canary can drain.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Container, HTTPGetAction, Probe as ApiProbe};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::Key;
use kubesup_settings::injection::{Header, Probe, ProbeAction, Scheme};

use super::annotations;

/// Returns the readiness probe with the defaults of the API server, if kubesup can run it.
pub(super) fn describe(container: &Container) -> Option<Probe> {
    let probe = container.readiness_probe.as_ref()?;
    let number = |field: Option<i32>, default| match field {
        None | Some(0) => default,
        Some(number) => number.unsigned_abs(),
    };
    let action = action(probe, container)?;
    if let ProbeAction::HttpGet {
        host: Some(host), ..
    }
    | ProbeAction::TcpSocket {
        host: Some(host), ..
    } = &action
        && host != "localhost"
        && host.parse::<IpAddr>().is_err()
    {
        return None;
    }
    Some(Probe {
        action,
        initial_delay_seconds: number(probe.initial_delay_seconds, 0),
        period_seconds: number(probe.period_seconds, 10),
        timeout_seconds: number(probe.timeout_seconds, 1),
        failure_threshold: number(probe.failure_threshold, 3),
    })
}

fn action(probe: &ApiProbe, container: &Container) -> Option<ProbeAction> {
    let nonempty = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    if let Some(get) = &probe.http_get {
        let headers = get.http_headers.iter().flatten().map(|header| Header {
            name: header.name.clone(),
            value: header.value.clone(),
        });
        return Some(ProbeAction::HttpGet {
            host: nonempty(&get.host),
            port: port(&get.port, container)?,
            path: nonempty(&get.path).unwrap_or_else(|| "/".to_owned()),
            scheme: match get.scheme.as_deref() {
                Some("HTTPS") => Scheme::Https,
                _ => Scheme::Http,
            },
            http_headers: headers.collect(),
        });
    }
    if let Some(socket) = &probe.tcp_socket {
        return Some(ProbeAction::TcpSocket {
            host: nonempty(&socket.host),
            port: port(&socket.port, container)?,
        });
    }
    let command = probe.exec.as_ref()?.command.clone()?;
    Some(ProbeAction::Exec { command })
}

fn port(port: &IntOrString, container: &Container) -> Option<u16> {
    let number = match port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let mut ports = container.ports.iter().flatten();
            ports
                .find(|port| port.name.as_ref() == Some(name))?
                .container_port
        }
    };
    u16::try_from(number).ok()
}

/// Returns the probe of kubesup, or `None` if the container keeps its own probe.
pub(super) fn replacement(container: &Container, metadata: &ObjectMeta) -> Option<ApiProbe> {
    let setting = |key: Key| annotations::setting(metadata, &container.name, key);
    let has_variable = |key: Key| {
        container
            .env
            .iter()
            .flatten()
            .any(|variable| variable.name == key.environment_name())
    };
    let uses_tls = [Key::Key, Key::Certs, Key::CaCerts]
        .into_iter()
        .any(|key| !setting(key).is_empty() || has_variable(key));
    let is_unsupported = container.readiness_probe.is_some() && describe(container).is_none();
    if setting(Key::Rollout) != "canary"
        || is_unsupported
        || uses_tls
        || has_variable(Key::ListenHttp)
    {
        return None;
    }
    Some(ApiProbe {
        http_get: Some(HTTPGetAction {
            path: Some("/readyz".to_owned()),
            port: IntOrString::Int(reachable_port(setting(Key::ListenHttp))?.into()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(1),
        timeout_seconds: Some(3),
        failure_threshold: Some(2),
        ..ApiProbe::default()
    })
}

/// Returns the port of a `listen-http` value, if the kubelet can connect to it.
fn reachable_port(listen: &str) -> Option<u16> {
    if listen.is_empty() {
        return Some(9631);
    }
    let hosts = ["0.0.0.0:", "[::]:", ":"];
    let port = hosts.iter().find_map(|host| listen.strip_prefix(host));
    port.unwrap_or(listen).parse().ok().filter(|port| *port > 0)
}
