//! Lists the objects and keys that differ between two cluster states.

use std::collections::BTreeMap;

use kubesup_render::package::Package;
use kubesup_settings::names::EXPORT_PREFIX;
use kubesup_state::{ClusterState, Document, Members, ObjectKey};
use serde::{Deserialize, Serialize};

/// One changed object or key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Difference {
    /// The object, such as `ConfigMap shop/demo-config` or `Pod shop/demo-0`.
    pub object: String,
    /// The key, field or endpoint that changed.
    pub key: Option<String>,
    /// The path of the key's file in `files/`, such as `conf.d/a.conf` for the key `conf.d..a.conf`. Absent unless the
    /// key is a service file whose path differs from the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The kind of change.
    pub change: Kind,
    /// The old and new lines of a ConfigMap's key with their numbers, such as `-3: port = 80` and `+3: port = 81`. `…`
    /// replaces binary data and lines that exceed a limit. Absent for other objects, in `/v1/status`, and for clients
    /// that get no values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diff: Vec<String>,
    /// Whether the change is an edit to a ConfigMap, a Secret or the package.
    #[serde(skip)]
    pub is_user_edit: bool,
}

impl Difference {
    /// Returns whether the key is an endpoint of this Pod's Service or of a bound Service.
    pub fn is_endpoint(&self) -> bool {
        self.object.starts_with(ENDPOINT_SLICES)
    }
}

/// The name of the object that contains endpoints, or the start of that name.
const ENDPOINT_SLICES: &str = "EndpointSlices";

/// The kind of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The item was added.
    Added,
    /// The item was modified.
    Changed,
    /// The item was removed.
    Removed,
}

/// The maximum number of changed keys, and of changed files, that one history entry lists.
///
/// A new Service adds one item for each endpoint.
pub(super) const MAX_ITEMS: usize = 50;

/// Returns the differences between two cluster states. Without `old`, all configuration keys count as added.
pub fn between(old: Option<&ClusterState>, new: &ClusterState) -> Vec<Difference> {
    let (mut cluster, mut edits) = (Collector::default(), Collector::default());
    match old {
        Some(old) => {
            cluster.pod(old, new);
            // No Pod joins or leaves when a large group stops listing its members.
            if !old.omits_peers && !new.omits_peers {
                cluster.members(ENDPOINT_SLICES, &old.members, &new.members);
            }
            cluster.binds(old, new);
            cluster.maps("watched files", &old.watched, &new.watched);
            edits.documents(&old.inputs.config, &new.inputs.config);
            edits.overlay(old, new);
            super::diff::add(&mut edits.0, &old.inputs.sources, &new.inputs.sources);
        }
        None => edits.documents(&[], &new.inputs.config),
    }
    let mut differences = cluster.0;
    differences.extend(edits.into_user_edits());
    differences.truncate(MAX_ITEMS);
    differences
}

/// Returns a title that names the changed objects, such as `ConfigMap shop/demo-config changed`.
pub fn title(differences: &[Difference]) -> String {
    let mut objects: Vec<&str> = Vec::new();
    for difference in differences {
        if !objects.contains(&difference.object.as_str()) {
            objects.push(&difference.object);
        }
    }
    match objects[..] {
        // Changes to `user.toml` are not listed as differences.
        [] => "configuration changed".to_owned(),
        [only] => format!("{only} changed"),
        [first, second] => format!("{first} and {second} changed"),
        [first, ..] => format!("{first} and {} other objects changed", objects.len() - 1),
    }
}

/// Returns the differences between two versions of the base package.
pub fn of_packages(old: &Package, new: &Package) -> Vec<Difference> {
    let mut found = Collector::default();
    let object = if new.metadata.path.is_empty() {
        "package".to_owned()
    } else {
        format!("package {}", new.metadata.path)
    };
    let files = |package: &Package| -> BTreeMap<String, String> {
        let default = package.default_toml.iter();
        let hooks = package.hooks.iter();
        let config = package.config.iter();
        default
            .map(|source| ("default.toml".to_owned(), source.text.clone()))
            .chain(hooks.map(|(hook, source)| (hook.path().to_owned(), source.text.clone())))
            .chain(config.map(|(path, source)| (format!("config/{path}"), source.text.clone())))
            .collect()
    };
    found.maps(&object, &files(old), &files(new));
    found.into_user_edits()
}

/// Returns the paths of the files that were added, changed or removed.
pub fn of_files(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Vec<String> {
    let changed = new
        .iter()
        .filter(|(path, text)| old.get(*path) != Some(text));
    let gone = old.keys().filter(|path| !new.contains_key(*path));
    let all = changed.map(|(path, _)| path).chain(gone);
    all.take(MAX_ITEMS).cloned().collect()
}

#[derive(Default)]
struct Collector(Vec<Difference>);

impl Collector {
    fn into_user_edits(mut self) -> Vec<Difference> {
        for difference in &mut self.0 {
            difference.is_user_edit = true;
        }
        self.0
    }

    fn add(&mut self, object: &str, key: Option<&str>, change: Kind) {
        self.add_with_file(object, key, None, change);
    }

    fn add_with_file(&mut self, object: &str, key: Option<&str>, file: Option<&str>, change: Kind) {
        if self.0.len() < MAX_ITEMS {
            self.0.push(Difference {
                object: object.to_owned(),
                key: key.map(str::to_owned),
                file: file.map(str::to_owned),
                change,
                diff: Vec::new(),
                is_user_edit: false,
            });
        }
    }

    fn maps<V: PartialEq>(
        &mut self,
        object: &str,
        old: &BTreeMap<String, V>,
        new: &BTreeMap<String, V>,
    ) {
        for (key, _, kind) in changed_entries(old, new) {
            self.add(object, Some(key), kind);
        }
    }

    fn pod(&mut self, old: &ClusterState, new: &ClusterState) {
        let (old, new) = (&old.pod, &new.pod);
        let object = format!("Pod {}/{}", new.namespace, new.name);
        let labels = |labels: &BTreeMap<String, String>| -> BTreeMap<String, String> {
            let named = labels
                .iter()
                .map(|(name, value)| (format!("label {name}"), value.clone()));
            named.collect()
        };
        let annotations = |annotations: &BTreeMap<String, String>| -> BTreeMap<String, String> {
            let named = annotations.iter();
            named
                .map(|(name, value)| (format!("annotation {name}"), value.clone()))
                .collect()
        };
        self.maps(&object, &labels(&old.labels), &labels(&new.labels));
        self.maps(
            &object,
            &annotations(&old.annotations),
            &annotations(&new.annotations),
        );
        let parts = [
            ("uid", old.uid != new.uid),
            ("status.podIP", old.ip != new.ip || old.ips != new.ips),
            ("StatefulSet replicas", old.replicas != new.replicas),
            ("spec.nodeName", old.node_name != new.node_name),
            (
                "terminationGracePeriodSeconds",
                old.grace_seconds != new.grace_seconds,
            ),
            ("container", old.container != new.container),
        ];
        for (part, _) in parts.into_iter().filter(|(_, differs)| *differs) {
            self.add(&object, Some(part), Kind::Changed);
        }
    }

    fn members(&mut self, object: &str, old: &Members, new: &Members) {
        if std::ptr::eq(old, new) {
            return;
        }
        let mut add = |hostname: &str, change| {
            self.add(object, Some(&format!("endpoint {hostname}")), change);
        };
        for (id, member) in new {
            match old.get(id) {
                None => add(member.names.unpack().hostname, Kind::Added),
                Some(known) if known != member => {
                    add(member.names.unpack().hostname, Kind::Changed);
                }
                Some(_) => {}
            }
        }
        for (id, member) in old {
            if !new.contains_key(id) {
                add(member.names.unpack().hostname, Kind::Removed);
            }
        }
    }

    /// Compares the bound groups. The set of binds never changes at run time.
    fn binds(&mut self, old: &ClusterState, new: &ClusterState) {
        for (name, group) in &new.binds {
            let Some(known) = old.binds.get(name).filter(|known| *known != group) else {
                continue;
            };
            let name_with_namespace = format!("{}/{}", group.namespace, group.service);
            let service = format!("Service {name_with_namespace}");
            match (known.exists, group.exists) {
                (false, true) => self.add(&service, None, Kind::Added),
                (true, false) => self.add(&service, None, Kind::Removed),
                _ => {}
            }
            let annotations = |exports: &BTreeMap<String, String>| -> BTreeMap<String, String> {
                let named = exports.iter();
                named
                    .map(|(key, text)| (format!("annotation {EXPORT_PREFIX}{key}"), text.clone()))
                    .collect()
            };
            self.maps(
                &service,
                &annotations(&known.exports),
                &annotations(&group.exports),
            );
            if known.port_names != group.port_names {
                self.add(&service, Some("ports"), Kind::Changed);
            }
            let object = if group.is_address {
                service
            } else {
                format!("{ENDPOINT_SLICES} of {service}")
            };
            self.members(&object, &known.members, &group.members);
            if known.leader != group.leader {
                self.add(
                    &format!("leader of Service {name_with_namespace}"),
                    None,
                    Kind::Changed,
                );
            }
        }
    }

    fn documents(&mut self, old: &[Document], new: &[Document]) {
        let named = |all: &'_ [Document]| -> BTreeMap<String, usize> {
            let numbered = all.iter().enumerate();
            // The first document with a given name takes precedence.
            let mut named = BTreeMap::new();
            for (index, document) in numbered {
                named.entry(document.object.clone()).or_insert(index);
            }
            named
        };
        let (before, now) = (named(old), named(new));
        for document in new {
            let known = before
                .get(&document.object)
                .and_then(|index| old.get(*index));
            let empty = BTreeMap::new();
            let data = known.map_or(&empty, |known| &known.data);
            self.maps(&document.object, data, &document.data);
        }
        for document in old {
            if !now.contains_key(&document.object) {
                self.add(&document.object, None, Kind::Removed);
            }
        }
    }

    fn overlay(&mut self, old: &ClusterState, new: &ClusterState) {
        let (old, new) = (&old.inputs, &new.inputs);
        for (_, file, kind) in changed_entries(&old.overlay, &new.overlay) {
            self.add(&file.origin.object, Some(&file.origin.key), kind);
        }
        for (path, file, kind) in changed_entries(&old.files, &new.files) {
            let ObjectKey { object, key } = &file.origin;
            self.add_with_file(object, Some(key), (path != key).then_some(path), kind);
        }
        for (_, variable, kind) in changed_entries(&old.env, &new.env) {
            self.add(&variable.origin.object, Some(&variable.origin.key), kind);
        }
    }
}

/// Returns the added and changed entries of a map with their new values, and then the removed entries.
fn changed_entries<'a, V: PartialEq>(
    old: &'a BTreeMap<String, V>,
    new: &'a BTreeMap<String, V>,
) -> impl Iterator<Item = (&'a str, &'a V, Kind)> {
    let changed = new.iter().filter_map(|(name, value)| {
        let kind = match old.get(name) {
            None => Kind::Added,
            Some(known) if known != value => Kind::Changed,
            Some(_) => return None,
        };
        Some((name.as_str(), value, kind))
    });
    let removed = old.iter().filter(|(name, _)| !new.contains_key(*name));
    changed.chain(removed.map(|(name, value)| (name.as_str(), value, Kind::Removed)))
}
