//! Checks whether network policies allow traffic to kubesup's HTTP port.
//!
//! Policies are additive, so any policy that allows the port is enough. Allowed peers are not checked.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPort,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubesup_settings::{Listen, Settings};

use super::{Finding, Rule};

/// Warns if the policies block kubesup's HTTP port for all clients. Kubelet probes come from the node and are not
/// affected.
pub(super) fn finding(
    pod: &Pod,
    settings: &Settings,
    namespace: &str,
    policies: &[NetworkPolicy],
) -> Option<Finding> {
    let port = match settings.listen_http? {
        Listen::Any(port) => port,
        Listen::At(address) if address.ip().is_loopback() => return None,
        Listen::At(address) => address.port(),
    };
    let isolating: Vec<&NetworkPolicy> = policies
        .iter()
        .filter(|policy| is_in_namespace(policy, namespace) && isolates(policy, pod))
        .collect();
    if isolating.is_empty() {
        return None;
    }
    let names: Vec<&str> = isolating
        .iter()
        .filter_map(|policy| policy.metadata.name.as_deref())
        .collect();
    let (first, others) = names.split_first()?;
    let object = format!("NetworkPolicy {namespace}/{first}");
    let others = if others.is_empty() {
        String::new()
    } else {
        format!(" (and {})", others.join(", "))
    };
    let rules = isolating
        .iter()
        .filter_map(|policy| policy.spec.as_ref()?.ingress.as_ref());
    if rules.flatten().any(|rule| admits(rule, port, pod)) {
        let text = format!("ingress to port {port} is allowed from the listed peers{others}");
        return Some(Finding::ok(Rule::PortBlocked, text).with_object(object));
    }
    let text = format!(
        "only the kubelet can reach port {port}, so /services, /census, /metrics and Services that target the \
         port are blocked{others}"
    );
    let port = format!("      - {{protocol: TCP, port: {port}}}");
    let lines = [
        "ingress:",
        "  - from: [{podSelector: {}}]",
        "    ports:",
        &port,
    ];
    let finding = Finding::violation(Rule::PortBlocked, text).with_object(object);
    Some(finding.with_field("/spec/ingress").with_suggestion(&lines))
}

fn is_in_namespace(policy: &NetworkPolicy, namespace: &str) -> bool {
    let policy_namespace = policy.metadata.namespace.as_deref();
    policy_namespace.is_none_or(|policy_namespace| policy_namespace == namespace)
}

/// Returns whether the policy restricts ingress to the Pod. `policyTypes` includes ingress by default.
fn isolates(policy: &NetworkPolicy, pod: &Pod) -> bool {
    let Some(spec) = &policy.spec else {
        return false;
    };
    let types = spec.policy_types.as_deref().unwrap_or_default();
    let is_ingress = types.is_empty() || types.iter().any(|kind| kind == "Ingress");
    is_ingress
        && spec
            .pod_selector
            .as_ref()
            .is_none_or(|selector| selects(selector, pod))
}

/// Evaluates a label selector. kube's `Selector` would add a dependency on the client.
fn selects(selector: &LabelSelector, pod: &Pod) -> bool {
    let none = BTreeMap::new();
    let labels = pod.metadata.labels.as_ref().unwrap_or(&none);
    let mut wanted = selector.match_labels.iter().flatten();
    let mut requirements = selector.match_expressions.iter().flatten();
    wanted.all(|(key, value)| labels.get(key) == Some(value))
        && requirements.all(|requirement| is_met(requirement, labels))
}

fn is_met(requirement: &LabelSelectorRequirement, labels: &BTreeMap<String, String>) -> bool {
    let label = labels.get(&requirement.key);
    let values = requirement.values.as_deref().unwrap_or_default();
    match requirement.operator.as_str() {
        "In" => label.is_some_and(|label| values.contains(label)),
        "NotIn" => label.is_none_or(|label| !values.contains(label)),
        "Exists" => label.is_some(),
        "DoesNotExist" => label.is_none(),
        // The API server rejects other operators.
        _ => false,
    }
}

/// Returns whether the rule allows the port. A rule without ports allows all ports.
fn admits(rule: &NetworkPolicyIngressRule, port: u16, pod: &Pod) -> bool {
    let ports = rule.ports.as_deref().unwrap_or_default();
    ports.is_empty() || ports.iter().any(|allowed| covers(allowed, port, pod))
}

fn covers(allowed: &NetworkPolicyPort, port: u16, pod: &Pod) -> bool {
    let is_tcp = allowed.protocol.as_deref().is_none_or(|name| name == "TCP");
    let port = i32::from(port);
    is_tcp
        && match &allowed.port {
            None => true,
            Some(IntOrString::Int(first)) => {
                (*first..=allowed.end_port.unwrap_or(*first)).contains(&port)
            }
            Some(IntOrString::String(name)) => has_named_port(pod, name, port),
        }
}

/// Returns whether a container of the Pod declares a port with this name and number.
fn has_named_port(pod: &Pod, name: &str, number: i32) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
    ports.any(|port| port.name.as_deref() == Some(name) && port.container_port == number)
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};
    use serde_json::{Value, json};

    use super::super::Severity;
    use super::*;

    fn policy(spec: Value) -> NetworkPolicy {
        let value = json!({"metadata": {"name": "closed"}, "spec": spec});
        serde_json::from_value(value).expect("a NetworkPolicy")
    }

    /// Checks a Pod with the label `app: demo` and a port 9631 named `sup`.
    fn check_policies(listen: &str, specs: &[Value]) -> Option<Finding> {
        let flags = Layer::new(Origin::Flag).with(Key::ListenHttp, listen);
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![flags],
        };
        let settings = resolve(&layers, None).expect("settings");
        let ports = json!([{"name": "http", "containerPort": 8080}, {"name": "sup", "containerPort": 9631}]);
        let pod = json!({"metadata": {"labels": {"app": "demo"}}, "spec": {"containers": [{"name": "demo", "ports": ports}]}});
        let pod: Pod = serde_json::from_value(pod).expect("a Pod");
        let policies: Vec<_> = specs.iter().cloned().map(policy).collect();
        finding(&pod, &settings, "shop", &policies)
    }

    fn level(specs: &[Value]) -> Option<Severity> {
        check_policies("[::]:9631", specs).map(|finding| finding.severity)
    }

    fn allowing(ports: Value) -> Value {
        json!({"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"ports": ports}]})
    }

    #[test]
    fn blocked_port_warns_with_suggested_rule() {
        let closed =
            json!({"podSelector": {"matchLabels": {"app": "demo"}}, "policyTypes": ["Ingress"]});
        let warning =
            check_policies("[::]:9631", std::slice::from_ref(&closed)).expect("a finding");
        assert_eq!(warning.severity, Severity::Warning);
        assert!(
            warning
                .line()
                .starts_with("NetworkPolicy shop/closed: only the kubelet can reach port 9631")
        );
        let lines: Value = serde_yaml::from_str(&warning.suggestion.join("\n")).expect("YAML");
        assert_eq!(lines["ingress"][0]["ports"][0]["port"], 9631);
        let other = check_policies("0.0.0.0:7000", &[allowing(json!([{"port": 9631}]))]);
        assert!(other.is_some_and(|finding| finding.message.contains("can reach port 7000")));
        for unreachable in ["none", "127.0.0.1:9631"] {
            assert_eq!(
                check_policies(unreachable, std::slice::from_ref(&closed)),
                None,
                "{unreachable}"
            );
        }
    }

    #[test]
    fn any_allowing_policy_opens_port() {
        let closed = || json!({"podSelector": {}, "policyTypes": ["Ingress", "Egress"]});
        for ports in [
            json!(null),
            json!([]),
            json!([{"port": 9631}]),
            json!([{"protocol": "TCP", "port": 9000, "endPort": 9999}]),
            json!([{"port": "sup"}]),
            json!([{"port": 8080}, {"protocol": "TCP"}]),
        ] {
            let both = [closed(), allowing(ports.clone())];
            assert_eq!(level(&both), Some(Severity::Ok), "{ports}");
        }
        for ports in [
            json!([{"port": 8080}]),
            json!([{"port": 9000, "endPort": 9630}]),
            json!([{"protocol": "UDP", "port": 9631}]),
            json!([{"port": "http"}]),
        ] {
            let both = [closed(), allowing(ports.clone())];
            assert_eq!(level(&both), Some(Severity::Warning), "{ports}");
        }
    }

    #[test]
    fn ignores_nonmatching_and_egress_policies() {
        let selecting = |selector: Value| level(&[json!({"podSelector": selector})]);
        let key = |operator: &str, values: Value| json!({"matchExpressions": [{"key": "app", "operator": operator, "values": values}]});
        for (selector, selects) in [
            (json!({}), true),
            (json!({"matchLabels": {"app": "other"}}), false),
            (json!({"matchLabels": {"app": "demo", "tier": "db"}}), false),
            (key("In", json!(["demo", "x"])), true),
            (key("In", json!(["x"])), false),
            (key("NotIn", json!(["x"])), true),
            (key("NotIn", json!(["demo"])), false),
            (key("Exists", json!(null)), true),
            (key("DoesNotExist", json!(null)), false),
            (key("Odd", json!(null)), false),
        ] {
            let expected = selects.then_some(Severity::Warning);
            assert_eq!(selecting(selector.clone()), expected, "{selector}");
        }
        assert_eq!(
            level(&[json!({"podSelector": {}, "policyTypes": ["Egress"]})]),
            None
        );
        assert_eq!(level(&[]), None);
        let elsewhere =
            json!({"metadata": {"name": "a", "namespace": "other"}, "spec": {"podSelector": {}}});
        let elsewhere: NetworkPolicy = serde_json::from_value(elsewhere).expect("a NetworkPolicy");
        assert!(!is_in_namespace(&elsewhere, "shop"));
    }
}
