//! Owns the thread on which manifests are read: their size is not ours, and who waits for a probe or a signal must not wait for
//! them. Never decides what becomes of them.

use std::sync::mpsc;
use std::thread;

use tokio::sync::oneshot;

use super::load::{self, Given};
use super::objects::Objects;

/// The stack of the thread that reads manifests.
///
/// Limit: the nesting of documents is bounded so that it fits into what a main thread has.
/// At it: it is not reached; pages that are not touched cost nothing.
const STACK: usize = 8 * 1024 * 1024;

/// What was read, or everything that is wrong.
type Read = Result<Objects, Vec<String>>;

/// The thread. It ends with this value.
#[derive(Debug)]
pub struct Reader {
    jobs: mpsc::SyncSender<(Given, oneshot::Sender<Read>)>,
}

impl Reader {
    /// Starts the thread.
    pub fn start() -> std::io::Result<Reader> {
        let (jobs, received) = mpsc::sync_channel::<(Given, oneshot::Sender<Read>)>(1);
        thread::Builder::new()
            .name("manifests".to_owned())
            .stack_size(STACK)
            .spawn(move || {
                for (given, answer) in received {
                    let read = load::load(&given);
                    let read =
                        read.map_err(|errors| errors.iter().map(ToString::to_string).collect());
                    // Whoever asked may be gone: then kubesup ends.
                    let _gone = answer.send(read);
                }
            })?;
        Ok(Reader { jobs })
    }

    /// Reads them. One reading at a time.
    pub async fn read(&mut self, given: Given) -> Read {
        let (answer, answered) = oneshot::channel();
        // The queue is empty, since who asks waits; a thread that is gone shows as an answer that does not come.
        let _full_or_gone = self.jobs.try_send((given, answer));
        answered.await.unwrap_or_else(|_gone| {
            let defect =
                "a defect of kubesup: the thread that reads manifests has ended; please report it";
            Err(vec![defect.to_owned()])
        })
    }
}
