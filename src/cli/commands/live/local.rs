//! Implements the commands for the local supervisor, and dispatches the others that select no Pods.

use std::time::Duration;

use http::Method;
use kubesup_lifecycle::control::{ControlOutcome, ControlRequest, ControlResponse};
use kubesup_settings::printable;

use super::arguments::{Output, Subcommand};
use super::disclosure::print_advice;
use super::output::{color_mode, document, now, print_escaped};
use super::supervisor::Supervisor;
use super::{history, probe};
use crate::commands::failure::{EXIT_FAILURE, Failure, print_error};
use crate::commands::inspect::print;
use crate::commands::overview;
use crate::display::table::ColorMode;
use crate::display::{Width, name, status};

/// The polling interval of `kubesup status --watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the command and returns its exit status.
pub(super) async fn run(supervisor: &Supervisor, subcommand: Subcommand) -> Result<i32, Failure> {
    match subcommand {
        Subcommand::Status { output, watch } => status(supervisor, output, watch).await,
        Subcommand::Overview(arguments) => {
            Box::pin(overview::show(&arguments, &supervisor.process_env)).await
        }
        Subcommand::History {
            output,
            follow,
            filter,
        } => history::show(supervisor, output, follow, &filter).await,
        Subcommand::Config(displayed) => config(supervisor, displayed).await,
        Subcommand::Probe(path) => probe::endpoint(supervisor, &path).await,
        Subcommand::ProbeProgram { check, timeout } => {
            probe::program(supervisor, &check, timeout).await
        }
        Subcommand::Control { control, timeout } => {
            send_control(supervisor, control, timeout).await
        }
        Subcommand::RestartPreview => preview_restart(supervisor).await,
        Subcommand::Version => version(supervisor).await,
    }
}

async fn status(supervisor: &Supervisor, output: Output, watch: bool) -> Result<i32, Failure> {
    let mut displayed = None;
    loop {
        let (text, status) = supervisor.fetch_status().await?;
        // Use a fixed time, so that increasing ages do not count as a change.
        let rows = status::group(&[Ok(status.clone())], 0, Width::Wide, ColorMode::None);
        if displayed.as_ref() != Some(&rows) {
            displayed = Some(rows);
            let color = color_mode(&supervisor.process_env);
            let printed = match output {
                Output::Table | Output::Wide => {
                    let table = status::single(&status, now(), output.width(), color);
                    print_escaped(&table)?;
                    table
                }
                Output::Json | Output::Yaml => {
                    document(&text, output)?;
                    text
                }
            };
            print_advice(&printed, "run kubesup status --show-output");
        }
        if !watch {
            return Ok(if status::is_ok(&status) {
                0
            } else {
                EXIT_FAILURE
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn config(supervisor: &Supervisor, displayed: &'static str) -> Result<i32, Failure> {
    let response = supervisor
        .get(&format!("/v1/config/document?as={displayed}"))
        .await?;
    print(&response.text().await?)?;
    Ok(0)
}

async fn send_control(
    supervisor: &Supervisor,
    control: ControlRequest,
    timeout: Duration,
) -> Result<i32, Failure> {
    let path = match control {
        ControlRequest::Restart => "/v1/restart",
        ControlRequest::Reconfigure => "/v1/reconfigure",
    };
    let response = match supervisor.request(Method::POST, path, None, timeout).await {
        Ok(response) => response,
        Err(Failure::Timeout) => {
            print_error(&format!(
                "the request is still in progress after {timeout:?}; run kubesup history -f to see the result"
            ));
            return Ok(EXIT_FAILURE);
        }
        Err(error) => return Err(error),
    };
    let reply: ControlResponse = response.json().await?;
    if reply.outcome == ControlOutcome::Done {
        print_escaped(&format!("{}\n", printable::line(&reply.message)))?;
        return Ok(0);
    }
    print_error(&format!("{}: {}", name(reply.outcome), reply.message));
    print_advice(&reply.message, history::ADVICE);
    Ok(EXIT_FAILURE)
}

async fn preview_restart(supervisor: &Supervisor) -> Result<i32, Failure> {
    let (_, status) = supervisor.fetch_status().await?;
    print_escaped(&status::restart_preview(&status))?;
    Ok(0)
}

async fn version(supervisor: &Supervisor) -> Result<i32, Failure> {
    print_escaped(&format!("kubesup {}\n", env!("CARGO_PKG_VERSION")))?;
    // The client version is useful even if no supervisor is running.
    if let Ok((_, status)) = supervisor.fetch_status().await {
        print_escaped(&format!(
            "supervisor {}\n",
            printable::line(&status.version)
        ))?;
    }
    Ok(0)
}
