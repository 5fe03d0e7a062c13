//! A bounded FIFO queue for output, which counts dropped lines.

use std::collections::VecDeque;

use tokio::sync::oneshot;

use super::descriptor::Stream;
use super::json_line::format_log_line;
use crate::clock;

/// Maximum number of bytes of kubesup logs and hook output buffered for a slow reader, for each of stdout and stderr.
///
/// Holds a few thousand lines, which exceeds the burst from a startup or an outage.
/// At the limit, further lines are dropped, and kubesup prints `N lines lost` when reading resumes.
const MAX_LOG_BYTES: usize = 256 * 1024;

/// Maximum number of bytes of program output buffered for a slow reader, for each of stdout and stderr.
///
/// Holds a line of the maximum length. The pipe buffers another 64 KiB.
/// At the limit, the program blocks on its writes, as it would without kubesup.
const MAX_PROGRAM_BYTES: usize = 1024 * 1024;

/// The output that waits to be written.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Chunk>,
    log_bytes: usize,
    program_bytes: usize,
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
    Log,
    /// Program output. Dropping the sender notifies the waiter.
    Program {
        _done: oneshot::Sender<()>,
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
    pub(super) fn enable_json(&mut self) {
        self.is_json = true;
    }

    /// Queues complete lines if they fit. An oversized chunk is accepted if no other log output is queued.
    pub(super) fn push_log(&mut self, lines: &[u8], stream: Stream) -> Fits {
        if self.log_bytes > 0 && self.log_bytes + lines.len() > MAX_LOG_BYTES {
            return Fits::No;
        }
        self.report_lost(stream);
        self.push(lines.to_vec(), Kind::Log);
        Fits::Yes
    }

    /// Puts the remainder of a partial write at the front of the queue.
    pub(super) fn push_remainder(&mut self, rest: &[u8]) {
        self.log_bytes += rest.len();
        self.waiting.push_front(Chunk {
            bytes: rest.to_vec(),
            kind: Kind::Log,
        });
    }

    /// Returns whether the queue can accept more program output.
    pub(super) fn has_program_capacity(&self) -> bool {
        self.program_bytes < MAX_PROGRAM_BYTES
    }

    /// Queues program output. The sender is dropped after the bytes are written.
    pub(super) fn push_program(&mut self, bytes: &[u8], done: oneshot::Sender<()>) {
        self.push(bytes.to_vec(), Kind::Program { _done: done });
    }

    /// Counts these bytes as dropped lines.
    pub(super) fn count_lost(&mut self, bytes: &[u8]) {
        let lines = bytes.split(|byte| *byte == b'\n').count().saturating_sub(1);
        self.lost += u64::try_from(lines.max(1)).unwrap_or(u64::MAX);
    }

    /// Returns the next chunk to write. A notice about dropped lines follows the queued chunks.
    pub(super) fn next(&mut self, stream: Stream) -> Option<Chunk> {
        if self.waiting.is_empty() {
            self.report_lost(stream);
        }
        let chunk = self.waiting.pop_front()?;
        match chunk.kind {
            Kind::Log => self.log_bytes -= chunk.bytes.len(),
            Kind::Program { .. } => self.program_bytes -= chunk.bytes.len(),
        }
        Some(chunk)
    }

    fn report_lost(&mut self, stream: Stream) {
        let lost = std::mem::take(&mut self.lost);
        if lost > 0 {
            let text = format!("{lost} lines lost: {} was not being read", stream.name());
            let line = if self.is_json {
                format_log_line(clock::wall(), "WARN", "kubesup_os::outlet", &text, "{}") + "\n"
            } else {
                format!("kubesup: {text}\n")
            };
            self.push(line.into_bytes(), Kind::Log);
        }
    }

    fn push(&mut self, bytes: Vec<u8>, kind: Kind) {
        match kind {
            Kind::Log => self.log_bytes += bytes.len(),
            Kind::Program { .. } => self.program_bytes += bytes.len(),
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
        let long = vec![b'x'; MAX_LOG_BYTES - 1];
        assert_eq!(queue.push_log(&long, Stream::Stderr), Fits::Yes);
        for lines in ["a\nb\n", "c\n", "no end"] {
            assert_eq!(queue.push_log(lines.as_bytes(), Stream::Stderr), Fits::No);
            queue.count_lost(lines.as_bytes());
        }
        assert!(
            queue
                .next(Stream::Stderr)
                .is_some_and(|chunk| chunk.bytes() == long)
        );
        assert_eq!(queue.push_log(b"d\n", Stream::Stderr), Fits::Yes);
        assert_eq!(
            texts(&mut queue),
            ["kubesup: 4 lines lost: stderr was not being read\n", "d\n"]
        );
        queue.count_lost(b"e\n");
        assert_eq!(
            texts(&mut queue),
            ["kubesup: 1 lines lost: stderr was not being read\n"],
            "the notice does not require further output"
        );
        assert!(queue.is_empty() && !queue.has_lost() && queue.log_bytes == 0);
    }

    #[test]
    fn lost_line_notice_uses_json_when_enabled() {
        let mut queue = Queue::default();
        queue.enable_json();
        queue.count_lost(b"{}\n");
        let text = texts(&mut queue).concat();
        let object: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(object["message"], "1 lines lost: stderr was not being read");
    }

    #[test]
    fn program_and_log_output_have_separate_limits() {
        let mut queue = Queue::default();
        let mut waiting = Vec::new();
        while queue.has_program_capacity() {
            let (done, receiver) = oneshot::channel();
            queue.push_program(&vec![b'p'; 64 * 1024], done);
            waiting.push(receiver);
        }
        assert_eq!(waiting.len(), MAX_PROGRAM_BYTES / (64 * 1024));
        assert_eq!(queue.push_log(b"own\n", Stream::Stdout), Fits::Yes);
        assert!(
            waiting
                .iter_mut()
                .all(|done| done.try_recv() == Err(oneshot::error::TryRecvError::Empty))
        );
        drop(queue.next(Stream::Stdout));
        let written = waiting.first_mut().map(oneshot::Receiver::try_recv);
        assert_eq!(written, Some(Err(oneshot::error::TryRecvError::Closed)));
        assert!(queue.has_program_capacity());
    }

    #[test]
    fn empty_queue_accepts_oversized_chunk() {
        let mut queue = Queue::default();
        let long = vec![b'x'; MAX_LOG_BYTES * 2];
        assert_eq!(queue.push_log(&long, Stream::Stdout), Fits::Yes);
        assert_eq!(queue.push_log(b"a", Stream::Stdout), Fits::No);
    }

    #[test]
    fn remainder_of_partial_write_goes_first() {
        let mut queue = Queue::default();
        queue.push_log(b"second\n", Stream::Stdout);
        queue.push_remainder(b"st\n");
        assert_eq!(texts(&mut queue), ["st\n", "second\n"]);
    }
}
