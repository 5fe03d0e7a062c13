//! A ring buffer of the program's recent output, for later reads and streaming. Slow readers miss overwritten data.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::watch;

/// Number of bytes of recent program output (stdout and stderr combined) that kubesup keeps in memory.
///
/// At the limit, the oldest bytes are discarded, and a streaming client receives the number of missed bytes.
const RECENT_BYTES: usize = 64 * 1024;

/// The recent output and the total number of bytes written.
#[derive(Debug)]
pub struct Recent {
    last: Mutex<Last>,
    end: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Last {
    bytes: VecDeque<u8>,
    end: u64,
}

/// A part of the output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The bytes.
    pub bytes: Vec<u8>,
    /// The number of discarded bytes between the requested position and this part.
    pub missed: u64,
    /// The stream position after this part.
    pub end: u64,
}

/// Returns the buffer of the supervised program.
pub fn recent() -> &'static Recent {
    static RECENT: OnceLock<Recent> = OnceLock::new();
    RECENT.get_or_init(Recent::new)
}

impl Recent {
    fn new() -> Recent {
        Recent {
            last: Mutex::default(),
            end: watch::Sender::new(0),
        }
    }

    /// Appends program output.
    pub fn push(&self, chunk: &[u8]) {
        let mut last = self.last();
        let newest = chunk.iter().skip(chunk.len().saturating_sub(RECENT_BYTES));
        last.bytes.extend(newest);
        let extra = last.bytes.len().saturating_sub(RECENT_BYTES);
        last.bytes.drain(..extra);
        last.end += u64::try_from(chunk.len()).unwrap_or(u64::MAX);
        self.end.send_replace(last.end);
    }

    /// Returns the buffered output from `position` onward, or the whole buffer for `None`.
    pub fn since(&self, position: Option<u64>) -> Part {
        let last = self.last();
        let buffered = u64::try_from(last.bytes.len()).unwrap_or(u64::MAX);
        let begin = last.end - buffered;
        let from = position.unwrap_or(begin).clamp(begin, last.end);
        let skipped = usize::try_from(from - begin).unwrap_or(usize::MAX);
        Part {
            bytes: last.bytes.iter().skip(skipped).copied().collect(),
            missed: position.map_or(0, |position| begin.saturating_sub(position)),
            end: last.end,
        }
    }

    /// Returns a receiver that is notified of new output.
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.end.subscribe()
    }

    /// Locks the buffer. Do not hold the guard across an `await`.
    fn last(&self) -> MutexGuard<'_, Last> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_returns_new_bytes_and_missed_count() {
        let recent = Recent::new();
        recent.push(b"one\n");
        let first = recent.since(None);
        assert_eq!((first.bytes.as_slice(), first.missed), (&b"one\n"[..], 0));
        assert_eq!(recent.since(Some(first.end)).bytes, b"");
        recent.push(b"two\n");
        let next = recent.since(Some(first.end));
        assert_eq!((next.bytes.as_slice(), next.end), (&b"two\n"[..], 8));
        recent.push(&vec![b'x'; 2 * RECENT_BYTES]);
        recent.push(b"end");
        let late = recent.since(Some(next.end));
        assert_eq!(late.bytes.len(), RECENT_BYTES);
        assert!(late.bytes.ends_with(b"xend"));
        assert_eq!(late.missed, u64::try_from(RECENT_BYTES).unwrap() + 3);
    }
}
