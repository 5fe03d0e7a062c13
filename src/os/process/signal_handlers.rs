//! Checks in `/proc` whether a process handles a signal.

use super::descendants::{group_members, stat};

/// Returns whether the process catches or blocks the signal. Otherwise, the signal would terminate the process or have
/// no effect.
///
/// Returns `true` if the state is unknown: for real-time signals, and for processes that have exited or are hidden.
pub(super) fn handles_signal(pid: i32, signal: i32) -> bool {
    let stat = stat(pid).unwrap_or_default();
    is_handled(&String::from_utf8_lossy(&stat), signal).unwrap_or(true)
}

/// Returns whether the leader of the process group ignores the signal, and another member handles it.
pub(super) async fn member_handles_signal(leader: i32, signal: i32) -> bool {
    let has = |pid, test: fn(&str, i32) -> Option<bool>| {
        stat(pid).is_ok_and(|stat| test(&String::from_utf8_lossy(&stat), signal) == Some(true))
    };
    if !has(leader, is_ignored) {
        return false;
    }
    for member in group_members(leader).await {
        if has(member, is_handled) {
            return true;
        }
        tokio::task::yield_now().await;
    }
    false
}

/// Index of the blocked-signal mask in `/proc/<pid>/stat`, counted from the state field. The masks of ignored and
/// caught signals follow.
const BLOCKED: usize = 29;

fn is_handled(stat: &str, signal: i32) -> Option<bool> {
    Some(is_in_mask(stat, BLOCKED, signal)? || is_in_mask(stat, BLOCKED + 2, signal)?)
}

fn is_ignored(stat: &str, signal: i32) -> Option<bool> {
    is_in_mask(stat, BLOCKED + 1, signal)
}

fn is_in_mask(stat: &str, field: usize, signal: i32) -> Option<bool> {
    let bit = u32::try_from(signal).ok()?.checked_sub(1);
    let bit = bit.filter(|bit| *bit < 31)?;
    let (_, fields) = stat.rsplit_once(')')?;
    let mask: u64 = fields.split_whitespace().nth(field)?.parse().ok()?;
    Some(mask >> bit & 1 == 1)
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
