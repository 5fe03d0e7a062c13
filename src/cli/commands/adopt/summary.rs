//! Tells the user what `adopt` has changed, and what remains to be done.

use std::collections::BTreeSet;

use kubesup_recipes::workload::Kind;
use kubesup_settings::printable;
use serde_json::{Value, json};

use super::account::Token;
use super::annotations;
use super::arguments::Arguments;
use super::changes::Changes;
use super::component::Written;
use super::inventory::{own_namespace, text};
use super::kustomization::Kustomization;
use super::plan::Plan;
use super::probes::{Liveness, Origin};
use super::view::{Naming, View};
use crate::StartError;
use crate::commands::setup::templates::{render, table};
use crate::commands::suggest::{line as shell_line, quoted};

/// Returns the workload as the commands name it, such as `deployment/web`.
pub(super) fn argument(plan: &Plan<'_>, naming: &Naming) -> String {
    format!(
        "{}/{}",
        plan.owner.kind().map_or("", Kind::resource),
        naming.outer(plan.owner.name())
    )
}

/// Returns the whole report. `written` is `None` for plain manifests.
pub(super) fn report(
    arguments: &Arguments,
    changes: &Changes<'_>,
    view: &View,
    written: Option<(&Kustomization, &Written)>,
) -> Result<String, StartError> {
    let naming = written.map_or_default(|(it, _)| it.naming());
    let plans = || changes.workloads.iter().map(|it| &it.plan);
    let mut report: String = plans().map(|plan| describe(plan, view, &naming)).collect();
    let skipped = changes
        .skipped
        .iter()
        .map(|(owner, skip)| format!("Skipped {}: {skip}.\n", owner.title()));
    report.extend(skipped);
    let waits = plans().map(|plan| {
        let namespace = naming
            .namespace
            .as_deref()
            .or(own_namespace(plan.owner.object));
        format!(
            "{}{}",
            argument(plan, &naming),
            namespace.map_or_default(|it| format!(" --namespace {it}"))
        )
    });
    let context = json!({
        "has_skipped": !changes.skipped.is_empty(),
        "directory": written.map(|(it, _)| quoted(it.directory.as_os_str())),
        "file": written.map(|(it, _)| it.path.to_string_lossy()),
        "component": written.and_then(|(it, written)| Some(it.directory.join(written.component.as_ref()?))),
        "transformers": written.map(|(_, it)| it.transformers.join(", ")),
        "image": arguments.program.kubesup_image,
        "workloads": waits.collect::<Vec<_>>(),
        "interruptions": plans().filter_map(|plan| interruption(plan, &naming)).collect::<Vec<_>>(),
        "unreadable": plans().filter_map(|plan| plan.unreadable_image.as_ref()).collect::<BTreeSet<_>>(),
        "has_memory_limit": plans().any(|plan| {
            let limits = plan.container.resources.as_ref().and_then(|it| it.limits.as_ref());
            limits.is_some_and(|it| it.contains_key("memory"))
        }),
    });
    report += &render(include_str!("templates/next-steps.txt"), &context)?;
    Ok(printable::lines(&report).into_owned())
}

fn describe(plan: &Plan<'_>, view: &View, naming: &Naming) -> String {
    let mut rows = files(plan, view);
    let reload = &plan.recipe.reload;
    rows.push(("Command:", shell_line(&plan.command.words())));
    rows.push(("Check:", reload.check.clone().unwrap_or_default()));
    rows.push(("Reload:", reload.reconfigure.clone().unwrap_or_default()));
    let origin = match plan.health_origin {
        Origin::Flag => String::new(),
        Origin::Probe(field) => format!(", from the {field}"),
        Origin::Port => ", which shows only that the port is open; --health-check with a request finds more bad edits".to_owned(),
    };
    rows.push(("Health check:", format!("{}{origin}", plan.health_check)));
    rows.extend(plan.liveness.as_ref().map(|liveness| {
        let change = match liveness {
            Liveness::Wrapped { .. } => "the same request, which now passes during a planned restart".to_owned(),
Liveness::Tolerant { failures } => format!("failureThreshold is now {failures}, to outlast a planned restart; each edit waits that long"),
        };
        ("Liveness:", change)
    }));
    let created = if plan.service.created.is_some() {
        ", which is new and headless"
    } else {
        ""
    };
    rows.push(("Service:", format!("{}{created}", plan.service.name)));
    rows.extend(account(plan).into_iter().map(|it| ("Account:", it)));
    rows.extend(
        annotations::checksums(plan)
            .iter()
            .map(|it| ("Removed:", format!("the annotation {it}"))),
    );
    if !annotations::of_workload(plan, naming).is_empty() {
        rows.push((
            "Reloader:",
            "it now ignores the live and the watched objects".to_owned(),
        ));
    }
    let recipe = Some(&plan.recipe.recipe.name).filter(|it| !it.is_empty());
    format!(
        "Adopted the container {} of {}{}:\n{}\n",
        plan.container.name,
        plan.owner.title(),
        recipe.map_or_default(|it| format!(" with the recipe {it}")),
        table(rows)
    )
}

fn files(plan: &Plan<'_>, view: &View) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    for mount in &plan.selection.live {
        let is_hashed = view
            .hashed
            .contains(&("ConfigMap".to_owned(), mount.config_map.to_owned()));
        let path = plan.layout.moved.get(&mount.path).map_or_else(
            || mount.path.display().to_string(),
            |it| {
                format!(
                    "{it} instead of {}, where no link is possible",
                    mount.path.display()
                )
            },
        );
        let fixed = if is_hashed {
            ", now without a hash in its name"
        } else {
            ""
        };
        rows.push((
            "Live:",
            format!("ConfigMap {} at {path}{fixed}", mount.config_map),
        ));
    }
    for file in plan
        .selection
        .files()
        .filter(|it| plan.selection.needs_restart(it))
    {
        rows.push((
            "Restart:",
            format!(
                "for an edit of {}; pass it with --file if a reload suffices",
                file.path.display()
            ),
        ));
    }
    for (name, path) in &plan.secrets {
        rows.push(("Watched:", format!("Secret {name} at {}", path.display())));
    }
    for mount in &plan.selection.unchanged {
        let (name, path) = (mount.config_map, mount.path.display());
        rows.push((
            "Unchanged:",
            format!("ConfigMap {name} at {path}, whose edits kubesup neither tests nor reloads"),
        ));
    }
    rows
}

fn account(plan: &Plan<'_>) -> Vec<String> {
    let account = &plan.account;
    let mut lines = Vec::new();
    match &account.previous {
        None if account.is_defined => lines.push(format!("{}, with kubesup's Role", account.name)),
        None => lines.push(format!(
            "{}, with kubesup's Role; make sure that no other workload uses it",
            account.name
        )),
        Some(previous) => {
            let kept = match previous.bindings.len() {
                0 => "",
                _ => ", and with copies of its role bindings",
            };
            lines.push(format!(
                "{}, which is new, because other Pods can use {}{kept}",
                account.name, previous.name
            ));
            let annotations = previous.annotations.join(", ");
            let annotations =
                (!annotations.is_empty()).then(|| format!(" (see its annotations {annotations})"));
            lines.push(format!(
                "the Pods lose the pull secrets, roles and cloud identity that {} has outside these manifests{}",
                previous.name,
                annotations.unwrap_or_default()
            ));
        }
    }
    match account.token {
        Token::Standard => lines.push(
            "the program keeps its token, with which it could choose the files of new Pods"
                .to_owned(),
        ),
        Token::Root => lines.push("only root can read the token in this container".to_owned()),
        Token::Private => {}
    }
    lines
}

/// Describes the update of a workload that stops a Pod before it starts the replacement.
fn interruption(plan: &Plan<'_>, naming: &Naming) -> Option<Value> {
    let object = plan.owner.object;
    let kind = plan.owner.kind()?;
    let strategy =
        text(object, "/spec/strategy/type").or(text(object, "/spec/updateStrategy/type"));
    let surge = object.pointer("/spec/updateStrategy/rollingUpdate/maxSurge");
    let has_surge = surge.is_some_and(|it| *it != 0 && it != "0%");
    let case = match (kind, strategy) {
        (_, Some(strategy @ ("OnDelete" | "Recreate"))) => strategy,
        (Kind::StatefulSet, _) => "StatefulSet",
        (Kind::DaemonSet, _) if !has_surge => "DaemonSet",
        _ => return None,
    };
    let number = |pointer| object.pointer(pointer).and_then(Value::as_i64);
    let last = number("/spec/ordinals/start").unwrap_or(0)
        + number("/spec/replicas").unwrap_or(1).max(1)
        - 1;
    let namespace = naming.namespace.as_deref().or(own_namespace(object));
    Some(json!({
        "case": case,
        "title": plan.owner.title(),
        "pod": format!("{}-{last}{}", naming.outer(plan.owner.name()), namespace.map_or_default(|it| format!(" --namespace {it}"))),
    }))
}
