//! Simulates the workload controllers and the kubelet, which the test API server lacks.

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::block_on;
use crate::support::namespace::Namespace;

/// Creates the Pods of each StatefulSet and marks every workload as ready.
pub fn reconcile(namespace: &Namespace<'_>) {
    for set in all::<StatefulSet>(namespace) {
        for number in 0..set["spec"]["replicas"].as_u64().expect("a number") {
            pod(namespace, number, &set);
        }
        let mut status = ready(&set);
        status["currentRevision"] = json!("one");
        status["updateRevision"] = json!("one");
        patch_status::<StatefulSet>(namespace, &set, &status);
    }
    for deployment in all::<Deployment>(namespace) {
        patch_status::<Deployment>(namespace, &deployment, &ready(&deployment));
    }
}

fn ready(workload: &Value) -> Value {
    let replicas = &workload["spec"]["replicas"];
    json!({
        "observedGeneration": workload["metadata"]["generation"], "replicas": replicas, "readyReplicas": replicas,
        "updatedReplicas": replicas, "availableReplicas": replicas,
    })
}

fn all<K>(namespace: &Namespace<'_>) -> Vec<Value>
where
    K: kube::Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Serialize
        + std::fmt::Debug,
{
    let list = block_on(namespace.api::<K>().list(&ListParams::default())).expect("a list");
    let objects = list.items.iter().map(serde_json::to_value);
    objects.map(|object| object.expect("JSON")).collect()
}

fn patch_status<K>(namespace: &Namespace<'_>, workload: &Value, status: &Value)
where
    K: kube::Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug,
{
    let name = workload["metadata"]["name"].as_str().expect("a name");
    let patch = Patch::Merge(json!({"status": status}));
    let api = namespace.api::<K>();
    block_on(api.patch_status(name, &PatchParams::default(), &patch)).expect("a status");
}

fn pod(namespace: &Namespace<'_>, number: u64, set: &Value) {
    let name = format!(
        "{}-{number}",
        set["metadata"]["name"].as_str().expect("a name")
    );
    let mut pod = set["spec"]["template"].clone();
    pod["metadata"]["name"] = json!(name);
    pod["spec"]["hostname"] = json!(name);
    pod["spec"]["subdomain"] = set["spec"]["serviceName"].clone();
    let claims = set["spec"]["volumeClaimTemplates"]
        .as_array()
        .into_iter()
        .flatten();
    let claimed = claims.map(|claim| json!({"name": claim["metadata"]["name"], "emptyDir": {}}));
    let volumes = pod["spec"]["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .cloned();
    let volumes: Vec<Value> = volumes.chain(claimed).collect();
    pod["spec"]["volumes"] = json!(volumes);
    namespace.put::<Pod>(pod);
}
