//! Helpers for tests that start real processes, in this crate and its dependents.
#![allow(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::wildcard_imports,
    clippy::panic,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "test code, which Clippy does not recognize behind a feature"
)]

use std::sync::Mutex;
use std::time::Duration;

use super::*;

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Runs a test exclusively on a new runtime, after killing any background processes of earlier tests.
pub fn run_exclusive<F: Future>(test: F) {
    let _guard = ONE_AT_A_TIME
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    // Signal masks are per thread, and the harness runs each test on a new thread.
    prepare().expect("prepared");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let test = async {
        kill_descendants().await;
        test.await
    };
    let ended =
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(180), test).await });
    ended.expect("no timeout");
}

/// Runs a test exclusively, together with a reaping loop.
pub fn with_processes<F: AsyncFnOnce(Processes)>(test: F) {
    run_exclusive(async {
        let mut signals = Signals::open().expect("signals");
        let processes = Processes::new();
        let reaping = processes.clone();
        let reap = async move {
            loop {
                if signals.recv().await == Signal::Child {
                    while reaping.reap() == reaper::Reaped::Some {}
                }
            }
        };
        tokio::select! { () = test(processes) => {}, () = reap => {} }
    });
}

pub fn command(program: &str, args: &[&str]) -> ProcessSpec {
    ProcessSpec {
        program: program.into(),
        args: args.iter().map(Into::into).collect(),
        env: Vec::new(),
        env_remove: Vec::new(),
        current_dir: None,
        stdin: Stdin::Null,
        output: OutputMode::Logged {
            files: Some(["/dev/null".into(), "/dev/null".into()]),
            forwarding: Forwarding::Immediate,
        },
        format: Format::Plain,
        text_watches: Vec::new(),
        user: None,
        group_role: GroupRole::Background,
    }
}

pub fn sh(script: &str) -> ProcessSpec {
    command("/bin/sh", &["-c", script])
}

/// Polls until the condition is true.
pub async fn until(mut condition: impl FnMut() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Kills and reaps every process that an earlier test left behind.
async fn kill_descendants() {
    let processes = Processes::new();
    let mut cleanup = ProcessCleanup::new(CleanupSpec {
        signal: kubesup_settings::signal::KILL,
        ..CleanupSpec::default()
    });
    loop {
        match processes.cleanup(&mut cleanup) {
            CleanupStep::InProgress => {}
            CleanupStep::Remaining(..) => tokio::time::sleep(Duration::from_millis(5)).await,
            CleanupStep::Done => return,
        }
    }
}
