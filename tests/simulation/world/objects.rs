//! Builds the package, the service and the API objects of a Pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_render::package::{CommandLine, Package, Source};
use kubesup_rollout::SecretsId;
use kubesup_service::{DrainMode, ElectionMode, Service, ServiceParams};
use kubesup_settings::{Hook, Key, Layer, Layers, Origin, load, resolve};
use kubesup_state::{Delta, PodIdentity, Store, TypedDelta, WatchKey, WatchUpdate};
use serde_json::json;

use super::pod::{Pod, Status, pod_name, pod_uid};
use super::program::{NAMES, Template};
use super::{Edit, Needs, ProbeTarget, Reload, SecretSource, Setup};

const PEER_SERVICE: &str = "web";

fn package(setup: Setup) -> Package {
    let mut package = Package {
        command: Some(CommandLine {
            program: "web".into(),
            args: Vec::new(),
        }),
        ..Package::default()
    };
    let source = |text: &str| Source {
        origin: "a test".into(),
        text: text.into(),
    };
    if setup.has_binds {
        package
            .config
            .insert("backends".into(), source(super::binds::TEMPLATE));
    }
    if setup.has_leader {
        let role = "{{#if kube.leader}}{{svc.me.leader}} {{kube.leader.term}}{{/if}}";
        package.config.insert("role".into(), source(role));
    }
    if !setup.has_package {
        return package;
    }
    package
        .config
        .insert("a.toml".into(), source("edit = '{{cfg.edit}}'"));
    if !setup.has_canary || setup.lists_peers {
        package
            .config
            .insert("members".into(), source("{{len svc.members}}"));
    }
    if setup.has_leader {
        package
            .hooks
            .insert(Hook::Suitability, source("#!/bin/sh\n"));
    }
    package
        .hooks
        .insert(Hook::HealthCheck, source("#!/bin/sh\n"));
    if setup.has_check_hook() {
        package.hooks.insert(Hook::Check, source("#!/bin/sh\n"));
    }
    package
}

pub fn service(setup: Setup, index: usize, restarts: u32) -> Service {
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![Layer::new(Origin::Flag).with(Key::Name, "web")],
    };
    let identity = PodIdentity {
        namespace: "shop".into(),
        pod_name: pod_name(index),
        pod_uid: Some(pod_uid(setup, index)),
        container: Some("web".into()),
    };
    Service::new(ServiceParams {
        settings: resolve(&layers, None).unwrap(),
        store: Store::new(identity, layers),
        base: Ok(Arc::new(package(setup))),
        variables: BTreeMap::new(),
        http: None,
        drains: DrainMode::Yes,
        election_mode: ElectionMode::Group {
            nonce: restarts.to_string(),
        },
    })
}

fn annotations(setup: Setup, template: Template) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let mut set =
        |key: &str, value: &str| _ = all.insert(format!("kubesup.dev/{key}"), value.to_owned());
    set("stability-window", &format!("{:?}", setup.window));
    if setup.has_canary {
        set("rollout", "canary");
        set("rollout-timeout", &format!("{:?}", setup.timeout));
        set("rollout-max-unavailable", &setup.budget.to_string());
    }
    if setup.has_leader {
        set("topology", "leader");
        set("role-label", "true");
    }
    if setup.has_leader || setup.needs == Needs::Majority {
        set("health-check-interval", "5s");
        set("health-check-timeout", "5s");
    }
    match setup.reload {
        Reload::Confirming | Reload::Blind => set("reconfigure", "exec:reload"),
        Reload::Signal => set("reconfigure", "signal:HUP"),
        Reload::Restart => set("reconfigure", "restart"),
    }
    if setup.exits_with_program {
        set("on-exit", "exit");
    }
    if setup.has_binds {
        set("bind", "api:api,admin:admin");
    }
    if setup.has_check_setting() {
        set("check", "check");
    }
    set("service", PEER_SERVICE);
    let mut files = Vec::new();
    if setup.has_package {
        set("config", NAMES[template.name]);
    } else {
        files.push(NAMES[template.name]);
        if setup.has_health_check {
            set("health-check", "exec:health");
        }
    }
    match setup.secret {
        SecretSource::Env => set("env", "secret/tls"),
        SecretSource::Files => files.push("secret/tls"),
        SecretSource::Watch => set("watch", "/etc/tls"),
    }
    if !files.is_empty() {
        set("files", &files.join(","));
    }
    for (key, value) in setup.annotations {
        set(key, value);
    }
    all
}

pub fn pod(setup: Setup, index: usize, template: Template) -> core::Pod {
    let mut probe = json!({"periodSeconds": setup.probe.as_secs(), "failureThreshold": 1});
    match setup.probe_target {
        ProbeTarget::Kubesup => probe["httpGet"] = json!({"port": 9631, "path": "/readyz"}),
        ProbeTarget::Program => probe["httpGet"] = json!({"port": 80, "path": "/"}),
        ProbeTarget::Port => probe["tcpSocket"] = json!({"port": 80}),
    }
    let container =
        json!({"name": "web", "image": format!("{:?}", template.image), "readinessProbe": probe});
    let hash = template.hash();
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("web-{hash}"), "controller": true});
    let pod = json!({
        "metadata": {
            "name": pod_name(index), "namespace": "shop", "uid": pod_uid(setup, index), "resourceVersion": "1",
            "labels": {"pod-template-hash": hash}, "ownerReferences": [owner],
            "annotations": annotations(setup, template),
        },
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 30 + setup.shutdown.as_secs()},
        "status": {"podIP": address(index)},
    });
    serde_json::from_value(pod).unwrap()
}

fn address(index: usize) -> String {
    format!("10.0.{}.{}", index / 250, index % 250 + 1)
}

/// Returns the Pod as the API server reports it.
pub fn watched_pod(pod: &Pod) -> WatchUpdate {
    let mut object = core::Pod::clone(&pod.object);
    let last = pod
        .last_exit
        .map(|(code, reason)| json!({"terminated": {"exitCode": code, "reason": reason}}));
    let status = json!([{"name": "web", "ready": pod.serving == Some(true), "restartCount": pod.crashes, "lastState": last}]);
    object.status.as_mut().unwrap().container_statuses = serde_json::from_value(status).unwrap();
    let is_ready = if pod.serving == Some(true) {
        "True"
    } else {
        "False"
    };
    object.status.as_mut().unwrap().conditions =
        serde_json::from_value(json!([{"type": "Ready", "status": is_ready}])).unwrap();
    if pod.status != Status::Active {
        object.metadata.deletion_timestamp =
            serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
    }
    WatchKey::Pod.update(TypedDelta::Pods(Delta::Reset(vec![object])))
}

fn metadata(name: &str, version: usize) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.into()),
        resource_version: Some(version.to_string()),
        ..ObjectMeta::default()
    }
}

pub fn config_map(name: usize, edit: Edit) -> WatchUpdate {
    let (config_maps, name) = (edit.config_maps(name), NAMES[name]);
    let text = String::from_utf8_lossy(&config_maps.contents()[name]["a.toml"]);
    let object = core::ConfigMap {
        metadata: metadata(name, edit as usize),
        data: Some([("a.toml".into(), text.into())].into()),
        ..core::ConfigMap::default()
    };
    WatchKey::ConfigMap { name: name.into() }
        .update(TypedDelta::ConfigMaps(Delta::Reset(vec![object])))
}

pub fn secret(version: usize) -> WatchUpdate {
    let object = core::Secret {
        metadata: metadata("tls", version),
        string_data: Some([("VERSION".into(), version.to_string())].into()),
        ..core::Secret::default()
    };
    WatchKey::Secret { name: "tls".into() }.update(TypedDelta::Secrets(Delta::Reset(vec![object])))
}

/// Returns the ID that `kubesup rollout status` computes for this version of the Secret.
pub fn secrets_id(setup: Setup, version: usize) -> SecretsId {
    if setup.secret == SecretSource::Watch {
        return SecretsId::default();
    }
    let data = [("VERSION".to_owned(), version.to_string().as_str().into())].into();
    SecretsId::of(&["tls".to_owned()], [("", &data)])
}

pub fn slice(setup: Setup, endpoints: impl Iterator<Item = (usize, bool, bool)>) -> WatchUpdate {
    let endpoints = endpoints.map(|(index, serving, terminating)| Endpoint {
        addresses: vec![address(index)],
        conditions: Some(EndpointConditions {
            ready: Some(true),
            serving: Some(serving),
            terminating: Some(terminating),
        }),
        target_ref: Some(core::ObjectReference {
            kind: Some("Pod".into()),
            name: Some(pod_name(index)),
            uid: Some(pod_uid(setup, index)),
            ..core::ObjectReference::default()
        }),
        ..Endpoint::default()
    });
    let slice = EndpointSlice {
        metadata: metadata("web-x", 1),
        address_type: "IPv4".into(),
        endpoints: Some(endpoints.collect()),
        ports: None,
    };
    WatchKey::EndpointSlices {
        service: PEER_SERVICE.into(),
    }
    .update(TypedDelta::EndpointSlices(Delta::Reset(vec![slice])))
}
