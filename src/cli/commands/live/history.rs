//! Implements `kubesup history` for the local supervisor, including `--follow`.

use http::Method;
use kubesup_service::history::Change;
use kubesup_service::status_body::HistoryBody;
use serde_json::{Value, json};

use super::arguments::{HistoryFilter, Output};
use super::client::{RESPONSE_TIMEOUT, RequestError};
use super::disclosure::print_advice;
use super::output::{color_mode, document, now, print_escaped};
use super::supervisor::Supervisor;
use crate::commands::failure::Failure;
use crate::commands::inspect::print;
use crate::display::changes::{ChangeFilter, lines, parse, parse_history};

/// The maximum size of a `/v1/watch` event, in bytes.
///
/// A history entry does not exceed 1 MiB.
const MAX_EVENT_BYTES: usize = 4 * 1024 * 1024;

/// The command that shows the hidden output in the local history.
pub(super) const ADVICE: &str = "run kubesup history --show-output";

/// Prints the matching entries. Table output lists the most recent entry last.
pub(super) async fn show(
    supervisor: &Supervisor,
    output: Output,
    follow: bool,
    filter: &HistoryFilter,
) -> Result<i32, Failure> {
    let wanted = filter.resolve(now(), output);
    let response = supervisor.get("/v1/history").await?;
    let text = response.text().await?;
    let mut changes =
        parse_history(&text).map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
    let last_event_id = changes.iter().map(|(change, _)| change.sequence).max();
    changes.retain(|(change, _)| wanted.matches_change(change));
    let selected: String = changes.iter().map(|(_, value)| value.to_string()).collect();
    match output {
        Output::Json | Output::Yaml if !follow => {
            let changes: Vec<Value> = changes.into_iter().map(|(_, value)| value).collect();
            document(&json!(HistoryBody { changes }).to_string(), output)?;
        }
        _ => {
            for (change, value) in changes.iter().rev() {
                print_change(supervisor, change, value, output)?;
            }
        }
    }
    print_advice(&selected, ADVICE);
    if follow {
        self::follow(
            supervisor,
            output,
            &wanted,
            last_event_id.unwrap_or_default(),
        )
        .await?;
    }
    Ok(0)
}

fn print_change(
    supervisor: &Supervisor,
    change: &Change,
    value: &Value,
    output: Output,
) -> Result<(), Failure> {
    match output {
        Output::Table | Output::Wide => {
            let color = color_mode(&supervisor.process_env);
            print_escaped(&lines(change, None, output.width(), color))?;
        }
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
    filter: &ChangeFilter,
    last_event_id: u64,
) -> Result<(), Failure> {
    let request = supervisor.request(
        Method::GET,
        "/v1/watch",
        Some(last_event_id),
        RESPONSE_TIMEOUT,
    );
    let mut response = request.await?.streamed().await?;
    let mut buffer = Vec::new();
    while let Some(bytes) = response.more().await {
        buffer.extend_from_slice(&bytes);
        while let Some(event) = first_event(&mut buffer) {
            let Some(data) = event.lines().find_map(|line| line.strip_prefix("data: ")) else {
                // Skip keepalive comments.
                continue;
            };
            let value: Value = serde_json::from_str(data)
                .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
            let change = parse(&value);
            if filter.matches_change(&change) {
                print_change(supervisor, &change, &value, output)?;
                print_advice(data, ADVICE);
            }
        }
        if buffer.len() > MAX_EVENT_BYTES {
            return Err(RequestError::InvalidResponse("an event is too large".to_owned()).into());
        }
    }
    Ok(())
}

/// Removes and returns the first complete event, which ends with an empty line.
fn first_event(buffer: &mut Vec<u8>) -> Option<String> {
    let end = buffer.windows(2).position(|bytes| bytes == b"\n\n")?;
    let event: Vec<u8> = buffer.drain(..end + 2).collect();
    Some(String::from_utf8_lossy(&event).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_events_split_across_chunks() {
        let mut buffer = b"id: 1\ndata: {}\n\n:\n".to_vec();
        assert_eq!(
            first_event(&mut buffer).as_deref(),
            Some("id: 1\ndata: {}\n\n")
        );
        assert_eq!(first_event(&mut buffer), None);
        buffer.extend_from_slice(b"\n");
        assert_eq!(first_event(&mut buffer).as_deref(), Some(":\n\n"));
        assert!(buffer.is_empty());
    }
}
