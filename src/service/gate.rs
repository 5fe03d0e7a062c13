//! Owns the start gate: what the first start of the service waits for. Never looks whether it has come.

/// What stands between a rendering and the life cycle. Once it has begun nothing closes the gate again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StartGate {
    /// Nothing is on disk: not everything has been seen, or it does not render.
    #[default]
    WaitsForView,
    /// Nothing is on disk: in the binding mode strict some binds are not satisfied.
    WaitsForBinds,
    /// The files are there; the group has no leader yet. As in Habitat nothing but rendering happens until then.
    WaitsForLeader,
    /// The life cycle has been given a rendering.
    Begun,
}

/// Whether the binds hold back a start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Binds {
    /// They are satisfied, or the binding mode is relaxed.
    Enough,
    /// Strict, and some are not satisfied.
    Awaited,
}

/// Whether the group's leader holds back what the life cycle is to hear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leader {
    /// There is one, or the group elects none.
    Enough,
    /// The group elects one and has none.
    Awaited,
}

impl StartGate {
    /// The binds were looked at.
    pub fn after_binds(self, binds: Binds) -> StartGate {
        match (self, binds) {
            (StartGate::WaitsForView | StartGate::WaitsForBinds, Binds::Awaited) => {
                StartGate::WaitsForBinds
            }
            (StartGate::WaitsForBinds, Binds::Enough) => StartGate::WaitsForView,
            (gate, _) => gate,
        }
    }

    /// A rendering is on disk.
    pub fn after_writing(self, leader: Leader) -> StartGate {
        match (self, leader) {
            (StartGate::Begun, _) | (_, Leader::Enough) => StartGate::Begun,
            (_, Leader::Awaited) => StartGate::WaitsForLeader,
        }
    }

    /// No rendering has come to disk yet: the next is not coalesced with what follows.
    pub fn is_first(self) -> bool {
        matches!(self, StartGate::WaitsForView | StartGate::WaitsForBinds)
    }
}

#[cfg(test)]
mod tests {
    use super::StartGate::{Begun, WaitsForBinds, WaitsForLeader, WaitsForView};
    use super::*;

    #[test]
    fn binds_hold_back_what_is_not_on_disk_and_nothing_else() {
        for (before, binds, after) in [
            (WaitsForView, Binds::Awaited, WaitsForBinds),
            (WaitsForView, Binds::Enough, WaitsForView),
            (WaitsForBinds, Binds::Awaited, WaitsForBinds),
            (WaitsForBinds, Binds::Enough, WaitsForView),
            (WaitsForLeader, Binds::Awaited, WaitsForLeader),
            (Begun, Binds::Awaited, Begun),
        ] {
            assert_eq!(before.after_binds(binds), after, "{before:?}, {binds:?}");
        }
    }

    #[test]
    fn a_group_without_a_leader_holds_back_the_first_start_and_no_later_one() {
        for (before, leader, after) in [
            (WaitsForView, Leader::Enough, Begun),
            (WaitsForView, Leader::Awaited, WaitsForLeader),
            (WaitsForLeader, Leader::Awaited, WaitsForLeader),
            (WaitsForLeader, Leader::Enough, Begun),
            (Begun, Leader::Awaited, Begun),
        ] {
            assert_eq!(
                before.after_writing(leader),
                after,
                "{before:?}, {leader:?}"
            );
        }
    }

    #[test]
    fn only_what_has_never_been_written_is_the_first() {
        let first = [WaitsForView, WaitsForBinds, WaitsForLeader, Begun].map(StartGate::is_first);
        assert_eq!(first, [true, true, false, false]);
    }
}
