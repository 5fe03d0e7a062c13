//! Runs a read-only command in remote Pods, as `kubectl exec` does.
//!
//! Only the control socket serves unredacted output, so these commands cannot use port forwarding.

use std::io::Write as _;

use futures::future::OptionFuture;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::AttachedProcess;
use kubesup_check::{Entrypoint, Subject};
use kubesup_cluster::port_forward::{self, Cluster, SelectedPod};
use kubesup_settings::printable;
use serde::de::IgnoredAny;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::time::timeout;

use super::arguments::{RemoteTarget, Subcommand};
use super::client::RESPONSE_TIMEOUT;
use super::output::{print_escaped, print_output};
use super::selection::select;
use crate::ProcessEnv;
use crate::commands::failure::{EXIT_QUERY_FAILED, Failure, print_error};

/// The maximum size of the error output that a command shows from a remote Pod, in bytes.
const MAX_ERROR_BYTES: u64 = 4096;

/// The maximum size of the status or the history of a remote Pod, in bytes. A larger response is an error.
const MAX_RESPONSE_BYTES: u64 = 16 * 1024 * 1024;

/// Runs the command in each selected Pod in turn, and returns the highest exit status.
pub(super) async fn run(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
    subcommand: &Subcommand,
) -> Result<i32, Failure> {
    let words = words(subcommand);
    let (cluster, pods) = select(remote, process_env).await?;
    if pods.len() > 1 && words.contains(&"--follow") {
        let reason = "cannot follow the output of several Pods; specify one Pod";
        return Err(Failure::Query(reason.to_owned()));
    }
    let mut highest = 0;
    for pod in &pods {
        if pods.len() > 1 {
            print_escaped(&format!("==> {} <==\n", printable::line(&pod.name)))?;
        }
        highest = highest.max(match in_pod(&cluster, pod, &words).await {
            Err(Failure::Query(reason)) => {
                print_error(&format!("cannot query {}: {reason}", pod.name));
                EXIT_QUERY_FAILED
            }
            result => result?,
        });
    }
    Ok(highest)
}

/// Returns the arguments of the equivalent local command.
fn words(subcommand: &Subcommand) -> Vec<&str> {
    match subcommand {
        Subcommand::Logs { follow, hook } => {
            let hook = hook.iter().flat_map(|hook| ["--hook", hook.as_str()]);
            let follow = follow.then_some("--follow");
            ["logs"].into_iter().chain(hook).chain(follow).collect()
        }
        Subcommand::Config("explained") => vec!["config", "--live", "--explain"],
        Subcommand::Config(format) => vec!["config", "--live", "--format", format],
        Subcommand::Health => vec!["health"],
        // No other command has flags that select remote Pods.
        _ => vec!["version"],
    }
}

/// Starts kubesup with these arguments in the container of the Pod's supervisor.
async fn start(cluster: &Cluster, pod: &Pod, words: &[&str]) -> Result<AttachedProcess, String> {
    let subject = Subject::in_cluster(pod.clone(), None);
    let binary = match subject.entrypoint() {
        Entrypoint::Kubesup(argv) => argv.into_iter().next(),
        Entrypoint::Other | Entrypoint::ImageDefault => None,
    };
    let command = [&[binary.as_deref().unwrap_or("kubesup")], words].concat();
    cluster
        .exec(&pod.name_any(), subject.container, command)
        .await
}

/// Returns the response for `/v1/status` or `/v1/history` from the command of the same name.
pub(super) async fn query(cluster: &Cluster, pod: &Pod, path: &str) -> Result<String, String> {
    let words = [path.trim_start_matches("/v1/"), "--output", "json"];
    let mut process = start(cluster, pod, &words).await?;
    let (stdout, stderr, status) = (process.stdout(), process.stderr(), process.take_status());
    let response = async {
        let (output, errors) = tokio::join!(
            read(stdout, MAX_RESPONSE_BYTES),
            read(stderr, MAX_ERROR_BYTES)
        );
        // The exit status is also 1 for a valid response from a Pod that is not ready.
        if serde_json::from_str::<IgnoredAny>(&output).is_ok() {
            return Ok(output);
        }
        if !errors.is_empty() {
            return Err(errors.trim().to_owned());
        }
        let status = OptionFuture::from(status).await.flatten();
        Err(status
            .and_then(|status| status.message)
            .unwrap_or_else(|| "the response is incomplete".to_owned()))
    };
    timeout(RESPONSE_TIMEOUT, response)
        .await
        .map_err(|_| format!("no response within {RESPONSE_TIMEOUT:?}"))?
}

async fn read(stream: Option<impl AsyncRead + Unpin>, limit: u64) -> String {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        let _incomplete = stream.take(limit).read_to_end(&mut bytes).await;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn in_pod(cluster: &Cluster, selected: &SelectedPod, words: &[&str]) -> Result<i32, Failure> {
    let not_found =
        || Failure::Query("Pod not found; list the Pods with kubectl get pods".to_owned());
    let pod = selected.pod.as_ref().ok_or_else(not_found)?;
    if let Some(reason) = port_forward::unavailable_reason(pod) {
        return Err(Failure::Query(reason));
    }
    let mut process = start(cluster, pod, words).await.map_err(Failure::Query)?;
    let (stdout, stderr, status) = (process.stdout(), process.stderr(), process.take_status());
    let copy_output = async {
        let Some(mut stdout) = stdout.map(BufReader::new) else {
            return Ok(());
        };
        while let Ok(bytes @ [_, ..]) = stdout.fill_buf().await {
            print_output(bytes)?;
            let length = bytes.len();
            stdout.consume(length);
        }
        Ok::<(), Failure>(())
    };
    let copy_errors = async {
        if let Some(stderr) = stderr {
            let mut lines = BufReader::new(stderr.take(MAX_ERROR_BYTES)).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                // A closed pipe is not an error.
                let _ = writeln!(std::io::stderr(), "{}", printable::line(&line));
            }
            // Unread output would block stdout.
            let mut rest = lines.into_inner().into_inner().into_inner();
            let _closed = tokio::io::copy(&mut rest, &mut tokio::io::sink()).await;
        }
        Ok(())
    };
    tokio::try_join!(copy_output, copy_errors)?;
    let status = match status {
        Some(status) => status.await,
        None => None,
    };
    let status = status.ok_or_else(|| Failure::Query("the connection closed".to_owned()))?;
    if status.status.as_deref() == Some("Success") {
        return Ok(0);
    }
    let mut causes = status
        .details
        .and_then(|details| details.causes)
        .into_iter()
        .flatten();
    let code = causes
        .find(|cause| cause.reason.as_deref() == Some("ExitCode"))
        .and_then(|cause| cause.message?.parse().ok());
    code.ok_or_else(|| Failure::Query(status.message.unwrap_or_default()))
}
