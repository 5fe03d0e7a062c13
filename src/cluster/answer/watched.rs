//! Wraps the body of a watch response to record contact for each complete line, limit the line size and fail a watch
//! that ends too soon. Does not parse the lines.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame, Incoming};
use tokio::time::Instant;
use tower::BoxError;

use super::{OBJECT, Unfit};

/// Receives progress notifications from a watch body.
pub(crate) trait Course: Send + Unpin {
    /// Called with the total size of newly completed lines. An error ends the watch.
    fn heard(&self, bytes: usize) -> Result<(), Unfit>;
    /// Called with the duration of the watch when it ends or is interrupted.
    fn ended(&self, stood: Duration, broke_off: bool);
}

/// The body of a watch response.
pub(crate) struct Watched<C: Course> {
    body: Incoming,
    course: C,
    began: Instant,
    /// A watch that ends sooner than this has failed.
    steady: Duration,
    /// The timeout for receiving a complete line.
    timeouts: Duration,
    /// The size in bytes of the incomplete line, which started at `since`.
    line: usize,
    since: Instant,
    over: bool,
}

impl<C: Course> Watched<C> {
    /// Wraps `body` and records the start time.
    pub(crate) fn new(
        body: Incoming,
        course: C,
        steady: Duration,
        timeouts: Duration,
    ) -> Watched<C> {
        let began = Instant::now();
        Watched {
            body,
            course,
            began,
            steady,
            timeouts,
            line: 0,
            since: began,
            over: false,
        }
    }

    fn take(&mut self, data: &Bytes) -> Result<(), Unfit> {
        let now = Instant::now();
        if let Some(last) = data.iter().rposition(|byte| *byte == b'\n') {
            self.course.heard(self.line.saturating_add(last + 1))?;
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
            return Err(Unfit::TooLarge { what, bound });
        }
        if self.line > 0 && now - self.since > self.timeouts {
            return Err(Unfit::TooSlow(self.timeouts));
        }
        Ok(())
    }

    /// Records the end of the watch and returns the error, if any.
    fn end(&mut self, error: Option<BoxError>) -> Option<BoxError> {
        self.over = true;
        let stood = self.began.elapsed();
        self.course.ended(stood, error.is_some());
        if stood < self.steady {
            return Some(Unfit::AtOnce(stood).into());
        }
        error
    }
}

impl<C: Course> Body for Watched<C> {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.over {
            return Poll::Ready(None);
        }
        let ended = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => match frame.data_ref().map(|data| self.take(data)) {
                Some(Err(unfit)) => {
                    self.over = true;
                    return Poll::Ready(Some(Err(unfit.into())));
                }
                Some(Ok(())) | None => return Poll::Ready(Some(Ok(frame))),
            },
            Some(Err(error)) => Some(error.into()),
            None => None,
        };
        Poll::Ready(self.end(ended).map(Err))
    }
}
