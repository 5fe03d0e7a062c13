//! Built-in jobs that need no process: health probes, and reconfiguration by signal or HTTP request.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::Method;
use kubesup_os::http_client::Response;
use kubesup_os::probe::{self, ProbeResult};
use kubesup_os::process::Processes;
use kubesup_service::Service;
use kubesup_settings::Hook;
use kubesup_settings::private;
use kubesup_settings::supervision::Url;
use kubesup_settings::truncate::ELLIPSIS;
use kubesup_settings::{Reconfigure, Settings, SignalTarget};
use kubesup_state::ClusterState;
use tokio::time::timeout;

use super::{Jobs, credentials};

type BuiltinJob = Pin<Box<dyn Future<Output = ProbeResult>>>;

/// Maximum number of bytes read from the body of a failed HTTP `reconfigure` response.
///
/// The first line usually states the cause.
const MAX_BODY_BYTES: usize = 1024;

/// Timeout for reading the body of a failed HTTP `reconfigure` response.
///
/// The body normally arrives with the status, and only the status determines the result.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

impl Jobs {
    /// Returns the built-in action that this job runs now, or `None` if the job is a process.
    pub(super) fn action(&self, job: Hook, service: &Service) -> Option<BuiltinJob> {
        let state = service.current().map(|current| &current.cluster_state);
        self.builtin(job, service.settings(), state)
    }

    /// Returns the built-in action that the settings define for this job, or `None` if the job is a process.
    fn builtin(
        &self,
        job: Hook,
        settings: &Settings,
        state: Option<&Arc<ClusterState>>,
    ) -> Option<BuiltinJob> {
        let inputs = state.map(|state| &state.inputs);
        let pod_ip = state.and_then(|state| state.pod.ip.parse().ok());
        match (job, &settings.health_check, &settings.reconfigure) {
            (Hook::HealthCheck, Some(check), _) => Some(Box::pin(probe::probe(check, pod_ip)?)),
            (Hook::Reconfigure, _, Some(Reconfigure::Signal(signal))) => {
                // Unlike a stop signal, the default target is the main process, as in systemd. The signal could
                // terminate worker processes.
                let to = settings.signal_target.unwrap_or(SignalTarget::Process);
                let main = self.main_pid();
                let (processes, signal) = (self.processes.clone(), *signal);
                Some(Box::pin(async move {
                    to_probe_result(send_reload_signal(&processes, main, signal, to))
                }))
            }
            (Hook::Reconfigure, _, Some(Reconfigure::Http(url))) => {
                let (url, inputs) = (url.clone(), inputs.cloned());
                let credentials = settings.reconfigure_credentials.clone();
                let posting = async move {
                    let authorization = match credentials {
                        Some(file) => {
                            Some(credentials::authorization(file, inputs.as_deref()).await?)
                        }
                        None => None,
                    };
                    post(&url, authorization.as_deref()).await
                };
                Some(Box::pin(async move { to_probe_result(posting.await) }))
            }
            // The program watches its own files, so only its confirmation remains.
            (Hook::Reconfigure, _, Some(Reconfigure::None)) => {
                Some(Box::pin(async { to_probe_result(Ok(())) }))
            }
            _ => None,
        }
    }
}

/// Sends the reload signal to the main process or its group.
///
/// A missing handler is not an error, because a process that waits in `sigwait` has none.
fn send_reload_signal(
    processes: &Processes,
    main: Option<i32>,
    signal: i32,
    to: SignalTarget,
) -> Result<(), String> {
    let main = main.ok_or(NOT_RUNNING)?;
    let is_sent = match to {
        SignalTarget::Process => processes.signal(main, signal),
        SignalTarget::Group => processes.signal_group(main, signal),
    };
    if is_sent {
        Ok(())
    } else {
        Err(NOT_RUNNING.to_owned())
    }
}

const NOT_RUNNING: &str = "the main process is not running";

/// Converts a result to the exit status of an equivalent hook. The status never requests a restart.
fn to_probe_result(result: Result<(), String>) -> ProbeResult {
    ProbeResult {
        code: i32::from(result.is_err()),
        reason: result.err(),
        is_error_response: false,
    }
}

async fn post(url: &Url, authorization: Option<&str>) -> Result<(), String> {
    let reason = match probe::request(Method::POST, url, authorization).await {
        Ok(response) if response.status.is_success() => return Ok(()),
        // The body of an authentication error can repeat the credentials.
        Ok(response) if authorization.is_some() && response.status.is_client_error() => {
            format!("status {}", response.status)
        }
        Ok(response) => match (response.status, first_line(response).await) {
            (status, line) if line.is_empty() => format!("status {status}"),
            (status, line) => format!("status {status}: {line}"),
        },
        Err(error) => error.to_string(),
    };
    let path = private::mark(&url.path);
    Err(format!("POST {path} on port {}: {reason}", url.port))
}

/// Returns the first non-empty line of a body, marked as private. An incomplete line ends with [`ELLIPSIS`].
async fn first_line(mut response: Response) -> String {
    let mut bytes = Vec::new();
    let reading = async {
        while bytes.len() < MAX_BODY_BYTES {
            match response.chunk().await {
                Ok(Some(data)) => bytes.extend(data.iter().take(MAX_BODY_BYTES - bytes.len())),
                end => return end.is_ok(),
            }
        }
        false
    };
    if timeout(BODY_TIMEOUT, reading).await != Ok(true) && !bytes.is_empty() {
        bytes.extend(ELLIPSIS.bytes());
    }
    let text = String::from_utf8_lossy(&bytes);
    private::mark(text.trim_start().lines().next().unwrap_or_default())
}

#[cfg(test)]
mod tests;
