//! Owns the way of an operator's order to the service, and of its answer back. Never decides what becomes of one.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot};

use kubesup_lifecycle::order::{Answer, Order};
use kubesup_service::Input;

/// An order, and where to say what has come of it. Nobody waits any more when that is closed.
pub type Ordered = (Order, oneshot::Sender<Answer>);

/// The orders that come, and those that wait for their answer.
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

    /// The next one. Cancel-safe; never ends.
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

    /// Whoever asked may have gone.
    pub(super) fn answer(&mut self, number: u64, answer: Answer) {
        if let Some(asker) = self.waiting.remove(&number) {
            let _gone = asker.send(answer);
        }
    }
}
