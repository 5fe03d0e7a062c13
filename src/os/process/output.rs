//! Owns the way of a child's bytes: from its pipes to our stdout and stderr, to log files, to the tail. Never changes a
//! byte but as the format says, and never lets a slow reader of ours stop the thread: the program's pipe fills instead, and
//! what a hook says is lost after a moment, since others wait for its end.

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

/// Where a child's output goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutputMode {
    /// To our stdout and stderr, byte for byte, with the tail kept.
    Pass,
    /// The same, and to two log files, which begin anew.
    Logged {
        /// The file for stdout.
        stdout: PathBuf,
        /// The file for stderr.
        stderr: PathBuf,
        /// Who may read them.
        readers: Readers,
        /// Whether our own stdout and stderr have it too.
        shown: Shown,
    },
    /// The child has our stdout and stderr; there is no tail.
    Inherit,
    /// The child has our stdin too, and is in the foreground of the terminal that it is.
    Terminal,
}

/// Whether the output of a hook is passed on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    /// As it comes.
    AtOnce,
    /// Not here: whether it says anything new is known when the hook has ended.
    Later,
}

/// The two ways of one child's output. `ended` is cancelled when the child has ended and its output should have been read.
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

/// How long a child waits for a reader of ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Patience {
    /// As long as it takes: the program, as it would without us.
    Long,
    /// A moment: others wait for the end of a hook, and of who has ended nobody waits.
    Short,
    /// None: nothing is passed on.
    None,
}

/// Where the output can be read later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    /// The program's: its last bytes are in memory.
    Recent,
    /// In a file, or nowhere.
    Elsewhere,
}

/// One stream of one child.
#[derive(Debug)]
pub(super) struct Copy {
    from: Receiver,
    to: &'static Outlet,
    patience: Patience,
    ended: CancellationToken,
    tails: Vec<Tail>,
    kept: Kept,
    file: Option<LogWriter>,
    /// `None`: byte for byte.
    lines: Option<Lines>,
}

/// As much as a pipe holds.
///
/// Limit: as much as a pipe holds.
/// At it: the rest is the next chunk.
const CHUNK: usize = 64 * 1024;

impl Copy {
    /// Copies to the end of the stream, of the child with this pid.
    pub(super) async fn run(mut self, pid: i32) {
        if let Some(lines) = &mut self.lines {
            lines.pid = pid;
        }
        let mut chunk = Vec::new();
        loop {
            // Allocated when there is something to read, so that an idle child costs nothing.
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
