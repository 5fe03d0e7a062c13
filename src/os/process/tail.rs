//! Owns the last bytes of a stream, for reports about how it ended.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use kubesup_common::excerpt::CUT;

/// The last bytes of a child's stdout, and of both streams as they came.
#[derive(Debug, Clone, Default)]
pub(super) struct Tails {
    pub(super) stdout: Tail,
    pub(super) both: Tail,
}

/// The last bytes that were pushed. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Tail {
    /// Written by the copying future and read by the one that waits for the child, on one thread.
    bytes: Rc<RefCell<VecDeque<u8>>>,
}

/// Bytes of the last output of a child, of stdout and of both streams together.
///
/// Limit: enough for the last lines, in the memory of a page or two.
/// At it: the oldest are forgotten.
const KEPT: usize = 8 * 1024;

impl Tail {
    pub(super) fn push(&self, chunk: &[u8]) {
        let mut bytes = self.bytes.borrow_mut();
        // One more shows that something is forgotten.
        bytes.extend(chunk.iter().skip(chunk.len().saturating_sub(KEPT + 1)));
        let extra = bytes.len().saturating_sub(KEPT + 1);
        bytes.drain(..extra);
    }

    /// They begin with [`CUT`] when there were more.
    pub(super) fn take(&self) -> Vec<u8> {
        let mut bytes = Vec::from(self.bytes.take());
        if bytes.len() > KEPT {
            bytes.splice(..1, CUT.bytes());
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
        fn however_the_bytes_are_cut_the_last_ones_are_kept(
            chunks in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..2 * KEPT), 0..8),
        ) {
            let tail = Tail::default();
            for chunk in &chunks {
                tail.push(chunk);
            }
            let all = chunks.concat();
            let cut = if all.len() > KEPT { CUT } else { "" };
            prop_assert_eq!(tail.take(), [cut.as_bytes(), &all[all.len().saturating_sub(KEPT)..]].concat());
        }
    }

    #[test]
    fn only_the_last_bytes_are_kept() {
        let tail = Tail::default();
        tail.push(&[1; 10]);
        tail.push(&vec![2; KEPT + 5]);
        tail.push(&[3; 2]);
        let bytes = tail.take();
        let bytes = bytes.strip_prefix(CUT.as_bytes()).expect("there were more");
        assert_eq!(
            (bytes.len(), bytes.first(), bytes.last()),
            (KEPT, Some(&2), Some(&3))
        );
    }
}
