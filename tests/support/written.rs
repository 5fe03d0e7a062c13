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
pub struct Written {
    pipe: File,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    /// The complete lines, plus any unterminated line after EOF.
    text: String,
    /// The start of an incomplete line.
    begun: Vec<u8>,
    is_over: bool,
}

impl Written {
    /// Starts a thread that continuously drains the pipe.
    pub fn collect(pipe: impl Into<OwnedFd>) -> Arc<Written> {
        let written = Arc::new(Written {
            pipe: File::from(pipe.into()),
            taken: Mutex::default(),
        });
        let emptied = Arc::clone(&written);
        std::thread::spawn(move || {
            while !emptied.take().is_over {
                // An interrupted poll only causes one extra read attempt.
                let _ = poll(&mut [emptied.to_read()], None);
            }
        });
        written
    }

    /// Returns all complete lines so far.
    pub fn text(&self) -> String {
        self.take().text.clone()
    }

    fn to_read(&self) -> PollFd<'_> {
        PollFd::new(&self.pipe, PollFlags::IN)
    }

    /// Reads the available data without blocking. The number of reads is limited in case the writer never stops.
    fn take(&self) -> MutexGuard<'_, Taken> {
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        let mut taken = self.taken.lock().expect("the lock is not poisoned");
        let mut chunk = vec![0; CHUNK];
        for _ in 0..READS {
            let ready = poll(&mut [self.to_read()], Some(&now)).unwrap_or_default();
            if taken.is_over || ready == 0 {
                break;
            }
            let read = (&self.pipe).read(&mut chunk).unwrap_or_default();
            taken.add(&chunk[..read]);
        }
        taken
    }
}

impl Taken {
    /// Appends `bytes`. An empty slice means EOF.
    fn add(&mut self, bytes: &[u8]) {
        self.is_over = bytes.is_empty();
        self.begun.extend_from_slice(bytes);
        let whole = if self.is_over {
            self.begun.len()
        } else {
            let last = self.begun.iter().rposition(|byte| *byte == b'\n');
            last.map_or(0, |last| last + 1)
        };
        let lines: Vec<u8> = self.begun.drain(..whole).collect();
        self.text.push_str(&String::from_utf8_lossy(&lines));
    }
}
