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

/// Whether the election delays the first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderWait {
    /// The group has a leader or does not elect one.
    Satisfied,
    /// The group is waiting for a leader.
    Awaited,
}

impl StartGate {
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
