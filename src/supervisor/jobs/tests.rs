//! Tests for the background processes of jobs, with real processes.

use futures::future::join_all;
use kubesup_os::process::test_support::{sh, with_processes};
use kubesup_os::process::{CleanupSpec, CleanupStep, ProcessCleanup};
use kubesup_service::test_support::simulator::Simulator;

use super::*;

#[test]
fn late_hook_outputs_are_limited() {
    with_processes(async |processes| {
        let shell = Simulator::new(&[]);
        let mut jobs = Jobs::new(processes.clone(), Vec::new(), None);
        let checks = (0..MAX_LATE_OUTPUTS + 10).map(|_| {
            let child = processes.spawn(&sh("sleep 600 &")).expect("a child");
            child.finished()
        });
        for exit in join_all(checks.collect::<Vec<_>>()).await {
            assert!(exit.rest.is_some());
            jobs.ended(Hook::HealthCheck, JobEnd::Exit(exit), &shell.service);
        }
        assert_eq!(jobs.late_output.len(), MAX_LATE_OUTPUTS);
        let mut all = ProcessCleanup::new(CleanupSpec {
            signal: KILL,
            ..CleanupSpec::default()
        });
        while processes.cleanup(&mut all) != CleanupStep::Done {
            tokio::task::yield_now().await;
        }
        // Exited processes free their slots.
        while jobs.late_output.next().await.is_some() {}
        assert_eq!(jobs.late_output.len(), 0);
    });
}
