//! Owns what waits for a reader: in the order in which it came, bounded, with an account of what was lost. Never writes.

use std::collections::VecDeque;

use tokio::sync::oneshot;

use super::descriptor::Stream;
use super::object::said;
use crate::clock;

/// Bytes of our own lines and of hooks that wait for a reader of ours, of stdout and stderr each.
///
/// Limit: some thousand lines, more than a burst of a start or of an outage has.
/// At it: further lines are lost; `N lines lost` says how many when it flows again.
const SAID: usize = 256 * 1024;

/// Bytes of the program that wait for a reader of ours, of stdout and stderr each.
///
/// Limit: a line of the largest size; a pipe holds 64 KiB by itself.
/// At it: the program waits, as it would for its reader without us.
const PASSED: usize = 1024 * 1024;

/// What waits.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: VecDeque<Chunk>,
    said: usize,
    passed: usize,
    /// Lines, and of these those that were lost after what waits.
    lost: u64,
    /// Each line here is an object: so is the account of what was lost.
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
    /// Whoever waits is told when this is dropped.
    Passed {
        _told: oneshot::Sender<()>,
    },
}

/// Whether there was room.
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

    /// Something was lost and nobody was told yet.
    pub(super) fn has_lost(&self) -> bool {
        self.lost > 0
    }

    /// From now on each line is a JSON object.
    pub(super) fn speak_json(&mut self) {
        self.is_json = true;
    }

    /// Takes lines, whole, if there is room. A single one may be larger than the room.
    pub(super) fn say(&mut self, lines: &[u8], stream: Stream) -> Fits {
        if self.said > 0 && self.said + lines.len() > SAID {
            return Fits::No;
        }
        self.tell_lost(stream);
        self.push(lines.to_vec(), Kind::Said);
        Fits::Yes
    }

    /// Takes the end of what is written in part, before all that waits.
    pub(super) fn end(&mut self, rest: &[u8]) {
        self.said += rest.len();
        self.waiting.push_front(Chunk {
            bytes: rest.to_vec(),
            kind: Kind::Said,
        });
    }

    /// Whether the program's next bytes may wait here.
    pub(super) fn has_room_to_pass(&self) -> bool {
        self.passed < PASSED
    }

    /// Takes bytes of the program; `told` is dropped when they are written.
    pub(super) fn pass(&mut self, bytes: &[u8], told: oneshot::Sender<()>) {
        self.push(bytes.to_vec(), Kind::Passed { _told: told });
    }

    /// These will never be written.
    pub(super) fn lose(&mut self, bytes: &[u8]) {
        let lines = bytes.split(|byte| *byte == b'\n').count().saturating_sub(1);
        self.lost += u64::try_from(lines.max(1)).unwrap_or(u64::MAX);
    }

    /// What is to be written next. After all that waits comes what was lost.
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
            let text = format!("{lost} lines lost: nobody read {}", stream.name());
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
    fn what_is_lost_is_counted_behind_what_waited() {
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
            ["kubesup: 4 lines lost: nobody read stderr\n", "d\n"]
        );
        queue.lose(b"e\n");
        assert_eq!(
            texts(&mut queue),
            ["kubesup: 1 lines lost: nobody read stderr\n"],
            "also when nothing follows"
        );
        assert!(queue.is_empty() && !queue.has_lost() && queue.said == 0);
    }

    #[test]
    fn among_objects_what_is_lost_is_told_by_an_object() {
        let mut queue = Queue::default();
        queue.speak_json();
        queue.lose(b"{}\n");
        let text = texts(&mut queue).concat();
        let object: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(object["message"], "1 lines lost: nobody read stderr");
    }

    #[test]
    fn the_program_does_not_take_the_room_of_our_own_lines_nor_they_its() {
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
    fn one_that_is_larger_than_the_room_is_taken_when_nothing_else_waits() {
        let mut queue = Queue::default();
        let long = vec![b'x'; SAID * 2];
        assert_eq!(queue.say(&long, Stream::Stdout), Fits::Yes);
        assert_eq!(queue.say(b"a", Stream::Stdout), Fits::No);
    }

    #[test]
    fn what_is_begun_is_ended_first() {
        let mut queue = Queue::default();
        queue.say(b"second\n", Stream::Stdout);
        queue.end(b"st\n");
        assert_eq!(texts(&mut queue), ["st\n", "second\n"]);
    }
}
