//! Formats the overview as a table or a document, and names the namespaces that cannot be read.

use std::collections::BTreeMap;

use kubesup_cluster::inventory::Inventory;
use kubesup_cluster::workload;
use kubesup_settings::printable;
use serde_json::{Value, json};

use super::Arguments;
use super::condition::{Condition, Revisions, State};
use super::row::Row;
use crate::commands::live::arguments::Output;
use crate::display::name;
use crate::display::table::{self, Cell, ColorMode, Tone, cell, plain};

pub(super) fn table(rows: &[Row<'_>], arguments: &Arguments, color: ColorMode) -> String {
    let columns: Vec<_> = rows.iter().map(|row| columns(row, arguments)).collect();
    let first = columns.first().into_iter().flatten();
    let headers: Vec<&str> = first.map(|(header, _)| *header).collect();
    let cells = |row: Vec<(&str, Cell)>| row.into_iter().map(|(_, cell)| cell).collect();
    let cells: Vec<Vec<Cell>> = columns.into_iter().map(cells).collect();
    table::table(&headers, &cells, color)
}

/// Returns the header and the cell of each column.
fn columns(row: &Row<'_>, arguments: &Arguments) -> Vec<(&'static str, Cell)> {
    let (workload, condition) = (&row.object.workload, &row.condition);
    let (state, is_wide) = (condition.state(), arguments.output == Output::Wide);
    let revisions = condition.revisions.as_ref();
    let revision = |text: fn(&Revisions) -> String| plain(&revisions.map_or_default(text));
    let ready = format!("{}/{}", row.object.ready, workload.replicas);
    let mut columns = Vec::new();
    if arguments.all_namespaces {
        columns.push(("NAMESPACE", plain(row.namespace())));
    }
    columns.extend([
        ("NAME", plain(&workload::argument(&workload.reference))),
        ("READY", plain(&ready)),
        ("REVISION", revision(running)),
    ]);
    if is_wide {
        columns.push(("LATEST", revision(|it| it.latest.to_string())));
        columns.push(("STABLE", revision(|it| it.stable.to_string())));
    }
    columns.push(("STATE", cell(&name(state), tone(state))));
    if is_wide {
        let message = [
            std::slice::from_ref(&condition.message),
            &condition.warnings,
        ]
        .concat();
        columns.push(("REASON", plain(&name(condition.reason))));
        columns.push(("MESSAGE", plain(&message.join("; "))));
    } else {
        columns.push(("REASON", plain(explanation(condition))));
    }
    columns
}

/// Formats the running revisions without a space, so that `awk` finds the later columns.
fn running(revisions: &Revisions) -> String {
    match revisions.running.as_slice() {
        [] => String::new(),
        [only] => only.to_string(),
        [first, second] => format!("{first},{second}"),
        [first, rest @ ..] => format!("{first}+{}", rest.len()),
    }
}

/// Returns the message. A healthy row has at most a warning, so that the other rows stand out.
fn explanation(condition: &Condition) -> &str {
    match condition.state() {
        State::Healthy => condition.warnings.first().map_or_default(String::as_str),
        _ => &condition.message,
    }
}

fn tone(state: State) -> Tone {
    match state {
        State::Healthy => Tone::Success,
        State::ScaledDown | State::Untracked => Tone::Faint,
        State::Progressing => Tone::Plain,
        State::Unconfirmed | State::Unknown | State::Held => Tone::Warning,
        State::Degraded | State::Failed => Tone::Error,
    }
}

pub(super) fn json(rows: &[Row<'_>], inventories: &[Inventory]) -> Value {
    let items = rows.iter().map(|row| {
        let (workload, condition) = (&row.object.workload, &row.condition);
        let revisions = condition.revisions.as_ref();
        json!({
            "namespace": row.namespace(),
            "kind": workload.reference.kind,
            "name": workload.reference.name,
            "ready": row.object.ready,
            "desired": workload.replicas,
            "running": revisions.map_or_default(|it| it.running.as_slice()),
            "latest": revisions.map(|it| it.latest),
            "stable": revisions.map(|it| it.stable),
            "state": condition.state(),
            "reason": condition.reason,
            "message": condition.message,
            "warnings": condition.warnings,
        })
    });
    let unreadable = inventories.iter().filter(|it| !it.forbidden.is_empty());
    let forbidden =
        unreadable.map(|it| json!({"namespace": it.namespace, "resources": it.forbidden}));
    json!({"items": Vec::from_iter(items), "forbidden": Vec::from_iter(forbidden)})
}

/// Returns one message for each set of forbidden resources, with the names of all its namespaces.
pub(super) fn errors(inventories: &[Inventory]) -> Vec<String> {
    let mut namespaces = BTreeMap::<&[String], Vec<&str>>::new();
    for inventory in inventories.iter().filter(|it| !it.forbidden.is_empty()) {
        let names = namespaces.entry(&inventory.forbidden).or_default();
        names.extend(inventory.namespace.as_deref());
    }
    let message = |(resources, names): (&[String], Vec<&str>)| {
        let (scope, which) = match names.as_slice() {
            [] => ("all namespaces".to_owned(), "a"),
            [name] => (format!("namespace {name}"), "another"),
            names => (format!("namespaces {}", names.join(", ")), "another"),
        };
        let resources = resources.join(", ");
        format!(
            "cannot read {scope}: 403 forbidden; grant list on {resources}, or select {which} namespace with -n"
        )
    };
    namespaces.into_iter().map(message).collect()
}

/// Returns the line that replaces an empty table.
pub(super) fn no_workloads(arguments: &Arguments, namespace: &str) -> String {
    if arguments.all_namespaces {
        return "No workload uses kubesup.\n".to_owned();
    }
    let namespace = printable::line(namespace);
    format!(
        "No workload in namespace {namespace} uses kubesup. To search all namespaces, add -A.\n"
    )
}
