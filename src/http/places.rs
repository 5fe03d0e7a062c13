//! Limits the number of HTTP connections by evicting idle connections. New connections are never rejected, so probes
//! always get a slot.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::AbortHandle;
use rustix::process::{Resource, getrlimit};
use tokio::time::Instant;

/// Maximum number of concurrent HTTP connections. kubesup also limits connections to a quarter of its file descriptor
/// limit.
///
/// Rationale: each connection uses up to 130 KiB of buffers, and child processes, watches and files also need
/// descriptors.
/// At the limit: kubesup closes the longest-idle connection of the client address with the most connections.
const CONNECTIONS: usize = 512;

/// Maximum share in percent of the HTTP connection limit for one client address (one /64 for IPv6).
///
/// Rationale: all clients behind a proxy or port-forward share an address. Kubelet probes need only one or two
/// connections.
/// At the limit: kubesup closes the longest-idle connection of that address.
const ONE_PEER_PERCENT: usize = 50;

/// Maximum number of concurrent TLS handshakes on the HTTP port.
///
/// Rationale: each handshake takes 0.5 ms on the main thread and delays later probes.
/// At the limit: kubesup closes the oldest handshake of the client address with the most handshakes.
const HANDSHAKES: usize = 128;

/// The connection limit divided by this value is the number of connections accepted in one batch.
///
/// Rationale: an accept takes microseconds, but existing connections wait for the whole batch.
const AT_ONCE: usize = 8;

/// The connection limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    all: usize,
    pub(super) one_peer: usize,
    handshakes: usize,
}

impl Bounds {
    /// Derives the limits from this process's file descriptor limit.
    pub(super) fn of_this_process() -> Bounds {
        Bounds::with_descriptors(getrlimit(Resource::Nofile).current)
    }

    fn with_descriptors(most: Option<u64>) -> Bounds {
        let quarter = most.map_or(CONNECTIONS, |most| {
            usize::try_from(most / 4).unwrap_or(CONNECTIONS)
        });
        let all = quarter.clamp(4, CONNECTIONS);
        Bounds {
            all,
            one_peer: (all * ONE_PEER_PERCENT / 100).max(2),
            handshakes: HANDSHAKES.min(all),
        }
    }

    /// Returns the accept batch size. Batching keeps a queued probe from waiting for a response to each earlier
    /// connection.
    pub(super) fn at_once(self) -> usize {
        (self.all / AT_ONCE).max(1)
    }

    /// Returns the maximum number of streams, which are never evicted.
    pub(super) fn streams(self, most: usize) -> usize {
        most.min(self.all / 4).max(1)
    }
}

/// The state of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The TLS handshake is in progress.
    Shaking,
    /// No request has arrived yet.
    New,
    /// At least one request has arrived.
    Asked,
    /// The connection is streaming a response, such as `/v1/watch`.
    Following,
}

/// The slot of one connection.
#[derive(Debug)]
pub(super) struct Place {
    peer: IpAddr,
    begin: Instant,
    handle: AbortHandle,
    /// The [`Stage`], as an integer.
    stage: AtomicU8,
    /// The time of the last handshake or complete request headers, in microseconds since `begin`. Partial data does not
    /// count.
    got_on: AtomicU64,
    /// Whether a read has found no data, which shows that the client is idle rather than unserved.
    silent: AtomicBool,
    /// Whether the connection has responded in this iteration. Its next request must wait for the next iteration.
    answered: AtomicBool,
}

impl Place {
    fn stage(&self) -> Stage {
        match self.stage.load(Ordering::Relaxed) {
            0 => Stage::Shaking,
            1 => Stage::New,
            2 => Stage::Asked,
            _ => Stage::Following,
        }
    }

    fn enter(&self, stage: Stage, now: Instant) {
        self.stage.store(stage as u8, Ordering::Relaxed);
        let since = now.saturating_duration_since(self.begin).as_micros();
        let since = u64::try_from(since).unwrap_or(u64::MAX);
        self.got_on.store(since, Ordering::Relaxed);
    }

    /// Records a completed TLS handshake.
    pub(super) fn shaken(&self, now: Instant) {
        self.enter(Stage::New, now);
    }

    /// Records complete request headers.
    pub(super) fn asked(&self, now: Instant) {
        self.enter(Stage::Asked, now);
    }

    /// Marks the connection as a stream. Streams have a separate limit.
    pub(super) fn follows(&self, now: Instant) {
        self.enter(Stage::Following, now);
    }

    /// Returns the start time of the current request, or `None` for a stream.
    pub(super) fn asked_at(&self) -> Option<Instant> {
        (self.stage() != Stage::Following).then(|| self.got_on_at())
    }

    fn got_on_at(&self) -> Instant {
        self.begin + Duration::from_micros(self.got_on.load(Ordering::Relaxed))
    }

    /// Records that a read found no data.
    pub(super) fn says_nothing(&self) {
        self.silent.store(true, Ordering::Relaxed);
    }

    /// Returns whether the connection is new and the server has not yet read all its data.
    fn is_waiting_for_us(&self) -> bool {
        !self.silent.load(Ordering::Relaxed) && matches!(self.stage(), Stage::Shaking | Stage::New)
    }

    /// Starts a new iteration for this connection.
    pub(super) fn turn(&self) {
        self.answered.store(false, Ordering::Relaxed);
    }

    /// Returns whether the connection has responded in this iteration.
    pub(super) fn has_answered(&self) -> bool {
        self.answered.load(Ordering::Relaxed)
    }

    /// Records a response in this iteration.
    pub(super) fn answers(&self) {
        self.answered.store(true, Ordering::Relaxed);
    }
}

/// The slots of all open connections.
#[derive(Debug)]
pub(super) struct Places {
    bounds: Bounds,
    /// The occupied slots, oldest first.
    taken: Vec<Arc<Place>>,
}

/// The first step of a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Begin {
    /// A TLS handshake.
    Handshake,
    /// The request headers.
    Head,
}

impl Places {
    pub(super) fn new(bounds: Bounds) -> Places {
        Places {
            bounds,
            taken: Vec::new(),
        }
    }

    /// Allocates a slot and aborts other connections as needed. Returns the slot and the number of evictions.
    pub(super) fn take(
        &mut self,
        peer: IpAddr,
        begin: Begin,
        handle: AbortHandle,
        now: Instant,
    ) -> (Arc<Place>, usize) {
        let place = Arc::new(Place {
            peer: of_one(peer),
            begin: now,
            handle,
            stage: AtomicU8::new(match begin {
                Begin::Handshake => Stage::Shaking as u8,
                Begin::Head => Stage::New as u8,
            }),
            got_on: AtomicU64::new(0),
            silent: AtomicBool::new(false),
            answered: AtomicBool::new(false),
        });
        self.taken.push(Arc::clone(&place));
        let mut gone = 0;
        while let Some(index) = self.gives_way(&place) {
            self.close(index);
            gone += 1;
        }
        (place, gone)
    }

    /// Evicts the longest-idle connection of the peer with the most connections. Returns whether a connection was
    /// evicted.
    pub(super) fn make_room(&mut self) -> bool {
        let crowd = self.crowd(|place| place.stage() != Stage::Following);
        let longest = self.longest(|place| crowd.contains(&place.peer));
        longest.map(|index| self.close(index)).is_some()
    }

    /// Returns the number of occupied slots.
    pub(super) fn len(&self) -> usize {
        self.taken.len()
    }

    /// Releases the slot of a closed connection.
    pub(super) fn leave(&mut self, place: &Arc<Place>) {
        self.taken.retain(|other| !Arc::ptr_eq(other, place));
    }

    fn close(&mut self, index: usize) {
        self.taken.remove(index).handle.abort();
    }

    /// Returns the connection to evict for `new`, if a limit is exceeded.
    fn gives_way(&self, new: &Arc<Place>) -> Option<usize> {
        let old = |place: &Place| !std::ptr::eq(place, &raw const **new);
        let shakes = |place: &Place| place.stage() == Stage::Shaking;
        let of_peer = |place: &Place| place.peer == new.peer;
        let count = |which: &dyn Fn(&Place) -> bool| {
            let found = self.taken.iter().filter(|place| which(place));
            found.count()
        };
        if count(&of_peer) > self.bounds.one_peer {
            self.longest(|place| old(place) && of_peer(place))
        } else if count(&shakes) > self.bounds.handshakes {
            let crowd = self.crowd(shakes);
            self.longest(|place| old(place) && shakes(place) && crowd.contains(&place.peer))
        } else if self.taken.len() > self.bounds.all {
            let crowd = self.crowd(|place| place.stage() != Stage::Following);
            self.longest(|place| old(place) && crowd.contains(&place.peer))
        } else {
            None
        }
    }

    /// Returns the peers with the most matching connections.
    fn crowd(&self, which: impl Fn(&Place) -> bool) -> Vec<IpAddr> {
        let mut counts: HashMap<IpAddr, usize> = HashMap::new();
        for place in self.taken.iter().filter(|place| which(place)) {
            *counts.entry(place.peer).or_default() += 1;
        }
        let most = counts.values().copied().max().unwrap_or_default();
        counts.retain(|_, count| *count == most);
        counts.into_keys().collect()
    }

    /// Returns the longest-idle matching connection. Skips streams, and picks unserved connections last.
    fn longest(&self, which: impl Fn(&Place) -> bool) -> Option<usize> {
        let candidates = self.taken.iter().enumerate();
        candidates
            .filter(|(_, place)| place.stage() != Stage::Following && which(place))
            .min_by_key(|(_, place)| (place.is_waiting_for_us(), place.got_on_at()))
            .map(|(index, _)| index)
    }
}

/// Normalizes a peer address: the canonical IPv4 address, or the /64 prefix for IPv6.
fn of_one(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => {
            let host = !u128::from(u64::MAX);
            Ipv6Addr::from_bits(address.to_bits() & host).into()
        }
    }
}

#[cfg(test)]
mod tests;
