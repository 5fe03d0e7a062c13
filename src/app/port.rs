//! Opens the port of the HTTP API.

use std::net::SocketAddr;

use kubesup_cli::StartError;
use kubesup_http::Gateway;
use kubesup_settings::Listen;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::hosts;
use super::source::StateSource;

/// The port of the HTTP API.
pub(super) enum Port {
    Bound(TcpListener),
    /// Another process on the node has the port, such as the Pod that this Pod replaces.
    Busy(SocketAddr),
}

impl Port {
    /// Binds the port. A busy port is an error unless the Pod has `hostNetwork`, because the previous Pod of a surge
    /// update keeps the port until this Pod is ready.
    pub(super) fn open(listen: &Listen, source: &StateSource) -> Result<Port, StartError> {
        let error = match kubesup_http::bind(listen) {
            Ok(listener) => {
                log_address(&listener);
                return Ok(Port::Bound(listener));
            }
            Err(error) => error,
        };
        let is_local = matches!(source, StateSource::Manifests { .. });
        match error.busy_address() {
            Some(address) if !is_local && hosts::is_host_network() => {
                warn!(
                    %address,
                    "another process on the node has the HTTP port, supervising without it until it is free; probes \
                     of this port reach that process, so use kubesup probe"
                );
                Ok(Port::Busy(address))
            }
            _ => Err(StartError::Unavailable(error.to_string())),
        }
    }

    /// Returns the address at which kubesup serves, or will serve.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        match self {
            Port::Bound(listener) => listener.local_addr().ok(),
            Port::Busy(address) => Some(*address),
        }
    }

    /// Serves HTTP from the time that the port is free until `shutdown` is canceled.
    pub(super) async fn serve(self, gateway: Gateway, shutdown: CancellationToken) {
        let listener = match self {
            Port::Bound(listener) => listener,
            Port::Busy(address) => {
                let binding = kubesup_http::bind_when_free(address);
                let Some(listener) = shutdown.run_until_cancelled(binding).await else {
                    return;
                };
                log_address(&listener);
                listener
            }
        };
        kubesup_http::serve(listener, gateway, shutdown).await;
    }
}

fn log_address(listener: &TcpListener) {
    if let Ok(address) = listener.local_addr() {
        info!(version = env!("CARGO_PKG_VERSION"), %address, "serving HTTP");
    }
}
