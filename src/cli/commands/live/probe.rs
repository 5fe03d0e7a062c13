//! Implements `kubesup probe`, which the kubelet runs as an `exec` probe. The kubelet copies the output of a failed
//! probe to an Event.

use std::net::IpAddr;
use std::process::Stdio;
use std::time::Duration;

use kubesup_service::status_body::ProbeBody;
use kubesup_settings::HealthCheck;
use kubesup_settings::private::Audience;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;

use super::client::RequestError;
use super::supervisor::Supervisor;
use crate::commands::failure::Failure;
use crate::commands::inspect::print;

/// The timeout of each of the two queries that surround a check.
///
/// A supervisor responds within milliseconds, and the probe's `timeoutSeconds` must cover both queries and the check.
/// At the limit, the probe fails.
const QUERY_TIMEOUT: Duration = Duration::from_millis(1500);

/// Requests one of kubesup's endpoints. Prints only the result, because the reasons can be private.
pub(super) async fn endpoint(supervisor: &Supervisor, path: &str) -> Result<i32, Failure> {
    if supervisor.get(path).await?.is_ok() {
        return pass("ok\n");
    }
    Err(Failure::Unsuccessful(format!(
        "{path} failed; run kubesup status to see the cause"
    )))
}

/// Tests the program as the kubelet would, but passes while kubesup restarts it.
pub(super) async fn program(
    supervisor: &Supervisor,
    check: &HealthCheck,
    time_limit: Duration,
) -> Result<i32, Failure> {
    const RESTARTING: &str = "ok: kubesup is restarting the program\n";
    let before = query(supervisor).await?;
    if before.planned_downtime {
        return pass(RESTARTING);
    }
    let result = match check {
        HealthCheck::Exec(words) => execute(words, time_limit).await,
        _ => request(check, before.pod_ip, time_limit).await,
    };
    let Err(cause) = result else {
        return pass("ok\n");
    };
    // A restart may have begun during the check, and may even have ended.
    let after = query(supervisor).await?;
    if after.planned_downtime || after.restart_count != before.restart_count {
        return pass(RESTARTING);
    }
    Err(Failure::Unsuccessful(cause))
}

fn pass(text: &str) -> Result<i32, Failure> {
    print(text)?;
    Ok(0)
}

async fn query(supervisor: &Supervisor) -> Result<ProbeBody, Failure> {
    let reading = async {
        let text = supervisor.get("/v1/probe").await?.text().await?;
        serde_json::from_str(&text)
            .map_err(|error| RequestError::InvalidResponse(error.to_string()).into())
    };
    let result = timeout(QUERY_TIMEOUT, reading).await;
    result.unwrap_or(Err(Failure::Timeout))
}

/// Sends a request to the program. The error can quote the path, as the kubelet's own does.
async fn request(
    check: &HealthCheck,
    pod_ip: Option<IpAddr>,
    time_limit: Duration,
) -> Result<(), String> {
    let sending = kubesup_os::probe::probe(check, pod_ip).ok_or("the check is not a request")?;
    let Ok(result) = timeout(time_limit, sending).await else {
        return Err(format!("the program did not respond within {time_limit:?}"));
    };
    match result.reason {
        Some(reason) => Err(Audience::Trusted.view(&reason).into_owned()),
        None => Ok(()),
    }
}

/// Runs a command with the environment and the output of this process, as if the kubelet had started it.
async fn execute(words: &[String], time_limit: Duration) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let cannot_run = |error| format!("cannot run {program}: {error}");
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(cannot_run)?;
    let Ok(status) = timeout(time_limit, child.wait()).await else {
        // Any remaining process would hold the kubelet's pipes open, and each probe would add another.
        if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _has_exited = kill_process_group(group, Signal::KILL);
        }
        return Err(format!("{program} did not exit within {time_limit:?}"));
    };
    match status.map_err(cannot_run)? {
        status if status.success() => Ok(()),
        status => Err(format!("{program} failed with {status}")),
    }
}
