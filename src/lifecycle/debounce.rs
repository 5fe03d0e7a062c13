//! Debounces changes, so that a burst of changes causes one render.

use std::time::Duration;

/// The maximum number of debounce periods by which continuous changes delay a render.
const MAX_PERIODS: u32 = 10;

/// Delays a render until no change has arrived for the debounce period, up to a maximum delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Debouncer {
    pending: Option<Pending>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Pending {
    first: Duration,
    last: Duration,
}

impl Debouncer {
    /// Records a change.
    pub fn changed(&mut self, now: Duration) {
        let first = self.pending.map_or(now, |pending| pending.first);
        self.pending = Some(Pending { first, last: now });
    }

    /// Returns when the render is due, or `None` if no change is pending.
    pub fn due(&self, period: Duration) -> Option<Duration> {
        self.pending
            .map(|pending| (pending.last + period).min(pending.first + Self::max_delay(period)))
    }

    /// Returns the longest time that a change can be pending.
    pub fn max_delay(period: Duration) -> Duration {
        period * MAX_PERIODS
    }

    /// Returns whether a change is pending.
    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Clears the pending changes.
    pub fn done(&mut self) {
        self.pending = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn millis(time: Duration) -> u32 {
        u32::try_from(time.as_millis()).expect("short")
    }

    /// Returns the render times for changes at these times, in ms, with a 50 ms debounce period and a 500 ms maximum.
    fn renders(changes: &[u32]) -> Vec<u32> {
        let mut debouncer = Debouncer::default();
        let mut renders = Vec::new();
        let due = |debouncer: &Debouncer| debouncer.due(50 * MS);
        for change in changes {
            if let Some(at) = due(&debouncer).filter(|at| *at <= *change * MS) {
                renders.push(millis(at));
                debouncer.done();
            }
            debouncer.changed(*change * MS);
        }
        renders.extend(due(&debouncer).map(millis));
        renders
    }

    #[test]
    fn burst_causes_one_render_after_debounce_period() {
        assert_eq!(renders(&[0]), [50]);
        assert_eq!(renders(&[0, 40, 80]), [130]);
        assert_eq!(renders(&[0, 200]), [50, 250]);
    }

    #[test]
    fn steady_stream_renders_at_max_delay() {
        let stream: Vec<u32> = (0..1000).step_by(40).collect();
        assert_eq!(renders(&stream), [500, 1010]);
    }

    #[test]
    fn no_change_has_no_deadline() {
        assert_eq!(Debouncer::default().due(50 * MS), None);
    }
}
