//! Tracks the last API server contact, the error count and the relist count of each watch.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::answer::{Pages, Unfit};
use kubesup_common::backoff::exponential;
use kubesup_state::WatchKey;

/// The freshness of all running watches. Errors and relists wake receivers, but `last_contact` updates do not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Freshness {
    /// The freshness of each watch.
    pub watches: BTreeMap<WatchKey, WatchFreshness>,
}

/// The freshness of one watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchFreshness {
    /// The time of the last successful response or watch data, which determines the age of the cluster state.
    ///
    /// Bookmarks refresh an idle watch about once a minute. A resource kind without any changes may get no bookmarks
    /// (observed with Kubernetes 1.37), so contact can be up to 290 s apart
    /// ([`super::timeouts::Timeouts::watch_seconds`]). A staleness threshold should be higher than that. A dead
    /// connection is reported sooner, as an error.
    pub last_contact: Option<Instant>,
    /// The number of complete lists after the first.
    pub relists: u64,
    /// The number of failures since the watch started.
    pub errors: u64,
}

/// State that is shared between the transport and one watch. Clones refer to the same watch.
#[derive(Debug, Clone)]
pub(super) struct Contact {
    key: WatchKey,
    freshness: watch::Sender<Freshness>,
    line: watch::Sender<Line>,
}

/// The transport-level state of one watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Line {
    /// When the last watch request was sent.
    requested: Option<Instant>,
    /// When the last watch request received successful response headers.
    standing: Option<Instant>,
    /// The `Retry-After` delay of the last response.
    retry_after: Option<Duration>,
    /// The number of consecutive short-lived watches.
    short: u32,
    /// The minimum interval between watch requests.
    apart: Duration,
    /// The page count and size of the last list.
    pages: Pages,
    /// The loss count at which this watch was last verified to have missed no events.
    proven: Option<u64>,
    /// When the watch first resumed after a lost connection without a relist.
    resumed: Option<Instant>,
    /// When the watch started to wait for the version probe. Cleared once the wait is reported as an error.
    doubted: Option<Instant>,
    /// When the streaming list in progress last received data.
    streams: Option<Instant>,
}

/// Marks a watch as waiting for the version probe until dropped.
pub(super) struct Doubt<'a>(&'a Contact);

impl Drop for Doubt<'_> {
    fn drop(&mut self) {
        self.0.line.send_modify(|line| line.doubted = None);
    }
}

/// A watch is short-lived if it lasts less than this multiple of the minimum request interval.
///
/// Rationale: proxies close idle connections later than this.
const NOT_SHORT: u32 = 10;

impl Contact {
    /// Registers a watch and starts tracking it.
    pub(super) fn new(key: WatchKey, freshness: watch::Sender<Freshness>) -> Contact {
        freshness.send_modify(|all| {
            all.watches.insert(key.clone(), WatchFreshness::default());
        });
        Contact {
            key,
            freshness,
            line: watch::Sender::default(),
        }
    }

    /// Records contact with the server. Does not wake receivers, because every frame calls this.
    pub(super) fn heard(&self) {
        self.freshness.send_if_modified(|all| {
            if let Some(watch) = all.watches.get_mut(&self.key) {
                watch.last_contact = Some(Instant::now());
            }
            false
        });
    }

    /// Counts a relist.
    pub(super) fn relisted(&self) {
        self.count(|watch| watch.relists += 1);
    }

    /// Counts a failure.
    pub(super) fn failed(&self) {
        self.count(|watch| watch.errors += 1);
    }

    fn count(&self, change: impl FnOnce(&mut WatchFreshness)) {
        self.freshness.send_modify(|all| {
            // Do not recreate the entry of a stopped watch.
            if let Some(watch) = all.watches.get_mut(&self.key) {
                change(watch);
            }
        });
    }

    /// Schedules the next watch request and returns its time. The interval starts at `min_interval` and doubles after
    /// each short-lived watch, up to `longest`.
    pub(super) fn request_watch(&self, apart: Duration, longest: Duration) -> Instant {
        let now = Instant::now();
        let mut due = now;
        self.line.send_modify(|line| {
            line.apart = apart;
            let apart = exponential(apart, line.short, longest.max(apart));
            due = line.requested.map_or(now, |last| now.max(last + apart));
            line.requested = Some(due);
        });
        due
    }

    /// Records the duration of a watch that has ended.
    pub(super) fn ended(&self, stood: Duration) {
        self.line.send_modify(|line| {
            line.short = if stood < NOT_SHORT * line.apart {
                line.short.saturating_add(1)
            } else {
                0
            };
        });
    }

    /// Records a list page that was requested at the loss count `losses`.
    pub(super) fn listed(&self, losses: u64, continued: bool, bytes: usize) -> Result<(), Unfit> {
        let mut added = Ok(());
        self.line.send_modify(|line| {
            line.proven = Some(losses);
            line.resumed = None;
            added = line.pages.add(continued, bytes);
        });
        if added.is_ok() {
            self.heard();
        }
        added
    }

    /// Clears the last request time, so that the next watch request is not delayed.
    pub(super) fn unrequested(&self) {
        self.line.send_modify(|line| line.requested = None);
    }

    /// Records the start of a streaming list that was requested at the loss count `losses`.
    pub(super) fn streams(&self, losses: u64) {
        self.line.send_modify(|line| {
            line.proven = Some(losses);
            line.resumed = None;
            line.pages = Pages::default();
            line.streams.get_or_insert_with(Instant::now);
        });
    }

    /// Records that the streaming list completed or was abandoned.
    pub(super) fn streamed(&self) {
        self.line.send_modify(|line| line.streams = None);
    }

    /// Records received watch data. The list size limit applies during a streaming list.
    pub(super) fn came(&self, bytes: usize) -> Result<(), Unfit> {
        let mut added = Ok(());
        self.line.send_if_modified(|line| {
            if let Some(last) = &mut line.streams {
                *last = Instant::now();
                added = line.pages.grow(bytes);
            }
            false
        });
        if added.is_ok() {
            self.heard();
        }
        added
    }

    /// Returns whether the watch was verified to have missed no events at the loss count `losses`.
    pub(super) fn is_proven(&self, losses: u64) -> bool {
        self.line.borrow().proven == Some(losses)
    }

    /// Records that the watch can resume without a relist at the loss count `losses`.
    pub(super) fn proven(&self, losses: u64) {
        self.line.send_modify(|line| {
            line.proven = Some(losses);
            // Keep the first resume time. Otherwise, frequent connection losses would postpone the relist forever.
            line.resumed.get_or_insert_with(Instant::now);
        });
    }

    /// Waits until `time` has passed since the first resume without a relist. Cancel-safe.
    pub(super) async fn unlisted_for(&self, time: Duration) {
        self.lasts(|line| line.resumed, time).await;
    }

    /// Waits until a streaming list has received no data for `time`. Cancel-safe.
    pub(super) async fn streams_for(&self, time: Duration) {
        self.lasts(|line| line.streams, time).await;
    }

    async fn lasts(&self, since: fn(&Line) -> Option<Instant>, time: Duration) {
        let mut line = self.line.subscribe();
        loop {
            // Cannot fail, because `self` owns the sender.
            let began = line.wait_for(|line| since(line).is_some()).await;
            let Some(began) = began.ok().and_then(|line| since(&line)) else {
                return;
            };
            tokio::time::sleep_until(began + time).await;
            if since(&line.borrow()) == Some(began) {
                return;
            }
        }
    }

    /// Marks the watch as waiting for the version probe.
    pub(super) fn doubted(&self) -> Doubt<'_> {
        self.line
            .send_modify(|line| line.doubted = Some(Instant::now()));
        Doubt(self)
    }

    /// Waits until a version probe has been pending for `time`. Completes once for each probe. Cancel-safe.
    pub(super) async fn in_doubt_for(&self, time: Duration) {
        let mut line = self.line.subscribe();
        loop {
            // Cannot fail, because `self` owns the sender.
            let since = line.wait_for(|line| line.doubted.is_some()).await;
            let Some(since) = since.ok().and_then(|line| line.doubted) else {
                return;
            };
            tokio::time::sleep_until(since + time).await;
            let told = self.line.send_if_modified(|line| {
                let still = line.doubted == Some(since);
                if still {
                    line.doubted = None;
                }
                still
            });
            if told {
                return;
            }
        }
    }

    /// Records that a watch is established.
    pub(super) fn stands(&self) {
        self.line.send_modify(|line| {
            line.standing = Some(Instant::now());
            line.retry_after = None;
        });
        self.heard();
    }

    /// Records an error response.
    pub(super) fn refused(&self, retry_after: Option<Duration>) {
        self.line.send_modify(|line| line.retry_after = retry_after);
    }

    /// Takes the `Retry-After` delay of the last error response.
    pub(super) fn take_retry_after(&self) -> Option<Duration> {
        let mut asked = None;
        self.line
            .send_modify(|line| asked = line.retry_after.take());
        asked
    }

    /// Waits until a watch that was established after `failure` has lasted for `steady`. Cancel-safe.
    pub(super) async fn steady(&self, failure: Instant, steady: Duration) {
        let mut line = self.line.subscribe();
        loop {
            let again = |line: &Line| line.standing.is_some_and(|since| since >= failure);
            // Cannot fail, because `self` owns the sender.
            let Ok(since) = line.wait_for(again).await.map(|line| line.standing) else {
                return;
            };
            let Some(since) = since else { return };
            tokio::time::sleep_until(since + steady).await;
            if line.borrow().standing == Some(since) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contact() -> (Contact, watch::Receiver<Freshness>) {
        let (sender, receiver) = watch::channel(Freshness::default());
        let contact = Contact::new(WatchKey::Pod, sender);
        (contact, receiver)
    }

    fn accounts(receiver: &watch::Receiver<Freshness>) -> WatchFreshness {
        receiver
            .borrow()
            .watches
            .get(&WatchKey::Pod)
            .cloned()
            .unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn contact_updates_timestamp_without_waking_receivers() {
        let (contact, mut receiver) = contact();
        receiver.mark_unchanged();
        contact.heard();
        assert!(!receiver.has_changed().unwrap());
        assert_eq!(accounts(&receiver).last_contact, Some(Instant::now()));
        contact.failed();
        assert!(receiver.has_changed().unwrap());
        assert_eq!(accounts(&receiver).errors, 1);
    }

    #[test]
    fn stopped_watch_is_not_tracked_again() {
        let (contact, receiver) = contact();
        contact.freshness.send_modify(|all| all.watches.clear());
        contact.failed();
        assert_eq!(*receiver.borrow(), Freshness::default());
    }

    #[tokio::test(start_paused = true)]
    async fn watch_requests_respect_minimum_interval() {
        let (contact, _receiver) = contact();
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let request = || (contact.request_watch(second, second * 30) - start).as_secs();
        assert_eq!([request(), request()], [0, 1]);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(request(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn short_lived_watches_back_off_until_stable() {
        let (contact, _receiver) = contact();
        let second = Duration::from_secs(1);
        let apart = |stood| {
            let last = contact.request_watch(second, second * 30);
            contact.ended(stood);
            (contact.request_watch(second, second * 30) - last).as_secs()
        };
        let short = [0; 6].map(|_| apart(second * 2));
        assert_eq!(short, [2, 4, 8, 16, 30, 30]);
        assert_eq!(apart(second * 20), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn resumed_watch_is_due_for_relist_until_listed() {
        let (contact, _receiver) = contact();
        let minute = Duration::from_secs(60);
        contact.proven(1);
        assert!(contact.is_proven(1) && !contact.is_proven(2));
        let since = Instant::now();
        contact.unlisted_for(minute).await;
        assert_eq!(since.elapsed(), minute);
        contact.listed(2, false, 1).unwrap();
        let mut due = Box::pin(contact.unlisted_for(minute));
        assert!(futures::poll!(&mut due).is_pending());
        tokio::time::advance(2 * minute).await;
        assert!(futures::poll!(&mut due).is_pending());
    }

    #[tokio::test(start_paused = true)]
    async fn list_size_limit_applies_only_during_streaming_list() {
        let (contact, _receiver) = contact();
        let mebi = 1 << 20;
        assert_eq!(contact.came(100 * mebi), Ok(()), "no list is in progress");
        contact.streams(0);
        assert!(contact.is_proven(0));
        assert_eq!(contact.came(64 * mebi), Ok(()));
        let unfit = contact.came(1).unwrap_err().to_string();
        assert_eq!(unfit, "is too large: a list exceeds 64 MiB");
        contact.streamed();
        assert_eq!(contact.came(mebi), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn further_losses_do_not_postpone_relist() {
        let (contact, _receiver) = contact();
        let minute = Duration::from_secs(60);
        let since = Instant::now();
        for loss in 1..4 {
            contact.proven(loss);
            tokio::time::advance(minute / 4).await;
        }
        contact.unlisted_for(minute).await;
        assert_eq!(since.elapsed(), minute);
    }

    #[tokio::test(start_paused = true)]
    async fn watch_is_steady_only_if_established_after_failure() {
        let (contact, _receiver) = contact();
        contact.stands();
        tokio::time::advance(Duration::from_secs(1)).await;
        let failure = Instant::now();
        let second = Duration::from_secs(1);
        let mut steady = Box::pin(contact.steady(failure, second));
        assert!(futures::poll!(&mut steady).is_pending());
        tokio::time::advance(Duration::from_secs(9)).await;
        assert!(futures::poll!(&mut steady).is_pending());
        contact.stands();
        steady.await;
        assert_eq!(Instant::now(), failure + second * 10);
    }
}
