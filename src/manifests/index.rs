//! Finds the objects that one container uses, without visiting the objects of the others.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::Metadata;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service, ServiceAccount};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kubesup_settings::Settings;
use kubesup_settings::names::SERVICE_LABEL;
use kubesup_state::References;
use serde_json::Value;

use super::generator::without_hash;
use super::objects::Objects;

/// The objects of the manifests, by namespace and name.
#[derive(Debug)]
pub struct ObjectIndex<'a> {
    stateful_sets: Index<'a, StatefulSet>,
    config_maps: Index<'a, ConfigMap>,
    secrets: Index<'a, Secret>,
    services: Index<'a, Service>,
    /// The slices, by the name of their Service.
    slices: Index<'a, EndpointSlice>,
    leases: Index<'a, Lease>,
    accounts: Index<'a, ServiceAccount>,
}

/// A namespace and a name. An object without a namespace is in the namespace of every Pod.
type Name<'a> = (Option<&'a str>, &'a str);

impl<'a> ObjectIndex<'a> {
    /// Indexes the objects.
    pub fn new(objects: &'a Objects) -> Self {
        let name = |metadata: &'a ObjectMeta| metadata.name.as_ref();
        let service = |metadata: &'a ObjectMeta| metadata.labels.as_ref()?.get(SERVICE_LABEL);
        ObjectIndex {
            stateful_sets: Index::new(&objects.stateful_sets, name),
            config_maps: Index::new(&objects.config_maps, name),
            secrets: Index::new(&objects.secrets, name),
            services: Index::new(&objects.services, name),
            slices: Index::new(&objects.slices, service),
            leases: Index::new(&objects.leases, name),
            accounts: Index::new(&objects.accounts, name),
        }
    }

    /// Selects `pod`, and returns the objects that it or its settings can name.
    pub fn named_by(&self, pod: &Pod, settings: &Settings) -> Objects {
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        // Many fields of a Pod name an object, so each of its strings counts as a name.
        let fields = serde_json::to_value(pod).unwrap_or_default();
        let (references, state) = (References::of(settings), settings.rollout_state_name());
        let mut local = vec!["default"];
        push_strings(&fields, &mut local);
        local.extend(references.iter().map(|(_, _, object)| object.name.as_str()));
        local.extend(settings.service.iter().chain(&state).map(String::as_str));
        let local: Vec<Name<'_>> = local
            .into_iter()
            .flat_map(|name| [(None, name), (Some(namespace), name)])
            .collect();

        let leases: Vec<String> = settings
            .binds
            .iter()
            .map(kubesup_settings::Bind::lease)
            .collect();
        let mut all = local.clone();
        for (bind, lease) in settings.binds.iter().zip(&leases) {
            for namespace in [None, Some(bind.namespace.as_deref().unwrap_or(namespace))] {
                all.extend([(namespace, bind.service.as_str()), (namespace, lease)]);
            }
        }

        let mut objects = Objects::default();
        objects.local_pod = Some(pod.clone());
        objects.stateful_sets = self.stateful_sets.select(&local);
        objects.config_maps = self.config_maps.select(&local);
        objects.secrets = self.secrets.select(&local);
        // `kubesup check` explains that such an object has the wrong name.
        let watched: Vec<Name<'_>> = references
            .iter()
            .flat_map(|(.., object)| [None, Some(namespace)].map(|it| (it, object.name.as_str())))
            .collect();
        objects
            .config_maps
            .extend(self.config_maps.hashed(&watched, &local));
        objects
            .secrets
            .extend(self.secrets.hashed(&watched, &local));
        objects.accounts = self.accounts.select(&local);
        objects.services = self.services.select(&all);
        objects.slices = self.slices.select(&all);
        objects.leases = self.leases.select(&all);
        objects
    }

    /// Adds the other Secrets of a namespace, without their content. A missing Secret can be one of them, misnamed.
    pub fn add_secret_names(&self, objects: &mut Objects, namespace: &str) {
        let known: BTreeSet<_> = objects
            .secrets
            .iter()
            .map(|it| it.metadata.name.clone())
            .collect();
        for namespace in [None, Some(namespace)] {
            let names = self
                .secrets
                .positions
                .range((namespace, "")..)
                .map(|(name, _)| name);
            for (_, name) in names.take_while(|(other, _)| *other == namespace) {
                let mut secret = Secret::default();
                secret.metadata.name = Some((*name).to_owned());
                if !known.contains(&secret.metadata.name) {
                    objects.secrets.push(secret);
                }
            }
        }
    }
}

fn push_strings<'a>(value: &'a Value, strings: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => strings.push(text),
        Value::Array(items) => items.iter().for_each(|it| push_strings(it, strings)),
        Value::Object(fields) => fields.values().for_each(|it| push_strings(it, strings)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The objects of one kind.
#[derive(Debug)]
struct Index<'a, K> {
    objects: &'a [K],
    positions: BTreeMap<Name<'a>, Vec<usize>>,
    /// The position of an object with a generator's hash, by the rest of its name.
    hashed: BTreeMap<Name<'a>, usize>,
}

impl<'a, K: Metadata<Ty = ObjectMeta> + Clone> Index<'a, K> {
    fn new(objects: &'a [K], name: impl Fn(&'a ObjectMeta) -> Option<&'a String>) -> Self {
        let mut positions: BTreeMap<Name<'a>, Vec<usize>> = BTreeMap::new();
        let mut hashed = BTreeMap::new();
        for (position, metadata) in objects.iter().map(K::metadata).enumerate() {
            if let Some(name) = name(metadata) {
                let key = (metadata.namespace.as_deref(), name.as_str());
                positions.entry(key).or_default().push(position);
                hashed.extend(without_hash(name).map(|rest| ((key.0, rest), position)));
            }
        }
        Index {
            objects,
            positions,
            hashed,
        }
    }

    /// Returns the objects with these names, in the order of the manifests.
    fn select(&self, names: &[Name<'_>]) -> Vec<K> {
        let found = names.iter().filter_map(|name| self.positions.get(name));
        let positions: BTreeSet<usize> = found.flatten().copied().collect();
        let objects = positions.into_iter().filter_map(|it| self.objects.get(it));
        objects.cloned().collect()
    }

    /// Returns the objects whose names are one of `names` with a generator's hash, except for those in `selected`.
    fn hashed(&self, names: &[Name<'_>], selected: &[Name<'_>]) -> Vec<K> {
        let positions: BTreeSet<_> = names.iter().filter_map(|it| self.hashed.get(it)).collect();
        let is_new = |object: &&K| {
            let ObjectMeta {
                namespace, name, ..
            } = object.metadata();
            !selected.contains(&(namespace.as_deref(), name.as_deref().unwrap_or_default()))
        };
        let objects = positions.into_iter().filter_map(|it| self.objects.get(*it));
        objects.filter(is_new).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};
    use serde_json::json;

    use super::*;

    fn names<K: Metadata<Ty = ObjectMeta>>(objects: &[K]) -> Vec<String> {
        let name =
            |it: &ObjectMeta| Some(format!("{}/{}", it.namespace.as_ref()?, it.name.as_ref()?));
        objects.iter().map(K::metadata).filter_map(name).collect()
    }

    #[test]
    fn container_gets_only_objects_that_it_names() {
        let mut all = Objects::default();
        for namespace in ["shop", "data"] {
            for name in ["values", "mounted", "pg", "other"] {
                for kind in ["ConfigMap", "Service"] {
                    let metadata = json!({"name": name, "namespace": namespace});
                    let object = json!({"apiVersion": "v1", "kind": kind, "metadata": metadata});
                    all.add(object, &mut Vec::new()).expect("an object");
                }
            }
        }
        let pod = json!({
            "metadata": {"name": "web", "namespace": "shop"},
            "spec": {"containers": [], "volumes": [{"name": "v", "configMap": {"name": "mounted"}}]},
        });
        let flags = Layer::new(Origin::Flag)
            .with(Key::Name, "web")
            .with(Key::Config, "values")
            .with(Key::Bind, "db:data/pg");
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![flags],
        };
        let settings = resolve(&layers, None).expect("settings");
        let objects = ObjectIndex::new(&all)
            .named_by(&serde_json::from_value(pod).expect("a Pod"), &settings);
        assert_eq!(names(&objects.config_maps), ["shop/values", "shop/mounted"]);
        assert_eq!(
            names(&objects.services),
            ["shop/values", "shop/mounted", "data/pg"]
        );
    }
}
