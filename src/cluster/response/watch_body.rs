//! Wraps the body of a watch response to record contact for each complete line, limit the line size and fail a watch
//! that ends too soon. Does not parse the lines.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame, Incoming};
use tokio::time::Instant;
use tower::BoxError;

use super::{InvalidResponse, OBJECT};

/// Receives progress notifications from a watch body.
pub(crate) trait WatchObserver: Send + Unpin {
    /// Called with the total size of newly completed lines. An error ends the watch.
    fn received(&self, bytes: usize) -> Result<(), InvalidResponse>;
    /// Called with the duration of the watch when it ends or is interrupted.
    fn ended(&self, lasted: Duration, interrupted: bool);
}

/// The body of a watch response.
pub(crate) struct WatchBody<C: WatchObserver> {
    body: Incoming,
    observer: C,
    started: Instant,
    /// A watch that ends sooner than this has failed.
    steady: Duration,
    /// The timeout for receiving a complete line.
    line_timeout: Duration,
    /// The size in bytes of the incomplete line, which started at `since`.
    line: usize,
    since: Instant,
    finished: bool,
}

impl<C: WatchObserver> WatchBody<C> {
    /// Wraps `body` and records the start time.
    pub(crate) fn new(
        body: Incoming,
        observer: C,
        steady: Duration,
        line_timeout: Duration,
    ) -> WatchBody<C> {
        let started = Instant::now();
        WatchBody {
            body,
            observer,
            started,
            steady,
            line_timeout,
            line: 0,
            since: started,
            finished: false,
        }
    }

    fn take(&mut self, data: &Bytes) -> Result<(), InvalidResponse> {
        let now = Instant::now();
        if let Some(last) = data.iter().rposition(|byte| *byte == b'\n') {
            self.observer.received(self.line.saturating_add(last + 1))?;
            self.line = data.len() - last - 1;
            self.since = now;
        } else {
            if self.line == 0 {
                self.since = now;
            }
            self.line = self.line.saturating_add(data.len());
        }
        if self.line > OBJECT {
            let (what, bound) = ("a watch event", OBJECT);
            return Err(InvalidResponse::TooLarge { what, bound });
        }
        if self.line > 0 && now - self.since > self.line_timeout {
            return Err(InvalidResponse::TooSlow(self.line_timeout));
        }
        Ok(())
    }

    /// Records the end of the watch and returns the error, if any.
    fn end(&mut self, error: Option<BoxError>) -> Option<BoxError> {
        self.finished = true;
        let lasted = self.started.elapsed();
        self.observer.ended(lasted, error.is_some());
        if lasted < self.steady {
            return Some(InvalidResponse::EndedImmediately(lasted).into());
        }
        error
    }
}

impl<C: WatchObserver> Body for WatchBody<C> {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.finished {
            return Poll::Ready(None);
        }
        let ended = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => match frame.data_ref().map(|data| self.take(data)) {
                Some(Err(invalid)) => {
                    self.finished = true;
                    return Poll::Ready(Some(Err(invalid.into())));
                }
                Some(Ok(())) | None => return Poll::Ready(Some(Ok(frame))),
            },
            Some(Err(error)) => Some(error.into()),
            None => None,
        };
        Poll::Ready(self.end(ended).map(Err))
    }
}
