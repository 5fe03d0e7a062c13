//! Tracks the conditions that delay the first start of the service.

/// The condition that the first start is waiting for. The gate never closes after it opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StartGate {
    /// No files are on disk, because the cluster state is incomplete or does not render.
    #[default]
    WaitsForView,
    /// No files are on disk, because strict binds are unsatisfied.
    WaitsForBinds,
    /// The files are on disk, but the group has no leader. As in Habitat, kubesup only renders until a leader exists.
    WaitsForLeader,
    /// The lifecycle has received rendered files.
    Begun,
}

/// Whether the binds delay the first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Binds {
    /// All binds are satisfied, or the binding mode is relaxed.
    Enough,
    /// The binding mode is strict, and some binds are unsatisfied.
    Awaited,
}

/// Whether the election delays the first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leader {
    /// The group has a leader or does not elect one.
    Enough,
    /// The group is waiting for a leader.
    Awaited,
}

impl StartGate {
    /// Returns the state after evaluating the binds.
    pub fn after_binds(self, binds: Binds) -> StartGate {
        match (self, binds) {
            (StartGate::WaitsForView | StartGate::WaitsForBinds, Binds::Awaited) => {
                StartGate::WaitsForBinds
            }
            (StartGate::WaitsForBinds, Binds::Enough) => StartGate::WaitsForView,
            (gate, _) => gate,
        }
    }

    /// Returns the state after writing rendered files.
    pub fn after_writing(self, leader: Leader) -> StartGate {
        match (self, leader) {
            (StartGate::Begun, _) | (_, Leader::Enough) => StartGate::Begun,
            (_, Leader::Awaited) => StartGate::WaitsForLeader,
        }
    }

    /// Returns whether no files have been written yet. The first render is not debounced.
    pub fn is_first(self) -> bool {
        matches!(self, StartGate::WaitsForView | StartGate::WaitsForBinds)
    }
}

#[cfg(test)]
mod tests {
    use super::StartGate::{Begun, WaitsForBinds, WaitsForLeader, WaitsForView};
    use super::*;

    #[test]
    fn binds_block_only_before_first_write() {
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
    fn missing_leader_blocks_only_first_start() {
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
    fn is_first_is_true_only_before_first_write() {
        let first = [WaitsForView, WaitsForBinds, WaitsForLeader, Begun].map(StartGate::is_first);
        assert_eq!(first, [true, true, false, false]);
    }
}
