//! Stops a render that a mistake has made endless or enormous.
//!
//! These limits do not defend against the authors of the templates, who can already run code through hooks.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use handlebars::Output;

/// The maximum number of blocks that a render enters. Each loop iteration, partial and file also counts as a block.
///
/// The render timeout is not enough. kubesup retries a render that timed out, and commands such as `kubesup check` have
/// no timeout.
const MAX_BLOCKS: usize = 1_000_000;

/// The maximum total size of the rendered files in bytes.
const MAX_OUTPUT_BYTES: usize = 16 * 1024 * 1024;

/// The limits of a render.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The maximum number of blocks, loop iterations, partials and files.
    pub blocks: usize,
    /// The maximum total size of the rendered files in bytes.
    pub output_bytes: usize,
    /// A flag that another thread sets to stop the render at its next block.
    pub cancel: Arc<AtomicBool>,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            blocks: MAX_BLOCKS,
            output_bytes: MAX_OUTPUT_BYTES,
            cancel: Arc::default(),
        }
    }
}

/// The reason why a render was stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// The render entered more than this number of blocks.
    #[error(
        "the templates run more than {0} loop iterations, blocks and partials; shorten the loops, or nest fewer of \
         them"
    )]
    Blocks(usize),
    /// The output is larger than this number of bytes.
    #[error("the rendered files exceed {} MiB in total; reduce the output of loops and partials", .0 / 1024 / 1024)]
    Output(usize),
    /// Another thread canceled the render.
    #[error("rendering was canceled because it took too long; simplify the templates")]
    Cancelled,
}

/// Enforces the limits of one render. Only one thread renders, but helpers must be `Sync`.
#[derive(Debug)]
pub(super) struct Guard<'a> {
    limits: &'a Limits,
    blocks: AtomicUsize,
    exceeded: OnceLock<Exceeded>,
}

impl<'a> Guard<'a> {
    pub(super) fn new(limits: &'a Limits) -> Self {
        Guard {
            limits,
            blocks: AtomicUsize::new(0),
            exceeded: OnceLock::new(),
        }
    }

    /// Returns the reason why the render was stopped, if any.
    pub(super) fn exceeded(&self) -> Option<Exceeded> {
        self.exceeded.get().copied()
    }

    /// Counts a block. Fails if the render is canceled or has entered too many blocks.
    pub(super) fn enter_block(&self) -> Result<(), Exceeded> {
        if self.limits.cancel.load(Ordering::Relaxed) {
            return Err(self.stop(Exceeded::Cancelled));
        }
        if self.blocks.fetch_add(1, Ordering::Relaxed) >= self.limits.blocks {
            return Err(self.stop(Exceeded::Blocks(self.limits.blocks)));
        }
        Ok(())
    }

    /// Returns an output that forwards to `to` until `written` bytes and its own output exceed the limit.
    pub(super) fn output(&'a self, to: &'a mut dyn Output, written: usize) -> LimitedOutput<'a> {
        LimitedOutput {
            guard: self,
            to,
            written,
        }
    }

    fn stop(&self, reason: Exceeded) -> Exceeded {
        *self.exceeded.get_or_init(|| reason)
    }
}

/// An output that fails at the output limit.
pub(super) struct LimitedOutput<'a> {
    guard: &'a Guard<'a>,
    to: &'a mut dyn Output,
    written: usize,
}

impl Output for LimitedOutput<'_> {
    fn write(&mut self, text: &str) -> io::Result<()> {
        let limit = self.guard.limits.output_bytes;
        self.written += text.len();
        if self.written > limit {
            return Err(io::Error::other(self.guard.stop(Exceeded::Output(limit))));
        }
        self.to.write(text)
    }
}
