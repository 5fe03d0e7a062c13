//! Finds the ports that a template needs, although a member of a Service lacks them.
//!
//! A template can reach a member through blocks, aliases and partials, so its text does not show which ports it needs.
//! A template needs a port if a placeholder for that port removes an error or an undefined value from its render.

use std::collections::BTreeSet;

use kubesup_settings::names::EXPORT_PREFIX;
use kubesup_state::{ClusterState, DEFAULT_PORT, ServiceMember};
use serde_json::Value;

use super::{Input, exports};
use crate::package::binds::Exports;

/// A key that the `cfg` of a member lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot read cfg.{name} for a member of Service {service} from its ports ({}): read another port in the template, \
     name a port \"{name}\", or {}",
    if ports.is_empty() { "none".to_owned() } else { ports.join(", ") },
    if bind.is_some() {
        format!("annotate the Service with {EXPORT_PREFIX}{name}")
    } else {
        "export port in the package's EXPORTS file".to_owned()
    }
)]
pub struct MissingPort {
    /// `None` for the peers in `svc`.
    bind: Option<String>,
    /// `NAMESPACE/NAME`.
    service: String,
    pub(crate) name: String,
    /// The ports that the member has.
    ports: Vec<String>,
}

/// Returns the candidates that the templates need. `problems` renders the context that `build` returns.
pub(crate) fn needed<P: PartialEq>(
    candidates: &[MissingPort],
    build: impl Fn() -> Value,
    problems: impl Fn(Value) -> P,
) -> Vec<MissingPort> {
    let without = |omitted: Option<&MissingPort>| {
        let mut context = build();
        for port in candidates.iter().filter(|port| Some(*port) != omitted) {
            port.insert_placeholder(&mut context);
        }
        problems(context)
    };
    let needed = candidates
        .iter()
        .filter(|port| without(Some(port)) != without(None));
    needed.cloned().collect()
}

/// Returns each missing `cfg.port`, and each port that only some members of a bind have.
pub(crate) fn of_members(input: &Input<'_>) -> Vec<MissingPort> {
    let (state, mut found) = (input.state, Vec::new());
    // This Pod has no ports until an EndpointSlice lists it.
    let has_port = |member: &ServiceMember| {
        member.ports.is_empty() || exports(member, input).contains_key(DEFAULT_PORT)
    };
    if let Some(service) = &input.settings.service
        && let Some(member) = state.members.values().find(|it| !has_port(it))
    {
        found.push(MissingPort {
            bind: None,
            service: format!("{}/{service}", state.pod.namespace),
            name: DEFAULT_PORT.to_owned(),
            ports: member.ports.keys().cloned().collect(),
        });
    }
    for (bind, group) in &state.binds {
        let names = group.members.values().flat_map(|it| it.ports.keys());
        let names: BTreeSet<_> = names.map(String::as_str).chain([DEFAULT_PORT]).collect();
        found.extend(names.iter().filter_map(|name| in_bind(state, bind, name)));
    }
    found
}

/// Returns the port if any member of the bind lacks it.
pub(crate) fn in_bind(state: &ClusterState, bind: &str, name: &str) -> Option<MissingPort> {
    let group = state.binds.get(bind)?;
    let exports = Exports::of(group);
    let member = group.members.values().find(|it| !exports.has(it, name))?;
    Some(MissingPort {
        bind: Some(bind.to_owned()),
        service: format!("{}/{}", group.namespace, group.service),
        name: name.to_owned(),
        ports: member.ports.keys().cloned().collect(),
    })
}

impl MissingPort {
    /// Returns the cluster state without the members that lack the port, to which the Service sends no request for it
    /// either. Returns `None` if that would remove the bind's leader or all of its alive members.
    pub(crate) fn remove_members(&self, state: &ClusterState) -> Option<ClusterState> {
        let (bind, group) = state.binds.get_key_value(self.bind.as_ref()?)?;
        let exports = Exports::of(group);
        let has_port = |member: &ServiceMember| exports.has(member, &self.name);
        if !group.alive().any(has_port) || !group.leader().is_none_or(has_port) {
            return None;
        }
        let mut state = state.clone();
        let members = &mut state.binds.get_mut(bind)?.members;
        members.retain(|_, member| has_port(member));
        Some(state)
    }

    fn insert_placeholder(&self, context: &mut Value) {
        let group = match &self.bind {
            Some(name) => context
                .get_mut("bind")
                .and_then(|binds| binds.get_mut(name)),
            None => context.get_mut("svc"),
        };
        let Some(Value::Object(group)) = group else {
            return;
        };
        let members = group.values_mut().flat_map(|field| match field {
            Value::Array(members) => members.as_mut_slice(),
            member => std::slice::from_mut(member),
        });
        for cfg in members.filter_map(|member| member.get_mut("cfg")?.as_object_mut()) {
            cfg.entry(&self.name).or_insert(1.into());
        }
    }
}
