//! Owns the times that a conversation with the API server is given, each with the reason for its number. Never
//! measures one.

use std::ops::RangeInclusive;
use std::time::Duration;

/// From sending a request to the API server to the head of its answer, connecting included.
///
/// Limit: half of what the API server gives a plain request (`--request-timeout`, 60 s), and as long as a dead peer takes to show.
/// At it: the request has failed, and is sent again after a pause.
const ANSWER: Duration = Duration::from_secs(30);

/// For one plain call of the API server, whole: a question of a command, an Event, a label.
///
/// Limit: somebody waits at a terminal, or the next write says more.
/// At it: the call has failed.
pub(super) const CALL: Duration = Duration::from_secs(10);

/// For one page of a list of the API server to arrive whole.
///
/// Limit: the API server itself gives up by then.
/// At it: the list has failed, and is asked for again after a pause.
const LIST: Duration = Duration::from_secs(60);

/// How long a list that streams may bring nothing before its end.
///
/// Limit: the API server has it all when it begins.
/// At it: the server is taken for one that streams none, and asked for plain lists.
const STREAMED: Duration = Duration::from_secs(5);

/// Seconds that a watch asks for at most.
///
/// Limit: kube takes a watch for dead 5 s after its time, and load balancers drop connections that are silent for 300 s to 350 s.
/// At it: the watch is begun again where it ended.
const LONGEST_WATCH: u32 = 290;

/// The first pause after a failure of the API server; doubled after each further one, give or take four fifths.
///
/// Limit: long for an API server and short for an edit.
/// At it: the next try.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The longest such pause.
///
/// Limit: a thousand Pods ask a broken server 33 times a second.
/// At it: the next try.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// How often an API server is looked for where nobody is, unless `reconnect-period` says otherwise.
///
/// Limit: that costs it nothing, but who finds it has it shake hands and list: 250 a second of a thousand Pods, once it listens.
/// At it: the next look.
const ABSENT: Duration = Duration::from_secs(4);

/// How long a watch has to stand to work again; two watch requests are at least so far apart.
///
/// Limit: as in client-go, which takes a watch that ends sooner for a failure; kube's watcher comes back at once.
/// At it: the pauses begin anew with the next failure.
const STEADY: Duration = Duration::from_secs(1);

/// How long to wait for what. `Default` is what runs in a cluster; tests shorten it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeouts {
    /// [`ANSWER`].
    pub answer: Duration,
    /// [`LIST`].
    pub list: Duration,
    /// [`STREAMED`].
    pub streamed: Duration,
    /// Up to [`LONGEST_WATCH`]; each watch takes a random one, so that a fleet does not come back all at once.
    pub watch_seconds: RangeInclusive<u32>,
    /// [`FIRST_PAUSE`] to [`LONGEST_PAUSE`].
    pub backoff: RangeInclusive<Duration>,
    /// [`ABSENT`].
    pub absent: Duration,
    /// [`STEADY`].
    pub steady: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            answer: ANSWER,
            list: LIST,
            streamed: STREAMED,
            watch_seconds: LONGEST_WATCH / 5 * 4..=LONGEST_WATCH,
            backoff: FIRST_PAUSE..=LONGEST_PAUSE,
            absent: ABSENT,
            steady: STEADY,
        }
    }
}
