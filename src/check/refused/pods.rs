//! Owns what is refused of a Pod's `spec`: its containers, their ports, mounts and probes. Never looks at metadata.

use std::collections::BTreeSet;

use super::at::{At, Refusals};
use super::{metadata, names};

/// `claims` are volumes that a StatefulSet adds.
pub(super) fn spec(spec: &At<'_>, claims: &[&str], found: &mut Refusals) {
    let mut volumes: BTreeSet<&str> = BTreeSet::new();
    for volume in spec.get("volumes").items() {
        let name = volume.get("name");
        name.needs(names::label, found);
        once(&name, &mut volumes, found);
        for source in ["configMap", "downwardAPI", "projected", "secret"] {
            let mode = volume.get(source).get("defaultMode");
            if mode
                .number()
                .is_some_and(|mode| !(0..=0o777).contains(&mode))
            {
                mode.refuse("a mode is from 0 to 0777, which JSON writes as 511", found);
            }
        }
    }
    volumes.extend(claims);
    let mut known = BTreeSet::new();
    for container in spec.get("initContainers").items() {
        self::container(&container, &volumes, &mut known, found);
    }
    let containers = spec.get("containers");
    if containers.items().is_empty() {
        containers.refuse("it is missing; a Pod needs a container", found);
    }
    for container in containers.items() {
        self::container(&container, &volumes, &mut known, found);
    }
    spec.get("serviceAccountName").may(names::subdomain, found);
    spec.get("subdomain").may(names::label, found);
    metadata::labels(&spec.get("nodeSelector"), found);
}

fn once<'n>(name: &At<'n>, known: &mut BTreeSet<&'n str>, found: &mut Refusals) {
    if !name.text().is_empty() && !known.insert(name.text()) {
        name.refuse(format!("{:?} is there twice", name.text()), found);
    }
}

fn container<'n>(
    container: &At<'n>,
    volumes: &BTreeSet<&str>,
    known: &mut BTreeSet<&'n str>,
    found: &mut Refusals,
) {
    let name = container.get("name");
    name.needs(names::label, found);
    once(&name, known, found);
    container.get("image").needs(|_| None, found);
    let mut ports = BTreeSet::new();
    for port in container.get("ports").items() {
        number(&port.get("containerPort"), found);
        port.get("protocol").one_of(&PROTOCOLS, found);
        port.get("name").may(names::port, found);
        once(&port.get("name"), &mut ports, found);
    }
    for variable in container.get("env").items() {
        variable.get("name").needs(|_| None, found);
    }
    let mut paths = BTreeSet::new();
    for mount in container.get("volumeMounts").items() {
        let name = mount.get("name");
        if !volumes.contains(name.text()) {
            let reason = format!("there is no volume {:?} in spec.volumes", name.text());
            name.refuse(reason, found);
        }
        mount.get("mountPath").needs(|_| None, found);
        once(&mount.get("mountPath"), &mut paths, found);
    }
    for kind in ["livenessProbe", "readinessProbe", "startupProbe"] {
        probe(&container.get(kind), kind != "readinessProbe", found);
    }
}

pub(super) const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];

/// One that kills must be met by one success.
fn probe(probe: &At<'_>, kills: bool, found: &mut Refusals) {
    for action in ["httpGet", "tcpSocket"] {
        let action = probe.get(action);
        if action.is_there() {
            number_or_name(&action.get("port"), found);
        }
    }
    let successes = probe.get("successThreshold");
    if kills && successes.number().is_some_and(|number| number > 1) {
        successes.refuse("it must be 1", found);
    }
}

/// A port must be there.
pub(super) fn number(port: &At<'_>, found: &mut Refusals) {
    match port.number() {
        Some(1..=65535) => {}
        None | Some(0) => port.refuse("it is missing", found),
        Some(_) => port.refuse("a port is a number from 1 to 65535", found),
    }
}

/// The port of a container, by its number or name.
pub(super) fn number_or_name(port: &At<'_>, found: &mut Refusals) {
    if port.text().is_empty() {
        number(port, found);
    } else {
        port.may(names::port, found);
    }
}
