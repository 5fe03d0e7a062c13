//! Owns whether a process expects a signal, as the kernel tells. Never sends one.

use super::leftovers::stat;

/// Whether the process has a handler for the signal, or has blocked it to wait for it. To others it would do what it does by itself,
/// which is to end them, or nothing. True where the kernel does not say: of real-time signals, and of processes that are gone or hidden.
pub(super) fn expects(pid: i32, signal: i32) -> bool {
    let stat = stat(pid).unwrap_or_default();
    is_expected(&String::from_utf8_lossy(&stat), signal).unwrap_or(true)
}

/// Where the blocked signals are, counted from the state, which follows the name; the caught ones are two fields after them.
///
/// Not a limit: a place in a line.
const BLOCKED: usize = 29;

fn is_expected(stat: &str, signal: i32) -> Option<bool> {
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
    fn who_catches_or_blocks_a_signal_expects_it() {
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
            assert_eq!(is_expected(&stat, signal), expected, "{masks:?} {signal}");
        }
        assert_eq!(is_expected("", 1), None);
    }
}
