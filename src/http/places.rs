//! Owns the places of connections: who has one, since when, and who gives way when there are too many. Never refuses a new
//! one, so that a probe always finds a place, and never looks at what a connection says.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use futures::future::AbortHandle;
use rustix::process::{Resource, getrlimit};
use tokio::time::Instant;

/// Connections to the HTTP port at a time, of which they have a quarter of the descriptors that kubesup may open at most.
///
/// Limit: probes, scrapers and a few people, each with some 130 KiB of buffers at worst; three quarters of the descriptors
/// are left for children, watches and files.
/// At it: the one that has done nothing for the longest time, of the peer that has most, is closed for the new one.
const CONNECTIONS: usize = 512;

/// Connections from one peer address at a time (of IPv6 from one /64), of all places so many parts in a hundred.
///
/// Limit: behind one address are all clients of a proxy or a port-forward, so that it is half; the kubelet's probes, from the
/// address of its node, need one or two at a time.
/// At it: the one of this address that has done nothing for the longest time is closed for the new one.
const ONE_PEER_PERCENT: usize = 50;

/// TLS handshakes under way at a time.
///
/// Limit: each costs half a millisecond of the one thread, and a probe waits behind all that have begun before it.
/// At it: the longest one, of the peer that has most, is closed for the new one.
const HANDSHAKES: usize = 128;

/// Of all places, the part that is taken at once.
///
/// Limit: to accept one takes microseconds, and those that have a place wait for it.
/// At it: those have their turn, and then the next come.
const AT_ONCE: usize = 8;

/// How many there may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    all: usize,
    pub(super) one_peer: usize,
    handshakes: usize,
}

impl Bounds {
    /// What follows from the number of descriptors that this process may open.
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

    /// So many are accepted before those that are there have their turn again: a probe that waits behind others in the kernel's queue does
    /// not wait for an answer to each of them.
    pub(super) fn at_once(self) -> usize {
        (self.all / AT_ONCE).max(1)
    }

    /// Of these so many may be streams, which never give way.
    pub(super) fn streams(self, most: usize) -> usize {
        most.min(self.all / 4).max(1)
    }
}

/// What a connection is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// TLS.
    Shaking,
    /// Connected; nothing was asked yet.
    New,
    /// Something was asked; it is answered, or was.
    Asked,
    /// It follows `/v1/watch`.
    Following,
}

/// The place of one connection.
#[derive(Debug)]
pub(super) struct Place {
    peer: IpAddr,
    begin: Instant,
    handle: AbortHandle,
    /// Of [`Stage`].
    stage: AtomicU8,
    /// When it last got on, in microseconds since `begin`: came, shook hands, asked. Bytes alone do not count.
    got_on: AtomicU64,
    /// It was read from, and there was nothing: the silence is the client's and not ours.
    silent: AtomicBool,
    /// It has answered in this turn of the thread; the next request has to wait for the next one.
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

    /// TLS stands.
    pub(super) fn shaken(&self, now: Instant) {
        self.enter(Stage::New, now);
    }

    /// A whole head came.
    pub(super) fn asked(&self, now: Instant) {
        self.enter(Stage::Asked, now);
    }

    /// The answer is a stream that has its own bound.
    pub(super) fn follows(&self, now: Instant) {
        self.enter(Stage::Following, now);
    }

    /// Since when the answer is being taken; `None` for a stream, which has no end.
    pub(super) fn asked_at(&self) -> Option<Instant> {
        (self.stage() != Stage::Following).then(|| self.got_on_at())
    }

    fn got_on_at(&self) -> Instant {
        self.begin + Duration::from_micros(self.got_on.load(Ordering::Relaxed))
    }

    /// There was nothing to read.
    pub(super) fn says_nothing(&self) {
        self.silent.store(true, Ordering::Relaxed);
    }

    /// It came, and we have not come to look at what it says.
    fn is_waiting_for_us(&self) -> bool {
        !self.silent.load(Ordering::Relaxed) && matches!(self.stage(), Stage::Shaking | Stage::New)
    }

    /// A turn of the thread begins for this connection.
    pub(super) fn turn(&self) {
        self.answered.store(false, Ordering::Relaxed);
    }

    /// Whether it has answered in this turn.
    pub(super) fn has_answered(&self) -> bool {
        self.answered.load(Ordering::Relaxed)
    }

    /// It has.
    pub(super) fn answers(&self) {
        self.answered.store(true, Ordering::Relaxed);
    }
}

/// All places that are taken.
#[derive(Debug)]
pub(super) struct Places {
    bounds: Bounds,
    /// The newest is the last, but for the order in which others leave.
    taken: Vec<Arc<Place>>,
}

/// Whether a handshake comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Begin {
    /// It does.
    Handshake,
    /// The first head is next.
    Head,
}

impl Places {
    pub(super) fn new(bounds: Bounds) -> Places {
        Places {
            bounds,
            taken: Vec::new(),
        }
    }

    /// A place for a new connection; whoever gives way for it is told by its handle. How many do.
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

    /// Closes the one that has done nothing for the longest time, of the peer that has most. Whether there was one.
    pub(super) fn make_room(&mut self) -> bool {
        let crowd = self.crowd(|place| place.stage() != Stage::Following);
        let longest = self.longest(|place| crowd.contains(&place.peer));
        longest.map(|index| self.close(index)).is_some()
    }

    /// How many are taken.
    pub(super) fn len(&self) -> usize {
        self.taken.len()
    }

    /// A connection has ended.
    pub(super) fn leave(&mut self, place: &Arc<Place>) {
        self.taken.retain(|other| !Arc::ptr_eq(other, place));
    }

    fn close(&mut self, index: usize) {
        self.taken.remove(index).handle.abort();
    }

    /// Which one is too many beside the new one.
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

    /// The peers that have most of these.
    fn crowd(&self, which: impl Fn(&Place) -> bool) -> Vec<IpAddr> {
        let mut counts: HashMap<IpAddr, usize> = HashMap::new();
        for place in self.taken.iter().filter(|place| which(place)) {
            *counts.entry(place.peer).or_default() += 1;
        }
        let most = counts.values().copied().max().unwrap_or_default();
        counts.retain(|_, count| *count == most);
        counts.into_keys().collect()
    }

    /// Of these the one that has not got on for the longest time: streams never, and last those that wait for us.
    fn longest(&self, which: impl Fn(&Place) -> bool) -> Option<usize> {
        let candidates = self.taken.iter().enumerate();
        candidates
            .filter(|(_, place)| place.stage() != Stage::Following && which(place))
            .min_by_key(|(_, place)| (place.is_waiting_for_us(), place.got_on_at()))
            .map(|(index, _)| index)
    }
}

/// Whose address it is: an IPv4 address however it is written, of IPv6 the /64 that one host may choose from.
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
