//! Reads manifests on a separate thread, so that large inputs do not delay probes or signal handling.

use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use tokio::sync::oneshot;

use super::load::{self, LoadOptions};
use super::objects::Objects;

/// The stack size of the reader thread, in bytes.
///
/// The nesting limit for documents assumes the stack size of a main thread. Untouched pages use no memory.
const STACK_SIZE: usize = 8 * 1024 * 1024;

/// The loaded objects or all error messages, and the directories to watch.
type ReadResult = (Result<Objects, Vec<String>>, Vec<PathBuf>);

/// A handle to the reader thread. Dropping the handle stops the thread.
#[derive(Debug)]
pub struct Reader {
    jobs: mpsc::SyncSender<(LoadOptions, oneshot::Sender<ReadResult>)>,
}

impl Reader {
    /// Starts the thread.
    pub fn start() -> std::io::Result<Reader> {
        let (jobs, received) = mpsc::sync_channel::<(LoadOptions, oneshot::Sender<ReadResult>)>(1);
        thread::Builder::new()
            .name("manifests".to_owned())
            .stack_size(STACK_SIZE)
            .spawn(move || {
                for (options, result_tx) in received {
                    let read = load::load(&options)
                        .map_err(|errors| errors.iter().map(ToString::to_string).collect());
                    // The receiver is dropped only if kubesup is shutting down.
                    let _gone = result_tx.send((read, options.files.directories()));
                }
            })?;
        Ok(Reader { jobs })
    }

    /// Loads the manifests.
    pub async fn read(&mut self, options: LoadOptions) -> ReadResult {
        let (result_tx, result_rx) = oneshot::channel();
        // The queue is empty because callers await each result. If the thread has exited, the receive below fails.
        let _full_or_gone = self.jobs.try_send((options, result_tx));
        result_rx.await.unwrap_or_else(|_gone| {
            let message = "the manifest reader thread exited; please report this bug in kubesup";
            (Err(vec![message.to_owned()]), Vec::new())
        })
    }
}
