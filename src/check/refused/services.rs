//! Owns what is refused of Services and Ingresses, of the values of ConfigMaps and Secrets, and of bindings of roles. Never looks at metadata.

use std::collections::BTreeSet;

use super::at::{At, Refusals};
use super::metadata;
use super::names::{self, Against};
use super::pods::{PROTOCOLS, number, number_or_name};

/// Of a Service's `spec`.
pub(super) fn service(spec: &At<'_>, found: &mut Refusals) {
    let kind = spec.get("type");
    kind.one_of(
        &["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"],
        found,
    );
    metadata::labels(&spec.get("selector"), found);
    let (ports, is_headless) = (spec.get("ports"), spec.get("clusterIP").text() == "None");
    let all = ports.items();
    if kind.text() == "ExternalName" {
        spec.get("externalName").needs(|_| None, found);
    } else if all.is_empty() && !is_headless {
        ports.refuse(
            "it is missing; a Service without ports needs clusterIP: None",
            found,
        );
    }
    let (mut known, mut numbers) = (BTreeSet::new(), BTreeSet::new());
    for port in &all {
        let name = port.get("name");
        if all.len() > 1 {
            name.needs(names::label, found);
        } else {
            name.may(names::label, found);
        }
        if !name.text().is_empty() && !known.insert(name.text()) {
            name.refuse(format!("{:?} is there twice", name.text()), found);
        }
        number(&port.get("port"), found);
        port.get("protocol").one_of(&PROTOCOLS, found);
        let target = port.get("targetPort");
        // 0 is the same port.
        if target.is_there() && target.number() != Some(0) {
            number_or_name(&target, found);
        }
        let protocol = match port.get("protocol").text() {
            "" => "TCP",
            other => other,
        };
        if !numbers.insert((protocol, port.get("port").number())) {
            port.refuse("its port and protocol are there twice", found);
        }
        let node_port = port.get("nodePort");
        if matches!(kind.text(), "" | "ClusterIP") && node_port.number().unwrap_or(0) != 0 {
            node_port.refuse("it needs type: NodePort or LoadBalancer", found);
        }
    }
}

/// Of an Ingress's `spec`.
pub(super) fn ingress(spec: &At<'_>, found: &mut Refusals) {
    let rules = spec.get("rules").items();
    let paths = rules.iter().map(|rule| rule.get("http").get("paths"));
    for path in paths.flat_map(|paths| paths.items()) {
        let kind = path.get("pathType");
        kind.needs(|_| None, found);
        kind.one_of(&["Exact", "ImplementationSpecific", "Prefix"], found);
    }
}

/// What a Secret of a type must have: one of these.
const TYPES: [(&str, &[&str]); 5] = [
    ("kubernetes.io/tls", &["tls.crt"]),
    ("kubernetes.io/tls", &["tls.key"]),
    ("kubernetes.io/basic-auth", &["username", "password"]),
    ("kubernetes.io/ssh-auth", &["ssh-privatekey"]),
    ("kubernetes.io/dockerconfigjson", &[".dockerconfigjson"]),
];

/// Of the values of a ConfigMap or Secret.
pub(super) fn keys(object: &At<'_>, found: &mut Refusals) {
    let parts = ["data", "binaryData", "stringData"].map(|part| object.get(part).entries());
    for (key, value) in parts.iter().flatten() {
        if let Some(reason) = names::file(key) {
            value.refuse(format!("the name {reason}"), found);
        }
    }
    let kind = object.get("type");
    for (_, needed) in TYPES.iter().filter(|(name, _)| *name == kind.text()) {
        let mut keys = parts.iter().flatten();
        if !keys.any(|(key, _)| needed.contains(key)) {
            let needed = needed.join(" or ");
            object
                .get("data")
                .refuse(format!("a Secret of this type needs {needed}"), found);
        }
    }
}

/// Of a binding of a role.
pub(super) fn binding(binding: &At<'_>, kind: &str, found: &mut Refusals) {
    let is_everywhere = kind == "ClusterRoleBinding";
    let role = binding.get("roleRef");
    role.get("name").needs(|_| None, found);
    let roles: &[&str] = if is_everywhere {
        &["ClusterRole"]
    } else {
        &["ClusterRole", "Role"]
    };
    role.get("kind").one_of(roles, found);
    for subject in binding.get("subjects").items() {
        let is_account = subject.get("kind").text() == "ServiceAccount";
        let against: Against = if is_account {
            names::subdomain
        } else {
            |_| None
        };
        subject.get("name").needs(against, found);
        if is_account && is_everywhere {
            subject.get("namespace").needs(|_| None, found);
        }
    }
}
