//! What the tests share: a real API server, objects in it, a kubesup process, and waiting with a deadline.
#![allow(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use,
    reason = "only the tests and benchmarks of this workspace use this library"
)]
#![expect(
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers fail by panicking"
)]

pub mod account;
pub mod api_server;
pub mod audit;
pub mod browser;
pub mod contract;
pub mod forwarding;
pub mod kubectl;
pub mod kubesup;
pub mod namespace;
pub mod network;
pub mod own_time;
pub mod package;
pub mod pair;
pub mod pid1;
pub mod port;
pub mod rbac;
pub mod road;
pub mod strange;
pub mod written;

use std::fmt::Debug;
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

/// Long enough for two processors that others keep busy too; what passes does so in milliseconds. Whoever means a time says it himself.
pub const SOON: Duration = Duration::from_secs(60);

/// The pauses between two looks: the shortest, and the longest. A look takes its time from the machine on which what is waited for
/// happens.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(200));

/// Returns the root directory of the repository.
pub fn repository() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("a parent directory")
}

/// Waits until the look succeeds; when the time is over it fails with what was seen last.
#[expect(clippy::disallowed_methods, reason = "a test's deadline is real time")]
pub fn wait_for<T, S: Debug>(
    what: &str,
    time: Duration,
    mut look: impl FnMut() -> Result<T, S>,
) -> T {
    let began = Instant::now();
    loop {
        match look() {
            Ok(value) => return value,
            Err(seen) => assert!(
                began.elapsed() < time,
                "{what}: not within {time:?}; last seen: {seen:?}"
            ),
        }
        // Between two looks, not instead of one. What has taken long is noticed a tenth later.
        let pause = began.elapsed() / 10;
        std::thread::sleep(pause.clamp(PAUSES.0, PAUSES.1));
    }
}

/// [`wait_for`] a condition on something that can be shown.
pub fn wait_until<S: Debug>(
    what: &str,
    mut show: impl FnMut() -> S,
    condition: impl Fn(&S) -> bool,
) -> S {
    wait_for(what, SOON, || {
        let seen = show();
        if condition(&seen) {
            Ok(seen)
        } else {
            Err(seen)
        }
    })
}

/// Runs a future of the Kubernetes client.
pub fn block_on<F: Future>(future: F) -> F::Output {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    let runtime = RUNTIME.get_or_init(|| Runtime::new().expect("a runtime"));
    runtime.block_on(future)
}
