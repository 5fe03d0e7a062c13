//! Timeouts and retry delays for API server requests.

use std::ops::RangeInclusive;
use std::time::Duration;

use kubesup_rollout::MAX_RECONNECT_DELAY;

/// Timeout for the response headers of an API server request, including the time to connect.
///
/// Half of the API server's `--request-timeout` (60 s), and equal to the time to detect a dead peer.
const RESPONSE: Duration = Duration::from_secs(30);

/// Timeout for a complete one-off API server call, such as a CLI query or an Event or label write.
///
/// A user is waiting, or a later write supersedes this one.
pub(super) const CALL: Duration = Duration::from_secs(10);

/// The longest `Retry-After` that kubesup honors, so that a proxy cannot suspend a watch or a rollout for hours.
///
/// The API server requests up to 32 s.
pub(super) const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);

/// Timeout for receiving one page of a list. Matches the API server's own request timeout.
const LIST: Duration = Duration::from_secs(60);

/// Maximum duration in seconds that kubesup requests for a watch before resuming it.
///
/// kube considers a watch dead 5 s after this time, and load balancers drop connections that are idle for
/// 300 s to 350 s.
const LONGEST_WATCH: u32 = 290;

/// The initial and maximum delay before an interrupted watch or one with its own error starts again, before jitter.
///
/// With jitter, the watch retries within 9 s. The watch of the group's Lease uses this delay after every failure.
const WATCH_BACKOFF: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(5);

/// The initial and maximum delay between two attempts while the API server is unavailable, including jitter.
///
/// At the maximum, 1,000 Pods make about 45 attempts per second. client-go's watches wait 30 s to 60 s.
const OUTAGE_BACKOFF: RangeInclusive<Duration> = Duration::from_secs(1)..=MAX_RECONNECT_DELAY;

/// The initial and maximum delay before kubesup repeats a failed write of the role label, before
/// jitter.
pub(super) const WRITE_BACKOFF: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(30);

/// The timeouts of a connection. `Default` provides the production values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// The timeout for response headers ([`RESPONSE`]).
    pub response: Duration,
    /// The timeout for one list page ([`LIST`]).
    pub list: Duration,
    /// The range of watch durations, up to [`LONGEST_WATCH`]. Each watch picks a random value, so that Pods do not
    /// renew their watches together.
    pub watch_seconds: RangeInclusive<u32>,
    /// The backoff range of a watch ([`WATCH_BACKOFF`]).
    pub backoff: RangeInclusive<Duration>,
    /// The backoff range while the API server is unavailable ([`OUTAGE_BACKOFF`]).
    pub outage_backoff: RangeInclusive<Duration>,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            response: RESPONSE,
            list: LIST,
            watch_seconds: LONGEST_WATCH / 5 * 4..=LONGEST_WATCH,
            backoff: WATCH_BACKOFF,
            outage_backoff: OUTAGE_BACKOFF,
        }
    }
}
