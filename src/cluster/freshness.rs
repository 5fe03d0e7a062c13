//! Tracks the last API server contact, the error count and the relist count of each watch.

use std::collections::BTreeMap;
use std::time::Duration;

use kubesup_settings::backoff::exponential;
use kubesup_state::WatchKey;
use tokio::sync::watch;
use tokio::time::Instant;

use super::response::{InvalidResponse, Pages};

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
    wire: watch::Sender<WireState>,
}

/// The transport-level state of one watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct WireState {
    /// When the last watch request was sent.
    requested: Option<Instant>,
    /// When the last watch request received successful response headers.
    established_at: Option<Instant>,
    /// The `Retry-After` delay of the last response.
    retry_after: Option<Duration>,
    /// The number of consecutive short-lived watches.
    short: u32,
    /// The minimum interval between watch requests.
    min_interval: Duration,
    /// The page count and size of the last list.
    pages: Pages,
    /// The loss count at which this watch was last verified to have missed no events.
    verified: Option<u64>,
    /// When the watch first resumed after a lost connection without a relist.
    resumed: Option<Instant>,
    /// When the watch started to wait for the version probe. Cleared once the wait is reported as an error.
    probe_pending: Option<Instant>,
    /// When the streaming list in progress last received data.
    streaming_list: Option<Instant>,
}

/// Marks a watch as waiting for the version probe until dropped.
pub(super) struct PendingProbe<'a>(&'a Contact);

impl Drop for PendingProbe<'_> {
    fn drop(&mut self) {
        self.0.wire.send_modify(|wire| wire.probe_pending = None);
    }
}

/// A watch is short-lived if it lasts less than this multiple of the minimum request interval.
///
/// Proxies close idle connections later than this.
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
            wire: watch::Sender::default(),
        }
    }

    /// Records contact with the server. Does not wake receivers, because every frame calls this.
    pub(super) fn record_contact(&self) {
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
    pub(super) fn request_watch(&self, min_interval: Duration, longest: Duration) -> Instant {
        let now = Instant::now();
        let mut due = now;
        self.wire.send_modify(|wire| {
            wire.min_interval = min_interval;
            let min_interval = exponential(min_interval, wire.short, longest.max(min_interval));
            due = wire
                .requested
                .map_or(now, |last| now.max(last + min_interval));
            wire.requested = Some(due);
        });
        due
    }

    /// Records the duration of a watch that has ended.
    pub(super) fn ended(&self, lasted: Duration) {
        self.wire.send_modify(|wire| {
            wire.short = if lasted < NOT_SHORT * wire.min_interval {
                wire.short.saturating_add(1)
            } else {
                0
            };
        });
    }

    /// Records a list page that was requested at the loss count `losses`.
    pub(super) fn listed(
        &self,
        losses: u64,
        continued: bool,
        bytes: usize,
    ) -> Result<(), InvalidResponse> {
        let mut added = Ok(());
        self.wire.send_modify(|wire| {
            wire.verified = Some(losses);
            wire.resumed = None;
            added = wire.pages.add(continued, bytes);
        });
        if added.is_ok() {
            self.record_contact();
        }
        added
    }

    /// Clears the last request time, so that the next watch request is not delayed.
    pub(super) fn clear_request(&self) {
        self.wire.send_modify(|wire| wire.requested = None);
    }

    /// Records the start of a streaming list that was requested at the loss count `losses`.
    pub(super) fn streaming_list(&self, losses: u64) {
        self.wire.send_modify(|wire| {
            wire.verified = Some(losses);
            wire.resumed = None;
            wire.pages = Pages::default();
            wire.streaming_list.get_or_insert_with(Instant::now);
        });
    }

    /// Records that the streaming list completed or was abandoned.
    pub(super) fn streaming_list_ended(&self) {
        self.wire.send_modify(|wire| wire.streaming_list = None);
    }

    /// Records received watch data. The list size limit applies during a streaming list, except for selected
    /// ConfigMaps, whose excess the watch discards.
    pub(super) fn received(&self, bytes: usize) -> Result<(), InvalidResponse> {
        let mut added = Ok(());
        self.wire.send_if_modified(|wire| {
            if let Some(last) = &mut wire.streaming_list {
                *last = Instant::now();
                if !matches!(self.key, WatchKey::SelectedConfigMaps { .. }) {
                    added = wire.pages.grow(bytes);
                }
            }
            false
        });
        if added.is_ok() {
            self.record_contact();
        }
        added
    }

    /// Returns whether the watch was verified to have missed no events at the loss count `losses`.
    pub(super) fn is_verified(&self, losses: u64) -> bool {
        self.wire.borrow().verified == Some(losses)
    }

    /// Records that the watch can resume without a relist at the loss count `losses`.
    pub(super) fn verified(&self, losses: u64) {
        self.wire.send_modify(|wire| {
            wire.verified = Some(losses);
            // Keep the first resume time. Otherwise, frequent connection losses would postpone the relist forever.
            wire.resumed.get_or_insert_with(Instant::now);
        });
    }

    /// Waits until `time` has passed since the first resume without a relist. Cancel-safe.
    pub(super) async fn unlisted_for(&self, time: Duration) {
        self.lasts(|wire| wire.resumed, time).await;
    }

    /// Waits until a streaming list has received no data for `time`. Cancel-safe.
    pub(super) async fn streaming_list_idle_for(&self, time: Duration) {
        self.lasts(|wire| wire.streaming_list, time).await;
    }

    async fn lasts(&self, since: fn(&WireState) -> Option<Instant>, time: Duration) {
        let mut wire = self.wire.subscribe();
        loop {
            // Cannot fail, because `self` owns the sender.
            let began = wire.wait_for(|wire| since(wire).is_some()).await;
            let Some(began) = began.ok().and_then(|wire| since(&wire)) else {
                return;
            };
            tokio::time::sleep_until(began + time).await;
            if since(&wire.borrow()) == Some(began) {
                return;
            }
        }
    }

    /// Marks the watch as waiting for the version probe.
    pub(super) fn probe_pending(&self) -> PendingProbe<'_> {
        self.wire
            .send_modify(|wire| wire.probe_pending = Some(Instant::now()));
        PendingProbe(self)
    }

    /// Waits until a version probe has been pending for `time`. Completes once for each probe. Cancel-safe.
    pub(super) async fn probe_pending_for(&self, time: Duration) {
        let mut wire = self.wire.subscribe();
        loop {
            // Cannot fail, because `self` owns the sender.
            let since = wire.wait_for(|wire| wire.probe_pending.is_some()).await;
            let Some(since) = since.ok().and_then(|wire| wire.probe_pending) else {
                return;
            };
            tokio::time::sleep_until(since + time).await;
            let cleared = self.wire.send_if_modified(|wire| {
                let still = wire.probe_pending == Some(since);
                if still {
                    wire.probe_pending = None;
                }
                still
            });
            if cleared {
                return;
            }
        }
    }

    /// Records that a watch is established.
    pub(super) fn mark_established(&self) {
        self.wire.send_modify(|wire| {
            wire.established_at = Some(Instant::now());
            wire.retry_after = None;
        });
        self.record_contact();
    }

    /// Records an error response.
    pub(super) fn rejected(&self, retry_after: Option<Duration>) {
        self.wire.send_modify(|wire| wire.retry_after = retry_after);
    }

    /// Takes the `Retry-After` delay of the last error response.
    pub(super) fn take_retry_after(&self) -> Option<Duration> {
        let mut delay = None;
        self.wire
            .send_modify(|wire| delay = wire.retry_after.take());
        delay
    }

    /// Waits until a watch that was established after `failure` has lasted for `steady`. Cancel-safe.
    pub(super) async fn steady(&self, failure: Instant, steady: Duration) {
        let mut wire = self.wire.subscribe();
        loop {
            let again =
                |wire: &WireState| wire.established_at.is_some_and(|since| since >= failure);
            // Cannot fail, because `self` owns the sender.
            let Ok(since) = wire.wait_for(again).await.map(|wire| wire.established_at) else {
                return;
            };
            let Some(since) = since else { return };
            tokio::time::sleep_until(since + steady).await;
            if wire.borrow().established_at == Some(since) {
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

    fn pod_freshness(receiver: &watch::Receiver<Freshness>) -> WatchFreshness {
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
        contact.record_contact();
        assert!(!receiver.has_changed().unwrap());
        assert_eq!(pod_freshness(&receiver).last_contact, Some(Instant::now()));
        contact.failed();
        assert!(receiver.has_changed().unwrap());
        assert_eq!(pod_freshness(&receiver).errors, 1);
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
        let min_interval = |lasted| {
            let last = contact.request_watch(second, second * 30);
            contact.ended(lasted);
            (contact.request_watch(second, second * 30) - last).as_secs()
        };
        let short = [0; 6].map(|_| min_interval(second * 2));
        assert_eq!(short, [2, 4, 8, 16, 30, 30]);
        assert_eq!(min_interval(second * 20), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn resumed_watch_is_due_for_relist_until_listed() {
        let (contact, _receiver) = contact();
        let minute = Duration::from_secs(60);
        contact.verified(1);
        assert!(contact.is_verified(1) && !contact.is_verified(2));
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
        assert_eq!(
            contact.received(100 * mebi),
            Ok(()),
            "no list is in progress"
        );
        contact.streaming_list(0);
        assert!(contact.is_verified(0));
        assert_eq!(contact.received(64 * mebi), Ok(()));
        let invalid = contact.received(1).unwrap_err().to_string();
        assert_eq!(invalid, "is too large: a list exceeds 64 MiB");
        contact.streaming_list_ended();
        assert_eq!(contact.received(mebi), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn further_losses_do_not_postpone_relist() {
        let (contact, _receiver) = contact();
        let minute = Duration::from_secs(60);
        let since = Instant::now();
        for loss in 1..4 {
            contact.verified(loss);
            tokio::time::advance(minute / 4).await;
        }
        contact.unlisted_for(minute).await;
        assert_eq!(since.elapsed(), minute);
    }

    #[tokio::test(start_paused = true)]
    async fn watch_is_steady_only_if_established_after_failure() {
        let (contact, _receiver) = contact();
        contact.mark_established();
        tokio::time::advance(Duration::from_secs(1)).await;
        let failure = Instant::now();
        let second = Duration::from_secs(1);
        let mut steady = Box::pin(contact.steady(failure, second));
        assert!(futures::poll!(&mut steady).is_pending());
        tokio::time::advance(Duration::from_secs(9)).await;
        assert!(futures::poll!(&mut steady).is_pending());
        contact.mark_established();
        steady.await;
        assert_eq!(Instant::now(), failure + second * 10);
    }
}
