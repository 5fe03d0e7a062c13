//! Owns when an answer is built: at the first request after a change, and never so often that building takes the thread. All
//! readers share the bytes of one answer.

use axum::body::Bytes;
use tokio::time::{Duration, Instant};

use kubesup_os::clock;

/// Of the thread's time building an answer takes one part in so many at most.
///
/// Limit: a view of 10,000 members takes tens of milliseconds, and whoever reaches the port can ask for it.
/// At it: the last answer is served on, at most so many times as long as it took to build.
const SHARE: u32 = 10;

/// An answer that took less to build may be built at each request.
///
/// Limit: that is what most take; what a turn of the thread does in all is bounded where connections are served.
/// At it: the time until the next is kept, as above.
const CHEAP: Duration = Duration::from_millis(5);

/// The last answer, what it was built from, and when there may be a newer one.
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
    /// The answer, built anew when `is_of` says that the last was built from something else, and its time has come.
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

    /// How often it is built when somebody asks a thousand times, each 10 ms, while a build takes so long.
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
    fn what_is_unchanged_is_built_once_and_what_is_dear_seldom() {
        let (cheap, dear) = (Duration::from_micros(100), Duration::from_millis(50));
        assert_eq!((builds(cheap, false), builds(dear, false)), (1, 1));
        assert_eq!(builds(cheap, true), 1000);
        // 10 s of asking and 50 ms each, of which a tenth may be building.
        assert_eq!(builds(dear, true), 20);
    }

    #[test]
    fn readers_share_the_bytes() {
        let mut built = Built::default();
        let mut ask = || built.get(|()| true, || ((), Bytes::from(vec![b'x'; 1000])));
        assert_eq!(ask().as_ptr(), ask().as_ptr());
    }
}
