//! Determines whether binds are satisfied, and which values their members export. The messages use Habitat's wording.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use kubesup_settings::names::EXPORT_PREFIX;
use kubesup_state::{BoundGroup, ClusterState, DEFAULT_PORT, ServiceMember, validate};
use serde_json::Value;

use super::PackageMetadata;
use super::document::{Format, parse};
use super::problems::Problems;

/// The status of a bind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The bind's name.
    pub bind: String,
    /// The bound service group.
    pub service_group: String,
    /// The reason why the bind is not satisfied, or `None` if it is satisfied.
    pub unsatisfied: Option<String>,
    /// Errors in the Service's export annotations, except those already reported for an earlier bind.
    pub bad_exports: Vec<String>,
}

impl Status {
    /// Returns all error messages for this bind.
    pub fn problems(&self) -> impl Iterator<Item = &String> {
        self.unsatisfied.iter().chain(&self.bad_exports)
    }
}

/// Returns the status of each bind, ordered by name.
pub fn statuses(state: &ClusterState, metadata: &PackageMetadata) -> Vec<Status> {
    // Several binds can refer to the same Service.
    let mut reported = BTreeSet::new();
    let status = |(bind, group): (&String, &BoundGroup)| Status {
        bind: bind.clone(),
        service_group: group.service_group.clone(),
        unsatisfied: unsatisfied(bind, group, metadata),
        bad_exports: annotation_exports(group)
            .1
            .into_iter()
            .filter(|problem| reported.insert(problem.clone()))
            .collect(),
    };
    state.binds.iter().map(status).collect()
}

/// Returns the binds that templates can see. As in Habitat, each has a member with the required exports.
pub fn visible<'a>(
    state: &'a ClusterState,
    metadata: &PackageMetadata,
) -> impl Iterator<Item = (&'a String, &'a BoundGroup)> {
    let all = state.binds.iter();
    all.filter(|(bind, group)| {
        group.unread.is_none()
            && missing_exports(bind, group, metadata).is_some_and(|keys| keys.is_empty())
    })
}

/// Checks the mapped binds against the declared binds. The errors use Habitat's wording.
pub fn validate<'a>(
    metadata: &PackageMetadata,
    mapped: impl Iterator<Item = &'a str> + Clone,
) -> Result<(), Vec<String>> {
    let missing: Vec<&str> = metadata
        .binds
        .iter()
        .map(|bind| bind.name.as_str())
        .filter(|name| !mapped.clone().any(|mapped| mapped == *name))
        .collect();
    let declared = || metadata.binds.iter().chain(&metadata.binds_optional);
    // A plan without metafiles declares no binds and accepts any bind.
    let must_be_declared = metadata.installed || declared().next().is_some();
    let undeclared: Vec<&str> = if must_be_declared {
        mapped
            .filter(|name| !declared().any(|bind| bind.name == *name))
            .collect()
    } else {
        Vec::new()
    };
    let mut problems = Vec::new();
    if !missing.is_empty() {
        problems.push(format!(
            "Missing required bind(s), {}: map each with --bind NAME:[NAMESPACE/]SERVICE or the kubesup.dev/bind \
             annotation",
            missing.join(", ")
        ));
    }
    if !undeclared.is_empty() {
        let names: Vec<_> = declared().map(|bind| bind.name.as_str()).collect();
        let declared = if names.is_empty() {
            "no binds".to_owned()
        } else {
            names.join(", ")
        };
        problems.push(format!(
            "Invalid bind(s), {}: package {} declares {declared}",
            undeclared.join(", "),
            metadata.ident()
        ));
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}

/// The configuration that the members of a group export to consumers.
#[derive(Debug)]
pub struct Exports<'a> {
    port_names: &'a [String],
    /// The values of the Service's export annotations.
    annotation_exports: BTreeMap<String, Value>,
}

impl Exports<'_> {
    /// Parses the export annotations of a group, which apply to all members.
    pub fn of(group: &BoundGroup) -> Exports<'_> {
        Exports {
            port_names: &group.port_names,
            annotation_exports: annotation_exports(group).0,
        }
    }

    /// Returns the name of the port that is `cfg.port` only because the Service lists it first.
    pub(crate) fn port_by_order(&self) -> Option<&String> {
        let mut keys = self.port_names.iter().chain(self.annotation_exports.keys());
        if keys.any(|key| key == DEFAULT_PORT) {
            return None;
        }
        self.port_names.first()
    }

    /// Returns whether the member's `cfg` has this key.
    pub(crate) fn has(&self, member: &ServiceMember, key: &str) -> bool {
        member.ports.contains_key(key) || self.of_member(member).contains_key(key)
    }

    /// Returns the member's ports, overridden by the export annotations.
    pub fn of_member(&self, member: &ServiceMember) -> BTreeMap<String, Value> {
        let mut cfg = ports(member, self.port_names);
        cfg.extend(self.annotation_exports.clone());
        cfg
    }
}

/// Returns the ports of a member as configuration values. `port_names` lists the ports of its Service, if known.
pub fn ports(member: &ServiceMember, port_names: &[String]) -> BTreeMap<String, Value> {
    let default = member
        .default_port(port_names)
        .map(|number| (DEFAULT_PORT.to_owned(), number.into()));
    let named = member
        .ports
        .iter()
        .map(|(name, number)| (name.clone(), Value::from(*number)));
    named.chain(default).collect()
}

fn unsatisfied(bind: &str, group: &BoundGroup, metadata: &PackageMetadata) -> Option<String> {
    let name = &group.service_group;
    if let Some(unread) = &group.unread {
        return Some(format!(
            "The specified service group '{name}' for binding '{bind}' is not known yet: {unread}"
        ));
    }
    if !group.exists {
        return Some(format!(
            "The specified service group '{name}' for binding '{bind}' is not (yet?) present in the census data. \
             Create Service {}/{}, or bind a different Service with the kubesup.dev/bind annotation",
            group.namespace, group.service
        ));
    }
    // An empty Service is normal, and must not keep a proxy from serving its other routes.
    let needs_member = metadata.binds.iter().any(|required| required.name == bind);
    if (needs_member || group.external_name.is_some()) && group.alive().next().is_none() {
        let hint = match &group.external_name {
            Some(host) => format!(
                " Service {}/{} is an ExternalName ({host}), which has no EndpointSlices; append :address to \
                 the bind to use that name",
                group.namespace, group.service
            ),
            None => format!(
                " The package's BINDS file requires a ready Pod of Service {}/{}; to start without one, move the \
                 bind to BINDS_OPTIONAL or set binding-mode to relaxed",
                group.namespace, group.service
            ),
        };
        return Some(format!(
            "The specified service group '{name}' for binding '{bind}' is present in the census, but currently has no active members.{hint}"
        ));
    }
    let missing = missing_exports(bind, group, metadata)?;
    (!missing.is_empty()).then(|| {
        format!(
            "The group '{name}' cannot satisfy the `{bind}` bind because it does not export the following required fields: {missing:?}"
        )
    })
}

/// Returns the required keys that the group does not export, or `None` if it has no active member.
fn missing_exports<'a>(
    bind: &str,
    group: &BoundGroup,
    metadata: &'a PackageMetadata,
) -> Option<BTreeSet<&'a String>> {
    let members = group.members.values().map(AsRef::as_ref);
    let mut candidates = group.first().into_iter().chain(members);
    let active = candidates.find(|member| !member.terminating);
    let reported = active.or_else(|| group.alive().next())?;
    let exported = Exports::of(group).of_member(reported);
    let mut declared = metadata.binds.iter().chain(&metadata.binds_optional);
    let required = declared
        .find(|declared| declared.name == bind)
        .map_or_default(|declared| declared.exports.as_slice());
    let missing: BTreeSet<&String> = required
        .iter()
        .filter(|export| !exported.contains_key(*export))
        // The render skips a member that lacks a port of the other members, unless that member is the leader.
        .filter(|port| {
            group.leader().is_some() || !group.alive().any(|it| it.ports.contains_key(*port))
        })
        // An ambiguous port fails the render, which keeps the files. An unsatisfied bind would remove the members.
        .filter(|export| *export != DEFAULT_PORT || reported.ports.is_empty())
        .collect();
    Some(missing)
}

/// Parses the Service's export annotations. Returns the valid values and the errors.
fn annotation_exports(group: &BoundGroup) -> (BTreeMap<String, Value>, Vec<String>) {
    let (mut values, mut problems) = (BTreeMap::new(), Problems::default());
    let listed = group.members.values().flat_map(|it| it.ports.keys());
    let ports: BTreeSet<_> = listed.chain(&group.port_names).collect();
    for (key, text) in &group.exports {
        let replaces_port = key == DEFAULT_PORT || ports.contains(key);
        // Additional lines could define additional keys.
        let parsed = match text.trim() {
            one if one.is_empty() || one.contains('\n') => {
                Err("expected exactly one line".to_owned())
            }
            one => match parse(Format::Toml, &format!("value = {one}")) {
                Ok(mut table) => table.shift_remove("value").ok_or_else(String::new),
                Err(error) => Err(error.reason),
            },
        };
        let reason = match parsed {
            Ok(value) if replaces_port && !matches!(value.as_u64(), Some(1..=65_535)) => {
                "invalid port: expected a TOML integer from 1 to 65535".to_owned()
            }
            Ok(value) if is_quotable(&value) => {
                values.insert(key.clone(), value);
                continue;
            }
            Ok(_) => "ignoring a value that is unsafe in a double-quoted shell string; remove any control \
                      characters and $ ` \" \\"
                .to_owned(),
            Err(reason) => format!("invalid TOML value: {}; put strings in quotes", reason.trim()),
        };
        problems.extend([format!(
            "Service {}/{}, annotation {EXPORT_PREFIX}{key}: {reason}",
            group.namespace, group.service
        )]);
    }
    (values, problems.into_lines())
}

/// Returns whether all strings and table keys in the value are safe in a double-quoted shell string.
///
/// Hooks interpolate these values, so write access to the Service must not allow code injection.
fn is_quotable(value: &Value) -> bool {
    match value {
        Value::String(text) => validate::is_quotable(text),
        Value::Array(items) => items.iter().all(is_quotable),
        Value::Object(table) => table
            .iter()
            .all(|(key, value)| validate::is_quotable(key) && is_quotable(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}
