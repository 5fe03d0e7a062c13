//! Copies the output of a child from its pipes to kubesup's stdout and stderr, to log files and to the tail buffer.
//!
//! A slow reader never blocks the supervisor thread. The program's pipe fills up instead. Hook output is dropped after
//! a short timeout, because other work waits for the hook to exit.

use std::path::PathBuf;

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio_util::sync::CancellationToken;

use super::format::{Format, Lines, StderrTo};
use super::log_file::Readers;
use super::log_writer::LogWriter;
use super::tail::{Tail, Tails};
use crate::clock;
use crate::outlet::{self, Outlet};

/// The destination of a child's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutputMode {
    /// Forwards output to kubesup's stdout and stderr, and retains the tail.
    Pass,
    /// Also writes output to two log files, which are truncated first.
    Logged {
        /// The file for stdout.
        stdout: PathBuf,
        /// The file for stderr.
        stderr: PathBuf,
        /// The read permissions of the files.
        readers: Readers,
        /// When output is also forwarded to kubesup's stdout and stderr.
        shown: Shown,
    },
    /// The child inherits stdout and stderr. No tail is retained.
    Inherit,
    /// The child also inherits stdin, and runs in the foreground of that terminal.
    Terminal,
}

/// The time at which hook output is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// As the output arrives.
    AtOnce,
    /// The caller decides after the hook exits whether to print the output.
    Later,
}

/// Creates the copiers for stdout and stderr. `ended` is canceled after the child has exited and the drain timeout has
/// expired.
pub(super) fn copies(
    mode: &OutputMode,
    [stdout, stderr]: [Receiver; 2],
    tails: &Tails,
    format: &Format,
    ended: &CancellationToken,
) -> [Copy; 2] {
    let (files, patience) = match mode {
        OutputMode::Logged {
            stdout,
            stderr,
            readers,
            shown,
        } => {
            let open = |path: &PathBuf| Some(LogWriter::start(path, *readers));
            let patience = match shown {
                Shown::AtOnce => Patience::Short,
                Shown::Later => Patience::None,
            };
            ([open(stdout), open(stderr)], patience)
        }
        _ => ([None, None], Patience::Long),
    };
    let [stdout_file, stderr_file] = files;
    let kept = match mode {
        OutputMode::Pass => Kept::Recent,
        _ => Kept::Elsewhere,
    };
    let stderr_to = match format.stderr_to() {
        StderrTo::Stderr => outlet::stderr(),
        StderrTo::Stdout => outlet::stdout(),
    };
    [
        Copy {
            from: stdout,
            to: outlet::stdout(),
            patience,
            ended: ended.clone(),
            tails: vec![tails.stdout.clone(), tails.both.clone()],
            kept,
            file: stdout_file,
            lines: format.stdout_lines(),
        },
        Copy {
            from: stderr,
            to: stderr_to,
            patience,
            ended: ended.clone(),
            tails: vec![tails.both.clone()],
            kept,
            file: stderr_file,
            lines: format.stderr_lines(),
        },
    ]
}

/// How long a child waits for a slow reader of kubesup's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Patience {
    /// Indefinitely. The program blocks as it would without kubesup.
    Long,
    /// Briefly, because other work waits for the hook to exit.
    Short,
    /// The output is not forwarded.
    None,
}

/// The storage from which output can be read later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    /// The in-memory buffer of recent program output.
    Recent,
    /// A log file, if any.
    Elsewhere,
}

/// Copies a single output stream of a child.
#[derive(Debug)]
pub(super) struct Copy {
    from: Receiver,
    to: &'static Outlet,
    patience: Patience,
    ended: CancellationToken,
    tails: Vec<Tail>,
    kept: Kept,
    file: Option<LogWriter>,
    /// `None` copies the bytes unchanged.
    lines: Option<Lines>,
}

/// Size of the read buffer, in bytes.
///
/// Rationale: matches the capacity of a pipe.
const CHUNK: usize = 64 * 1024;

impl Copy {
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
            chunk.reserve(CHUNK);
            match self.from.read_buf(&mut chunk).await {
                Ok(0) | Err(_) => break,
                Ok(_) => {}
            }
            for tail in &self.tails {
                tail.push(&chunk);
            }
            if self.kept == Kept::Recent {
                outlet::recent().push(&chunk);
            }
            if let Some(file) = &mut self.file {
                file.write(&chunk);
            }
            let bytes = match &mut self.lines {
                None => std::mem::take(&mut chunk),
                Some(lines) => {
                    let shown = lines.push(&chunk, clock::wall());
                    chunk.clear();
                    shown
                }
            };
            self.show(bytes).await;
        }
        if let Some(lines) = &mut self.lines {
            let last = lines.finish(clock::wall());
            self.show(last).await;
        }
        if let Some(file) = self.file.take() {
            file.finish().await;
        }
    }

    async fn show(&self, bytes: Vec<u8>) {
        if bytes.is_empty() || self.patience == Patience::None {
            return;
        }
        if self.patience == Patience::Long && !self.ended.is_cancelled() {
            self.to.pass(&bytes, &self.ended).await;
        } else {
            self.to.pass_or_lose(&bytes).await;
        }
    }
}
