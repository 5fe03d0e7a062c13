//! Implements `kubesup status` and `history` for several Pods: queries them concurrently through the API server and
//! merges the results.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use futures::future::FusedFuture as _;
use futures::{FutureExt as _, StreamExt as _, stream};
use http::Method;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::time::{Instant, interval_at, timeout};

use super::arguments::{HistoryFilter, Output, RemoteTarget};
use super::exchange::{AskError, More, PROMPT, ask};
use super::{CANNOT_ASK, Failure, NOT_WELL, document, now, paint, say};
use crate::account::changes::Change;
use crate::account::status::{self, Status, Width};
use crate::account::table::Paint;
use crate::app::Surroundings;
use kubesup_cluster::client::ClientError;
use kubesup_cluster::outside::{self, Cluster, Forwarded, Named};

/// The maximum number of Pods queried concurrently.
///
/// Rationale: each query opens a connection through the API server and a kubelet.
const AT_ONCE: usize = 16;

/// The interval between progress updates on a terminal.
///
/// Rationale: most groups respond before the first update.
const QUIET: Duration = Duration::from_secs(1);

/// The polling interval of `kubesup status --watch` for several Pods.
///
/// Rationale: each poll queries every Pod through the API server.
const LOOK: Duration = Duration::from_secs(5);

/// The response of a Pod, or the reason why the query failed.
struct Told {
    pod: String,
    answer: Result<String, String>,
}

/// Prints a status row for each Pod.
pub(super) async fn status(
    remote: &RemoteTarget,
    surroundings: &Surroundings,
    output: Output,
    watch: bool,
) -> Result<i32, Failure> {
    let mut shown = None;
    let mut failed = None;
    loop {
        let all = match gather(remote, surroundings, "/v1/status").await {
            Ok(all) => all,
            // Keep watching through an outage after the first successful poll.
            Err(Failure::Ask(why)) if shown.is_some() => {
                if failed.as_ref() != Some(&why) {
                    super::complain(&why);
                    failed = Some(why);
                }
                tokio::time::sleep(LOOK).await;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        failed = None;
        let statuses: Vec<Status> = all.iter().map(read).collect();
        let news = status::rows(&statuses, 0, Width::Wide, Paint::None);
        if shown.as_ref() != Some(&news) {
            shown = Some(news);
            let paint = paint(surroundings);
            match output {
                Output::Table => say(&status::rows(&statuses, now(), Width::Narrow, paint))?,
                Output::Wide => say(&status::rows(&statuses, now(), Width::Wide, paint))?,
                Output::Json | Output::Yaml => {
                    let pods: Vec<Value> = all.iter().map(as_json).collect();
                    document(&json!({"pods": pods}).to_string(), output)?;
                }
            }
        }
        if !watch {
            return Ok(if all.iter().any(|told| told.answer.is_err()) {
                CANNOT_ASK
            } else if statuses.iter().all(|status| status.ready) {
                0
            } else {
                NOT_WELL
            });
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Prints the merged history of all Pods in chronological order.
pub(super) async fn history(
    remote: &RemoteTarget,
    surroundings: &Surroundings,
    output: Output,
    filter: &HistoryFilter,
) -> Result<i32, Failure> {
    let wanted = filter.wanted(now());
    let all = gather(remote, surroundings, "/v1/history").await?;
    let mut changes: Vec<(Change, String, Value)> = Vec::new();
    let mut silent = Vec::new();
    for told in &all {
        match told.answer.as_deref().map(changes_of) {
            Ok(Ok(found)) => changes.extend(
                found
                    .into_iter()
                    .map(|(change, value)| (change, told.pod.clone(), value)),
            ),
            Ok(Err(error)) => silent.push(format!("{}: {error}", told.pod)),
            Err(why) => silent.push(format!("{}: {why}", told.pod)),
        }
    }
    changes.retain(|(change, ..)| wanted.has(change));
    // Within the same second, preserve each Pod's order.
    changes.sort_by_key(|(change, ..)| (change.at, change.id));
    match output {
        Output::Json | Output::Yaml => {
            let changes: Vec<Value> = changes
                .into_iter()
                .map(|(_, pod, mut value)| {
                    if let Some(change) = value.as_object_mut() {
                        change.insert("pod".to_owned(), pod.into());
                    }
                    value
                })
                .collect();
            document(&json!({"changes": changes}).to_string(), output)?;
        }
        Output::Table | Output::Wide => {
            let paint = paint(surroundings);
            for (change, pod, _) in &changes {
                say(&change.lines(Some(pod), paint))?;
            }
        }
    }
    for line in &silent {
        super::complain(&format!("cannot query {line}"));
    }
    Ok(if silent.is_empty() { 0 } else { CANNOT_ASK })
}

/// Sends the same request to each selected Pod, and shows progress if that is slow.
async fn gather(
    remote: &RemoteTarget,
    surroundings: &Surroundings,
    path: &str,
) -> Result<Vec<Told>, Failure> {
    let cluster = outside::connect(&remote.given, &surroundings.environment);
    let cluster = cluster.map_err(|error| {
        Failure::Ask(match error {
            ClientError::Environment { .. } => {
                "cannot find a kubeconfig; pass --kubeconfig FILE or set KUBECONFIG".to_owned()
            }
            error => error.to_string(),
        })
    })?;
    let pods = cluster.pods(&remote.meant).await.map_err(Failure::Ask)?;
    let token = surroundings.token.as_ref();
    let token = token.map(|token| token.as_encoded_bytes());
    let (count, mut all) = (pods.len(), Vec::new());
    let cluster = &cluster;
    let asking = pods.iter().enumerate().map(|(place, pod)| async move {
        (place, told(cluster, pod, remote.port, path, token).await)
    });
    let mut asking = stream::iter(asking).buffer_unordered(AT_ONCE);
    let mut seconds = interval_at(Instant::now() + QUIET, QUIET);
    let mut progress = Progress::default();
    loop {
        tokio::select! {
            answered = asking.next() => match answered {
                Some(answered) => all.push(answered),
                None => break,
            },
            _ = seconds.tick() => progress.say(&format!("queried {} of {count} Pods", all.len())),
        }
    }
    drop(progress);
    all.sort_by_key(|(place, _)| *place);
    Ok(all.into_iter().map(|(_, told)| told).collect())
}

async fn told(
    cluster: &Cluster,
    named: &Named,
    port: Option<u16>,
    path: &str,
    token: Option<&[u8]>,
) -> Told {
    let answer = match named.pod.as_ref().map(|pod| (pod, outside::obstacle(pod))) {
        None => Err("Pod not found; list the Pods with kubectl get pods".to_owned()),
        Some((_, Some(why))) => Err(why),
        Some((pod, None)) => {
            let port = port.unwrap_or_else(|| outside::port(pod));
            let answer = one(cluster, &named.name, port, path, token).await;
            // A waiting container is the likely cause, so prefer its reason.
            answer.map_err(|why| match why {
                Why::Unreachable(why) => outside::waiting(pod).unwrap_or(why),
                Why::Told(why) => why,
            })
        }
    };
    Told {
        pod: named.name.clone(),
        answer,
    }
}

/// The reason why a Pod query failed.
enum Why {
    /// The port is unreachable.
    Unreachable(String),
    /// The API server or the Pod returned an error.
    Told(String),
}

async fn one(
    cluster: &Cluster,
    pod: &str,
    port: u16,
    path: &str,
    token: Option<&[u8]>,
) -> Result<String, Why> {
    let forwarded = cluster.forward(pod, port).await;
    let Forwarded { stream, failure } = forwarded.map_err(Why::Told)?;
    let mut failure = failure.fuse();
    let unreachable = |why: &str| {
        let why = why.trim();
        Why::Unreachable(format!(
            "cannot reach port {port}: {why}; set another port with --port"
        ))
    };
    let asking = async {
        let more = More {
            token,
            ..More::default()
        };
        let heard = ask(stream, Method::GET, path, more, PROMPT).await?;
        heard.text().await
    };
    let answer = tokio::select! {
        answer = asking => answer,
        Some(why) = &mut failure => return Err(unreachable(&why)),
    };
    // The port forward reports the cause of a broken connection separately.
    if let (Err(AskError::Broken(_)), false) = (&answer, failure.is_terminated())
        && let Ok(Some(why)) = timeout(QUIET, failure).await
    {
        return Err(unreachable(&why));
    }
    answer.map_err(|error| match error {
        AskError::Status { status, .. } if status.as_u16() == 401 => Why::Told(
            "the gateway requires a token; set HAB_SUP_GATEWAY_AUTH_TOKEN or use kubectl exec"
                .to_owned(),
        ),
        error @ (AskError::Broken(_) | AskError::Late(_)) => {
            Why::Unreachable(format!("port {port}: {error}"))
        }
        error => Why::Told(format!("port {port}: {error}")),
    })
}

fn read(told: &Told) -> Status {
    let status = told.answer.as_ref().map_err(Clone::clone);
    let status = status
        .and_then(|text| serde_json::from_str::<Status>(text).map_err(|error| error.to_string()));
    match status {
        Ok(status) => Status {
            pod: Some(told.pod.clone()),
            ..status
        },
        Err(why) => status::unknown(&told.pod, &why),
    }
}

fn as_json(told: &Told) -> Value {
    match &told.answer {
        Ok(text) => {
            json!({"pod": told.pod, "status": serde_json::from_str::<Value>(text).unwrap_or_default()})
        }
        Err(why) => json!({"pod": told.pod, "error": why}),
    }
}

fn changes_of(text: &str) -> Result<Vec<(Change, Value)>, serde_json::Error> {
    let body: Value = serde_json::from_str(text)?;
    let changes = body.get("changes").and_then(Value::as_array);
    let changes = changes.into_iter().flatten();
    changes
        .map(|value| Ok((Change::deserialize(value)?, value.clone())))
        .collect()
}

/// A temporary progress line on a terminal.
#[derive(Default)]
struct Progress {
    is_shown: bool,
}

impl Progress {
    fn say(&mut self, text: &str) {
        let mut stderr = std::io::stderr();
        if stderr.is_terminal() {
            self.is_shown = true;
            // A closed pipe is not an error.
            let _ = write!(stderr, "\r{text}\u{1b}[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(std::io::stderr(), "\r\u{1b}[K");
        }
    }
}
