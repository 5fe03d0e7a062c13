//! Tracks the conditions that delay the first start of the service.

/// The condition that the first start is waiting for. The gate never closes after it opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum StartGate {
    /// No files are on disk, because the cluster state is incomplete or does not render.
    #[default]
    WaitsForState,
    /// No files are on disk, because strict binds are unsatisfied.
    WaitsForBinds,
    /// The files are on disk, but the group has no leader. As in Habitat, kubesup only renders until a leader exists.
    WaitsForLeader,
    /// The lifecycle has received rendered files.
    Open,
}

/// Whether the binds delay the first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BindWait {
    /// All binds are satisfied, or the binding mode is relaxed.
    Satisfied,
    /// The binding mode is strict, and some binds are unsatisfied.
    Awaited,
}

/// Whether the election delays the first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderWait {
    /// The group has a leader or does not elect one.
    Satisfied,
    /// The group is waiting for a leader.
    Awaited,
}

impl StartGate {
    /// Returns the state after evaluating the binds.
    #[must_use]
    pub fn after_binds(self, binds: BindWait) -> StartGate {
        match (self, binds) {
            (StartGate::WaitsForState | StartGate::WaitsForBinds, BindWait::Awaited) => {
                StartGate::WaitsForBinds
            }
            (StartGate::WaitsForBinds, BindWait::Satisfied) => StartGate::WaitsForState,
            (gate, _) => gate,
        }
    }

    /// Returns the state after writing rendered files.
    #[must_use]
    pub fn after_writing(self, leader: LeaderWait) -> StartGate {
        match (self, leader) {
            (StartGate::Open, _) | (_, LeaderWait::Satisfied) => StartGate::Open,
            (_, LeaderWait::Awaited) => StartGate::WaitsForLeader,
        }
    }

    /// Returns whether no files have been written yet. The first render is not debounced.
    pub fn is_first(self) -> bool {
        matches!(self, StartGate::WaitsForState | StartGate::WaitsForBinds)
    }
}

#[cfg(test)]
mod tests {
    use super::StartGate::{Open, WaitsForBinds, WaitsForLeader, WaitsForState};
    use super::*;

    #[test]
    fn binds_block_only_before_first_write() {
        for (before, binds, after) in [
            (WaitsForState, BindWait::Awaited, WaitsForBinds),
            (WaitsForState, BindWait::Satisfied, WaitsForState),
            (WaitsForBinds, BindWait::Awaited, WaitsForBinds),
            (WaitsForBinds, BindWait::Satisfied, WaitsForState),
            (WaitsForLeader, BindWait::Awaited, WaitsForLeader),
            (Open, BindWait::Awaited, Open),
        ] {
            assert_eq!(before.after_binds(binds), after, "{before:?}, {binds:?}");
        }
    }

    #[test]
    fn missing_leader_blocks_only_first_start() {
        for (before, leader, after) in [
            (WaitsForState, LeaderWait::Satisfied, Open),
            (WaitsForState, LeaderWait::Awaited, WaitsForLeader),
            (WaitsForLeader, LeaderWait::Awaited, WaitsForLeader),
            (WaitsForLeader, LeaderWait::Satisfied, Open),
            (Open, LeaderWait::Awaited, Open),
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
        let first = [WaitsForState, WaitsForBinds, WaitsForLeader, Open].map(StartGate::is_first);
        assert_eq!(first, [true, true, false, false]);
    }
}
