//! Implements the commands that query or control a running supervisor.

pub mod arguments;
mod exchange;
mod group;
mod history;
mod hook_logs;
mod place;

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::Value;

use super::inspect::print;
use crate::account::status::{self, Status, Width};
use crate::account::table::Paint;
use crate::app::{StartError, Surroundings};
use arguments::{Arguments, Output, SocketLocation, Subcommand};
use exchange::{AskError, More, PROMPT, Response, ask};
use kubesup_common::printable;
use kubesup_lifecycle::order::Order;
use kubesup_os::clock;

/// Exit status if the supervisor cannot be queried.
const CANNOT_ASK: i32 = 2;
/// Exit status if the service is not ready or healthy, or the request failed.
pub(super) const NOT_WELL: i32 = 1;

/// The polling interval of `kubesup status --watch`.
///
/// Rationale: changes appear promptly, and a response costs the supervisor less than a millisecond.
const LOOK: Duration = Duration::from_secs(1);

/// Runs the command and prints the response.
pub async fn live(arguments: Arguments, surroundings: Surroundings) -> Result<i32, StartError> {
    let supervisor = Supervisor {
        location: arguments.location,
        surroundings,
    };
    let done = match (arguments.remote, arguments.subcommand) {
        (Some(remote), Subcommand::Status { output, watch }) => {
            group::status(&remote, &supervisor.surroundings, output, watch).await
        }
        (Some(remote), Subcommand::History { output, filter, .. }) => {
            group::history(&remote, &supervisor.surroundings, output, &filter).await
        }
        (_, subcommand) => supervisor.answer(subcommand).await,
    };
    ended(done)
}

/// Prints any failure and returns the exit code.
pub(super) fn ended(done: Result<i32, Failure>) -> Result<i32, StartError> {
    match done {
        Ok(code) => Ok(code),
        Err(Failure::Print(error)) => Err(error),
        Err(Failure::Ask(why)) => {
            complain(&why);
            Ok(CANNOT_ASK)
        }
        Err(Failure::NotDone(why)) => {
            complain(&why);
            Ok(NOT_WELL)
        }
        Err(Failure::Late) => {
            complain("timed out waiting for the supervisor");
            Ok(CANNOT_ASK)
        }
    }
}

/// The reason why a command failed.
pub(super) enum Failure {
    /// The output cannot be printed.
    Print(StartError),
    /// The query failed. The message includes the cause and a suggested fix.
    Ask(String),
    /// The response reports that the operation did not succeed.
    NotDone(String),
    /// The request timed out.
    Late,
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        Failure::Print(error)
    }
}

impl From<AskError> for Failure {
    fn from(error: AskError) -> Failure {
        match error {
            AskError::Late(_) => Failure::Late,
            error => Failure::Ask(format!("cannot query the supervisor: {error}")),
        }
    }
}

/// A client for the local supervisor.
struct Supervisor {
    location: SocketLocation,
    surroundings: Surroundings,
}

/// The response to a control request.
#[derive(Deserialize)]
struct Answer {
    outcome: String,
    message: String,
}

impl Supervisor {
    async fn answer(&self, subcommand: Subcommand) -> Result<i32, Failure> {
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
            Subcommand::Config(shown) => self.config(shown).await,
            Subcommand::Order { order, longest } => self.order(order, longest).await,
            Subcommand::Restart => self.would_restart().await,
            Subcommand::Version => self.version().await,
        }
    }

    async fn get(&self, path: &str) -> Result<Response, Failure> {
        self.ask(Method::GET, path, None, PROMPT).await
    }

    async fn ask(
        &self,
        method: Method,
        path: &str,
        seen: Option<u64>,
        longest: Duration,
    ) -> Result<Response, Failure> {
        let found = place::find(&self.location, &self.surroundings).await;
        let found = found.map_err(Failure::Ask)?;
        let more = More {
            seen,
            ..More::default()
        };
        Ok(ask(found.stream, method, path, more, longest).await?)
    }

    /// Returns the raw and parsed `/v1/status` response.
    async fn look(&self) -> Result<(String, Status), Failure> {
        let text = self.get("/v1/status").await?.text().await?;
        let status =
            serde_json::from_str(&text).map_err(|error| AskError::Strange(error.to_string()))?;
        Ok((text, status))
    }

    async fn status(&self, output: Output, watch: bool) -> Result<i32, Failure> {
        let mut shown = None;
        loop {
            let (text, status) = self.look().await?;
            // Use a fixed time, so that increasing ages do not count as a change.
            let news = status::rows(std::slice::from_ref(&status), 0, Width::Wide, Paint::None);
            if shown.as_ref() != Some(&news) {
                shown = Some(news);
                match output {
                    Output::Table => say(&status::one(
                        &status,
                        now(),
                        Width::Narrow,
                        paint(&self.surroundings),
                    ))?,
                    Output::Wide => say(&status::one(
                        &status,
                        now(),
                        Width::Wide,
                        paint(&self.surroundings),
                    ))?,
                    Output::Json | Output::Yaml => document(&text, output)?,
                }
            }
            if !watch {
                return Ok(if status.ready { 0 } else { NOT_WELL });
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn health(&self) -> Result<i32, Failure> {
        let (_, status) = self.look().await?;
        let reason = status.health_reason.map(|reason| format!(": {reason}"));
        let line = format!("health is {}{}", status.health, reason.unwrap_or_default());
        say(&format!("{}\n", printable::line(&line)))?;
        let is_well = ["OK", "WARNING"].contains(&status.health.as_str());
        Ok(if is_well { 0 } else { NOT_WELL })
    }

    async fn logs(&self, follow: bool) -> Result<i32, Failure> {
        let path = if follow {
            "/v1/logs?follow"
        } else {
            "/v1/logs"
        };
        let mut heard = self.get(path).await?.streamed().await?;
        let mut is_silent = true;
        // The stream ends when the supervisor exits.
        while let Some(bytes) = heard.more().await {
            is_silent &= bytes.is_empty();
            pass(&bytes)?;
        }
        if is_silent {
            complain(
                "no output: the program has not printed any, or its output bypasses kubesup (output: inherit or tty)",
            );
        }
        Ok(0)
    }

    async fn config(&self, shown: &'static str) -> Result<i32, Failure> {
        let heard = self.get(&format!("/v1/config/document?as={shown}")).await?;
        print(&heard.text().await?)?;
        Ok(0)
    }

    async fn order(&self, order: Order, longest: Duration) -> Result<i32, Failure> {
        let path = match order {
            Order::Restart => "/v1/restart".to_owned(),
            Order::Reconfigure => "/v1/reconfigure".to_owned(),
            Order::HealthCheck => "/v1/health-check".to_owned(),
            Order::Signal(signal) => format!("/v1/signal?signal={signal}"),
        };
        let heard = match self.ask(Method::POST, &path, None, longest).await {
            Ok(heard) => heard,
            Err(Failure::Late) => {
                complain(&format!(
                    "the request is still in progress after {longest:?}; run kubesup history -f to see the result"
                ));
                return Ok(NOT_WELL);
            }
            Err(error) => return Err(error),
        };
        let answer: Answer = heard.json().await?;
        if answer.outcome == "done" {
            say(&format!("{}\n", printable::line(&answer.message)))?;
            return Ok(0);
        }
        complain(&format!("{}: {}", answer.outcome, answer.message));
        Ok(NOT_WELL)
    }

    async fn would_restart(&self) -> Result<i32, Failure> {
        let (_, status) = self.look().await?;
        say(&status::of_a_restart(&status))?;
        Ok(0)
    }

    async fn version(&self) -> Result<i32, Failure> {
        say(&format!("kubesup {}\n", env!("CARGO_PKG_VERSION")))?;
        // The client version is useful even if no supervisor is running.
        if let Ok((_, status)) = self.look().await {
            say(&format!(
                "supervisor {}\n",
                printable::line(&status.version)
            ))?;
        }
        Ok(0)
    }
}

/// Prints a JSON document as JSON or YAML.
pub(super) fn document(text: &str, output: Output) -> Result<(), Failure> {
    let value: Value =
        serde_json::from_str(text).map_err(|error| AskError::Strange(error.to_string()))?;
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
fn paint(surroundings: &Surroundings) -> Paint {
    let environment = &surroundings.environment;
    let none = environment
        .get("NO_COLOR")
        .is_some_and(|value| !value.is_empty());
    let dumb = environment.get("TERM").is_none_or(|term| term == "dumb");
    if none || dumb || !std::io::stdout().is_terminal() {
        Paint::None
    } else {
        Paint::Colours
    }
}

/// Prints text that is already escaped.
fn say(text: &str) -> Result<(), StartError> {
    write(text.as_bytes())
}

/// Prints the program's output. Control characters are escaped only if stdout is a terminal.
fn pass(bytes: &[u8]) -> Result<(), StartError> {
    if std::io::stdout().is_terminal() {
        write(printable::lines(&String::from_utf8_lossy(bytes)).as_bytes())
    } else {
        write(bytes)
    }
}

fn write(bytes: &[u8]) -> Result<(), StartError> {
    let mut stdout = std::io::stdout().lock();
    stdout
        .write_all(bytes)
        .and_then(|()| stdout.flush())
        .map_err(|error| StartError::Problems(vec![format!("cannot write to stdout: {error}")]))
}

pub(super) fn complain(why: &str) {
    // A closed pipe is not an error.
    let _ = writeln!(std::io::stderr(), "kubesup: {}", printable::line(why));
}
