//! Caches a response body that all clients share, and limits how often the body is rebuilt.

use axum::body::Bytes;
use tokio::time::{Duration, Instant};

use kubesup_os::clock;

/// After an expensive response is built, kubesup serves the cached body for this multiple of the build time.
///
/// Rationale: a response for 10,000 members takes tens of milliseconds to build, and any client can request it.
const SHARE: u32 = 10;

/// Responses that take less CPU time than this to build are not rate-limited.
///
/// Rationale: most responses are this cheap, and the server limits the total work per iteration.
const CHEAP: Duration = Duration::from_millis(5);

/// The last response body, its cache key and the earliest time for a rebuild.
#[derive(Debug)]
pub(super) struct Built<K> {
    last: Option<Last<K>>,
}

#[derive(Debug)]
struct Last<K> {
    of: K,
    bytes: Bytes,
    next: Instant,
}

impl<K> Default for Built<K> {
    fn default() -> Self {
        Built { last: None }
    }
}

impl<K> Built<K> {
    /// Returns the cached body. Rebuilds the body if `is_current` rejects its key and the rate limit allows a rebuild.
    pub(super) fn get(
        &mut self,
        is_of: impl FnOnce(&K) -> bool,
        build: impl FnOnce() -> (K, Bytes),
    ) -> Bytes {
        self.get_at(Instant::now, clock::thread, is_of, build)
    }

    fn get_at(
        &mut self,
        now: impl Fn() -> Instant,
        spent: impl Fn() -> Duration,
        is_of: impl FnOnce(&K) -> bool,
        build: impl FnOnce() -> (K, Bytes),
    ) -> Bytes {
        let begin = now();
        if let Some(last) = &self.last
            && (begin < last.next || is_of(&last.of))
        {
            return last.bytes.clone();
        }
        let before = spent();
        let (of, bytes) = build();
        let took = spent().saturating_sub(before);
        let pause = if took < CHEAP {
            Duration::ZERO
        } else {
            took * SHARE
        };
        self.last = Some(Last {
            of,
            bytes: bytes.clone(),
            next: now() + pause,
        });
        bytes
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Returns the number of builds for 1,000 requests at 10 ms intervals, if each build lasts for `takes`.
    fn builds(takes: Duration, changes: bool) -> u32 {
        let begin = Instant::now();
        let time = Cell::new(Duration::ZERO);
        let mut built = Built::default();
        let mut count = 0;
        for turn in 0..1000 {
            let of = if changes { turn } else { 0 };
            built.get_at(
                || begin + time.get(),
                || time.get(),
                |known| *known == of,
                || {
                    count += 1;
                    time.set(time.get() + takes);
                    (of, Bytes::new())
                },
            );
            time.set(time.get() + Duration::from_millis(10));
        }
        count
    }

    #[test]
    fn caches_unchanged_and_throttles_expensive_responses() {
        let (cheap, dear) = (Duration::from_micros(100), Duration::from_millis(50));
        assert_eq!((builds(cheap, false), builds(dear, false)), (1, 1));
        assert_eq!(builds(cheap, true), 1000);
        // Over 10 s of requests, each 50 ms build is followed by 500 ms without a rebuild.
        assert_eq!(builds(dear, true), 20);
    }

    #[test]
    fn clients_share_cached_bytes() {
        let mut built = Built::default();
        let mut ask = || built.get(|()| true, || ((), Bytes::from(vec![b'x'; 1000])));
        assert_eq!(ask().as_ptr(), ask().as_ptr());
    }
}
