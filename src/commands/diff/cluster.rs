//! Reads the previous version of each workload from the cluster, and applies the manifests to a copy in memory.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use kube::{Client, ResourceExt as _};
use kubesup_check::Subject;
use kubesup_cluster::access::{self, AccessError};
use kubesup_cluster::port_forward::{self, KubeconfigOptions};
use kubesup_cluster::{client, timeouts::Timeouts};
use kubesup_manifests::Objects;
use kubesup_manifests::inject::{inject, injected_container};
use kubesup_settings::keys::ANNOTATION_PREFIX;
use kubesup_settings::{ObjectKind, quantity};
use kubesup_state::{WatchKey, WatchSpec};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::version::Version;
use super::{load, watched};
use crate::app::{self, ProcessEnv, StartError};
use crate::commands::inspect::{Inspected, inspect_outside};

/// Returns the workloads of the manifests before and after `kubectl apply`.
pub(super) async fn versions(
    mut run: app::Arguments,
    process_env: &ProcessEnv,
) -> Result<(Vec<Version>, Vec<Version>), StartError> {
    let options = KubeconfigOptions {
        kubeconfig: run.kubeconfig.clone(),
        context: run.context.clone(),
        namespace: run.namespace.clone(),
    };
    let unusable = |error: String| {
        let hint = "to compare without a cluster, set --from";
        StartError::Problems(vec![error, hint.to_owned()])
    };
    let target = port_forward::local_target(&options, &process_env.environment)
        .map_err(|error| unusable(error.to_string()))?;
    run.namespace = Some(target.namespace);
    let (users, manifests) = load(&run, process_env)?;
    let connection = client::connect(target.access, Timeouts::default()).await;
    let client = connection
        .map_err(|error| unusable(error.to_string()))?
        .client();
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for user in users {
        if let Some(pod) = live_pod(&client, &user).await? {
            let live = Subject::in_cluster(pod, user.subject.container.clone());
            let subject = Subject {
                pod: live.pod,
                container: live.container,
                not_injected: live.not_injected,
                ..user.subject.clone()
            };
            let old = inspect_outside(subject, &run, process_env)?;
            let objects = live_objects(&client, &old, &manifests).await?;
            before.push(Version::new(old, objects));
        }
        let mut objects = live_objects(&client, &user, &manifests).await?;
        apply(&mut objects.config_maps, manifests.config_maps.clone());
        apply(&mut objects.secrets, manifests.secrets.clone());
        apply(&mut objects.services, manifests.services.clone());
        after.push(Version::new(user, objects));
    }
    Ok((before, after))
}

fn read_error(object: &str, error: &AccessError) -> StartError {
    StartError::Problems(vec![format!("cannot read {object}: {error}")])
}

/// Returns the Pod of the manifests with the differences that the cluster has, or `None` if the workload is new.
///
/// The API server and other tools add fields to a workload, so a field that the manifests omit is not a difference.
async fn live_pod(client: &Client, user: &Inspected) -> Result<Option<Pod>, StartError> {
    let subject = &user.subject;
    let mut pod = subject.pod.clone();
    let is_workload = !subject.template_pointer.is_empty();
    let owner = if is_workload {
        pod.owner_references().first()
    } else {
        None
    };
    let version = owner.map_or("v1", |owner| &owner.api_version);
    let name = owner.map_or_else(|| pod.name_any(), |owner| owner.name.clone());
    let kind = subject.object.split(' ').next().unwrap_or_default();
    let live = access::get(client.clone(), version, kind, &user.namespace, &name).await;
    let Some(live) = live.map_err(|error| read_error(&subject.object, &error))? else {
        return Ok(None);
    };
    let live = live
        .pointer(subject.template_pointer)
        .and_then(|template| PodTemplateSpec::deserialize(template).ok());
    let PodTemplateSpec { metadata, spec } = live.unwrap_or_default();
    let mut live = Pod {
        metadata: metadata.unwrap_or_default(),
        spec,
        status: None,
    };
    live.metadata
        .owner_references
        .clone_from(&pod.metadata.owner_references);
    // The policy changes only Pods, so a template in the cluster lacks the injection.
    let _unchanged_on_error = inject(&mut live);
    let changes_injection =
        injected_container(&live).is_some() != injected_container(&pod).is_some();
    let (metadata, mut spec) = (live.metadata, live.spec.unwrap_or_default());
    let replace = |own: &mut BTreeMap<String, String>, live: Option<BTreeMap<String, String>>| {
        let mut live = live.unwrap_or_default();
        live.retain(|name, _| own.contains_key(name) || name.contains(ANNOTATION_PREFIX));
        *own = live;
    };
    replace(pod.labels_mut(), metadata.labels);
    replace(pod.annotations_mut(), metadata.annotations);
    // The StatefulSet controller sets the subdomain, so the template lacks it.
    let subdomain = pod.spec.as_ref().and_then(|own| own.subdomain.clone());
    spec.subdomain = spec.subdomain.or(subdomain);
    // Applying a manifest does not replace a bare Pod.
    if changes_injection || (is_workload && !includes(&json!(spec), &json!(pod.spec), false)) {
        pod.spec = Some(spec);
    }
    Ok(Some(pod))
}

/// Returns whether `live` has every field of `wanted`. The API server omits empty values and normalizes quantities.
fn includes(live: &Value, wanted: &Value, has_quantities: bool) -> bool {
    match (live, wanted) {
        (_, Value::Object(wanted)) => wanted.iter().all(|(name, wanted)| {
            let has_quantities = has_quantities || name == "resources" || name == "sizeLimit";
            includes(live.get(name).unwrap_or_default(), wanted, has_quantities)
        }),
        (Value::Array(live), Value::Array(wanted)) => {
            let mut pairs = live.iter().zip(wanted);
            live.len() == wanted.len()
                && pairs.all(|(live, wanted)| includes(live, wanted, has_quantities))
        }
        (Value::String(live), Value::String(wanted)) if has_quantities && live != wanted => {
            let millis = |text| quantity::to_integer(text, 1000);
            millis(live).is_some() && millis(live) == millis(wanted)
        }
        (Value::Null, _) => [json!(""), json!(false), json!(0), json!([])].contains(wanted),
        _ => live == wanted,
    }
}

/// Reads the objects that the container would watch.
async fn live_objects(
    client: &Client,
    user: &Inspected,
    manifests: &Objects,
) -> Result<Objects, StartError> {
    let mut objects = Objects::default().scoped_to(user.subject.pod.clone());
    objects.workloads.clone_from(&manifests.workloads);
    let mut store = user.store();
    store.read_leaders(true);
    for update in objects.watch_updates(&BTreeSet::from([WatchKey::Pod])) {
        store.apply(update);
    }
    let mut watches = store.required_watches();
    // Only the objects in the manifests can change, so the user needs no access to other mounted Secrets.
    for source in watched::sources(user).unwrap_or_default() {
        if source.content(manifests).is_some() {
            let name = source.name.to_owned();
            watches.insert(match source.kind {
                ObjectKind::ConfigMap => WatchKey::ConfigMap { name },
                ObjectKind::Secret => WatchKey::Secret { name },
            });
        }
    }
    for watch in watches {
        let spec = watch.spec(&user.identity());
        let read = match spec.resource.split('.').next() {
            Some("configmaps") => add(client, &spec, &mut objects.config_maps).await,
            Some("secrets") => add(client, &spec, &mut objects.secrets).await,
            Some("services") => add(client, &spec, &mut objects.services).await,
            Some("endpointslices") => add(client, &spec, &mut objects.slices).await,
            Some("leases") => add(client, &spec, &mut objects.leases).await,
            _ => Ok(()),
        };
        read.map_err(|error| read_error(&watch.to_string(), &error))?;
    }
    Ok(objects)
}

async fn add<K: access::Object>(
    client: &Client,
    spec: &WatchSpec,
    objects: &mut Vec<K>,
) -> Result<(), AccessError> {
    apply(objects, access::select(client.clone(), spec).await?);
    Ok(())
}

/// Adds the new objects, which replace any existing objects of the same name.
fn apply<K: access::Object>(objects: &mut Vec<K>, new: Vec<K>) {
    let key = |object: &K| (object.namespace(), object.name_any());
    for object in new {
        objects.retain(|old| key(old) != key(&object));
        objects.push(object);
    }
}
