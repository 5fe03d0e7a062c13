//! Writes the changes as a kustomize component, and keeps it only if kustomize builds the planned result.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use kubesup_manifests::yaml::flow;
use serde_json::{Value, json};

use super::changes::{Change, Changes};
use super::input::{Input, check_result};
use super::inventory::{kind, name, own_namespace};
use super::kustomization::{COMPONENT, Kustomization, NAMES};
use super::merge;
use super::probes::Liveness;
use super::view::View;
use crate::StartError;
use crate::commands::setup::directory;
use crate::commands::setup::templates::render;
use crate::commands::yaml_text::scalar;

/// kustomize applies the patches of a kustomization after those of its components.
const PATCH_FIX: &str = "move that change into the workload's manifest";

/// The entries that the kustomization has gained.
pub(super) struct Written {
    pub(super) component: Option<String>,
    pub(super) transformers: Vec<String>,
}

/// Writes the component, and lists it in the kustomization. After an error, no file has changed.
pub(super) fn write(
    kustomization: &Kustomization,
    input: &Input,
    view: &View,
    changes: &Changes<'_>,
) -> Result<Written, StartError> {
    let names = (1..).map(|number: u32| match number {
        1 => COMPONENT.to_owned(),
        _ => format!("{COMPONENT}-{number}"),
    });
    let mut free = names.filter(|it| kustomization.directory.join(it).symlink_metadata().is_err());
    let component = if changes.workloads.is_empty() {
        None
    } else {
        free.next()
    };
    let mut transformers = kustomization.missing_transformers();
    if kustomization.naming().renames() {
        transformers.extend(component.iter().map(|it| format!("{it}/{NAMES}")));
    }
    if component.is_none() && transformers.is_empty() {
        check_result(&input.files, None)?;
        return Ok(Written {
            component,
            transformers,
        });
    }

    let path = component
        .as_ref()
        .map(|it| kustomization.directory.join(it));
    if let Some(path) = &path {
        directory::create(path, &files(kustomization, view, changes)?)?;
    }
    let result = kustomization
        .append(&[
            ("components", component.as_slice()),
            ("transformers", &transformers),
        ])
        .and_then(|edit| {
            verify(kustomization, input, view, changes).map_err(|error| match edit.revert() {
                Ok(()) => error,
                Err(cause) => StartError::Problems(vec![
                    error.to_string(),
                    format!(
                        "cannot restore {}: {cause}; remove {COMPONENT} from it",
                        kustomization.path.display()
                    ),
                ]),
            })
        });
    if let (Err(_), Some(path)) = (&result, path) {
        // The first error is the one to fix.
        let _ = fs::remove_dir_all(path);
    }
    result.map(|()| Written {
        component,
        transformers,
    })
}

fn files(
    kustomization: &Kustomization,
    view: &View,
    changes: &Changes<'_>,
) -> Result<Vec<(String, Vec<u8>)>, StartError> {
    let mut files = BTreeMap::new();
    let (mut workloads, mut generators, mut transformers) = (Vec::new(), Vec::new(), Vec::new());
    for change in &changes.workloads {
        let (plan, object) = (&change.plan, change.plan.owner.object);
        let parts = [
            Some(kind(object)),
            own_namespace(object),
            Some(name(object)),
        ];
        let file = parts
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join("_")
            .to_lowercase()
            + ".yaml";
        files.insert(file.clone(), change.patch.text.clone());
        let mut target = Value::Null;
        merge::apply(
            &mut target,
            &json!({"kind": kind(object), "name": name(object), "namespace": own_namespace(object)}),
        );
        let mut source = target.clone();
        let image = format!(
            "spec.template.spec.containers.[name={}].image",
            plan.container.name
        );
        merge::apply(&mut source, &json!({"fieldPath": image}));
        workloads.push(json!({
            "file": file,
        "guards": guards(change),
            "target": flow(&target),
            "source": flow(&source),
            "has_copies": plan.layout.directories.iter().any(|it| it.is_copy),
        }));
        for name in plan.layout.volumes.keys() {
            if view
                .hashed
                .contains(&("ConfigMap".to_owned(), (*name).to_owned()))
            {
                let namespace = kustomization
                    .generator_namespace(name)
                    .or(own_namespace(object));
                generators.push(json!({"name": scalar(name), "namespace": namespace.map(scalar)}));
            }
        }
        let service = &plan.service.name;
        let names = json!({"service": service, "yaml_service": scalar(service), "account": plan.account.name});
        transformers.push(render("{{> state-name}}\n", &names)?);
    }
    let kinds: BTreeSet<_> = changes
        .workloads
        .iter()
        .map(|it| kind(it.plan.owner.object))
        .collect();
    let context = json!({
        // A target matches in any namespace, but kustomize then copies all objects for each patch.
        "needs_targets": kustomization.naming().namespace.is_some(),
        "has_objects": !changes.objects.is_empty(),
        "has_copies": workloads.iter().any(|it| it.get("has_copies") == Some(&Value::Bool(true))),
        "workloads": workloads,
        "generators": generators,
        "kinds": kinds,
    });
    for (path, source) in [
        (
            "kustomization.yaml",
            include_str!("templates/kustomization.yaml"),
        ),
        (
            "names/kustomization.yaml",
            include_str!("templates/names.yaml"),
        ),
        (
            "names/references.yaml",
            include_str!("templates/references.yaml"),
        ),
    ] {
        files.insert(path.to_owned(), render(source, &context)?);
    }
    for (path, documents) in [
        ("names/transformers.yaml", &transformers),
        ("objects.yaml", &changes.objects),
        ("rbac.yaml", &changes.rbac),
    ] {
        if !documents.is_empty() {
            files.insert(path.to_owned(), documents.join("---\n"));
        }
    }
    Ok(files
        .into_iter()
        .map(|(path, text)| (path, text.into_bytes()))
        .collect())
}

/// Returns the JSON patch operations that fail if the user changes a field that the component replaces. Otherwise, such
/// a change would silently have no effect.
fn guards(change: &Change<'_>) -> Vec<String> {
    let (object, result) = (change.plan.owner.object, &change.result);
    let mut containers = change.plan.owner.spec.containers.iter();
    let index = containers
        .position(|it| it.name == change.plan.container.name)
        .unwrap_or_default();
    let container = format!("/spec/template/spec/containers/{index}");
    let mut fields = vec![
        "command",
        "args",
        "readinessProbe",
        "livenessProbe/failureThreshold",
    ];
    if matches!(change.plan.liveness, Some(Liveness::Wrapped { .. })) {
        fields.extend([
            "livenessProbe/httpGet",
            "livenessProbe/tcpSocket",
            "livenessProbe/exec",
            "livenessProbe/timeoutSeconds",
        ]);
    }
    let paths = fields.iter().map(|field| format!("{container}/{field}"));
    let paths = paths.chain(["/spec/template/spec/serviceAccountName".to_owned()]);
    let replaced = paths.filter(|path| object.pointer(path) != result.pointer(path));
    let tests = std::iter::once(format!("{container}/name")).chain(replaced);
    tests
        .map(|path| flow(&json!({"op": "test", "path": path, "value": object.pointer(&path)})))
        .collect()
}

/// Builds the kustomization again, and compares each of its previous objects with the plan.
fn verify(
    kustomization: &Kustomization,
    before: &Input,
    view: &View,
    changes: &Changes<'_>,
) -> Result<(), StartError> {
    let after = Input::read(vec![kustomization.path.clone()], false).map_err(|error| {
        StartError::Problems(vec![format!(
            "cannot adopt the workloads of {}, because it no longer builds with kubesup's component: {error}; if one of \
             its patches changes a probe, the command or the service account, {PATCH_FIX}",
            kustomization.directory.display()
        )])
    })?;
    let built = View::of_build(after.objects(), &kustomization.naming());
    let id = |object| (kind(object), own_namespace(object), name(object));
    let built: BTreeMap<_, _> = built.objects.iter().map(|it| (id(it), it)).collect();
    let patched: BTreeMap<_, _> = changes
        .workloads
        .iter()
        .map(|it| (id(&it.result), &it.result))
        .collect();
    // The transformers change the objects of an earlier adoption on purpose.
    let originals = view
        .objects
        .iter()
        .filter(|it| !name(it).contains("kubesup.") && !name(it).contains("kubesup:"));
    let differences = originals.filter_map(|object| {
        let expected = patched.get(&id(object)).copied().unwrap_or(object);
        let field = merge::difference(expected, built.get(&id(object)).copied().unwrap_or(&Value::Null))?;
        Some(format!(
            "cannot adopt the workloads of {}: with kubesup's component, kustomize builds an unexpected {field} for \
             {} {}; if a patch in {} sets that field, {PATCH_FIX}",
kustomization.directory.display(),
            kind(object),
            name(object),
            kustomization.path.display()
        ))
    });
    let problems: Vec<_> = differences.collect();
    if problems.is_empty() {
        // Without a new workload, this is an overlay, whose patches may have undone a part of an earlier adoption.
        let original = (!changes.workloads.is_empty()).then_some(&before.files);
        check_result(&after.files, original)
    } else {
        Err(StartError::Problems(problems))
    }
}
