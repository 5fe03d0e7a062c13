//! Counts the workers that outlive a reload. They keep their memory, which can explain an OOM kill during a later edit.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::pending;
use futures::stream::{LocalBoxStream, unfold};
use kubesup_os::process::old_workers;
use kubesup_settings::{Confirmation, Settings};
use tokio::time::{Instant, sleep};

use super::Jobs;

/// The interval between scans, for as long as an old worker is running.
const SCAN_INTERVAL: Duration = Duration::from_secs(5);

/// The counts since the last confirmed reload. They end with a count of zero.
#[derive(Default)]
pub(crate) struct OldWorkers(Option<LocalBoxStream<'static, usize>>);

impl OldWorkers {
    /// Begins to count the workers from before a reload that began at `since`, if new workers have confirmed it.
    pub(crate) fn follow(&mut self, settings: &Settings, jobs: &Jobs, since: Instant) {
        let (Some(Confirmation::Workers), Some(main)) =
            (&settings.reconfigure_confirm, jobs.main_pid())
        else {
            return;
        };
        let counts = unfold(Some(Duration::ZERO), move |delay| async move {
            sleep(delay?).await;
            let count = old_workers(main, since).await;
            Some((count, (count > 0).then_some(SCAN_INTERVAL)))
        });
        self.0 = Some(counts.fuse().boxed_local());
    }

    /// Waits for the next count. Cancel-safe.
    pub(crate) async fn next(&mut self) -> usize {
        if let Some(counts) = &mut self.0
            && let Some(count) = counts.next().await
        {
            return count;
        }
        pending().await
    }
}
