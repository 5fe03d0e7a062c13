//! Checks in `/proc` whether a process handles a signal.

use super::descendants::stat;

/// Returns whether the process catches or blocks the signal. Otherwise, the signal would terminate the process or have
/// no effect.
///
/// Returns `true` if the state is unknown: for real-time signals, and for processes that have exited or are hidden.
pub(super) fn handles_signal(pid: i32, signal: i32) -> bool {
    let stat = stat(pid).unwrap_or_default();
    is_handled(&String::from_utf8_lossy(&stat), signal).unwrap_or(true)
}

/// Index of the blocked-signal mask in `/proc/<pid>/stat`, counted from the state field. The caught-signal mask is two
/// fields later.
///
/// Not a limit: a field index.
const BLOCKED: usize = 29;

fn is_handled(stat: &str, signal: i32) -> Option<bool> {
    let bit = u32::try_from(signal).ok()?.checked_sub(1);
    let bit = bit.filter(|bit| *bit < 31)?;
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(BLOCKED);
    let blocked: u64 = fields.next()?.parse().ok()?;
    let caught: u64 = fields.nth(1)?.parse().ok()?;
    Some((blocked | caught) >> bit & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caught_or_blocked_signal_counts_as_handled() {
        let stat = |blocked: u64, ignored: u64, caught: u64| {
            let before = "0 ".repeat(BLOCKED - 1);
            format!("7 (a) b) S {before}{blocked} {ignored} {caught} 0 0 0 17 1 0")
        };
        for (masks, signal, expected) in [
            ((0, 0, 0), 1, Some(false)),
            ((0, 0, 1), 1, Some(true)),
            ((1, 0, 0), 1, Some(true)),
            ((0, 1, 0), 1, Some(false)),
            ((0, 0, 1 << 11), 12, Some(true)),
            ((0, 0, 1 << 11), 10, Some(false)),
            ((0, 0, 0), 34, None),
        ] {
            let (blocked, ignored, caught) = masks;
            let stat = stat(blocked, ignored, caught);
            assert_eq!(is_handled(&stat, signal), expected, "{masks:?} {signal}");
        }
        assert_eq!(is_handled("", 1), None);
    }
}
