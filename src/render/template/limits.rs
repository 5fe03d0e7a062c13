//! Stops a render that a mistake has made endless or enormous.
//!
//! These limits do not defend against the authors of the templates, who can already run code through hooks.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use handlebars::{Output, RenderError, RenderErrorReason};
use serde_json::Value;

use super::size;

/// The maximum number of blocks that a render enters. Each loop iteration, partial and file also counts as a block.
///
/// The render timeout is not enough. kubesup retries a render that timed out.
const MAX_BLOCKS: usize = 1_000_000;

/// The maximum total size of the rendered files in bytes.
const MAX_OUTPUT_BYTES: usize = 16 * 1024 * 1024;

/// The maximum estimated size of the intermediate values that exist together, in bytes.
///
/// Rationale: one helper can produce all of the output. A block keeps up to two more copies of its argument.
const MAX_VALUE_BYTES: usize = MAX_OUTPUT_BYTES;

/// The number of copies of the context that a render can hold in addition to [`MAX_VALUE_BYTES`].
///
/// Rationale: the engine copies the context for each partial, and more endpoints must not break a template.
const CONTEXT_COPIES: usize = 4;

/// The limits of a render.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The maximum number of blocks, loop iterations, partials and files.
    pub blocks: usize,
    /// The maximum total size of the rendered files in bytes.
    pub output_bytes: usize,
    /// A flag that another thread sets to stop a parse, or a render at its next block or helper.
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
    /// The intermediate values are larger than this number of bytes.
    #[error(
        "an intermediate value exceeds the limit of {} MiB; check the arguments of the helpers and partials, such as \
         an empty search string in strReplace",
        .0 / 1024 / 1024
    )]
    Values(usize),
    /// Another thread canceled the render.
    #[error("rendering was canceled because it took too long; simplify the templates")]
    Cancelled,
}

impl From<Exceeded> for RenderError {
    fn from(exceeded: Exceeded) -> RenderError {
        RenderErrorReason::NestedError(Box::new(exceeded)).into()
    }
}

/// Enforces the limits of one render. Only one thread renders, but helpers must be `Sync`.
#[derive(Debug)]
pub(super) struct Guard<'a> {
    limits: &'a Limits,
    context: &'a Value,
    /// The size of `context`. Few renders need it.
    context_size: OnceLock<usize>,
    blocks: AtomicUsize,
    /// The size of the intermediate values that exist now.
    held: AtomicUsize,
    /// The size of the partial blocks that are being rendered.
    buffered: AtomicUsize,
    exceeded: OnceLock<Exceeded>,
}

impl<'a> Guard<'a> {
    pub(super) fn new(limits: &'a Limits, context: &'a Value) -> Self {
        Guard {
            limits,
            context,
            context_size: OnceLock::new(),
            blocks: AtomicUsize::new(0),
            held: AtomicUsize::new(0),
            buffered: AtomicUsize::new(0),
            exceeded: OnceLock::new(),
        }
    }

    /// Returns the reason why the render was stopped, if any.
    pub(super) fn exceeded(&self) -> Option<Exceeded> {
        self.exceeded.get().copied()
    }

    /// Counts a block. Fails if the render is canceled or has entered too many blocks.
    pub(super) fn enter_block(&self) -> Result<(), Exceeded> {
        self.check_canceled()?;
        if self.blocks.fetch_add(1, Ordering::Relaxed) >= self.limits.blocks {
            return Err(self.stop(Exceeded::Blocks(self.limits.blocks)));
        }
        Ok(())
    }

    /// Fails if another thread has canceled the render.
    pub(super) fn check_canceled(&self) -> Result<(), Exceeded> {
        if self.limits.cancel.load(Ordering::Relaxed) {
            return Err(self.stop(Exceeded::Cancelled));
        }
        Ok(())
    }

    /// Counts memory that the caller is about to allocate. Fails if the render is canceled or would hold too much.
    pub(super) fn reserve(&self, bytes: usize) -> Result<(), Exceeded> {
        self.check_canceled()?;
        let held = self.held().saturating_add(bytes);
        if held > MAX_VALUE_BYTES {
            let context = self.context_size.get_or_init(|| size::of(self.context));
            if held - MAX_VALUE_BYTES > CONTEXT_COPIES * context {
                return Err(self.stop(Exceeded::Values(MAX_VALUE_BYTES)));
            }
        }
        self.held.store(held, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the number of reserved bytes.
    pub(super) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Sets the number of reserved bytes, after the values of the later reservations are dropped.
    pub(super) fn reset_to(&self, held: usize) {
        self.held.store(held, Ordering::Relaxed);
    }

    /// Returns an output that forwards to `to` until `written` and its own output exceed the limit.
    pub(super) fn output(
        &'a self,
        to: &'a mut dyn Output,
        written: &'a AtomicUsize,
    ) -> LimitedOutput<'a> {
        LimitedOutput {
            guard: self,
            to,
            written,
            own: 0,
        }
    }

    /// Renders the body of a partial block, which the engine buffers until the partial ends.
    ///
    /// Nested bodies share the output limit. A complete body is an intermediate value.
    pub(super) fn buffer(
        &self,
        to: &mut dyn Output,
        render: impl FnOnce(&mut dyn Output) -> Result<(), RenderError>,
    ) -> Result<(), RenderError> {
        let mut output = self.output(to, &self.buffered);
        let result = render(&mut output);
        let own = output.own;
        self.buffered.fetch_sub(own, Ordering::Relaxed);
        result?;
        Ok(self.reserve(own)?)
    }

    fn stop(&self, reason: Exceeded) -> Exceeded {
        *self.exceeded.get_or_init(|| reason)
    }
}

/// An output that fails at the output limit.
pub(super) struct LimitedOutput<'a> {
    guard: &'a Guard<'a>,
    to: &'a mut dyn Output,
    written: &'a AtomicUsize,
    /// The part of `written` that this output has added.
    own: usize,
}

impl Output for LimitedOutput<'_> {
    fn write(&mut self, text: &str) -> io::Result<()> {
        let limit = self.guard.limits.output_bytes;
        self.own += text.len();
        if self.written.fetch_add(text.len(), Ordering::Relaxed) + text.len() > limit {
            return Err(io::Error::other(self.guard.stop(Exceeded::Output(limit))));
        }
        self.to.write(text)
    }
}
