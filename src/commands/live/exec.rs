//! Runs a read-only command in remote Pods, as `kubectl exec` does.
//!
//! Only the control socket serves unredacted output, so these commands cannot use port forwarding.

use std::io::Write as _;

use kubesup_check::{Entrypoint, Subject};
use kubesup_cluster::port_forward::{self, Cluster, SelectedPod};
use kubesup_settings::printable;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::arguments::{RemoteTarget, Subcommand};
use super::{EXIT_QUERY_FAILED, Failure, group, print_error, print_escaped, print_output};
use crate::app::ProcessEnv;

/// The maximum size of the error output that a command shows from a remote Pod, in bytes.
const MAX_ERROR_BYTES: u64 = 4096;

/// Runs the command in each selected Pod in turn, and returns the highest exit status.
pub(super) async fn run(
    remote: &RemoteTarget,
    process_env: &ProcessEnv,
    subcommand: &Subcommand,
) -> Result<i32, Failure> {
    let words = words(subcommand);
    let (cluster, pods) = group::select(remote, process_env).await?;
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

async fn in_pod(cluster: &Cluster, selected: &SelectedPod, words: &[&str]) -> Result<i32, Failure> {
    let not_found =
        || Failure::Query("Pod not found; list the Pods with kubectl get pods".to_owned());
    let pod = selected.pod.as_ref().ok_or_else(not_found)?;
    if let Some(reason) = port_forward::unavailable_reason(pod) {
        return Err(Failure::Query(reason));
    }
    let subject = Subject::in_cluster(pod.clone(), None);
    let binary = match subject.entrypoint() {
        Entrypoint::Kubesup(argv) => argv.into_iter().next(),
        Entrypoint::Other | Entrypoint::ImageDefault => None,
    };
    let command = [&[binary.as_deref().unwrap_or("kubesup")], words].concat();
    let mut process = cluster
        .exec(&selected.name, subject.container, command)
        .await
        .map_err(Failure::Query)?;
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
