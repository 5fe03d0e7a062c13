//! Owns the program's last output, for who asks for it later and for who follows it. Keeps nothing for a reader: a slow one finds
//! what is still there.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::watch;

/// Bytes of the program's last output, of both streams as they came.
///
/// Limit: the last screens of a log; what there is before is in the container's log.
/// At it: the oldest are forgotten, and who follows hears how many he has missed.
const KEPT: usize = 64 * 1024;

/// The last bytes, and how many there have been.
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
    /// How many are gone between what was asked for and these.
    pub missed: u64,
    /// Where it ends.
    pub end: u64,
}

/// That of the program which is supervised.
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

    /// The program has written this.
    pub fn push(&self, chunk: &[u8]) {
        let mut last = self.last();
        let newest = chunk.iter().skip(chunk.len().saturating_sub(KEPT));
        last.bytes.extend(newest);
        let extra = last.bytes.len().saturating_sub(KEPT);
        last.bytes.drain(..extra);
        last.end += u64::try_from(chunk.len()).unwrap_or(u64::MAX);
        self.end.send_replace(last.end);
    }

    /// What was written from there on, as far as it is still here; all that is here for `None`.
    pub fn since(&self, position: Option<u64>) -> Part {
        let last = self.last();
        let kept = u64::try_from(last.bytes.len()).unwrap_or(u64::MAX);
        let begin = last.end - kept;
        let from = position.unwrap_or(begin).clamp(begin, last.end);
        let skipped = usize::try_from(from - begin).unwrap_or(usize::MAX);
        Part {
            bytes: last.bytes.iter().skip(skipped).copied().collect(),
            missed: position.map_or(0, |position| begin.saturating_sub(position)),
            end: last.end,
        }
    }

    /// Changes whenever there is more.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.end.subscribe()
    }

    /// Held for a copy, never across an await.
    fn last(&self) -> MutexGuard<'_, Last> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_reads_on_has_each_byte_once_and_hears_what_he_has_missed() {
        let recent = Recent::new();
        recent.push(b"one\n");
        let first = recent.since(None);
        assert_eq!((first.bytes.as_slice(), first.missed), (&b"one\n"[..], 0));
        assert_eq!(recent.since(Some(first.end)).bytes, b"");
        recent.push(b"two\n");
        let next = recent.since(Some(first.end));
        assert_eq!((next.bytes.as_slice(), next.end), (&b"two\n"[..], 8));
        recent.push(&vec![b'x'; 2 * KEPT]);
        recent.push(b"end");
        let late = recent.since(Some(next.end));
        assert_eq!(late.bytes.len(), KEPT);
        assert!(late.bytes.ends_with(b"xend"));
        assert_eq!(late.missed, u64::try_from(KEPT).unwrap() + 3);
    }
}
