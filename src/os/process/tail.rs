//! Retains the last bytes of a stream for exit reports.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use kubesup_settings::truncate::ELLIPSIS;

/// The tails of each stream of a hook, and of both streams in arrival order.
#[derive(Debug, Clone)]
pub(super) struct Tails {
    pub(super) stdout: Tail,
    pub(super) stderr: Tail,
    pub(super) both: Tail,
}

impl Default for Tails {
    fn default() -> Self {
        Tails {
            stdout: Tail::new(STREAM_TAIL_BYTES),
            stderr: Tail::new(STREAM_TAIL_BYTES),
            both: Tail::new(TAIL_BYTES),
        }
    }
}

/// A buffer of the most recent bytes. Clones share the buffer.
#[derive(Debug, Clone)]
pub(super) struct Tail {
    limit: usize,
    /// Written by the copying future and read by the future that waits for the child, on the same thread.
    bytes: Rc<RefCell<VecDeque<u8>>>,
}

/// Number of bytes of a child's last output that kubesup retains for exit reports.
const TAIL_BYTES: usize = 8 * 1024;

/// Maximum number of bytes of the health check's stdout, and of its stderr, that `…/health` returns.
///
/// At the limit, the start of the output is replaced with `…`.
const STREAM_TAIL_BYTES: usize = 64 * 1024;

impl Tail {
    fn new(limit: usize) -> Tail {
        let bytes = Rc::default();
        Tail { limit, bytes }
    }

    pub(super) fn push(&self, chunk: &[u8]) {
        let mut bytes = self.bytes.borrow_mut();
        // An extra byte indicates that older output was discarded.
        bytes.extend(
            chunk
                .iter()
                .skip(chunk.len().saturating_sub(self.limit + 1)),
        );
        let extra = bytes.len().saturating_sub(self.limit + 1);
        bytes.drain(..extra);
    }

    /// Takes the bytes. The result starts with [`ELLIPSIS`] if older output was discarded.
    pub(super) fn take(&self) -> Vec<u8> {
        let mut bytes = Vec::from(self.bytes.take());
        if bytes.len() > self.limit {
            bytes.splice(..1, ELLIPSIS.bytes());
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn tail_is_independent_of_chunk_boundaries(
            chunks in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..2 * TAIL_BYTES), 0..8),
        ) {
            let tail = Tail::new(TAIL_BYTES);
            for chunk in &chunks {
                tail.push(chunk);
            }
            let all = chunks.concat();
            let cut = if all.len() > TAIL_BYTES { ELLIPSIS } else { "" };
            prop_assert_eq!(tail.take(), [cut.as_bytes(), &all[all.len().saturating_sub(TAIL_BYTES)..]].concat());
        }
    }

    #[test]
    fn retains_only_last_bytes() {
        let tail = Tail::new(TAIL_BYTES);
        tail.push(&[1; 10]);
        tail.push(&vec![2; TAIL_BYTES + 5]);
        tail.push(&[3; 2]);
        let bytes = tail.take();
        let bytes = bytes
            .strip_prefix(ELLIPSIS.as_bytes())
            .expect("the truncation marker");
        assert_eq!(
            (bytes.len(), bytes.first(), bytes.last()),
            (TAIL_BYTES, Some(&2), Some(&3))
        );
    }
}
