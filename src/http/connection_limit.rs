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
/// Each connection uses up to 130 KiB of buffers, and child processes, watches and files also need
/// descriptors.
/// At the limit, kubesup closes the longest-idle connection of the client address with the most connections.
const CONNECTIONS: usize = 512;

/// Maximum share in percent of the HTTP connection limit for one client address (one /64 for IPv6).
///
/// All clients behind a proxy or port-forward share an address. Kubelet probes need only one or two
/// connections.
/// At the limit, kubesup closes the longest-idle connection of that address.
const PER_PEER_PERCENT: usize = 50;

/// Maximum number of concurrent TLS handshakes on the HTTP port.
///
/// Each handshake takes 0.5 ms on the main thread and delays later probes.
/// At the limit, kubesup closes the oldest handshake of the client address with the most handshakes.
const HANDSHAKES: usize = 128;

/// The connection limit divided by this value is the number of connections accepted in one batch.
///
/// An accept takes microseconds, but existing connections wait for the whole batch.
const ACCEPT_BATCH_DIVISOR: usize = 8;

/// The connection limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ConnectionLimits {
    all: usize,
    pub(super) per_peer: usize,
    handshakes: usize,
}

impl ConnectionLimits {
    /// Derives the limits from this process's file descriptor limit.
    pub(super) fn of_this_process() -> ConnectionLimits {
        ConnectionLimits::with_descriptors(getrlimit(Resource::Nofile).current)
    }

    fn with_descriptors(most: Option<u64>) -> ConnectionLimits {
        let quarter = most.map_or(CONNECTIONS, |most| {
            usize::try_from(most / 4).unwrap_or(CONNECTIONS)
        });
        let all = quarter.clamp(4, CONNECTIONS);
        ConnectionLimits {
            all,
            per_peer: (all * PER_PEER_PERCENT / 100).max(2),
            handshakes: HANDSHAKES.min(all),
        }
    }

    /// Returns the accept batch size. Batching keeps a queued probe from waiting for a response to each earlier
    /// connection.
    pub(super) fn accept_batch(self) -> usize {
        (self.all / ACCEPT_BATCH_DIVISOR).max(1)
    }

    /// Returns the maximum number of streams, which are never evicted.
    pub(super) fn streams(self, most: usize) -> usize {
        most.min(self.all / 4).max(1)
    }
}

/// The state of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotState {
    /// The TLS handshake is in progress.
    Handshaking,
    /// No request has arrived yet.
    New,
    /// At least one request has arrived.
    Requested,
    /// The connection is streaming a response, such as `/v1/watch`.
    Streaming,
}

/// The slot of one connection.
#[derive(Debug)]
pub(super) struct Slot {
    peer: IpAddr,
    begin: Instant,
    handle: AbortHandle,
    /// The [`SlotState`], as an integer.
    state: AtomicU8,
    /// The time of the last handshake or complete request headers, in microseconds since `begin`. Partial data does not
    /// count.
    last_progress: AtomicU64,
    /// Whether a read has found no data, which shows that the client is idle rather than unserved.
    idle: AtomicBool,
    /// Whether the connection has responded in this iteration. Its next request must wait for the next iteration.
    responded: AtomicBool,
}

impl Slot {
    fn state(&self) -> SlotState {
        match self.state.load(Ordering::Relaxed) {
            0 => SlotState::Handshaking,
            1 => SlotState::New,
            2 => SlotState::Requested,
            _ => SlotState::Streaming,
        }
    }

    fn enter(&self, state: SlotState, now: Instant) {
        self.state.store(state as u8, Ordering::Relaxed);
        let since = now.saturating_duration_since(self.begin).as_micros();
        let since = u64::try_from(since).unwrap_or(u64::MAX);
        self.last_progress.store(since, Ordering::Relaxed);
    }

    /// Records a completed TLS handshake.
    pub(super) fn handshake_done(&self, now: Instant) {
        self.enter(SlotState::New, now);
    }

    /// Records complete request headers.
    pub(super) fn request_received(&self, now: Instant) {
        self.enter(SlotState::Requested, now);
    }

    /// Marks the connection as a stream. Streams have a separate limit.
    pub(super) fn start_streaming(&self, now: Instant) {
        self.enter(SlotState::Streaming, now);
    }

    /// Returns the start time of the current request, or `None` for a stream.
    pub(super) fn requested_at(&self) -> Option<Instant> {
        (self.state() != SlotState::Streaming).then(|| self.last_progress_at())
    }

    fn last_progress_at(&self) -> Instant {
        self.begin + Duration::from_micros(self.last_progress.load(Ordering::Relaxed))
    }

    /// Records that a read found no data.
    pub(super) fn mark_idle(&self) {
        self.idle.store(true, Ordering::Relaxed);
    }

    /// Returns whether the connection is new and the server has not yet read all its data.
    fn is_unserved(&self) -> bool {
        !self.idle.load(Ordering::Relaxed)
            && matches!(self.state(), SlotState::Handshaking | SlotState::New)
    }

    /// Starts a new iteration for this connection.
    pub(super) fn start_iteration(&self) {
        self.responded.store(false, Ordering::Relaxed);
    }

    /// Returns whether the connection has responded in this iteration.
    pub(super) fn has_responded(&self) -> bool {
        self.responded.load(Ordering::Relaxed)
    }

    /// Records a response in this iteration.
    pub(super) fn mark_responded(&self) {
        self.responded.store(true, Ordering::Relaxed);
    }
}

/// The slots of all open connections.
#[derive(Debug)]
pub(super) struct ConnectionSlots {
    limits: ConnectionLimits,
    /// The occupied slots, oldest first.
    occupied: Vec<Arc<Slot>>,
}

/// The first step of a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstStep {
    /// A TLS handshake.
    Handshake,
    /// The request headers.
    Headers,
}

impl ConnectionSlots {
    pub(super) fn new(limits: ConnectionLimits) -> ConnectionSlots {
        ConnectionSlots {
            limits,
            occupied: Vec::new(),
        }
    }

    /// Allocates a slot and aborts other connections as needed. Returns the slot and the number of evictions.
    pub(super) fn allocate(
        &mut self,
        peer: IpAddr,
        begin: FirstStep,
        handle: AbortHandle,
        now: Instant,
    ) -> (Arc<Slot>, usize) {
        let slot = Arc::new(Slot {
            peer: peer_key(peer),
            begin: now,
            handle,
            state: AtomicU8::new(match begin {
                FirstStep::Handshake => SlotState::Handshaking as u8,
                FirstStep::Headers => SlotState::New as u8,
            }),
            last_progress: AtomicU64::new(0),
            idle: AtomicBool::new(false),
            responded: AtomicBool::new(false),
        });
        self.occupied.push(Arc::clone(&slot));
        let mut evicted = 0;
        while let Some(index) = self.eviction_candidate(&slot) {
            self.close(index);
            evicted += 1;
        }
        (slot, evicted)
    }

    /// Evicts the longest-idle connection of the peer with the most connections. Returns whether a connection was
    /// evicted.
    pub(super) fn evict_one(&mut self) -> bool {
        let busiest_peers = self.busiest_peers(|slot| slot.state() != SlotState::Streaming);
        let longest_idle = self.longest_idle(|slot| busiest_peers.contains(&slot.peer));
        let Some(index) = longest_idle else {
            return false;
        };
        self.close(index);
        true
    }

    /// Returns the number of occupied slots.
    pub(super) fn len(&self) -> usize {
        self.occupied.len()
    }

    /// Releases the slot of a closed connection.
    pub(super) fn release(&mut self, slot: &Arc<Slot>) {
        self.occupied.retain(|other| !Arc::ptr_eq(other, slot));
    }

    fn close(&mut self, index: usize) {
        self.occupied.remove(index).handle.abort();
    }

    /// Returns the connection to evict for `new`, if a limit is exceeded.
    fn eviction_candidate(&self, new: &Arc<Slot>) -> Option<usize> {
        let old = |slot: &Slot| !std::ptr::eq(slot, &raw const **new);
        let is_handshaking = |slot: &Slot| slot.state() == SlotState::Handshaking;
        let of_peer = |slot: &Slot| slot.peer == new.peer;
        let count = |which: &dyn Fn(&Slot) -> bool| {
            let found = self.occupied.iter().filter(|slot| which(slot));
            found.count()
        };
        if count(&of_peer) > self.limits.per_peer {
            self.longest_idle(|slot| old(slot) && of_peer(slot))
        } else if count(&is_handshaking) > self.limits.handshakes {
            let busiest_peers = self.busiest_peers(is_handshaking);
            self.longest_idle(|slot| {
                old(slot) && is_handshaking(slot) && busiest_peers.contains(&slot.peer)
            })
        } else if self.occupied.len() > self.limits.all {
            let busiest_peers = self.busiest_peers(|slot| slot.state() != SlotState::Streaming);
            self.longest_idle(|slot| old(slot) && busiest_peers.contains(&slot.peer))
        } else {
            None
        }
    }

    /// Returns the peers with the most matching connections.
    fn busiest_peers(&self, which: impl Fn(&Slot) -> bool) -> Vec<IpAddr> {
        let mut counts: HashMap<IpAddr, usize> = HashMap::new();
        for slot in self.occupied.iter().filter(|slot| which(slot)) {
            *counts.entry(slot.peer).or_default() += 1;
        }
        let most = counts.values().copied().max().unwrap_or_default();
        counts.retain(|_, count| *count == most);
        counts.into_keys().collect()
    }

    /// Returns the longest-idle matching connection. Skips streams, and picks unserved connections last.
    fn longest_idle(&self, which: impl Fn(&Slot) -> bool) -> Option<usize> {
        let candidates = self.occupied.iter().enumerate();
        candidates
            .filter(|(_, slot)| slot.state() != SlotState::Streaming && which(slot))
            .min_by_key(|(_, slot)| (slot.is_unserved(), slot.last_progress_at()))
            .map(|(index, _)| index)
    }
}

/// Normalizes a peer address: the canonical IPv4 address, or the /64 prefix for IPv6.
fn peer_key(peer: IpAddr) -> IpAddr {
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
