//! Finds mistakes in a Pod that uses the node's network.

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};
use kubesup_settings::Listen;
use kubesup_state::pod::probes;

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// The port that the kubesup of any other workload on the node is likely to have.
const DEFAULT_PORT: u16 = 9631;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let spec = target.subject.pod.spec.as_ref();
    let Some(spec) = spec.filter(|spec| spec.host_network == Some(true)) else {
        return Vec::new();
    };
    let mut findings = shared_probes(target);
    findings.extend(sysctl(spec));
    findings
}

/// Reports each probe to which the kubesup of another Pod can respond.
fn shared_probes(target: &Target<'_>) -> Vec<Finding> {
    let Some(container) = target.subject.manifest() else {
        return Vec::new();
    };
    let own_port = target.settings.listen_http.map(Listen::port);
    let finding = |(field, probe, path): (&str, &Option<Probe>, &str)| {
        let port = probes::port(probe.as_ref()?, container)?;
        if port != DEFAULT_PORT && Some(port) != own_port {
            return None;
        }
        let text = format!(
            "{field} uses port {port}, which hostNetwork shares with the whole node, so the kubesup of another Pod \
             can respond, and a release can replace a working Pod with a broken one"
        );
        let fix = [
            "replace the probe's httpGet or tcpSocket with a command, which reaches only this Pod:"
                .to_owned(),
            format!(
                "exec: {{command: [{}, probe, {path}]}}",
                executable(container)
            ),
        ];
        let finding = Finding::new(Rule::HostNetworkProbe, text).with_suggestion(&fix);
        Some(finding.with_key(target.subject.container_field(field)))
    };
    let all = [
        ("readinessProbe", &container.readiness_probe, "/readyz"),
        ("livenessProbe", &container.liveness_probe, "/livez"),
        ("startupProbe", &container.startup_probe, "/livez"),
    ];
    all.into_iter().filter_map(finding).collect()
}

/// Returns kubesup's path from the container's command. If the image's entrypoint is kubesup, the path is unknown.
fn executable(container: &Container) -> &str {
    let mut words = container.command.iter().flatten().map(String::as_str);
    words
        .find(|word| word.ends_with("/kubesup"))
        .unwrap_or("kubesup")
}

/// Reports a network sysctl, such as the one that `kubesup init` adds for a low port.
fn sysctl(spec: &PodSpec) -> Option<Finding> {
    let mut sysctls = spec.security_context.as_ref()?.sysctls.iter().flatten();
    let name = &sysctls.find(|it| it.name.starts_with("net."))?.name;
    let text = format!("Kubernetes rejects the sysctl {name} in a Pod with hostNetwork");
    Some(
        Finding::new(Rule::HostNetworkSysctl, text)
            .with_key("securityContext.sysctls")
            .with_suggestion(&[
                "remove hostNetwork, and publish the port on the node with the container's hostPort",
                "or remove the sysctl; for a port below 1024, then start as root, as with kubesup init --user 0",
            ]),
    )
}
