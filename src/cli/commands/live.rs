//! Implements the commands that query or control a running supervisor.

pub mod arguments;
mod client;
mod disclosure;
mod group;
mod history;
mod local;
mod locate;
pub(super) mod output;
mod probe;
mod selection;
mod supervisor;

use arguments::{Arguments, Subcommand};
pub(super) use disclosure::{Disclosure, without_hidden_end};
pub(super) use group::{Query, query_pod};
use kubesup_cluster::port_forward::KubeconfigOptions;
use supervisor::Supervisor;

use super::failure::exit_code;
use crate::{ProcessEnv, StartError};

/// Runs the command and prints the response.
pub async fn live(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let is_status = matches!(arguments.subcommand, Subcommand::Status { .. });
    let arguments = if is_status
        && arguments.remote.is_none()
        && locate::is_workstation(&arguments.location, &process_env).await
    {
        (arguments.into_overview(KubeconfigOptions::default(), false)).map_err(StartError::Usage)?
    } else {
        arguments
    };
    let disclosure = Disclosure::new(arguments.show_output, &process_env);
    let supervisor = Supervisor {
        disclosure,
        location: arguments.location,
        process_env,
    };
    let done = match (arguments.remote, arguments.subcommand) {
        (Some(remote), Subcommand::Status { output, watch }) => {
            group::status(&remote, &supervisor.process_env, disclosure, output, watch).await
        }
        (Some(remote), Subcommand::History { output, filter, .. }) => {
            group::history(
                &remote,
                &supervisor.process_env,
                disclosure,
                output,
                &filter,
            )
            .await
        }
        (_, subcommand) => local::run(&supervisor, subcommand).await,
    };
    exit_code(done)
}
