//! Receives and classifies the signals sent to kubesup.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kubesup_settings::signal::HUP;
use tokio::signal::unix::{Signal as Listener, SignalKind, signal};

use super::sigchld::SigchldStream;

/// The meaning of a signal sent to kubesup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// A child has exited.
    Child,
    /// Re-render the configuration.
    Hangup,
    /// Shut down: `SIGTERM`, `SIGINT`, `SIGQUIT` or a configured stop signal.
    Stop(i32),
    /// Forward the signal to the main process.
    Forward(i32),
}

pub(super) const CHLD: i32 = 17;
/// The first real-time signal that the C library does not reserve.
const REAL_TIME: i32 = 34;

/// `SIGTERM`, `SIGINT` and `SIGQUIT`.
const STOP: [i32; 3] = [15, 2, 3];

/// `SIGILL`, `SIGFPE`, `SIGKILL`, `SIGSEGV` and `SIGSTOP` cannot or must not be caught. The C library reserves 32 and
/// 33.
const UNHANDLED: [i32; 7] = [4, 8, 9, 11, 19, 32, 33];

/// Signals that are caught and discarded, so that they do not terminate or stop kubesup. `SIGPIPE` (13) concerns
/// kubesup's pipes. `SIGTSTP`, `SIGTTIN` and `SIGTTOU` (20 to 22) concern a terminal that the program does not have.
const DISCARDED: [i32; 4] = [13, 20, 21, 22];

/// The listeners for all signals. Children start with the default action for every caught signal.
pub struct Signals {
    sigchld: SigchldStream,
    /// A future for each signal. Only woken futures are polled, so a loop iteration does not poll 60 listeners.
    others: FuturesUnordered<SignalFuture>,
    stop: Vec<i32>,
}

/// A future that resolves to the signal number and its listener when the signal arrives.
type SignalFuture = Pin<Box<dyn Future<Output = (i32, Listener)>>>;

fn next(number: i32, mut listener: Listener) -> SignalFuture {
    Box::pin(async move {
        // The runtime never drops its signal registry, so `recv` returns only for a signal.
        let _ = listener.recv().await;
        (number, listener)
    })
}

impl std::fmt::Debug for Signals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Signals")
            .field("stop", &self.stop)
            .finish_non_exhaustive()
    }
}

impl Signals {
    /// Installs handlers for all catchable signals.
    ///
    /// Call this function before spawning a child. PID 1 has no default action for `SIGTERM`, and an inherited
    /// `SIG_IGN` for `SIGCHLD` would discard exit statuses.
    pub fn open() -> io::Result<Signals> {
        let sigchld = SigchldStream::open(signal(SignalKind::from_raw(CHLD))?)?;
        let numbers = (1..=64).filter(|number| *number != CHLD && !UNHANDLED.contains(number));
        let others = numbers.filter_map(|number| match signal(SignalKind::from_raw(number)) {
            // Emulators such as Valgrind reserve the highest real-time signal.
            Err(_reserved) if number >= REAL_TIME => None,
            listener => Some(listener.map(|listener| next(number, listener))),
        });
        Ok(Signals {
            sigchld,
            others: others.collect::<io::Result<_>>()?,
            stop: STOP.to_vec(),
        })
    }

    /// Sets additional stop signals.
    pub fn set_extra_stop_signals(&mut self, signals: Vec<i32>) {
        self.stop = STOP.into_iter().chain(signals).collect();
    }

    /// Returns the next signal. Cancel-safe.
    pub async fn recv(&mut self) -> Signal {
        std::future::poll_fn(|context| self.poll_recv(context)).await
    }

    fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Signal> {
        // Handle exits first, because reaping frees resources for later work.
        if self.sigchld.poll_next(context).is_ready() {
            return Poll::Ready(Signal::Child);
        }
        loop {
            let Some((number, listener)) = ready!(self.others.poll_next_unpin(context)) else {
                return Poll::Pending;
            };
            self.others.push(next(number, listener));
            if !DISCARDED.contains(&number) {
                return Poll::Ready(classify(number, &self.stop));
            }
        }
    }
}

fn classify(number: i32, stop: &[i32]) -> Signal {
    match number {
        _ if stop.contains(&number) => Signal::Stop(number),
        HUP => Signal::Hangup,
        _ => Signal::Forward(number),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_signals_including_custom_stop_signal() {
        assert_eq!(
            [1, 15, 2, 3, 10, 28].map(|number| classify(number, &STOP)),
            [
                Signal::Hangup,
                Signal::Stop(15),
                Signal::Stop(2),
                Signal::Stop(3),
                Signal::Forward(10),
                Signal::Forward(28),
            ]
        );
        assert_eq!(classify(28, &[15, 28]), Signal::Stop(28));
        assert_eq!(classify(1, &[15, 1]), Signal::Stop(1));
    }
}
