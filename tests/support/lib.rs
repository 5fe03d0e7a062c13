//! Shared test helpers: a real API server and its objects, a kubesup process, and polling with a timeout.
#![allow(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use,
    reason = "only the tests and benchmarks of this workspace use this library"
)]

pub mod account;
pub mod api_server;
pub mod audit;
pub mod browser;
pub mod contract;
pub mod files_pod;
pub mod forwarding;
pub mod image_tool;
pub mod kubectl;
pub mod kubesup;
pub mod namespace;
pub mod network;
pub mod package;
pub mod pair;
pub mod pid1;
pub mod pipe_reader;
pub mod port;
pub mod rbac;
pub mod recipes;
pub mod samples;
pub mod tcp_proxy;
pub mod timing;
pub mod tools;
pub mod volume;

use std::fmt::Debug;
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

/// The default timeout, sized for two busy CPUs. Passing waits take milliseconds. Tests of timing set their own
/// timeout.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a step that needs seconds of CPU time, and whose duration no test asserts.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(300);

/// The minimum and maximum polling interval. Polling competes for CPU with the processes under test.
const POLL_INTERVAL_RANGE: (Duration, Duration) =
    (Duration::from_millis(10), Duration::from_millis(200));

/// Returns the root directory of the repository.
pub fn repository() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().expect("a parent directory")
}

/// Creates a temporary directory outside `TMPDIR`. If the test is killed, `tests/run.py` finds it by its prefix.
pub fn temp_dir_in(parent: &str) -> std::io::Result<tempfile::TempDir> {
    let prefix = std::env::var_os("TEST_TEMP_PREFIX").unwrap_or_else(|| ".tmp".into());
    tempfile::TempDir::with_prefix_in(prefix, parent)
}

/// Polls until `check` succeeds. On timeout, panics with the last observed value.
#[expect(clippy::disallowed_methods, reason = "test timeouts use real time")]
pub fn wait_for<T, S: Debug>(
    description: &str,
    timeout: Duration,
    mut check: impl FnMut() -> Result<T, S>,
) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(observed) => assert!(
                start.elapsed() < timeout,
                "{description}: timed out after {timeout:?}; last observed: {observed:?}"
            ),
        }
        // Poll less often as the wait gets longer. The added latency is about 10% at most.
        let interval = start.elapsed() / 10;
        std::thread::sleep(interval.clamp(POLL_INTERVAL_RANGE.0, POLL_INTERVAL_RANGE.1));
    }
}

/// Polls with [`wait_for`] until the observed value satisfies `condition`, and returns that value.
pub fn wait_until<S: Debug>(
    description: &str,
    mut observe: impl FnMut() -> S,
    condition: impl Fn(&S) -> bool,
) -> S {
    wait_for(description, WAIT_TIMEOUT, || {
        let observed = observe();
        if condition(&observed) {
            Ok(observed)
        } else {
            Err(observed)
        }
    })
}

/// Runs a Kubernetes client future on a shared runtime.
pub fn block_on<F: Future>(future: F) -> F::Output {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    let runtime = RUNTIME.get_or_init(|| Runtime::new().expect("a runtime"));
    runtime.block_on(future)
}
