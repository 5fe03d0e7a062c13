//! Collects a child's output from a pipe. A caller sees every line written before the call, even if the background
//! thread has not run yet.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// `CHUNK` is the default pipe capacity, and `READS` chunks are the maximum capacity (`fs.pipe-max-size`).
const CHUNK: usize = 64 * 1024;
const READS: usize = 16;

/// The text that has been read from a pipe.
pub struct PipeReader {
    pipe: File,
    buffer: Mutex<Buffer>,
}

#[derive(Default)]
struct Buffer {
    /// The complete lines, plus any unterminated line after EOF.
    text: String,
    /// The start of an incomplete line.
    partial_line: Vec<u8>,
    eof: bool,
}

impl PipeReader {
    /// Starts a thread that continuously drains the pipe.
    pub fn collect(pipe: impl Into<OwnedFd>) -> Arc<PipeReader> {
        let reader = Arc::new(PipeReader {
            pipe: File::from(pipe.into()),
            buffer: Mutex::default(),
        });
        let background = Arc::clone(&reader);
        std::thread::spawn(move || {
            while !background.read_available().eof {
                // An interrupted poll only causes one extra read attempt.
                let _ = poll(&mut [background.poll_fd()], None);
            }
        });
        reader
    }

    /// Returns all complete lines so far.
    pub fn text(&self) -> String {
        self.read_available().text.clone()
    }

    fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(&self.pipe, PollFlags::IN)
    }

    /// Reads the available data without blocking. The number of reads is limited in case the writer never stops.
    fn read_available(&self) -> MutexGuard<'_, Buffer> {
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        let mut buffer = self.buffer.lock().expect("the lock is not poisoned");
        let mut chunk = vec![0; CHUNK];
        for _ in 0..READS {
            let ready = poll(&mut [self.poll_fd()], Some(&now)).unwrap_or_default();
            if buffer.eof || ready == 0 {
                break;
            }
            let read = (&self.pipe).read(&mut chunk).unwrap_or_default();
            buffer.add(&chunk[..read]);
        }
        buffer
    }
}

impl Buffer {
    /// Appends `bytes`. An empty slice means EOF.
    fn add(&mut self, bytes: &[u8]) {
        self.eof = bytes.is_empty();
        self.partial_line.extend_from_slice(bytes);
        let complete = if self.eof {
            self.partial_line.len()
        } else {
            let last = self.partial_line.iter().rposition(|byte| *byte == b'\n');
            last.map_or(0, |last| last + 1)
        };
        let lines: Vec<u8> = self.partial_line.drain(..complete).collect();
        self.text.push_str(&String::from_utf8_lossy(&lines));
    }
}
