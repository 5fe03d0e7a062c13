use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

/// Named connections, with times in milliseconds.
struct Table {
    places: Places,
    begin: Instant,
    known: Vec<(String, Arc<Place>)>,
}

impl Table {
    fn of(all: usize) -> Table {
        Table {
            places: Places::new(Bounds {
                all,
                one_peer: all / 2,
                handshakes: 3,
            }),
            begin: Instant::now(),
            known: Vec::new(),
        }
    }

    fn at(&self, millis: u64) -> Instant {
        self.begin + Duration::from_millis(millis)
    }

    fn comes(&mut self, name: &str, peer: &str, millis: u64) -> Arc<Place> {
        self.begins(name, peer, millis, Begin::Head)
    }

    fn begins(&mut self, name: &str, peer: &str, millis: u64, begin: Begin) -> Arc<Place> {
        let (handle, _) = AbortHandle::new_pair();
        let peer = peer.parse().expect("an address");
        let now = self.at(millis);
        let (place, _) = self.places.take(peer, begin, handle, now);
        place.says_nothing();
        self.known.push((name.to_owned(), Arc::clone(&place)));
        place
    }

    /// Returns the evicted connections in order of arrival.
    fn gone(&self) -> Vec<&str> {
        let gone = self.known.iter();
        gone.filter(|(_, place)| place.handle.is_aborted())
            .map(|(name, _)| name.as_str())
            .collect()
    }
}

#[test]
fn evicts_longest_idle_connection_of_busiest_peer() {
    let mut table = Table::of(6);
    table.comes("kubelet", "10.0.0.1", 0);
    table.comes("a", "10.0.0.2", 1);
    let busy = table.comes("b", "10.0.0.2", 2);
    table.comes("c", "10.0.0.2", 3);
    table.comes("d", "10.0.0.3", 4);
    table.comes("e", "10.0.0.3", 5);
    busy.asked(table.at(2000));
    assert!(table.gone().is_empty());
    table.comes("new", "10.0.0.4", 3000);
    assert_eq!(table.gone(), ["a"]);
}

#[test]
fn evicts_longest_idle_connection_if_peers_tie() {
    let mut table = Table::of(4);
    for (index, name) in ["a", "b", "c", "d", "e"].into_iter().enumerate() {
        table.comes(name, &format!("10.0.0.{index}"), 1000 * index as u64);
    }
    assert_eq!(table.gone(), ["a"]);
}

#[test]
fn single_peer_gets_half_of_slots() {
    let mut table = Table::of(6);
    for name in ["a", "b", "c", "d", "e"] {
        table.comes(name, "::ffff:10.0.0.2", 0);
    }
    assert_eq!(table.gone(), ["a", "b"]);
    // Addresses in the same IPv6 /64 count as one peer.
    let mut table = Table::of(6);
    for (name, peer) in [
        ("a", "fd00::1"),
        ("b", "fd00::2"),
        ("c", "fd00::3"),
        ("d", "fd00:0:0:1::1"),
        ("e", "fd00::4"),
    ] {
        table.comes(name, peer, 0);
    }
    assert_eq!(table.gone(), ["a"]);
}

#[test]
fn unserved_connection_is_evicted_last() {
    let mut table = Table::of(4);
    let busy = table.comes("busy", "10.0.0.1", 0);
    let probe = table.comes("probe", "10.0.0.2", 1000);
    probe.silent.store(false, Ordering::Relaxed);
    busy.asked(table.at(1100));
    table.comes("c", "10.0.0.3", 1110);
    table.comes("d", "10.0.0.4", 1120);
    table.comes("e", "10.0.0.5", 1130);
    assert_eq!(table.gone(), ["busy"]);
    probe.says_nothing();
    table.comes("f", "10.0.0.6", 1140);
    assert_eq!(table.gone(), ["busy", "probe"]);
}

#[test]
fn streams_are_never_evicted() {
    let mut table = Table::of(4);
    for name in ["a", "b"] {
        let place = table.comes(name, "10.0.0.1", 0);
        place.follows(table.at(0));
        assert_eq!(place.asked_at(), None);
    }
    for (index, name) in ["c", "d", "e", "f"].into_iter().enumerate() {
        table.comes(name, &format!("10.0.1.{index}"), 1000 + index as u64);
    }
    assert_eq!(table.gone(), ["c", "d"]);
}

#[test]
fn handshakes_have_lower_limit() {
    let mut table = Table::of(20);
    for name in ["a", "b", "c", "d"] {
        table.begins(name, "10.0.0.1", 0, Begin::Handshake);
    }
    assert_eq!(table.gone(), ["a"]);
    let done = Arc::clone(&table.known[1].1);
    done.shaken(table.at(1));
    table.begins("e", "10.0.0.2", 2, Begin::Handshake);
    assert_eq!(table.gone(), ["a"]);
    table.begins("f", "10.0.0.2", 3, Begin::Handshake);
    assert_eq!(table.gone(), ["a", "c"]);
}

#[test]
fn closed_connection_frees_slot() {
    let mut table = Table::of(2);
    let first = table.comes("a", "10.0.0.1", 0);
    table.comes("b", "10.0.0.2", 0);
    table.places.leave(&first);
    table.comes("c", "10.0.0.3", 0);
    assert!(table.gone().is_empty());
    assert!(table.places.make_room() && table.places.make_room());
    assert!(!table.places.make_room());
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
        let bounds = Bounds::with_descriptors(descriptors);
        let expected = Bounds {
            all,
            one_peer,
            handshakes,
        };
        assert_eq!(bounds, expected, "{descriptors:?}");
        assert_eq!(bounds.streams(16), streams, "{descriptors:?}");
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
        for (index, (peer, what, wait)) in steps.into_iter().enumerate() {
            millis += wait;
            let begin = if what == 0 { Begin::Handshake } else { Begin::Head };
            let place = table.begins(&index.to_string(), &format!("10.0.0.{peer}"), millis, begin);
            prop_assert!(!place.handle.is_aborted());
            let following = table.places.taken.iter().filter(|place| place.stage() == Stage::Following);
            if what == 1 && following.count() < table.places.bounds.streams(16) {
                place.follows(table.at(millis));
            } else if what == 2 {
                place.asked(table.at(millis));
            }
            prop_assert!(table.places.taken.len() <= 6);
            let open: BTreeSet<_> = table.known.iter().filter(|(_, place)| !place.handle.is_aborted()).map(|(name, _)| name).collect();
            prop_assert_eq!(open.len(), table.places.taken.len());
        }
    }
}
