//! Owns what an API server refuses of an object though it can be read: a name with letters that it may not have, a selector that does
//! not fit its Pods, a volume that nobody declares. Never says what kubesup makes of the object.
//!
//! It is what people get wrong, and no second API server: `docs/reference/check.md` says what is left out.

mod at;
mod metadata;
mod names;
mod pods;
mod services;
mod workloads;

use super::{Finding, Manifests, Rule, Written, pointer};
use at::{At, Refusals};

/// What is refused of each object.
pub fn refused(manifests: &Manifests) -> Vec<Finding> {
    let objects = manifests.objects().iter();
    let refused = objects.flat_map(|object| {
        let name = manifests.name(object);
        let refusals = of(object).into_iter();
        refusals.map(move |(field, reason)| {
            Finding::bad(Rule::RefusedValue, format!("{field}: {reason}"))
                .of(name.clone())
                .at(pointer(&field))
        })
    });
    refused.collect()
}

/// Each field that is refused, and why.
fn of(object: &Written) -> Refusals {
    let root = At::root(&object.node);
    let mut found = Refusals::new();
    let version = root.get("apiVersion");
    let kind = root.get("kind");
    let Some(named) = names::of_kind(version.text(), kind.text()) else {
        return found;
    };
    metadata::own(&root.get("metadata"), named, &mut found);
    let spec = root.get("spec");
    match kind.text() {
        "Pod" => {
            let ephemeral = spec.get("ephemeralContainers");
            if !ephemeral.items().is_empty() {
                ephemeral.refuse("kubectl debug adds them to a Pod that runs", &mut found);
            }
            pods::spec(&spec, &[], &mut found);
        }
        "Ingress" => services::ingress(&spec, &mut found),
        "Service" => services::service(&spec, &mut found),
        "ConfigMap" | "Secret" => services::keys(&root, &mut found),
        "RoleBinding" | "ClusterRoleBinding" => services::binding(&root, kind.text(), &mut found),
        kind => workloads::workload(kind, &spec, &mut found),
    }
    found
}

#[cfg(test)]
mod tests;
