//! Writes the strategic merge patch and the new objects of a plan.

use std::collections::BTreeMap;

use kubesup_manifests::yaml::{self, flow};
use serde_json::{Map, Value, json};

use super::annotations;
use super::inventory::{list, own_namespace, text};
use super::network::{self, SUPERVISOR_PORT};
use super::plan::Plan;
use super::probes;
use super::recipe::SCRIPTS;
use super::view::Naming;
use crate::StartError;
use crate::commands::setup::flags::Flags;
use crate::commands::setup::templates::{reload_values, render};
use crate::commands::setup::user::User;
use crate::commands::yaml_text::scalar;

/// A patch for one workload.
pub(super) struct Patch {
    /// The YAML, with comments.
    pub(super) text: String,
    pub(super) value: Value,
}

impl Patch {
    pub(super) fn new(
        plan: &Plan<'_>,
        flags: &Flags,
        naming: &Naming,
    ) -> Result<Patch, StartError> {
        let mut context = reload_values(&plan.recipe.reload, |value, _| value.to_owned());
        for part in [
            settings(plan, naming),
            pod(plan, flags),
            container(plan, flags),
        ] {
            context.extend(fields(part));
        }
        let text = render(
            include_str!("templates/patch.yaml"),
            &Value::Object(context),
        )?;
        match yaml::read(text.as_bytes()).map(|mut it| it.pop()) {
            Ok(Some(value)) => Ok(Patch { text, value }),
            result => Err(StartError::Problems(vec![format!(
                "cannot read the patch for {}: {}; report this as a kubesup bug",
                plan.owner.title(),
                result.err().map_or_default(|it| it.to_string())
            )])),
        }
    }
}

/// Returns the new objects, except for those of `kubesup rbac`.
pub(super) fn objects(plan: &Plan<'_>) -> Vec<Value> {
    let mut objects = Vec::from_iter(plan.service.created.clone());
    if !plan.recipe.scripts.is_empty() {
        let metadata = network::metadata(plan.owner, &plan.new_name);
        objects.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": plan.recipe.scripts}));
    }
    objects.extend(
        plan.account
            .previous
            .iter()
            .flat_map(|it| it.bindings.clone()),
    );
    objects
}

fn settings(plan: &Plan<'_>, naming: &Naming) -> Value {
    let joined = |items: &[String]| (!items.is_empty()).then(|| scalar(&items.join(", ")));
    let volumes = plan
        .layout
        .volumes
        .values()
        .map(|it| format!("volume/{it}={it}"));
    let secrets = plan
        .secrets
        .iter()
        .map(|(_, path)| path.to_string_lossy().into_owned());
    let timing = probes::timing(plan.container).into_iter();
    let nullable = |entries: BTreeMap<String, Option<String>>| -> Vec<String> {
        let entries = entries.iter();
        entries
            .map(|(key, value)| {
                format!(
                    "{}: {}",
                    scalar(key),
                    value.as_deref().map_or("null".to_owned(), scalar)
                )
            })
            .collect()
    };
    json!({
        "kind": plan.owner.kind(),
        "workload": scalar(plan.owner.name()),
        "namespace": own_namespace(plan.owner.object).map(scalar),
        "name": plan.name,
        "yaml_name": scalar(&plan.name),
        "service": scalar(&plan.service.name),
        "files": joined(&volumes.collect::<Vec<_>>()),
        "first_file": "files/VOLUME/KEY",
        "has_package": false,
        "links": joined(&plan.layout.links),
        "modes": joined(&plan.layout.modes),
        "watch": joined(&secrets.collect::<Vec<_>>()),
        "health_check": scalar(&plan.health_check),
        "timing": timing.map(|(name, value)| format!("{name}: {}", scalar(&value))).collect::<Vec<_>>(),
        "stop_signal": plan.stop_signal.as_deref().map(scalar),
        "pod_annotations": nullable(annotations::of_pod(plan)),
        "workload_annotations": nullable(annotations::of_workload(plan, naming)),
    })
}

fn pod(plan: &Plan<'_>, flags: &Flags) -> Value {
    let mut changes = Map::new();
    if let Some(previous) = &plan.account.previous {
        // The API server copies each of these fields to the other, so a revert removes the account only if it removes both.
        for field in ["serviceAccountName", "serviceAccount"] {
            changes.insert(field.to_owned(), json!(plan.account.name));
        }
        if previous.disables_token {
            changes.insert("automountServiceAccountToken".to_owned(), false.into());
        }
        if !previous.pull_secrets.is_empty() {
            changes.insert("imagePullSecrets".to_owned(), previous.pull_secrets.into());
        }
    }
    let own = manifest(plan);
    // A ResourceQuota and the Pod's QoS class need them. An init container with the same values adds nothing to the Pod.
    let amounts = |name: &str| {
        let mut amounts = fields(
            own.pointer(&format!("/resources/{name}"))
                .cloned()
                .unwrap_or_default(),
        );
        amounts.retain(|name, _| ["cpu", "memory", "ephemeral-storage"].contains(&name.as_str()));
        (!amounts.is_empty()).then(|| (name.to_owned(), Value::Object(amounts)))
    };
    let resources: Map<_, _> = ["requests", "limits"]
        .into_iter()
        .filter_map(amounts)
        .collect();
    // The namespace's Pod Security Standard also applies to an init container.
    let mut security = fields(own.get("securityContext").cloned().unwrap_or_default());
    security.extend(security_changes(plan, flags));
    let inherited = [
        "runAsUser",
        "runAsGroup",
        "runAsNonRoot",
        "seccompProfile",
        "seLinuxOptions",
    ];
    security.retain(|name, _| inherited.contains(&name.as_str()));
    security.extend(fields(json!({
        "allowPrivilegeEscalation": false,
        "readOnlyRootFilesystem": true,
        "capabilities": {"drop": ["ALL"]},
    })));
    let directories = plan.layout.directories.iter().map(|it| {
        json!({
            "volume": it.volume,
            "path": flow(&json!(it.path)),
            "target": flow(&json!(format!("/copy{}", it.path))),
            "writable": it.writable,
            "is_copy": it.is_copy,
            "has_sub_path": it.has_sub_path,
        "was_read_only": it.was_read_only,
        })
    });
    let earlier = plan
        .owner
        .spec
        .containers
        .iter()
        .take_while(|it| it.name != plan.container.name);
    json!({
        "pod_fields": lines(changes),
        "kubesup_image": scalar(&flags.kubesup_image),
        "image": plan.container.image.as_deref().map(scalar),
        "init_security": flow(&Value::Object(security)),
        "init_resources": (!resources.is_empty()).then(|| flow(&Value::Object(resources))),
        "directories": directories.collect::<Vec<_>>(),
        "has_copies": plan.layout.directories.iter().any(|it| it.is_copy),
        "earlier_containers": earlier.map(|it| scalar(&it.name)).collect::<Vec<_>>(),
        "scripts": (!plan.recipe.scripts.is_empty()).then(|| json!({"name": plan.new_name, "path": SCRIPTS})),
        "adds_tmp": plan.adds_tmp,
    "prefix": "kubesup-",
        "token": plan.account.token,
    })
}

fn container(plan: &Plan<'_>, flags: &Flags) -> Value {
    let container = plan.container;
    let mut changes = Map::new();
    let supervisor = ["/kubesup/kubesup", "run", "--"].map(str::to_owned);
    changes.insert(
        "command".to_owned(),
        json!([&supervisor[..], &plan.command.entrypoint].concat()),
    );
    if plan.command.args != container.args.as_deref().unwrap_or_default() {
        let args = Some(&plan.command.args).filter(|it| !it.is_empty());
        changes.insert("args".to_owned(), json!(args));
    }

    // On the node's network, a port is open to other machines, and can belong to another Pod.
    let is_on_node = plan.owner.spec.host_network == Some(true);
    let port = network::supervisor_port(plan.owner);
    let mut variables = plan.recipe.recipe.adoption.env.clone();
    if is_on_node || port != SUPERVISOR_PORT {
        let host = if is_on_node { "127.0.0.1" } else { "" };
        variables.insert("KUBESUP_LISTEN_HTTP".to_owned(), format!("{host}:{port}"));
    }
    variables.retain(|name, _| container.env.iter().flatten().all(|it| it.name != *name));
    if !variables.is_empty() {
        let variables = variables
            .iter()
            .map(|(name, value)| json!({"name": name, "value": value}));
        changes.insert("env".to_owned(), variables.collect());
    }
    let security = security_changes(plan, flags);
    if !security.is_empty() {
        changes.insert("securityContext".to_owned(), Value::Object(security));
    }
    let removed = plan.layout.removed.iter().map(|it| flow(&json!(it)));
    json!({
        "container": scalar(&container.name),
        "container_fields": lines(changes),
        "readiness": lines(fields(probes::readiness(container, (!is_on_node).then_some(port)))),
        "liveness": plan.liveness.as_ref().map(|it| lines(fields(it.patch()))),
        "removed_mounts": removed.collect::<Vec<_>>(),
    })
}

/// Returns the fields that set the user of `--user`, or that show `kubesup check` that no root process starts workers.
fn security_changes(plan: &Plan<'_>, flags: &Flags) -> Map<String, Value> {
    let mut changes = Map::new();
    if let Some(ids) = flags.user {
        changes.insert("runAsUser".to_owned(), ids.uid.into());
        changes.extend(ids.gid.map(|it| ("runAsGroup".to_owned(), it.into())));
    } else if plan.is_image_user && plan.user == User::Numeric {
        changes.insert("runAsNonRoot".to_owned(), true.into());
    } else if plan.user == User::Named {
        // Only root could use this capability.
        let mut dropped = list(manifest(plan), "/securityContext/capabilities/drop").to_vec();
        if !dropped.iter().any(|it| it == "ALL" || it == "SETUID") {
            dropped.push("SETUID".into());
            changes.insert("capabilities".to_owned(), json!({"drop": dropped}));
        }
    }
    changes
}

/// Returns the container as the user wrote it.
fn manifest<'a>(plan: &Plan<'a>) -> &'a Value {
    let mut containers = list(plan.owner.template, "/spec/containers").iter();
    let found = containers.find(|it| text(it, "/name") == Some(&plan.container.name));
    found.unwrap_or(&Value::Null)
}

fn fields(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

fn lines(fields: Map<String, Value>) -> Vec<String> {
    let fields = fields.iter();
    fields
        .map(|(name, value)| format!("{name}: {}", flow(value)))
        .collect()
}
