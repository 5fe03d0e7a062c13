//! Stores the objects of a Deployment with two Pods, as its members and the controllers would leave them.

use std::fmt::Debug;
use std::path::Path;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::rollout::format;
use crate::rollout::group::ANNOTATION;
use crate::support::block_on;
use crate::support::kubesup::{Outcome, command};
use crate::support::namespace::Namespace;

/// The UIDs of the Pods.
const UIDS: [&str; 2] = ["00000000", "11111111"];

/// A project whose objects a test can change before it creates them. A new project is healthy.
pub struct Project {
    name: String,
    /// The annotations of the Pod template. A null value is omitted.
    pub annotations: Value,
    /// The status of the Deployment.
    pub status: Value,
    /// The content of the ConfigMap.
    pub text: String,
    /// The group in the state, without its rows. If it is null, the state does not exist.
    pub group: Value,
    /// The row of both members.
    pub row: Value,
    /// The fields of the second Pod's container status. Without them, no Pod object exists.
    pub container: Option<Value>,
}

impl Project {
    pub fn new(name: &str) -> Project {
        let text = format::config("old");
        let revision = format::revision(name, &text);
        let seconds = |secs: u64| json!({"secs": secs, "nanos": 0});
        let no_secrets = json!({"names": "e3b0c44298fc", "content": "e3b0c44298fc"});
        Project {
            name: name.to_owned(),
            annotations: json!({"kubesup.dev/rollout": "canary", "kubesup.dev/service": name, "kubesup.dev/config": name}),
            status: json!({"observedGeneration": 1, "replicas": 2, "updatedReplicas": 2, "readyReplicas": 2}),
            text,
            group: json!({
                "workload": {"kind": "Deployment", "name": name}, "configMaps": [name], "secrets": [],
                "stable": revision, "target": revision, "stage": "proven", "isRelease": false, "storedSize": 90,
            }),
            row: json!({
                "revision": revision, "outcome": "applied", "secrets": no_secrets, "load": "loaded",
                "isFallback": true, "exitFails": false, "restarts": 0,
                "settings": {"maxUnavailable": {"percent": 25}, "stabilityWindow": seconds(30), "timeout": seconds(300)},
            }),
            container: None,
        }
    }

    /// Makes an edit that has failed.
    pub fn fail(&mut self, cause: &str, reason: &str) {
        self.text = format::config("bad");
        self.group["target"] = json!(format::revision(&self.name, &self.text));
        let pod = format!("{}-0", self.name);
        self.group["stage"] = json!({"failed": {"pod": pod, "reason": reason, "cause": cause}});
    }

    /// Makes only the first Pods ready.
    pub fn set_ready(&mut self, count: usize) {
        self.status["readyReplicas"] = json!(count);
    }

    pub fn create(&self, namespace: &Namespace<'_>) {
        let (name, labels) = (&self.name, json!({"app": self.name}));
        let mut annotations = self.annotations.as_object().expect("a map").clone();
        annotations.retain(|_, value| !value.is_null());
        let container =
            json!({"name": "app", "image": "app", "command": ["kubesup", "run", "--", "app"]});
        let spec = json!({"containers": [container]});
        let template =
            json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec});
        namespace.put::<Deployment>(json!({
            "metadata": {"name": name},
            "spec": {"replicas": UIDS.len(), "selector": {"matchLabels": labels}, "template": template},
        }));
        patch_status::<Deployment>(namespace, name, self.status.clone());

        let endpoints = (0_u64..).zip(UIDS).map(|(number, uid)| {
            let is_ready = Some(number) < self.status["readyReplicas"].as_u64();
            json!({
                "addresses": [format!("10.1.0.{}", number + 1)],
                "conditions": {"ready": is_ready, "serving": is_ready},
                "targetRef": {"kind": "Pod", "name": format!("{name}-{number}"), "uid": uid},
            })
        });
        namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4", "endpoints": Vec::from_iter(endpoints),
        }));
        if let Some(mut container) = self.container.clone() {
            let pod = format!("{name}-1");
            namespace
                .put::<Pod>(json!({"metadata": {"name": pod, "labels": labels}, "spec": spec}));
            container["name"] = json!("app");
            namespace.status(&pod, json!({"containerStatuses": [container]}));
        }

        namespace.config_map(name, json!({format::KEY: self.text}));
        if !self.group.is_null() {
            let mut group = self.group.clone();
            group["rows"] = json!([{"row": self.row, "pods": UIDS}]);
            let state = format!("kubesup.{name}.default.rollout");
            let annotations = json!({ANNOTATION: format::annotation(&group)});
            namespace
                .put::<ConfigMap>(json!({"metadata": {"name": state, "annotations": annotations}}));
        }
    }
}

/// Patches the status of a workload, as its controller would.
pub fn patch_status<K>(namespace: &Namespace<'_>, name: &str, status: Value)
where
    K: kube::Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Debug,
{
    let (api, patch) = (
        namespace.api::<K>(),
        Patch::Merge(json!({"status": status})),
    );
    block_on(api.patch_status(name, &PatchParams::default(), &patch)).expect("patched");
}

/// Runs `kubesup status` as from a workstation.
pub fn status(kubeconfig: &Path, flags: &[&str]) -> Outcome {
    let kubeconfig = kubeconfig.display().to_string();
    command(
        &[&["status"], flags].concat(),
        &[("KUBECONFIG", &kubeconfig)],
    )
}
