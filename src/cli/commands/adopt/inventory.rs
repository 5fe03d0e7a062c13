//! Indexes the objects of the manifests, so that the work for one workload does not depend on the number of others.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, PodSpec, PodTemplateSpec};
use kubesup_recipes::workload::Kind;
use serde_json::Value;

/// The account of a Pod that names none.
pub(super) const DEFAULT_ACCOUNT: &str = "default";

/// The namespace, and the name or the value that an index looks up.
type Scoped<'a> = (&'a str, &'a str);

/// The objects of the manifests, without lists.
pub(super) struct Inventory<'a> {
    /// The namespace of an object that has none.
    namespace: &'a str,
    objects: BTreeMap<(&'a str, Scoped<'a>), &'a Value>,
    /// The objects that create Pods, in the order of the manifests.
    pub(super) owners: Vec<Owner<'a>>,
    /// The positions in `owners`, by namespace, label and value.
    labels: BTreeMap<(&'a str, Scoped<'a>), Vec<usize>>,
    config_map_users: BTreeMap<Scoped<'a>, BTreeSet<usize>>,
    account_users: BTreeMap<Scoped<'a>, usize>,
    /// The role bindings, by the service account in them.
    bindings: BTreeMap<Scoped<'a>, Vec<&'a Value>>,
}

/// A workload, a Job or a Pod.
pub(super) struct Owner<'a> {
    /// The position in [`Inventory::owners`].
    pub(super) index: usize,
    pub(super) object: &'a Value,
    pub(super) namespace: &'a str,
    /// The untyped Pod template.
    pub(super) template: &'a Value,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) spec: PodSpec,
    /// The Services that select these Pods and no others.
    pub(super) services: Vec<&'a Value>,
    /// The network policies that select these Pods.
    pub(super) policies: Vec<&'a Value>,
}

impl<'a> Inventory<'a> {
    /// Indexes the objects. Of two with the same name, the last takes precedence, as in `kubectl apply`. An object
    /// without a namespace is in `namespace`.
    pub(super) fn new(objects: &'a [Value], namespace: Option<&'a str>) -> Inventory<'a> {
        let namespaces: BTreeSet<_> = objects.iter().filter_map(own_namespace).collect();
        let mut inventory = Inventory {
            // Manifests that name one namespace are applied in it.
            namespace: match (namespace, namespaces.first(), namespaces.len()) {
                (Some(given), ..) => given,
                (None, Some(only), 1) => only,
                _ => "default",
            },
            objects: BTreeMap::new(),
            owners: Vec::new(),
            labels: BTreeMap::new(),
            config_map_users: BTreeMap::new(),
            account_users: BTreeMap::new(),
            bindings: BTreeMap::new(),
        };
        for object in objects {
            let key = (inventory.namespace_of(object), name(object));
            inventory.objects.insert((kind(object), key), object);
        }
        let is_last = |it: &&Value| {
            let found = inventory.find(kind(it), inventory.namespace_of(it), name(it));
            found.is_some_and(|found| std::ptr::eq(found, *it))
        };
        let objects: Vec<_> = objects.iter().filter(is_last).collect();
        for object in &objects {
            inventory.add_owner(object);
        }
        for object in objects {
            inventory.add_relations(object);
        }
        inventory
    }

    fn namespace_of(&self, object: &'a Value) -> &'a str {
        own_namespace(object).unwrap_or(self.namespace)
    }

    fn add_owner(&mut self, object: &'a Value) {
        let Some(template) = template(object) else {
            return;
        };
        let typed: PodTemplateSpec = kubesup_manifests::decode(template).unwrap_or_default();
        let (index, namespace) = (self.owners.len(), self.namespace_of(object));
        for (key, value) in entries(template, "/metadata/labels") {
            let owners = self.labels.entry((namespace, (key, value)));
            owners.or_default().push(index);
        }
        for name in config_map_references(template) {
            let users = self.config_map_users.entry((namespace, name));
            users.or_default().insert(index);
        }
        let users = self.account_users.entry((namespace, account(template)));
        *users.or_default() += 1;
        let metadata = typed.metadata.unwrap_or_default();
        self.owners.push(Owner {
            index,
            object,
            namespace,
            template,
            labels: metadata.labels.unwrap_or_default(),
            annotations: metadata.annotations.unwrap_or_default(),
            spec: typed.spec.unwrap_or_default(),
            services: Vec::new(),
            policies: Vec::new(),
        });
    }

    fn add_relations(&mut self, object: &'a Value) {
        let namespace = self.namespace_of(object);
        match kind(object) {
            "Service" => {
                let selector = entries(object, "/spec/selector");
                if let [only] = self
                    .selected(namespace, &selector)
                    .take(2)
                    .collect::<Vec<_>>()[..]
                    && !selector.is_empty()
                    && text(object, "/spec/type") != Some("ExternalName")
                    && let Some(owner) = self.owners.get_mut(only)
                {
                    owner.services.push(object);
                }
            }
            "NetworkPolicy" => {
                let selector = entries(object, "/spec/podSelector/matchLabels");
                let expressions = list(object, "/spec/podSelector/matchExpressions");
                for index in self.selected(namespace, &selector).collect::<Vec<_>>() {
                    if let Some(owner) = self.owners.get_mut(index)
                        && expressions.iter().all(|it| holds(it, &owner.labels))
                    {
                        owner.policies.push(object);
                    }
                }
            }
            "RoleBinding" | "ClusterRoleBinding" => {
                for subject in list(object, "/subjects") {
                    if kind(subject) == "ServiceAccount" {
                        let namespace = text(subject, "/namespace").unwrap_or(namespace);
                        let account = (namespace, text(subject, "/name").unwrap_or_default());
                        self.bindings.entry(account).or_default().push(object);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns the positions of the owners whose Pods have all of these labels.
    pub(super) fn selected<'s>(
        &'s self,
        namespace: &'s str,
        selector: &'s [Scoped<'s>],
    ) -> impl Iterator<Item = usize> {
        let with_label = |label: &Scoped<'s>| self.labels.get(&(namespace, *label));
        let lists = selector
            .iter()
            .map(|it| with_label(it).map_or_default(Vec::as_slice));
        let rarest = lists.min_by_key(|list| list.len());
        let all = 0..rarest.map_or(self.owners.len(), |_| 0);
        let candidates = rarest.unwrap_or_default().iter().copied().chain(all);
        candidates.filter(move |index| {
            self.owners.get(*index).is_some_and(|owner| {
                let has = |(key, value): &Scoped<'_>| {
                    owner.labels.get(*key).is_some_and(|it| it == value)
                };
                owner.namespace == namespace && selector.iter().all(has)
            })
        })
    }

    pub(super) fn find(&self, kind: &str, namespace: &str, name: &str) -> Option<&'a Value> {
        let objects: &BTreeMap<(&str, Scoped<'_>), &'a Value> = &self.objects;
        objects.get(&(kind, (namespace, name))).copied()
    }

    /// Returns another owner whose Pods use a ConfigMap of this owner.
    pub(super) fn other_user(&self, owner: &Owner<'_>, config_map: &str) -> Option<&Owner<'a>> {
        let users: &BTreeMap<Scoped<'_>, _> = &self.config_map_users;
        let mut users = users.get(&(owner.namespace, config_map))?.iter();
        self.owners.get(*users.find(|it| **it != owner.index)?)
    }

    /// Returns whether other Pods have, or can have, the service account of this owner.
    pub(super) fn shares_account(&self, owner: &Owner<'a>) -> bool {
        let users = self.account_users.get(&(owner.namespace, owner.account()));
        owner.account() == DEFAULT_ACCOUNT || users.is_some_and(|count| *count > 1)
    }

    /// Returns the bindings that name the service account of this owner.
    pub(super) fn bindings(&self, owner: &Owner<'a>) -> &[&'a Value] {
        let bindings = self.bindings.get(&(owner.namespace, owner.account()));
        bindings.map_or_default(Vec::as_slice)
    }
}

impl<'a> Owner<'a> {
    pub(super) fn name(&self) -> &'a str {
        name(self.object)
    }

    /// Returns the kind, if `adopt` supports it.
    pub(super) fn kind(&self) -> Option<Kind> {
        if text(self.object, "/apiVersion") != Some("apps/v1") {
            return None;
        }
        kind(self.object).parse().ok()
    }

    /// Returns the kind and the name for messages, such as `Deployment shop/web`.
    pub(super) fn title(&self) -> String {
        let namespace = own_namespace(self.object).map_or_default(|it| format!("{it}/"));
        format!("{} {namespace}{}", kind(self.object), self.name())
    }

    pub(super) fn account(&self) -> &'a str {
        account(self.template)
    }

    /// Returns the init containers and the containers.
    pub(super) fn containers(&self) -> impl Iterator<Item = &Container> {
        let init = self.spec.init_containers.iter().flatten();
        init.chain(&self.spec.containers)
    }
}

/// Returns the Pod template of an object that creates Pods, or a Pod itself.
pub(super) fn template(object: &Value) -> Option<&Value> {
    let paths = ["", "/spec/template", "/spec/jobTemplate/spec/template"];
    let mut templates = paths.into_iter().filter_map(|path| object.pointer(path));
    templates.find(|it| it.pointer("/spec/containers").is_some())
}

fn account(template: &Value) -> &str {
    let name = text(template, "/spec/serviceAccountName");
    name.or(text(template, "/spec/serviceAccount"))
        .unwrap_or(DEFAULT_ACCOUNT)
}

/// Returns the name in each reference to a ConfigMap, from a volume or from a variable.
pub(super) fn config_map_references(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().flat_map(config_map_references).collect(),
        Value::Object(fields) => {
            let names = fields.iter().flat_map(|(key, value)| match key.as_str() {
                "configMap" | "configMapRef" | "configMapKeyRef" => {
                    Vec::from_iter(text(value, "/name"))
                }
                _ => config_map_references(value),
            });
            names.collect()
        }
        _ => Vec::new(),
    }
}

/// Evaluates an expression of a label selector.
fn holds(expression: &Value, labels: &BTreeMap<String, String>) -> bool {
    let label = labels.get(text(expression, "/key").unwrap_or_default());
    let is_listed =
        label.is_some_and(|label| list(expression, "/values").iter().any(|it| it == label));
    match text(expression, "/operator") {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        Some("DoesNotExist") => label.is_none(),
        _ => label.is_some(),
    }
}

pub(super) fn kind(object: &Value) -> &str {
    text(object, "/kind").unwrap_or_default()
}

pub(super) fn name(object: &Value) -> &str {
    text(object, "/metadata/name").unwrap_or_default()
}

pub(super) fn own_namespace(object: &Value) -> Option<&str> {
    text(object, "/metadata/namespace")
}

/// Returns the non-empty string at a JSON pointer.
pub(super) fn text<'v>(value: &'v Value, pointer: &str) -> Option<&'v str> {
    value.pointer(pointer)?.as_str().filter(|it| !it.is_empty())
}

/// Returns the items of the list at a JSON pointer, if any.
pub(super) fn list<'v>(value: &'v Value, pointer: &str) -> &'v [Value] {
    let items = value.pointer(pointer).and_then(Value::as_array);
    items.map_or_default(Vec::as_slice)
}

/// Returns the entries of the map of strings at a JSON pointer, if any.
pub(super) fn entries<'v>(value: &'v Value, pointer: &str) -> Vec<Scoped<'v>> {
    let map = value.pointer(pointer).and_then(Value::as_object);
    let entries = map.into_iter().flatten();
    entries
        .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
        .collect()
}
