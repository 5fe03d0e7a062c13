//! Owns how old the view is: for each watch when the API server was last heard, and how often it failed or was listed
//! anew. Never judges whether that is too old.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::answer::{Pages, Unfit};
use kubesup_common::backoff::exponential;
use kubesup_state::WatchKey;

/// All watches that run now. Receivers are woken by errors and lists; `last_contact` moves in silence.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Freshness {
    /// By watch.
    pub watches: BTreeMap<WatchKey, WatchFreshness>,
}

/// One watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchFreshness {
    /// When the server was last heard: the head of a successful answer, or a frame of its body. Its age is the age of
    /// the view. Bookmarks keep an idle watch young, about once a minute, but a kind in which nothing happens may get
    /// none (seen with Kubernetes 1.37): then only the next watch is heard, after up to 290 s
    /// ([`super::timeouts::Timeouts::watch_seconds`]). A limit for "too old" belongs above that; a dead connection
    /// shows sooner, as an error.
    pub last_contact: Option<Instant>,
    /// Complete lists after the first.
    pub relists: u64,
    /// Failures since the watch was started.
    pub errors: u64,
}

/// What the transport and one watch tell each other. Cheap to clone; all clones are the same watch.
#[derive(Debug, Clone)]
pub(super) struct Contact {
    key: WatchKey,
    freshness: watch::Sender<Freshness>,
    line: watch::Sender<Line>,
}

/// The state of one watch on the wire.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Line {
    /// When the last watch request was sent.
    requested: Option<Instant>,
    /// Since when a watch stands, that is, when the head of a successful answer to a watch request came.
    standing: Option<Instant>,
    /// The pause that the last answer asked for.
    retry_after: Option<Duration>,
    /// Watches that ended soon, in a row.
    short: u32,
    /// The least distance between two watch requests.
    apart: Duration,
    /// The pages of the list that came last.
    pages: Pages,
    /// The loss after which it was last sure that this watch misses nothing.
    proven: Option<u64>,
    /// Since when a watch goes on from before a loss, without a list.
    resumed: Option<Instant>,
    /// Since when it waits to hear whether it misses anything; `None` also once that was told as its trouble.
    doubted: Option<Instant>,
    /// When a list that streams and has not come to its end brought something last.
    streams: Option<Instant>,
}

/// A watch that waits to hear whether it misses anything, until this is dropped.
pub(super) struct Doubt<'a>(&'a Contact);

impl Drop for Doubt<'_> {
    fn drop(&mut self) {
        self.0.line.send_modify(|line| line.doubted = None);
    }
}

/// A watch that stood for so many times the least distance between two did not end soon.
///
/// Limit: a proxy that ends what is idle does so later.
/// At it: the watch counts as one that lived.
const NOT_SHORT: u32 = 10;

impl Contact {
    /// Starts the accounts of this watch.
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

    /// Notes that the server was heard. Wakes nobody: this happens with each frame.
    pub(super) fn heard(&self) {
        self.freshness.send_if_modified(|all| {
            if let Some(watch) = all.watches.get_mut(&self.key) {
                watch.last_contact = Some(Instant::now());
            }
            false
        });
    }

    /// Counts one complete list after the first.
    pub(super) fn relisted(&self) {
        self.count(|watch| watch.relists += 1);
    }

    /// Counts one failure.
    pub(super) fn failed(&self) {
        self.count(|watch| watch.errors += 1);
    }

    fn count(&self, change: impl FnOnce(&mut WatchFreshness)) {
        self.freshness.send_modify(|all| {
            // A watch that has been stopped has no accounts any more, and must not get new ones.
            if let Some(watch) = all.watches.get_mut(&self.key) {
                change(watch);
            }
        });
    }

    /// When the next watch request may be sent, so that two are `apart`, and twice that after each that ended soon, up to
    /// `longest`; notes that it will be.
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

    /// Notes that a watch has ended after this time.
    pub(super) fn ended(&self, stood: Duration) {
        self.line.send_modify(|line| {
            line.short = if stood < NOT_SHORT * line.apart {
                line.short.saturating_add(1)
            } else {
                0
            };
        });
    }

    /// Notes a page of a list, which was asked for after so many losses.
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

    /// Notes that what was asked for was no watch: the next one need not wait for it.
    pub(super) fn unrequested(&self) {
        self.line.send_modify(|line| line.requested = None);
    }

    /// Notes that a watch begins with a list, which was asked for after so many losses.
    pub(super) fn streams(&self, losses: u64) {
        self.line.send_modify(|line| {
            line.proven = Some(losses);
            line.resumed = None;
            line.pages = Pages::default();
            line.streams.get_or_insert_with(Instant::now);
        });
    }

    /// Notes that no list streams: it is whole, or given up.
    pub(super) fn streamed(&self) {
        self.line.send_modify(|line| line.streams = None);
    }

    /// Notes lines of a watch, of so many bytes. Those that are a list have the bound of one.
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

    /// Whether nothing is missed, though a connection was lost so many times.
    pub(super) fn is_proven(&self, losses: u64) -> bool {
        self.line.borrow().proven == Some(losses)
    }

    /// Notes that a watch may go on, without a list, after so many losses.
    pub(super) fn proven(&self, losses: u64) {
        self.line.send_modify(|line| {
            line.proven = Some(losses);
            // The first loss since the last list counts: where connections are lost often, there would never be one.
            line.resumed.get_or_insert_with(Instant::now);
        });
    }

    /// Waits until a watch that went on after a loss has done so for this time, however many followed. Cancel-safe.
    pub(super) async fn unlisted_for(&self, time: Duration) {
        self.lasts(|line| line.resumed, time).await;
    }

    /// Waits until a list that streams has brought nothing for this time, not even its end. Cancel-safe.
    pub(super) async fn streams_for(&self, time: Duration) {
        self.lasts(|line| line.streams, time).await;
    }

    async fn lasts(&self, since: fn(&Line) -> Option<Instant>, time: Duration) {
        let mut line = self.line.subscribe();
        loop {
            // The sender lives in `self`.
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

    /// Notes that a watch waits to hear whether it misses anything.
    pub(super) fn doubted(&self) -> Doubt<'_> {
        self.line
            .send_modify(|line| line.doubted = Some(Instant::now()));
        Doubt(self)
    }

    /// Waits until a watch has waited for that so long, once each time. Cancel-safe.
    pub(super) async fn in_doubt_for(&self, time: Duration) {
        let mut line = self.line.subscribe();
        loop {
            // The sender lives in `self`.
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

    /// Notes that a watch stands.
    pub(super) fn stands(&self) {
        self.line.send_modify(|line| {
            line.standing = Some(Instant::now());
            line.retry_after = None;
        });
        self.heard();
    }

    /// Notes an answer that was no success.
    pub(super) fn refused(&self, retry_after: Option<Duration>) {
        self.line.send_modify(|line| line.retry_after = retry_after);
    }

    /// The pause that the last failed answer asked for, once.
    pub(super) fn take_retry_after(&self) -> Option<Duration> {
        let mut asked = None;
        self.line
            .send_modify(|line| asked = line.retry_after.take());
        asked
    }

    /// Waits until a watch that was begun after `failure` has stood for `steady`. Cancel-safe.
    pub(super) async fn steady(&self, failure: Instant, steady: Duration) {
        let mut line = self.line.subscribe();
        loop {
            let again = |line: &Line| line.standing.is_some_and(|since| since >= failure);
            // The sender lives in `self`.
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
    async fn hearing_moves_the_age_without_waking_readers() {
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
    fn a_stopped_watch_gets_no_new_accounts() {
        let (contact, receiver) = contact();
        contact.freshness.send_modify(|all| all.watches.clear());
        contact.failed();
        assert_eq!(*receiver.borrow(), Freshness::default());
    }

    #[tokio::test(start_paused = true)]
    async fn watch_requests_keep_their_distance() {
        let (contact, _receiver) = contact();
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let request = || (contact.request_watch(second, second * 30) - start).as_secs();
        assert_eq!([request(), request()], [0, 1]);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(request(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn watches_that_end_soon_come_farther_and_farther_apart_until_one_stands() {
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
    async fn a_watch_that_goes_on_after_a_loss_is_due_for_a_list_until_there_is_one() {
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
    async fn a_streamed_list_has_the_bound_of_a_list_and_the_watch_after_it_has_none() {
        let (contact, _receiver) = contact();
        let mebi = 1 << 20;
        assert_eq!(contact.came(100 * mebi), Ok(()), "it is no list");
        contact.streams(0);
        assert!(contact.is_proven(0));
        assert_eq!(contact.came(64 * mebi), Ok(()));
        let unfit = contact.came(1).unwrap_err().to_string();
        assert_eq!(unfit, "is too large: a list has more than 64 MiB");
        contact.streamed();
        assert_eq!(contact.came(mebi), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn further_losses_do_not_put_off_the_list_that_is_due_after_the_first() {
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
    async fn a_watch_is_steady_only_when_it_stood_after_the_failure() {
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
