//! Implements `kubesup status` and `history` for several Pods: queries them concurrently through the API server and
//! merges the results.

use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use futures::future::FusedFuture as _;
use futures::{FutureExt as _, StreamExt as _, stream};
use http::{Method, StatusCode};
use k8s_openapi::api::core::v1::Pod;
use kubesup_cluster::port_forward::{self, Cluster, Forwarded, PodSelection, SelectedPod};
use kubesup_service::history::Change;
use kubesup_service::status_body::HistoryBody;
use serde_json::{Value, json};
use tokio::time::{Instant, interval_at, timeout};

use super::arguments::{HistoryFilter, Output, RemoteTarget};
use super::client::{RESPONSE_TIMEOUT, RequestError, RequestHeaders, send};
use super::disclosure::{Disclosure, has_hidden_text, print_advice};
use super::output::{color_mode, document, now, print_escaped};
use super::selection::select;
use crate::ProcessEnv;
use crate::commands::failure::{EXIT_FAILURE, EXIT_QUERY_FAILED, Failure, print_error};
use crate::display::changes::{lines, parse_history};
use crate::display::table::ColorMode;
use crate::display::{self, FailedQuery, PodStatus, Status, Width, status};

/// The maximum number of Pods queried concurrently.
///
/// Each query opens a connection through the API server and a kubelet.
const MAX_CONCURRENT_QUERIES: usize = 16;

/// The interval between progress updates on a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The polling interval of `kubesup status --watch` for several Pods.
///
/// Each poll queries every Pod through the API server.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for a command in the container of a Pod with `hostNetwork`. The response from its port is used after that.
const EXEC_TIMEOUT: Duration = Duration::from_secs(4);

/// A document that the commands request from a Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Query {
    Status,
    History,
}

impl Query {
    /// Returns the name of the document, which is also the name of the command that prints it.
    fn name(self) -> &'static str {
        match self {
            Query::Status => "status",
            Query::History => "history",
        }
    }
}

/// The response of a Pod, or the reason why the query failed.
struct Reported {
    pod: String,
    response: Result<String, String>,
    /// The restarts that the response does not count, because they have also restarted kubesup.
    container_restarts: u64,
}

/// Prints a status row for each Pod.
pub(super) async fn status(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
    disclosure: Disclosure,
    output: Output,
    watch: bool,
) -> Result<i32, Failure> {
    let mut displayed = None;
    let mut failed = None;
    loop {
        let all = match gather(remote, process_env, disclosure, Query::Status).await {
            Ok(all) => all,
            // Keep watching through an outage after the first successful poll.
            Err(Failure::Query(reason)) if displayed.is_some() => {
                if failed.as_ref() != Some(&reason) {
                    print_error(&reason);
                    failed = Some(reason);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        failed = None;
        let statuses: Vec<PodStatus> = all.iter().map(read).collect();
        let rows = status::group(&statuses, 0, Width::Wide, ColorMode::None);
        if displayed.as_ref() != Some(&rows) {
            displayed = Some(rows);
            let color = color_mode(process_env);
            let printed = match output {
                Output::Table | Output::Wide => {
                    let table = status::group(&statuses, now(), output.width(), color);
                    print_escaped(&table)?;
                    table
                }
                Output::Json | Output::Yaml => {
                    let pods: Vec<Value> = all.iter().map(as_json).collect();
                    let text = json!({"pods": pods}).to_string();
                    document(&text, output)?;
                    text
                }
            };
            if let Some(hidden) = all
                .iter()
                .find(|it| it.response.as_deref().is_ok_and(has_hidden_text))
            {
                print_advice(&printed, &disclosure.advice(&hidden.pod));
            }
        }
        if !watch {
            return Ok(
                if all.iter().any(|pod_result| pod_result.response.is_err()) {
                    EXIT_QUERY_FAILED
                } else if statuses
                    .iter()
                    .all(|it| it.as_ref().is_ok_and(status::is_ok))
                {
                    0
                } else {
                    EXIT_FAILURE
                },
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Prints the merged history of all Pods in chronological order.
pub(super) async fn history(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
    disclosure: Disclosure,
    output: Output,
    filter: &HistoryFilter,
) -> Result<i32, Failure> {
    let wanted = filter.resolve(now(), output);
    let all = gather(remote, process_env, disclosure, Query::History).await?;
    let mut changes: Vec<(Change, String, Value)> = Vec::new();
    let mut failures = Vec::new();
    for pod_result in &all {
        match pod_result.response.as_deref().map(parse_history) {
            Ok(Ok(found)) => changes.extend(
                found
                    .into_iter()
                    .map(|(change, value)| (change, pod_result.pod.clone(), value)),
            ),
            Ok(Err(error)) => failures.push(format!("{}: {error}", pod_result.pod)),
            Err(reason) => failures.push(format!("{}: {reason}", pod_result.pod)),
        }
    }
    changes.retain(|(change, ..)| wanted.matches_change(change));
    // Within the same second, preserve each Pod's order.
    changes.sort_by_key(|(change, ..)| (change.last_seen_at, change.id));
    let mut entries = changes
        .iter()
        .rev()
        .map(|(_, pod, value)| (value.to_string(), pod.clone()));
    let hidden = entries.find(|(text, _)| has_hidden_text(text));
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
            document(&json!(HistoryBody { changes }).to_string(), output)?;
        }
        Output::Table | Output::Wide => {
            let color = color_mode(process_env);
            for (change, pod, _) in &changes {
                print_escaped(&lines(change, Some(pod), output.width(), color))?;
            }
        }
    }
    if let Some((text, pod)) = hidden {
        print_advice(&text, &disclosure.advice(&pod));
    }
    for line in &failures {
        print_error(&format!("cannot query {line}"));
    }
    Ok(if failures.is_empty() {
        0
    } else {
        EXIT_QUERY_FAILED
    })
}

/// Sends the same request to each selected Pod, and shows progress if that is slow.
async fn gather(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
    disclosure: Disclosure,
    query: Query,
) -> Result<Vec<Reported>, Failure> {
    let (cluster, pods) = select(remote, process_env).await?;
    let token = token(process_env);
    let (count, mut all) = (pods.len(), Vec::new());
    let cluster = &cluster;
    let queries = pods.iter().enumerate().map(|(index, pod)| async move {
        (
            index,
            pod_result(cluster, pod, remote.port, query, token, disclosure).await,
        )
    });
    let mut pending = stream::iter(queries).buffer_unordered(MAX_CONCURRENT_QUERIES);
    let mut seconds = interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    let mut progress = Progress::default();
    loop {
        tokio::select! {
            completed = pending.next() => match completed {
                Some(completed) => all.push(completed),
                None => break,
            },
            _ = seconds.tick() => progress.update(&format!("queried {} of {count} Pods", all.len())),
        }
    }
    drop(progress);
    all.sort_by_key(|(index, _)| *index);
    Ok(all.into_iter().map(|(_, pod_result)| pod_result).collect())
}

/// Sends a request to one Pod. Returns the response, or the reason why the query failed.
pub(in crate::commands) async fn query_pod(
    cluster: &Cluster,
    name: &str,
    query: Query,
    process_env: &ProcessEnv,
    disclosure: Disclosure,
) -> Result<String, String> {
    let selection = PodSelection::Pods(vec![name.to_owned()]);
    let pods = cluster.pods(&selection).await?;
    let pod = pods.first().ok_or("Pod not found")?;
    let reported = pod_result(cluster, pod, None, query, token(process_env), disclosure).await;
    reported.response
}

fn token(process_env: &ProcessEnv) -> Option<&[u8]> {
    let token = process_env.token.as_ref();
    token.map(|token| token.as_encoded_bytes())
}

async fn pod_result(
    cluster: &Cluster,
    named: &SelectedPod,
    port: Option<u16>,
    query: Query,
    token: Option<&[u8]>,
    disclosure: Disclosure,
) -> Reported {
    let response = match named
        .pod
        .as_ref()
        .map(|pod| (pod, port_forward::unavailable_reason(pod)))
    {
        None => Err("Pod not found; list the Pods with kubectl get pods".to_owned()),
        Some((_, Some(reason))) => Err(reason),
        Some((pod, None)) => {
            let port = port.unwrap_or_else(|| port_forward::port(pod));
            let shares_port = kubesup_state::pod::has_host_network(pod);
            let full_name = format!("{}/{}", cluster.namespace, named.name);
            let headers = RequestHeaders {
                token,
                disclosure,
                pod: shares_port.then_some(&full_name),
                ..RequestHeaders::default()
            };
            let path = format!("/v1/{}", query.name());
            let mut response = forward_request(cluster, &named.name, port, &path, headers).await;
            // The history omits values without a placeholder.
            if shares_port
                && let Ok(text) = &mut response
                && (query == Query::History || has_hidden_text(text))
                && let Some(complete) = query_control_socket(cluster, pod, query, disclosure).await
            {
                *text = complete;
            }
            // A waiting container is the likely cause, so prefer its reason.
            response.map_err(|reason| match reason {
                QueryError::Unreachable(reason) => port_forward::waiting(pod).unwrap_or(reason),
                QueryError::Reported(reason) => reason,
            })
        }
    };
    Reported {
        pod: named.name.clone(),
        response,
        container_restarts: named
            .pod
            .as_ref()
            .map_or(0, port_forward::container_restarts),
    }
}

/// Returns a document with the values and the output that the port of a Pod with `hostNetwork` does not serve, if the
/// caller may run commands in the Pod.
async fn query_control_socket(
    cluster: &Cluster,
    pod: &Pod,
    query: Query,
    disclosure: Disclosure,
) -> Option<String> {
    let mut arguments = vec![query.name(), "--output=json"];
    if disclosure == Disclosure::All {
        arguments.push("--show-output");
    }
    let text = timeout(EXEC_TIMEOUT, cluster.run_kubesup(pod, &arguments))
        .await
        .ok()??;
    serde_json::from_str::<Value>(&text)
        .ok()?
        .is_object()
        .then_some(text)
}

/// The reason why a Pod query failed.
enum QueryError {
    /// The port is unreachable.
    Unreachable(String),
    /// The API server or the Pod returned an error.
    Reported(String),
}

async fn forward_request(
    cluster: &Cluster,
    pod: &str,
    port: u16,
    path: &str,
    headers: RequestHeaders<'_>,
) -> Result<String, QueryError> {
    let forwarded = cluster.forward(pod, port).await;
    let Forwarded { stream, failure } = forwarded.map_err(QueryError::Reported)?;
    let mut failure = failure.fuse();
    let unreachable = |reason: &str| {
        let reason = reason.trim();
        QueryError::Unreachable(format!(
            "cannot reach port {port}: {reason}; set another port with --port"
        ))
    };
    let pending = async {
        let reply = send(stream, Method::GET, path, headers, RESPONSE_TIMEOUT).await?;
        reply.text().await
    };
    let response = tokio::select! {
        response = pending => response,
        Some(reason) = &mut failure => return Err(unreachable(&reason)),
    };
    // The port forward reports the cause of a broken connection separately.
    if let (Err(RequestError::Connection(_)), false) = (&response, failure.is_terminated())
        && let Ok(Some(reason)) = timeout(PROGRESS_INTERVAL, failure).await
    {
        return Err(unreachable(&reason));
    }
    response.map_err(|error| match error {
        RequestError::Status { status, .. } if status.as_u16() == 401 => QueryError::Reported(
            "the gateway requires a token; set HAB_SUP_GATEWAY_AUTH_TOKEN or use kubectl exec"
                .to_owned(),
        ),
        RequestError::Status {
            status: StatusCode::MISDIRECTED_REQUEST,
            ..
        } => QueryError::Unreachable(format!(
            "another Pod with hostNetwork has port {port} on this node; use kubectl exec, wait until a release has \
             replaced the old Pod, or give each workload its own port with KUBESUP_LISTEN_HTTP"
        )),
        error @ (RequestError::Connection(_) | RequestError::Timeout(_)) => {
            QueryError::Unreachable(format!("port {port}: {error}"))
        }
        error => QueryError::Reported(format!("port {port}: {error}")),
    })
}

fn read(pod_result: &Reported) -> PodStatus {
    let status = match &pod_result.response {
        Ok(text) => serde_json::from_str(text)
            .and_then(|body| display::read::<Status>(&body))
            .map_err(|error| error.to_string()),
        Err(reason) => Err(reason.clone()),
    };
    match status {
        Ok(status) => Ok(Status {
            pod: Some(pod_result.pod.clone()),
            restart_count: status
                .restart_count
                .saturating_add(pod_result.container_restarts),
            ..status
        }),
        Err(message) => Err(FailedQuery {
            pod: pod_result.pod.clone(),
            message,
        }),
    }
}

fn as_json(pod_result: &Reported) -> Value {
    match &pod_result.response {
        Ok(text) => {
            json!({"pod": pod_result.pod, "status": serde_json::from_str::<Value>(text).unwrap_or_default()})
        }
        Err(reason) => json!({"pod": pod_result.pod, "error": reason}),
    }
}

/// A temporary progress line on a terminal.
#[derive(Default)]
struct Progress {
    is_shown: bool,
}

impl Progress {
    fn update(&mut self, text: &str) {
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
