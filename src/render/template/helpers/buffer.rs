//! Collects the output of a helper within the limit for intermediate values.

use std::io;

use handlebars::RenderError;

use crate::template::limits::Guard;

/// A buffer that reserves memory before each write.
pub(super) struct Buffer<'a> {
    guard: &'a Guard<'a>,
    bytes: Vec<u8>,
}

impl<'a> Buffer<'a> {
    pub(super) fn new(guard: &'a Guard<'a>) -> Self {
        Buffer {
            guard,
            bytes: Vec::new(),
        }
    }

    /// Returns the text that was written.
    pub(super) fn finish(mut self) -> Result<String, RenderError> {
        // Only the length is reserved.
        self.bytes.shrink_to_fit();
        Ok(String::from_utf8(self.bytes)?)
    }
}

impl io::Write for Buffer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.guard.reserve(bytes.len()).map_err(io::Error::other)?;
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
