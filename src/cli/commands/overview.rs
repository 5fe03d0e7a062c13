//! Implements `kubesup status` without a workload: one row for each workload that uses kubesup.

mod advice;
pub(super) mod condition;
mod render;
mod row;

use std::io::Write as _;
use std::time::Duration;

use condition::Reason;
use kubesup_cluster::inventory::Inventory;
use kubesup_cluster::port_forward::KubeconfigOptions;

use super::failure::{EXIT_FAILURE, EXIT_QUERY_FAILED, Failure, print_error};
use super::group_target::{self, GroupTarget};
use super::live::arguments::Output;
use super::live::output::{color_mode, document, print_escaped};
use crate::ProcessEnv;

/// How long the overview waits before it reads the cluster again, if the members have not noticed an edit.
///
/// They record an edit within a second or two, and a user often runs the command directly after an apply or an undo.
const NOTICE_TIME: Duration = Duration::from_secs(3);

/// The arguments of the overview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    pub(super) cluster_options: KubeconfigOptions,
    /// `--all-namespaces`. As in kubectl, it overrides `--namespace`.
    pub(super) all_namespaces: bool,
    pub(super) output: Output,
    /// The name of kubesup in the suggested commands.
    pub(super) program: &'static str,
}

/// Prints the overview, and returns the exit status.
pub(super) async fn show(arguments: &Arguments, process_env: &ProcessEnv) -> Result<i32, Failure> {
    let target = group_target::connect(&arguments.cluster_options, process_env).await?;
    let mut inventories = read(arguments, &target).await?;
    let mut rows = row::rows(&inventories);
    if rows
        .iter()
        .any(|it| it.condition.reason == Reason::EditNotNoticed)
    {
        tokio::time::sleep(NOTICE_TIME).await;
        inventories = read(arguments, &target).await?;
        rows = row::rows(&inventories);
    }
    let errors = render::errors(&inventories);

    let notes = match arguments.output {
        Output::Json | Output::Yaml => {
            let text = render::json(&rows, &inventories).to_string();
            document(&text, arguments.output)?;
            String::new()
        }
        Output::Table | Output::Wide if !rows.is_empty() => {
            print_escaped(&render::table(&rows, arguments, color_mode(process_env)))?;
            advice::next_commands(&rows, arguments).unwrap_or_default()
        }
        Output::Table | Output::Wide if errors.is_empty() => {
            render::no_workloads(arguments, &target.namespace)
        }
        Output::Table | Output::Wide => String::new(),
    };
    for error in &errors {
        print_error(error);
    }
    // A closed pipe is not an error.
    let _ = std::io::stderr().write_all(notes.as_bytes());

    Ok(if !errors.is_empty() {
        EXIT_QUERY_FAILED
    } else if rows.iter().any(|it| it.condition.state().needs_attention()) {
        EXIT_FAILURE
    } else {
        0
    })
}

async fn read(arguments: &Arguments, target: &GroupTarget) -> Result<Vec<Inventory>, Failure> {
    let inventories = if arguments.all_namespaces {
        Inventory::read_all(&target.client).await
    } else {
        let inventory = Inventory::read(&target.client, Some(&target.namespace)).await;
        inventory.map(|it| vec![it])
    };
    inventories.map_err(|error| target.name_server(Failure::Query(error.to_string())))
}
