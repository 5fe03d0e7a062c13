//! Timeouts and retry delays for API server requests.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Timeout for the response headers of an API server request, including the time to connect.
///
/// Half of the API server's `--request-timeout` (60 s), and equal to the time to detect a dead peer.
/// At the limit, the request fails, and kubesup retries with backoff.
const RESPONSE: Duration = Duration::from_secs(30);

/// Timeout for a complete one-off API server call, such as a CLI query or an Event or label write.
///
/// A user is waiting, or a later write supersedes this one.
/// At the limit, the call fails.
pub(super) const CALL: Duration = Duration::from_secs(10);

/// Timeout for receiving one page of a list from the API server.
///
/// Matches the API server's own request timeout.
/// At the limit, the list fails, and kubesup retries with backoff.
const LIST: Duration = Duration::from_secs(60);

/// Maximum idle time during a streaming list before kubesup switches to regular lists.
///
/// The API server has all objects available when the stream starts.
const STREAMED: Duration = Duration::from_secs(5);

/// Maximum duration in seconds that kubesup requests for a watch before resuming it.
///
/// kube considers a watch dead 5 s after this time, and load balancers drop connections that are idle for
/// 300 s to 350 s.
const LONGEST_WATCH: u32 = 290;

/// Initial backoff after a failed API server request. The delay doubles after each failure, with ±80% jitter.
///
/// Protects the API server without noticeably delaying a configuration change.
/// At the limit, kubesup retries the request.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// Maximum backoff between failed API server requests, before jitter.
///
/// 1,000 Pods send a failing server about 33 requests per second.
/// At the limit, kubesup keeps retrying at this interval.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Default interval between reconnect attempts while the API server is down (`reconnect-period`).
///
/// 1,000 Pods reconnect and relist at 250 per second once the server is back.
/// At the limit, kubesup tries to connect again.
const RECONNECT_PERIOD: Duration = Duration::from_secs(4);

/// How long a watch must last to count as recovered and reset the backoff. Also the minimum interval between watch
/// requests.
///
/// client-go also treats a shorter watch as a failure. kube's watcher would retry immediately.
const STEADY: Duration = Duration::from_secs(1);

/// The timeouts of a connection. `Default` provides the production values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// The timeout for response headers ([`RESPONSE`]).
    pub response: Duration,
    /// The timeout for one list page ([`LIST`]).
    pub list: Duration,
    /// The idle timeout of a streaming list ([`STREAMED`]).
    pub streamed: Duration,
    /// The range of watch durations, up to [`LONGEST_WATCH`]. Each watch picks a random value, so that Pods do not
    /// reconnect together.
    pub watch_seconds: RangeInclusive<u32>,
    /// The backoff range ([`INITIAL_BACKOFF`] to [`MAX_BACKOFF`]).
    pub backoff: RangeInclusive<Duration>,
    /// The interval between reconnect attempts ([`RECONNECT_PERIOD`]).
    pub reconnect_period: Duration,
    /// The time after which a watch counts as recovered ([`STEADY`]).
    pub steady: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            response: RESPONSE,
            list: LIST,
            streamed: STREAMED,
            watch_seconds: LONGEST_WATCH / 5 * 4..=LONGEST_WATCH,
            backoff: INITIAL_BACKOFF..=MAX_BACKOFF,
            reconnect_period: RECONNECT_PERIOD,
            steady: STEADY,
        }
    }
}
