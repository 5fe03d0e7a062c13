//! Runs the supervisor's background tasks. If a task exits early, the service shuts down gracefully.

use kubesup_cli::error::EXIT_INTERNAL;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::error;

/// The running background tasks.
pub(crate) struct Tasks {
    set: JoinSet<&'static str>,
    /// Cancelled to stop all tasks.
    pub(super) shutdown: CancellationToken,
}

impl Tasks {
    /// Creates an empty set.
    pub(super) fn new(shutdown: CancellationToken) -> Tasks {
        let set = JoinSet::new();
        Tasks { set, shutdown }
    }

    /// Spawns a task that handles shutdown itself.
    pub(super) fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.set.spawn(async move {
            task.await;
            name
        });
    }

    /// Spawns a task that is dropped at shutdown.
    pub(super) fn spawn_until(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let shutdown = self.shutdown.clone();
        self.spawn(name, async move {
            tokio::select! {
                () = shutdown.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// Runs the service and returns the exit code. An early task exit is a bug and triggers a graceful shutdown.
    pub(super) async fn run_service(mut self, service: impl Future<Output = i32>) -> i32 {
        tokio::pin!(service);
        let mut task_failed = false;
        let code = loop {
            tokio::select! {
                code = &mut service => break code,
                Some(result) = self.set.join_next(), if !task_failed => {
                    match result {
                        Ok(name) => error!(task = name, "background task exited unexpectedly, stopping the program"),
                        Err(error) => error!(%error, "background task failed, stopping the program"),
                    }
                    task_failed = true;
                    self.shutdown.cancel();
                }
            }
        };
        self.shutdown.cancel();
        if task_failed && code == 0 {
            EXIT_INTERNAL
        } else {
            code
        }
    }
}
