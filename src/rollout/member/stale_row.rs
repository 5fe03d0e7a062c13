//! Keeps a restarted container unready while its row still reports the success of another revision.
//!
//! The group trusts the row of an available Pod, so it could otherwise report a success that this Pod lacks.

use std::time::Duration;

use super::{ContainerHistory, Member};

/// How long the Pod waits for its write. A program must serve even if the API server does not respond.
const WRITE_TIME: Duration = Duration::from_secs(30);

impl Member {
    /// Returns the time until which the Pod must not be ready, if its row is stale.
    pub(super) fn stale_row_until(&self) -> Option<Duration> {
        let (row, loaded) = (self.row()?, self.reported.loaded?);
        let is_stale = self.history < ContainerHistory::Available
            && row.outcome.has_worked()
            && row.revision != loaded
            && self.client.error().is_none();
        if !is_stale {
            return None;
        }
        self.own_starts.began().checked_add(WRITE_TIME)
    }
}
