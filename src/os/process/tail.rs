//! Retains the last bytes of a stream for exit reports.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use kubesup_common::truncate::ELLIPSIS;

/// The tails of a child's stdout and of both streams in arrival order.
#[derive(Debug, Clone, Default)]
pub(super) struct Tails {
    pub(super) stdout: Tail,
    pub(super) both: Tail,
}

/// A buffer of the most recent bytes. Clones share the buffer.
#[derive(Debug, Clone, Default)]
pub(super) struct Tail {
    /// Written by the copying future and read by the future that waits for the child, on the same thread.
    bytes: Rc<RefCell<VecDeque<u8>>>,
}

/// Number of bytes of a child's last output that kubesup retains for exit reports.
///
/// Rationale: enough for the last lines, and uses only one or two memory pages.
/// At the limit: the oldest bytes are discarded.
const TAIL_BYTES: usize = 8 * 1024;

impl Tail {
    pub(super) fn push(&self, chunk: &[u8]) {
        let mut bytes = self.bytes.borrow_mut();
        // An extra byte indicates that older output was discarded.
        bytes.extend(
            chunk
                .iter()
                .skip(chunk.len().saturating_sub(TAIL_BYTES + 1)),
        );
        let extra = bytes.len().saturating_sub(TAIL_BYTES + 1);
        bytes.drain(..extra);
    }

    /// Takes the bytes. The result starts with [`ELLIPSIS`] if older output was discarded.
    pub(super) fn take(&self) -> Vec<u8> {
        let mut bytes = Vec::from(self.bytes.take());
        if bytes.len() > TAIL_BYTES {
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
            let tail = Tail::default();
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
        let tail = Tail::default();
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
