//! Finds the Services whose `cfg.port` is ambiguous, although a template needs it.
//!
//! A template can reach a member through blocks, aliases and partials, so its text does not show which ports it reads.
//! A template needs a port if a placeholder for that port removes an error or an undefined value from its render.

use kubesup_settings::names::EXPORT_PREFIX;
use kubesup_state::{DEFAULT_PORT, Members, ServiceMember};
use serde_json::Value;

use super::{Input, exports};
use crate::package::binds::Exports;

/// None of the ports of a member is known to be `cfg.port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot choose cfg.port for a member of Service {namespace}/{service} from its ports ({}): read cfg.NAME in the \
     template, name a port \"port\", or {}",
    if ports.is_empty() { "none".to_owned() } else { ports.join(", ") },
    if bind.is_some() {
        format!("annotate the Service with {EXPORT_PREFIX}port")
    } else {
        "export port in the package's EXPORTS file".to_owned()
    }
)]
pub(crate) struct AmbiguousPort<'a> {
    /// `None` for the peers in `svc`.
    bind: Option<&'a str>,
    namespace: &'a str,
    service: &'a str,
    ports: Vec<&'a str>,
}

/// Returns the ambiguous ports that the templates need. `problems` renders the context that `build` returns.
pub(crate) fn needed<'a, P: PartialEq>(
    input: &Input<'a>,
    build: impl Fn() -> Value,
    problems: impl Fn(Value) -> P,
) -> Vec<AmbiguousPort<'a>> {
    let all = find(input);
    let without = |omitted: Option<&AmbiguousPort<'a>>| {
        let mut context = build();
        for port in all.iter().filter(|port| Some(*port) != omitted) {
            port.insert_placeholder(&mut context);
        }
        problems(context)
    };
    let needed = all
        .iter()
        .filter(|port| without(Some(port)) != without(None));
    needed.cloned().collect()
}

fn find<'a>(input: &Input<'a>) -> Vec<AmbiguousPort<'a>> {
    let (state, mut found) = (input.state, Vec::new());
    // This Pod has no ports until an EndpointSlice lists it.
    let has_port = |member: &ServiceMember| {
        member.ports.is_empty() || exports(member, input).contains_key(DEFAULT_PORT)
    };
    if let Some(service) = &input.settings.service
        && let Some(ports) = choices(&state.members, has_port)
    {
        found.push(AmbiguousPort {
            bind: None,
            namespace: &state.pod.namespace,
            service,
            ports,
        });
    }
    for (name, group) in &state.binds {
        let exports = Exports::of(group);
        let has_port =
            |member: &ServiceMember| exports.of_member(member).contains_key(DEFAULT_PORT);
        if let Some(ports) = choices(&group.members, has_port) {
            found.push(AmbiguousPort {
                bind: Some(name),
                namespace: &group.namespace,
                service: &group.service,
                ports,
            });
        }
    }
    found
}

/// Returns the port names of the first member that has no `cfg.port`.
fn choices(members: &Members, has_port: impl Fn(&ServiceMember) -> bool) -> Option<Vec<&str>> {
    let member = members.values().find(|member| !has_port(member))?;
    Some(member.ports.keys().map(String::as_str).collect())
}

impl AmbiguousPort<'_> {
    fn insert_placeholder(&self, context: &mut Value) {
        let group = match self.bind {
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
            cfg.entry(DEFAULT_PORT).or_insert(1.into());
        }
    }
}
