//! Implements the commands that query or control a running supervisor.

pub mod arguments;
mod client;
mod exec;
mod group;
mod history;
mod hook_logs;
mod locate;

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use arguments::{Arguments, Output, SocketLocation, Subcommand};
use client::{RESPONSE_TIMEOUT, RequestError, RequestHeaders, Response, send};
pub(super) use group::query_pod;
use http::Method;
use kubesup_lifecycle::control::ControlRequest;
use kubesup_os::clock;
use kubesup_settings::printable;
use serde::Deserialize;
use serde_json::Value;

use super::inspect::{print, write};
use crate::app::{ProcessEnv, StartError};
use crate::display::status::{self, Status, Width};
use crate::display::table::ColorMode;

/// Exit status if the supervisor cannot be queried.
const EXIT_QUERY_FAILED: i32 = 2;
/// Exit status if the service is not ready or healthy, or the latest revision or the request failed.
pub(super) const EXIT_FAILURE: i32 = 1;

/// The polling interval of `kubesup status --watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the command and prints the response.
pub async fn live(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let supervisor = Supervisor {
        location: arguments.location,
        process_env,
    };
    let done = match (arguments.remote, arguments.subcommand) {
        (Some(remote), Subcommand::Status { output, watch }) => {
            group::status(&remote, &supervisor.process_env, output, watch).await
        }
        (Some(remote), Subcommand::History { output, filter, .. }) => {
            group::history(&remote, &supervisor.process_env, output, &filter).await
        }
        (Some(remote), subcommand) => {
            exec::run(&remote, &supervisor.process_env, &subcommand).await
        }
        (None, subcommand) => supervisor.reply(subcommand).await,
    };
    exit_code(done)
}

/// Prints any failure and returns the exit code.
pub(super) fn exit_code(done: Result<i32, Failure>) -> Result<i32, StartError> {
    match done {
        Ok(code) => Ok(code),
        Err(Failure::Print(error)) => Err(error),
        Err(Failure::Query(reason)) => {
            print_error(&reason);
            Ok(EXIT_QUERY_FAILED)
        }
        Err(Failure::Unsuccessful(reason)) => {
            print_error(&reason);
            Ok(EXIT_FAILURE)
        }
        Err(Failure::Timeout) => {
            print_error("timed out waiting for the supervisor");
            Ok(EXIT_QUERY_FAILED)
        }
    }
}

/// The reason why a command failed.
pub(super) enum Failure {
    /// The output cannot be printed.
    Print(StartError),
    /// The query failed. The message includes the cause and a suggested fix.
    Query(String),
    /// The response reports that the operation did not succeed.
    Unsuccessful(String),
    /// The request timed out.
    Timeout,
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        Failure::Print(error)
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Failure {
        match error {
            RequestError::Timeout(_) => Failure::Timeout,
            error => Failure::Query(format!("cannot query the supervisor: {error}")),
        }
    }
}

/// A client for the local supervisor.
struct Supervisor {
    location: SocketLocation,
    process_env: ProcessEnv,
}

/// The response to a control request.
#[derive(Deserialize)]
struct ControlReply {
    outcome: String,
    message: String,
}

impl Supervisor {
    async fn reply(&self, subcommand: Subcommand) -> Result<i32, Failure> {
        match subcommand {
            Subcommand::Status { output, watch } => self.status(output, watch).await,
            Subcommand::History {
                output,
                follow,
                filter,
            } => history::show(self, output, follow, &filter).await,
            Subcommand::Health => self.health().await,
            Subcommand::Logs { follow, hook: None } => self.logs(follow).await,
            Subcommand::Logs {
                follow,
                hook: Some(hook),
            } => hook_logs::show(self, follow, &hook).await,
            Subcommand::Config(displayed) => self.config(displayed).await,
            Subcommand::Control { control, timeout } => self.control(control, timeout).await,
            Subcommand::RestartPreview => self.preview_restart().await,
            Subcommand::Version => self.version().await,
        }
    }

    async fn get(&self, path: &str) -> Result<Response, Failure> {
        self.request(Method::GET, path, None, RESPONSE_TIMEOUT)
            .await
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        last_event_id: Option<u64>,
        timeout: Duration,
    ) -> Result<Response, Failure> {
        let found = locate::find(&self.location, &self.process_env)
            .await
            .map_err(Failure::Query)?;
        let headers = RequestHeaders {
            last_event_id,
            ..RequestHeaders::default()
        };
        Ok(send(found.stream, method, path, headers, timeout).await?)
    }

    /// Returns the raw and parsed `/v1/status` response.
    async fn fetch_status(&self) -> Result<(String, Status), Failure> {
        let text = self.get("/v1/status").await?.text().await?;
        let status = serde_json::from_str(&text)
            .and_then(|body| crate::display::read(&body))
            .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
        Ok((text, status))
    }

    async fn status(&self, output: Output, watch: bool) -> Result<i32, Failure> {
        let mut displayed = None;
        loop {
            let (text, status) = self.fetch_status().await?;
            // Use a fixed time, so that increasing ages do not count as a change.
            let rows = status::rows(
                std::slice::from_ref(&status),
                0,
                Width::Wide,
                ColorMode::None,
            );
            if displayed.as_ref() != Some(&rows) {
                displayed = Some(rows);
                match output {
                    Output::Table => print_escaped(&status::single(
                        &status,
                        now(),
                        Width::Narrow,
                        color_mode(&self.process_env),
                    ))?,
                    Output::Wide => print_escaped(&status::single(
                        &status,
                        now(),
                        Width::Wide,
                        color_mode(&self.process_env),
                    ))?,
                    Output::Json | Output::Yaml => document(&text, output)?,
                }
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

    async fn health(&self) -> Result<i32, Failure> {
        let (_, status) = self.fetch_status().await?;
        let reason = status
            .health_reason
            .as_ref()
            .map(|reason| format!(": {reason}"));
        let line = format!(
            "health is {}{}",
            status::health(&status),
            reason.unwrap_or_default()
        );
        print_escaped(&format!("{}\n", printable::line(&line)))?;
        let is_healthy = ["OK", "WARNING"].contains(&status.health.as_str());
        Ok(if is_healthy { 0 } else { EXIT_FAILURE })
    }

    async fn logs(&self, follow: bool) -> Result<i32, Failure> {
        let path = if follow {
            "/v1/logs?follow"
        } else {
            "/v1/logs"
        };
        let mut response = self.get(path).await?.streamed().await?;
        let mut is_empty = true;
        // The stream ends when the supervisor exits.
        while let Some(bytes) = response.more().await {
            if !bytes.is_empty() {
                is_empty = false;
            }
            print_output(&bytes)?;
        }
        if is_empty {
            print_error(
                "no output: the program has not printed any, or its output bypasses kubesup (output: inherit or tty); use kubectl logs",
            );
        }
        Ok(0)
    }

    async fn config(&self, displayed: &'static str) -> Result<i32, Failure> {
        let response = self
            .get(&format!("/v1/config/document?as={displayed}"))
            .await?;
        print(&response.text().await?)?;
        Ok(0)
    }

    async fn control(&self, control: ControlRequest, timeout: Duration) -> Result<i32, Failure> {
        let path = match control {
            ControlRequest::Restart => "/v1/restart".to_owned(),
            ControlRequest::Reconfigure => "/v1/reconfigure".to_owned(),
            ControlRequest::HealthCheck => "/v1/health-check".to_owned(),
            ControlRequest::Signal(signal) => format!("/v1/signal?signal={signal}"),
        };
        let response = match self.request(Method::POST, &path, None, timeout).await {
            Ok(response) => response,
            Err(Failure::Timeout) => {
                print_error(&format!(
                    "the request is still in progress after {timeout:?}; run kubesup history -f to see the result"
                ));
                return Ok(EXIT_FAILURE);
            }
            Err(error) => return Err(error),
        };
        let reply: ControlReply = response.json().await?;
        if reply.outcome == "done" {
            print_escaped(&format!("{}\n", printable::line(&reply.message)))?;
            return Ok(0);
        }
        print_error(&format!("{}: {}", reply.outcome, reply.message));
        Ok(EXIT_FAILURE)
    }

    async fn preview_restart(&self) -> Result<i32, Failure> {
        let (_, status) = self.fetch_status().await?;
        print_escaped(&status::restart_preview(&status))?;
        Ok(0)
    }

    async fn version(&self) -> Result<i32, Failure> {
        print_escaped(&format!("kubesup {}\n", env!("CARGO_PKG_VERSION")))?;
        // The client version is useful even if no supervisor is running.
        if let Ok((_, status)) = self.fetch_status().await {
            print_escaped(&format!(
                "supervisor {}\n",
                printable::line(&status.version)
            ))?;
        }
        Ok(0)
    }
}

/// Prints a JSON document as JSON or YAML.
pub(super) fn document(text: &str, output: Output) -> Result<(), Failure> {
    let value: Value = serde_json::from_str(text)
        .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
    let text = match output {
        Output::Yaml => serde_yaml::to_string(&value).unwrap_or_default(),
        _ => format!("{value:#}\n"),
    };
    Ok(print(&text)?)
}

fn now() -> u64 {
    u64::try_from(clock::wall().as_second()).unwrap_or_default()
}

/// Enables color on a terminal, unless `NO_COLOR` is set or `TERM` is unset or `dumb`.
fn color_mode(process_env: &ProcessEnv) -> ColorMode {
    let environment = &process_env.environment;
    let none = environment
        .get("NO_COLOR")
        .is_some_and(|value| !value.is_empty());
    let dumb = environment.get("TERM").is_none_or(|term| term == "dumb");
    if none || dumb || !std::io::stdout().is_terminal() {
        ColorMode::None
    } else {
        ColorMode::Ansi
    }
}

/// Prints text that is already escaped.
fn print_escaped(text: &str) -> Result<(), StartError> {
    write(text.as_bytes())
}

/// Prints the program's output. Control characters are escaped only if stdout is a terminal.
fn print_output(bytes: &[u8]) -> Result<(), StartError> {
    if std::io::stdout().is_terminal() {
        write(printable::lines(&String::from_utf8_lossy(bytes)).as_bytes())
    } else {
        write(bytes)
    }
}

pub(super) fn print_error(reason: &str) {
    // A closed pipe is not an error.
    let _ = writeln!(std::io::stderr(), "kubesup: {}", printable::line(reason));
}
