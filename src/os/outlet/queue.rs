//! A bounded FIFO queue for output, which counts dropped lines.

use std::collections::VecDeque;

use tokio::sync::oneshot;

use super::descriptor::Stream;
use super::object::said;
use crate::clock;

/// Maximum number of bytes of kubesup logs and hook output buffered for a slow reader, for each of stdout and stderr.
///
/// Rationale: holds a few thousand lines, which exceeds the burst from a startup or an outage.
/// At the limit: further lines are dropped, and kubesup prints `N lines lost` when reading resumes.
const SAID: usize = 256 * 1024;

/// Maximum number of bytes of program output buffered for a slow reader, for each of stdout and stderr.
///
/// Rationale: holds a line of the maximum length. The pipe buffers another 64 KiB.
/// At the limit: the program blocks on its writes, as it would without kubesup.
const PASSED: usize = 1024 * 1024;

/// The output that waits to be written.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Chunk>,
    said: usize,
    passed: usize,
    /// The number of dropped lines that are not yet reported.
    lost: u64,
    /// Whether the notice about dropped lines is formatted as JSON.
    is_json: bool,
}

/// Bytes that are written together.
#[derive(Debug)]
pub(super) struct Chunk {
    bytes: Vec<u8>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Said,
    /// Program output. Dropping the sender notifies the waiter.
    Passed {
        _told: oneshot::Sender<()>,
    },
}

/// Whether the data fit in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fits {
    Yes,
    No,
}

impl Chunk {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether any dropped lines are not yet reported.
    pub(super) fn has_lost(&self) -> bool {
        self.lost > 0
    }

    /// Switches the notices to JSON.
    pub(super) fn speak_json(&mut self) {
        self.is_json = true;
    }

    /// Queues complete lines if they fit. An oversized chunk is accepted if no other log output is queued.
    pub(super) fn say(&mut self, lines: &[u8], stream: Stream) -> Fits {
        if self.said > 0 && self.said + lines.len() > SAID {
            return Fits::No;
        }
        self.tell_lost(stream);
        self.push(lines.to_vec(), Kind::Said);
        Fits::Yes
    }

    /// Puts the remainder of a partial write at the front of the queue.
    pub(super) fn end(&mut self, rest: &[u8]) {
        self.said += rest.len();
        self.waiting.push_front(Chunk {
            bytes: rest.to_vec(),
            kind: Kind::Said,
        });
    }

    /// Returns whether the queue can accept more program output.
    pub(super) fn has_room_to_pass(&self) -> bool {
        self.passed < PASSED
    }

    /// Queues program output. The sender is dropped after the bytes are written.
    pub(super) fn pass(&mut self, bytes: &[u8], told: oneshot::Sender<()>) {
        self.push(bytes.to_vec(), Kind::Passed { _told: told });
    }

    /// Counts these bytes as dropped lines.
    pub(super) fn lose(&mut self, bytes: &[u8]) {
        let lines = bytes.split(|byte| *byte == b'\n').count().saturating_sub(1);
        self.lost += u64::try_from(lines.max(1)).unwrap_or(u64::MAX);
    }

    /// Returns the next chunk to write. A notice about dropped lines follows the queued chunks.
    pub(super) fn next(&mut self, stream: Stream) -> Option<Chunk> {
        if self.waiting.is_empty() {
            self.tell_lost(stream);
        }
        let chunk = self.waiting.pop_front()?;
        match chunk.kind {
            Kind::Said => self.said -= chunk.bytes.len(),
            Kind::Passed { .. } => self.passed -= chunk.bytes.len(),
        }
        Some(chunk)
    }

    fn tell_lost(&mut self, stream: Stream) {
        let lost = std::mem::take(&mut self.lost);
        if lost > 0 {
            let text = format!("{lost} lines lost: {} was not being read", stream.name());
            let line = if self.is_json {
                said(clock::wall(), "WARN", "kubesup_os::outlet", &text, "{}") + "\n"
            } else {
                format!("kubesup: {text}\n")
            };
            self.push(line.into_bytes(), Kind::Said);
        }
    }

    fn push(&mut self, bytes: Vec<u8>, kind: Kind) {
        match kind {
            Kind::Said => self.said += bytes.len(),
            Kind::Passed { .. } => self.passed += bytes.len(),
        }
        self.waiting.push_back(Chunk { bytes, kind });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(queue: &mut Queue) -> Vec<String> {
        std::iter::from_fn(|| queue.next(Stream::Stderr))
            .map(|chunk| String::from_utf8_lossy(chunk.bytes()).into_owned())
            .collect()
    }

    #[test]
    fn lost_line_notice_follows_queued_output() {
        let mut queue = Queue::default();
        let long = vec![b'x'; SAID - 1];
        assert_eq!(queue.say(&long, Stream::Stderr), Fits::Yes);
        for lines in ["a\nb\n", "c\n", "no end"] {
            assert_eq!(queue.say(lines.as_bytes(), Stream::Stderr), Fits::No);
            queue.lose(lines.as_bytes());
        }
        assert!(
            queue
                .next(Stream::Stderr)
                .is_some_and(|chunk| chunk.bytes() == long)
        );
        assert_eq!(queue.say(b"d\n", Stream::Stderr), Fits::Yes);
        assert_eq!(
            texts(&mut queue),
            ["kubesup: 4 lines lost: stderr was not being read\n", "d\n"]
        );
        queue.lose(b"e\n");
        assert_eq!(
            texts(&mut queue),
            ["kubesup: 1 lines lost: stderr was not being read\n"],
            "the notice does not require further output"
        );
        assert!(queue.is_empty() && !queue.has_lost() && queue.said == 0);
    }

    #[test]
    fn lost_line_notice_uses_json_when_enabled() {
        let mut queue = Queue::default();
        queue.speak_json();
        queue.lose(b"{}\n");
        let text = texts(&mut queue).concat();
        let object: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(object["message"], "1 lines lost: stderr was not being read");
    }

    #[test]
    fn program_and_log_output_have_separate_limits() {
        let mut queue = Queue::default();
        let mut waiting = Vec::new();
        while queue.has_room_to_pass() {
            let (told, told_of) = oneshot::channel();
            queue.pass(&vec![b'p'; 64 * 1024], told);
            waiting.push(told_of);
        }
        assert_eq!(waiting.len(), PASSED / (64 * 1024));
        assert_eq!(queue.say(b"own\n", Stream::Stdout), Fits::Yes);
        assert!(
            waiting
                .iter_mut()
                .all(|told| told.try_recv() == Err(oneshot::error::TryRecvError::Empty))
        );
        drop(queue.next(Stream::Stdout));
        let written = waiting.first_mut().map(oneshot::Receiver::try_recv);
        assert_eq!(written, Some(Err(oneshot::error::TryRecvError::Closed)));
        assert!(queue.has_room_to_pass());
    }

    #[test]
    fn empty_queue_accepts_oversized_chunk() {
        let mut queue = Queue::default();
        let long = vec![b'x'; SAID * 2];
        assert_eq!(queue.say(&long, Stream::Stdout), Fits::Yes);
        assert_eq!(queue.say(b"a", Stream::Stdout), Fits::No);
    }

    #[test]
    fn remainder_of_partial_write_goes_first() {
        let mut queue = Queue::default();
        queue.say(b"second\n", Stream::Stdout);
        queue.end(b"st\n");
        assert_eq!(texts(&mut queue), ["st\n", "second\n"]);
    }
}
