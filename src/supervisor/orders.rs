//! Passes control requests to the service and returns the responses to the clients.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot};

use kubesup_lifecycle::order::{Answer, Order};
use kubesup_service::Input;

/// A control request and its response channel. The client closes the channel when it stops waiting.
pub type Ordered = (Order, oneshot::Sender<Answer>);

/// The incoming control requests and the clients that wait for a response.
#[derive(Debug)]
pub(super) struct Orders {
    come: mpsc::Receiver<Ordered>,
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
}

impl Orders {
    pub(super) fn new(come: mpsc::Receiver<Ordered>) -> Orders {
        Orders {
            come,
            last: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Waits for the next request. Stays pending if the channel is closed. Cancel-safe.
    pub(super) async fn next(&mut self) -> Input {
        let Some((order, answer)) = self.come.recv().await else {
            return std::future::pending().await;
        };
        self.last += 1;
        self.waiting.insert(self.last, answer);
        Input::Ordered {
            number: self.last,
            order,
        }
    }

    /// Sends a response, unless the client has disconnected.
    pub(super) fn answer(&mut self, number: u64, answer: Answer) {
        if let Some(asker) = self.waiting.remove(&number) {
            let _gone = asker.send(answer);
        }
    }
}
