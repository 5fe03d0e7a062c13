//! Sends requests to the local supervisor through its control socket.

use std::time::Duration;

use http::Method;

use super::arguments::SocketLocation;
use super::client::{RESPONSE_TIMEOUT, RequestError, RequestHeaders, Response, send};
use super::disclosure::Disclosure;
use super::locate;
use crate::ProcessEnv;
use crate::commands::failure::Failure;
use crate::display::Status;

/// A client for the local supervisor.
pub(super) struct Supervisor {
    pub(super) disclosure: Disclosure,
    pub(super) location: SocketLocation,
    pub(super) process_env: ProcessEnv,
}

impl Supervisor {
    pub(super) async fn get(&self, path: &str) -> Result<Response, Failure> {
        self.request(Method::GET, path, None, RESPONSE_TIMEOUT)
            .await
    }

    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        last_event_id: Option<u64>,
        timeout: Duration,
    ) -> Result<Response, Failure> {
        let found = locate::find(&self.location, &self.process_env)
            .await
            .map_err(|error| Failure::Query(error.to_string()))?;
        let headers = RequestHeaders {
            last_event_id,
            disclosure: self.disclosure,
            ..RequestHeaders::default()
        };
        Ok(send(found.stream, method, path, headers, timeout).await?)
    }

    /// Returns the raw and parsed `/v1/status` response.
    pub(super) async fn fetch_status(&self) -> Result<(String, Status), Failure> {
        let text = self.get("/v1/status").await?.text().await?;
        let status = serde_json::from_str(&text)
            .and_then(|body| crate::display::read(&body))
            .map_err(|error| RequestError::InvalidResponse(error.to_string()))?;
        Ok((text, status))
    }
}
