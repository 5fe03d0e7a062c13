//! Passes control requests to the service and returns the responses to the clients.

use std::collections::BTreeMap;

use kubesup_lifecycle::control::{ControlRequest, ControlResponse};
use kubesup_service::Input;
use tokio::sync::{mpsc, oneshot};

/// A control request and its response channel. The client closes the channel when it stops waiting.
pub type ControlMessage = (ControlRequest, oneshot::Sender<ControlResponse>);

/// The incoming control requests and the clients that wait for a response.
#[derive(Debug)]
pub(super) struct ControlRequests {
    incoming: mpsc::Receiver<ControlMessage>,
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<ControlResponse>>,
}

impl ControlRequests {
    pub(super) fn new(incoming: mpsc::Receiver<ControlMessage>) -> ControlRequests {
        ControlRequests {
            incoming,
            last: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Waits for the next request. Stays pending if the channel is closed. Cancel-safe.
    pub(super) async fn next(&mut self) -> Input {
        let Some((request, reply)) = self.incoming.recv().await else {
            return std::future::pending().await;
        };
        self.last += 1;
        self.waiting.insert(self.last, reply);
        Input::Control {
            number: self.last,
            request,
        }
    }

    /// Sends a response, unless the client has disconnected.
    pub(super) fn reply(&mut self, number: u64, reply: ControlResponse) {
        if let Some(client) = self.waiting.remove(&number) {
            let _result = client.send(reply);
        }
    }
}
