//! Caches a response body that all clients share, and limits how often the body is rebuilt.

use axum::body::Bytes;
#[cfg(not(test))]
use kubesup_os::clock::thread as cpu_time;
use tokio::time::{Duration, Instant};

#[cfg(test)]
use super::test_support::cpu_time;

/// After an expensive response is built, kubesup serves the cached body for this multiple of the build time.
///
/// A response for 10,000 members takes tens of milliseconds to build, and any client can request it.
const COOLDOWN_FACTOR: u32 = 10;

/// Responses that take less CPU time than this to build are not rate-limited.
///
/// Most responses are this cheap, and the server limits the total work per iteration.
const CHEAP: Duration = Duration::from_millis(5);

/// The last response body, its cache key and the earliest time for a rebuild.
#[derive(Debug)]
pub(super) struct CachedResponse<K> {
    last: Option<CacheEntry<K>>,
}

#[derive(Debug)]
struct CacheEntry<K> {
    key: K,
    bytes: Bytes,
    next: Instant,
}

impl<K> Default for CachedResponse<K> {
    fn default() -> Self {
        CachedResponse { last: None }
    }
}

impl<K> CachedResponse<K> {
    /// Returns the cached body. Rebuilds the body if `is_current` rejects its key and the rate limit allows a rebuild.
    pub(super) fn get(
        &mut self,
        is_current: impl FnOnce(&K) -> bool,
        build: impl FnOnce() -> (K, Bytes),
    ) -> Bytes {
        self.get_at(Instant::now, cpu_time, is_current, build)
    }

    fn get_at(
        &mut self,
        now: impl Fn() -> Instant,
        spent: impl Fn() -> Duration,
        is_current: impl FnOnce(&K) -> bool,
        build: impl FnOnce() -> (K, Bytes),
    ) -> Bytes {
        let begin = now();
        if let Some(last) = &self.last
            && (begin < last.next || is_current(&last.key))
        {
            return last.bytes.clone();
        }
        let before = spent();
        let (key, bytes) = build();
        let took = spent().saturating_sub(before);
        let cooldown = if took < CHEAP {
            Duration::ZERO
        } else {
            took * COOLDOWN_FACTOR
        };
        self.last = Some(CacheEntry {
            key,
            bytes: bytes.clone(),
            next: now() + cooldown,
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
        let mut cached = CachedResponse::default();
        let mut count = 0;
        for iteration in 0..1000 {
            let key = if changes { iteration } else { 0 };
            cached.get_at(
                || begin + time.get(),
                || time.get(),
                |cached| *cached == key,
                || {
                    count += 1;
                    time.set(time.get() + takes);
                    (key, Bytes::new())
                },
            );
            time.set(time.get() + Duration::from_millis(10));
        }
        count
    }

    #[test]
    fn caches_unchanged_and_throttles_expensive_responses() {
        let (cheap, expensive) = (Duration::from_micros(100), Duration::from_millis(50));
        assert_eq!((builds(cheap, false), builds(expensive, false)), (1, 1));
        assert_eq!(builds(cheap, true), 1000);
        // Over 10 s of requests, each 50 ms build is followed by 500 ms without a rebuild.
        assert_eq!(builds(expensive, true), 20);
    }

    #[test]
    fn clients_share_cached_bytes() {
        let mut cached = CachedResponse::default();
        let mut request = || cached.get(|()| true, || ((), Bytes::from(vec![b'x'; 1000])));
        assert_eq!(request().as_ptr(), request().as_ptr());
    }
}
