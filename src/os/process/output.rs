//! Copies the output of a child from its pipes to kubesup's stdout and stderr, to log files and to the tail buffer.
//!
//! A slow reader never blocks the supervisor thread. The program's pipe fills up instead. Hook output is dropped after
//! a short timeout, because other work waits for the hook to exit.

use std::path::PathBuf;

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio_util::sync::CancellationToken;

use super::format::{Format, LineFormatter, StderrTo};
use super::log_writer::LogWriter;
use super::tail::{Tail, Tails};
use super::text_watch::{TextSearch, TextWatch};
use crate::clock;
use crate::stdio::{self, OutputWriter};

/// The destination of a child's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutputMode {
    /// Forwards output to kubesup's stdout and stderr, and retains the tail.
    Pipe,
    /// Also writes output to two log files, which are truncated first.
    Logged {
        /// The files for stdout and stderr, or `None` if no files may be written.
        files: Option<[PathBuf; 2]>,
        /// When output is also forwarded to kubesup's stdout and stderr.
        forwarding: Forwarding,
    },
    /// The child inherits stdout and stderr. No tail is retained.
    Inherit,
    /// The child also inherits stdin, and runs in the foreground of that terminal.
    Terminal,
}

/// The time at which hook output is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Forwarding {
    /// As the output arrives.
    Immediate,
    /// The caller decides after the hook exits whether to print the output.
    Deferred,
}

/// Creates the copiers for stdout and stderr. `ended` is canceled after the child has exited and the drain timeout has
/// expired.
pub(super) fn copiers(
    mode: &OutputMode,
    [stdout, stderr]: [Receiver; 2],
    tails: &Tails,
    format: &Format,
    text_watches: &[TextWatch],
    ended: &CancellationToken,
) -> [StreamCopier; 2] {
    let (files, backpressure) = match mode {
        OutputMode::Logged { files, forwarding } => {
            let writers = match files {
                Some([stdout, stderr]) => [LogWriter::start(stdout), LogWriter::start(stderr)],
                None => [None, None],
            };
            let backpressure = match forwarding {
                Forwarding::Immediate => Backpressure::Short,
                Forwarding::Deferred => Backpressure::None,
            };
            (writers, backpressure)
        }
        _ => ([None, None], Backpressure::Long),
    };
    let [stdout_file, stderr_file] = files;
    let tails_of = |stream: &Tail| match mode {
        OutputMode::Pipe => vec![tails.both.clone()],
        _ => vec![stream.clone(), tails.both.clone()],
    };
    let searches = || text_watches.iter().cloned().map(TextSearch::new).collect();
    let stderr_to = match format.stderr_to() {
        StderrTo::Stderr => stdio::stderr(),
        StderrTo::Stdout => stdio::stdout(),
    };
    [
        StreamCopier {
            from: stdout,
            to: stdio::stdout(),
            backpressure,
            ended: ended.clone(),
            tails: tails_of(&tails.stdout),
            searches: searches(),
            file: stdout_file,
            lines: format.stdout_lines(),
        },
        StreamCopier {
            from: stderr,
            to: stderr_to,
            backpressure,
            ended: ended.clone(),
            tails: tails_of(&tails.stderr),
            searches: searches(),
            file: stderr_file,
            lines: format.stderr_lines(),
        },
    ]
}

/// How long a child waits for a slow reader of kubesup's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Backpressure {
    /// Indefinitely. The program blocks as it would without kubesup.
    Long,
    /// Briefly, because other work waits for the hook to exit.
    Short,
    /// The output is not forwarded.
    None,
}

/// Copies a single output stream of a child.
#[derive(Debug)]
pub(super) struct StreamCopier {
    from: Receiver,
    to: &'static OutputWriter,
    backpressure: Backpressure,
    ended: CancellationToken,
    tails: Vec<Tail>,
    searches: Vec<TextSearch>,
    file: Option<LogWriter>,
    /// `None` copies the bytes unchanged.
    lines: Option<LineFormatter>,
}

/// Size of the read buffer, in bytes.
///
/// Matches the capacity of a pipe.
const CHUNK_BYTES: usize = 64 * 1024;

impl StreamCopier {
    /// Copies until the stream ends. `pid` identifies the child in formatted output.
    pub(super) async fn run(mut self, pid: i32) {
        if let Some(lines) = &mut self.lines {
            lines.pid = pid;
        }
        let mut chunk = Vec::new();
        loop {
            // Allocate the buffer only when data is available, so that an idle child uses no memory.
            if self.from.readable().await.is_err() {
                break;
            }
            chunk.reserve(CHUNK_BYTES);
            match self.from.read_buf(&mut chunk).await {
                Ok(0) | Err(_) => break,
                Ok(_) => {}
            }
            for tail in &self.tails {
                tail.push(&chunk);
            }
            for search in &mut self.searches {
                search.push(&chunk);
            }
            if let Some(file) = &mut self.file {
                file.write(&chunk);
            }
            let bytes = match &mut self.lines {
                None => std::mem::take(&mut chunk),
                Some(lines) => {
                    let forwarding = lines.push(&chunk, clock::wall());
                    chunk.clear();
                    forwarding
                }
            };
            self.forward(bytes).await;
        }
        if let Some(lines) = &mut self.lines {
            let last = lines.finish(clock::wall());
            self.forward(last).await;
        }
        if let Some(file) = self.file.take() {
            file.finish().await;
        }
    }

    async fn forward(&self, bytes: Vec<u8>) {
        if bytes.is_empty() || self.backpressure == Backpressure::None {
            return;
        }
        if self.backpressure == Backpressure::Long && !self.ended.is_cancelled() {
            self.to.forward(&bytes, &self.ended).await;
        } else {
            self.to.forward_or_drop(&bytes).await;
        }
    }
}
