//! Tests for process cleanup alongside jobs, with real processes.

use std::path::Path;

use futures::StreamExt as _;
use kubesup_os::process::Processes;
use kubesup_os::process::test_support::{sh, until, with_processes};
use kubesup_render::package::{Package, Source};
use kubesup_service::test_support::simulator::Simulator;
use kubesup_settings::Hook;
use kubesup_settings::Key;
use kubesup_settings::signal::{KILL, TERM};
use tempfile::TempDir;

use super::*;
use crate::disk::{Disk, SpawnContext};

const WINCH: i32 = 28;
/// A script that runs until it receives a signal.
const SLEEPS: &str = "#!/bin/sh\nexec sleep 600\n";

/// The jobs of a service that has a `run` hook and additional hooks.
struct Service {
    jobs: Jobs,
    simulator: Simulator,
    context: Option<SpawnContext>,
    dir: TempDir,
}

impl Service {
    fn new(processes: &Processes, hooks: &[(Hook, &str)]) -> Service {
        let dir = tempfile::tempdir().expect("a directory");
        let hooks = [(Hook::Run, SLEEPS)].iter().chain(hooks).copied();
        let source = |text: &str| Source {
            origin: "the test".into(),
            text: text.to_owned(),
        };
        let package = Package {
            hooks: hooks.map(|(hook, text)| (hook, source(text))).collect(),
            ..Package::default()
        };
        let root = dir.path().display().to_string();
        let mut simulator = Simulator::of(package, &[(Key::Root, &root)]);
        simulator.see_pod(serde_json::json!({}));
        simulator.see_config("");
        let mut disk = Disk::new(&[]);
        let write = simulator.writes.first().expect("a write request");
        disk.write(write).expect("the write succeeds");
        disk.copy_run();
        Service {
            jobs: Jobs::new(processes.clone(), Vec::new(), None),
            simulator,
            context: disk.spawn_context(),
            dir,
        }
    }

    fn start(&mut self, job: Hook) {
        let started = self
            .jobs
            .start(job, &self.simulator.service, self.context.as_ref());
        assert!(
            matches!(started, Some(Event::Started { .. })),
            "{started:?}"
        );
    }

    /// Runs 100 cleanup steps and returns the events.
    fn run_cleanup(&mut self) -> Vec<Event> {
        (0..100).filter_map(|_| self.jobs.cleanup()).collect()
    }

    /// Kills a job if it is still running, and returns its exit status.
    async fn end(&mut self, job: Hook) -> i32 {
        self.jobs.kill(job);
        let ended = self.jobs.running.next().await;
        let (ended, outcome) = ended.expect("a job");
        assert_eq!(ended, job);
        match self.jobs.ended(job, outcome, &self.simulator.service) {
            Event::Ended { code, .. } => code,
            event => panic!("{event:?}"),
        }
    }
}

/// Spawns a process that ignores `SIGTERM`, to simulate a process that hangs in the kernel.
async fn spawn_stubborn_process(processes: &Processes) -> i32 {
    let child = processes
        .spawn(&sh("trap '' TERM; exec sleep 600"))
        .expect("a child");
    until(|| has_name(child.pid, "sleep")).await;
    child.pid
}

fn has_name(pid: i32, name: &str) -> bool {
    let text = std::fs::read_to_string(format!("/proc/{pid}/comm"));
    text.is_ok_and(|text| text.trim() == name)
}

/// Runs a test exclusively, and kills all descendants before and after it.
fn run_exclusive<F: AsyncFnOnce(Processes)>(test: F) {
    with_processes(async |processes| {
        clear(&processes).await;
        test(processes.clone()).await;
        clear(&processes).await;
    });
}

async fn clear(processes: &Processes) {
    let mut cleanup = ProcessCleanup::new(CleanupSpec {
        signal: KILL,
        ..CleanupSpec::default()
    });
    until(|| processes.cleanup(&mut cleanup) == CleanupStep::Done).await;
}

#[test]
fn earlier_cleanup_does_not_signal_new_job() {
    run_exclusive(async |processes| {
        let mut service = Service::new(
            &processes,
            &[(Hook::Init, SLEEPS), (Hook::PostStop, SLEEPS)],
        );
        for job in [Hook::Init, Hook::Run, Hook::PostStop] {
            let remaining = spawn_stubborn_process(&processes).await;
            let events = service
                .jobs
                .begin_cleanup(None, TERM, CleanupScope::Leadership);
            let events: Vec<Event> = events.into_iter().chain(service.run_cleanup()).collect();
            assert!(matches!(&events[..], [Event::Remaining(_)]), "{events:?}");
            service.start(job);
            service.run_cleanup();
            assert_eq!(service.end(job).await, 137, "the cleanup signaled {job:?}");
            assert!(Path::new(&format!("/proc/{remaining}")).exists());
            clear(&processes).await;
        }
    });
}

#[test]
fn cleanup_excludes_suitability_hook_started_later() {
    run_exclusive(async |processes| {
        let mut service = Service::new(&processes, &[(Hook::Suitability, SLEEPS)]);
        spawn_stubborn_process(&processes).await;
        service
            .jobs
            .begin_cleanup(None, TERM, CleanupScope::Program);
        service.start(Hook::Suitability);
        service.run_cleanup();
        assert_eq!(
            service.end(Hook::Suitability).await,
            137,
            "the cleanup signaled the hook"
        );
    });
}

/// The cleanup restarts if a hook of the finished run exits, because the hook may have left processes behind.
#[test]
fn restarted_cleanup_does_not_repeat_signal() {
    run_exclusive(async |processes| {
        let mut service = Service::new(&processes, &[]);
        let log = service.dir.path().join("log");
        let log_content = || std::fs::read_to_string(&log).unwrap_or_default();
        let script = format!(
            "trap 'echo told >> {0}' TERM; trap 'echo over >> {0}' WINCH; echo up >> {0}; while :; do sleep 0.01; done",
            log.display()
        );
        let remaining = processes.spawn(&sh(&script)).expect("a child");
        until(|| log_content() == "up\n").await;
        let mut events = Vec::new();
        for _ in 0..3 {
            events.extend(
                service
                    .jobs
                    .begin_cleanup(None, TERM, CleanupScope::Leadership),
            );
            events.extend(service.run_cleanup());
            until(|| log_content().contains("told")).await;
        }
        // The kernel delivers the lower signal number first.
        processes.signal(remaining.pid, WINCH);
        until(|| log_content().contains("over")).await;
        assert_eq!(log_content(), "up\ntold\nover\n");
        assert!(matches!(&events[..], [Event::Remaining(_)]), "{events:?}");
        events.extend(
            service
                .jobs
                .begin_cleanup(None, KILL, CleanupScope::Leadership),
        );
        events.extend(service.run_cleanup());
        assert!(
            matches!(&events[1..], [Event::Remaining(_), ..]),
            "a different signal produces a new report"
        );
    });
}

#[test]
fn killed_hook_is_awaited_but_not_reported() {
    run_exclusive(async |processes| {
        let mut service = Service::new(&processes, &[(Hook::HealthCheck, SLEEPS)]);
        service.start(Hook::HealthCheck);
        // Simulate a slow exit.
        let hook = service.jobs.children.first_mut().expect("a child");
        hook.killed = true;
        let first = service
            .jobs
            .begin_cleanup(None, TERM, CleanupScope::Program);
        let mut events: Vec<Event> = first.into_iter().chain(service.run_cleanup()).collect();
        assert_eq!(service.end(Hook::HealthCheck).await, 137);
        while events.is_empty() {
            events.extend(service.jobs.cleanup());
            tokio::task::yield_now().await;
        }
        assert_eq!(events, [Event::CleanedUp]);
    });
}
