//! Implements `kubesup history` for the local supervisor, including `--follow`.

use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::arguments::{HistoryFilter, Output};
use super::exchange::{AskError, PROMPT};
use super::{Failure, Supervisor, document, now, paint, say};
use crate::account::changes::{Change, Wanted};
use crate::commands::inspect::print;

/// The response of `/v1/history`.
#[derive(Deserialize)]
struct History {
    changes: Vec<Value>,
}

/// The maximum size of a `/v1/watch` event, in bytes.
///
/// Rationale: a history entry does not exceed 1 MiB.
const EVENT: usize = 4 * 1024 * 1024;

/// Prints the matching entries. Table output lists the most recent entry last.
pub(super) async fn show(
    supervisor: &Supervisor,
    output: Output,
    follow: bool,
    filter: &HistoryFilter,
) -> Result<i32, Failure> {
    let wanted = filter.wanted(now());
    let heard = supervisor.get("/v1/history").await?;
    let text = heard.text().await?;
    let history: History =
        serde_json::from_str(&text).map_err(|error| AskError::Strange(error.to_string()))?;
    let mut changes = Vec::new();
    for value in history.changes {
        changes.push((read(&value)?, value));
    }
    let seen = changes.iter().map(|(change, _)| change.revision).max();
    changes.retain(|(change, _)| wanted.has(change));
    match output {
        Output::Json | Output::Yaml if !follow => {
            let changes: Vec<Value> = changes.into_iter().map(|(_, value)| value).collect();
            document(&json!({"changes": changes}).to_string(), output)?;
        }
        _ => {
            for (change, value) in changes.iter().rev() {
                tell(supervisor, change, value, output)?;
            }
        }
    }
    if follow {
        self::follow(supervisor, output, &wanted, seen.unwrap_or_default()).await?;
    }
    Ok(0)
}

fn read(value: &Value) -> Result<Change, AskError> {
    Change::deserialize(value).map_err(|error| AskError::Strange(error.to_string()))
}

fn tell(
    supervisor: &Supervisor,
    change: &Change,
    value: &Value,
    output: Output,
) -> Result<(), Failure> {
    match output {
        Output::Table | Output::Wide => say(&change.lines(None, paint(&supervisor.surroundings)))?,
        Output::Json => print(&format!("{value}\n"))?,
        Output::Yaml => print(&format!(
            "---\n{}",
            serde_yaml::to_string(value).unwrap_or_default()
        ))?,
    }
    Ok(())
}

/// Streams new entries until the supervisor exits.
async fn follow(
    supervisor: &Supervisor,
    output: Output,
    wanted: &Wanted,
    seen: u64,
) -> Result<(), Failure> {
    let asked = supervisor.ask(Method::GET, "/v1/watch", Some(seen), PROMPT);
    let mut heard = asked.await?.streamed().await?;
    let mut waiting = Vec::new();
    while let Some(bytes) = heard.more().await {
        waiting.extend_from_slice(&bytes);
        while let Some(event) = first_event(&mut waiting) {
            let Some(data) = event.lines().find_map(|line| line.strip_prefix("data: ")) else {
                // Skip keepalive comments.
                continue;
            };
            let value: Value =
                serde_json::from_str(data).map_err(|error| AskError::Strange(error.to_string()))?;
            let change = read(&value)?;
            if wanted.has(&change) {
                tell(supervisor, &change, &value, output)?;
            }
        }
        if waiting.len() > EVENT {
            return Err(AskError::Strange("an event is too large".to_owned()).into());
        }
    }
    Ok(())
}

/// Removes and returns the first complete event, which ends with an empty line.
fn first_event(waiting: &mut Vec<u8>) -> Option<String> {
    let end = waiting.windows(2).position(|bytes| bytes == b"\n\n")?;
    let event: Vec<u8> = waiting.drain(..end + 2).collect();
    Some(String::from_utf8_lossy(&event).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_events_split_across_chunks() {
        let mut waiting = b"id: 1\ndata: {}\n\n:\n".to_vec();
        assert_eq!(
            first_event(&mut waiting).as_deref(),
            Some("id: 1\ndata: {}\n\n")
        );
        assert_eq!(first_event(&mut waiting), None);
        waiting.extend_from_slice(b"\n");
        assert_eq!(first_event(&mut waiting).as_deref(), Some(":\n\n"));
        assert!(waiting.is_empty());
    }
}
