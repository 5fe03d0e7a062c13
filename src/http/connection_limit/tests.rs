use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

/// Named connections, with times in milliseconds.
struct Table {
    slots: ConnectionSlots,
    begin: Instant,
    connections: Vec<(String, Arc<Slot>)>,
}

impl Table {
    fn of(all: usize) -> Table {
        Table {
            slots: ConnectionSlots::new(ConnectionLimits {
                all,
                per_peer: all / 2,
                handshakes: 3,
            }),
            begin: Instant::now(),
            connections: Vec::new(),
        }
    }

    fn at(&self, millis: u64) -> Instant {
        self.begin + Duration::from_millis(millis)
    }

    fn connect(&mut self, name: &str, peer: &str, millis: u64) -> Arc<Slot> {
        self.connect_with(name, peer, millis, FirstStep::Headers)
    }

    fn connect_with(&mut self, name: &str, peer: &str, millis: u64, begin: FirstStep) -> Arc<Slot> {
        let (handle, _) = AbortHandle::new_pair();
        let peer = peer.parse().expect("an address");
        let now = self.at(millis);
        let (slot, _) = self.slots.allocate(peer, begin, handle, now);
        slot.mark_idle();
        self.connections.push((name.to_owned(), Arc::clone(&slot)));
        slot
    }

    /// Returns the evicted connections in order of arrival.
    fn evicted(&self) -> Vec<&str> {
        let evicted = self.connections.iter();
        evicted
            .filter(|(_, slot)| slot.handle.is_aborted())
            .map(|(name, _)| name.as_str())
            .collect()
    }
}

#[test]
fn evicts_longest_idle_connection_of_busiest_peer() {
    let mut table = Table::of(6);
    table.connect("kubelet", "10.0.0.1", 0);
    table.connect("a", "10.0.0.2", 1);
    let busy = table.connect("b", "10.0.0.2", 2);
    table.connect("c", "10.0.0.2", 3);
    table.connect("d", "10.0.0.3", 4);
    table.connect("e", "10.0.0.3", 5);
    busy.request_received(table.at(2000));
    assert!(table.evicted().is_empty());
    table.connect("new", "10.0.0.4", 3000);
    assert_eq!(table.evicted(), ["a"]);
}

#[test]
fn evicts_longest_idle_connection_if_peers_tie() {
    let mut table = Table::of(4);
    for (index, name) in ["a", "b", "c", "d", "e"].into_iter().enumerate() {
        table.connect(name, &format!("10.0.0.{index}"), 1000 * index as u64);
    }
    assert_eq!(table.evicted(), ["a"]);
}

#[test]
fn single_peer_gets_half_of_slots() {
    let mut table = Table::of(6);
    for name in ["a", "b", "c", "d", "e"] {
        table.connect(name, "::ffff:10.0.0.2", 0);
    }
    assert_eq!(table.evicted(), ["a", "b"]);
    // Addresses in the same IPv6 /64 count as one peer.
    let mut table = Table::of(6);
    for (name, peer) in [
        ("a", "fd00::1"),
        ("b", "fd00::2"),
        ("c", "fd00::3"),
        ("d", "fd00:0:0:1::1"),
        ("e", "fd00::4"),
    ] {
        table.connect(name, peer, 0);
    }
    assert_eq!(table.evicted(), ["a"]);
}

#[test]
fn unserved_connection_is_evicted_last() {
    let mut table = Table::of(4);
    let busy = table.connect("busy", "10.0.0.1", 0);
    let probe = table.connect("probe", "10.0.0.2", 1000);
    probe.idle.store(false, Ordering::Relaxed);
    busy.request_received(table.at(1100));
    table.connect("c", "10.0.0.3", 1110);
    table.connect("d", "10.0.0.4", 1120);
    table.connect("e", "10.0.0.5", 1130);
    assert_eq!(table.evicted(), ["busy"]);
    probe.mark_idle();
    table.connect("f", "10.0.0.6", 1140);
    assert_eq!(table.evicted(), ["busy", "probe"]);
}

#[test]
fn streams_are_never_evicted() {
    let mut table = Table::of(4);
    for name in ["a", "b"] {
        let slot = table.connect(name, "10.0.0.1", 0);
        slot.start_streaming(table.at(0));
        assert_eq!(slot.requested_at(), None);
    }
    for (index, name) in ["c", "d", "e", "f"].into_iter().enumerate() {
        table.connect(name, &format!("10.0.1.{index}"), 1000 + index as u64);
    }
    assert_eq!(table.evicted(), ["c", "d"]);
}

#[test]
fn handshakes_have_lower_limit() {
    let mut table = Table::of(20);
    for name in ["a", "b", "c", "d"] {
        table.connect_with(name, "10.0.0.1", 0, FirstStep::Handshake);
    }
    assert_eq!(table.evicted(), ["a"]);
    let done = Arc::clone(&table.connections[1].1);
    done.handshake_done(table.at(1));
    table.connect_with("e", "10.0.0.2", 2, FirstStep::Handshake);
    assert_eq!(table.evicted(), ["a"]);
    table.connect_with("f", "10.0.0.2", 3, FirstStep::Handshake);
    assert_eq!(table.evicted(), ["a", "c"]);
}

#[test]
fn closed_connection_frees_slot() {
    let mut table = Table::of(2);
    let first = table.connect("a", "10.0.0.1", 0);
    table.connect("b", "10.0.0.2", 0);
    table.slots.release(&first);
    table.connect("c", "10.0.0.3", 0);
    assert!(table.evicted().is_empty());
    assert!(table.slots.evict_one() && table.slots.evict_one());
    assert!(!table.slots.evict_one());
}

#[test]
fn descriptor_limit_caps_connections() {
    for (descriptors, all, one_peer, handshakes, streams) in [
        (None, 512, 256, 128, 16),
        (Some(1_048_576), 512, 256, 128, 16),
        (Some(1024), 256, 128, 128, 16),
        (Some(256), 64, 32, 64, 16),
        (Some(64), 16, 8, 16, 4),
        (Some(8), 4, 2, 4, 1),
    ] {
        let limits = ConnectionLimits::with_descriptors(descriptors);
        let expected = ConnectionLimits {
            all,
            per_peer: one_peer,
            handshakes,
        };
        assert_eq!(limits, expected, "{descriptors:?}");
        assert_eq!(limits.streams(16), streams, "{descriptors:?}");
    }
}

proptest! {
    /// For any sequence of events, the limits hold and the newest connection gets a slot.
    #[test]
    fn limits_hold_and_newest_is_never_evicted(
        steps in proptest::collection::vec((0_u8..6, 0_u8..4, 0_u64..400), 1..60),
    ) {
        let mut table = Table::of(6);
        let mut millis = 0;
        for (index, (peer, action, wait)) in steps.into_iter().enumerate() {
            millis += wait;
            let begin = if action == 0 { FirstStep::Handshake } else { FirstStep::Headers };
            let slot = table.connect_with(&index.to_string(), &format!("10.0.0.{peer}"), millis, begin);
            prop_assert!(!slot.handle.is_aborted());
            let following = table.slots.occupied.iter().filter(|slot| slot.state() == SlotState::Streaming);
            if action == 1 && following.count() < table.slots.limits.streams(16) {
                slot.start_streaming(table.at(millis));
            } else if action == 2 {
                slot.request_received(table.at(millis));
            }
            prop_assert!(table.slots.occupied.len() <= 6);
            let open: BTreeSet<_> = table.connections.iter().filter(|(_, slot)| !slot.handle.is_aborted()).map(|(name, _)| name).collect();
            prop_assert_eq!(open.len(), table.slots.occupied.len());
        }
    }
}
