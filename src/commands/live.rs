//! Owns the commands that ask a supervisor which runs: how it does, what happened, and to do something. Decides nothing: what is
//! asked for is decided there.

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

/// Nobody can be asked.
const CANNOT_ASK: i32 = 2;
/// It is not as it should be, or not done.
pub(super) const NOT_WELL: i32 = 1;

/// Between two looks at what is watched.
///
/// Limit: people see a change within it, and an answer costs the supervisor a fraction of a millisecond.
/// At it: the next look.
const LOOK: Duration = Duration::from_secs(1);

/// Asks, and prints what is answered.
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

/// The exit code, when what is wrong has been said.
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
            complain("the supervisor does not answer");
            Ok(CANNOT_ASK)
        }
    }
}

/// Why a command has come to nothing.
pub(super) enum Failure {
    /// What was answered cannot be printed.
    Print(StartError),
    /// There is no answer: why, and what to do.
    Ask(String),
    /// There is one, and it is not as it was wished.
    NotDone(String),
    /// There is none yet.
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
            error => Failure::Ask(format!("cannot ask the supervisor: {error}")),
        }
    }
}

/// The one that is asked.
struct Supervisor {
    location: SocketLocation,
    surroundings: Surroundings,
}

/// What came of an order.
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

    /// How it does, as it says it.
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
            // Without what moves by itself.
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
        // It ends with the supervisor.
        while let Some(bytes) = heard.more().await {
            is_silent &= bytes.is_empty();
            pass(&bytes)?;
        }
        if is_silent {
            complain(
                "the program has printed nothing, or its output does not go through kubesup (output: inherit, tty)",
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
                    "under way still after {longest:?}; kubesup history -f tells what comes of it"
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
        // Whoever asks for the version of a file has no supervisor.
        if let Ok((_, status)) = self.look().await {
            say(&format!(
                "supervisor {}\n",
                printable::line(&status.version)
            ))?;
        }
        Ok(0)
    }
}

/// A JSON document as it was asked for.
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

/// Colours for a terminal, unless it is to have none (no-color.org).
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

/// Prints what was made printable where it was made.
fn say(text: &str) -> Result<(), StartError> {
    write(text.as_bytes())
}

/// Prints output of the program: a program gets its bytes, a terminal no orders.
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
    // A reader that has gone away is no failure of ours.
    let _ = writeln!(std::io::stderr(), "kubesup: {}", printable::line(why));
}
