//! Owns the threads for what waits for a disk: each lives as long as that takes, and nobody who is supervised waits with it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use tokio::sync::oneshot;

/// Does this on a thread of its own. An error comes where there can be none, or where it panics.
pub(super) fn apart<T: Send + 'static>(
    name: &str,
    what: impl FnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<T> {
    let (answer, answered) = oneshot::channel();
    let thread = thread::Builder::new().name(name.to_owned());
    // Without a thread the answer's other end is dropped with what should have been done.
    let _without = thread.spawn(move || {
        if let Ok(done) = catch_unwind(AssertUnwindSafe(what)) {
            // Whoever waits may be gone: then kubesup ends.
            let _gone = answer.send(done);
        }
    });
    answered
}
