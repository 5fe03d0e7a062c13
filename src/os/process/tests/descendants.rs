//! Tests for finding, signaling, excluding and killing the remaining processes of a program.

use std::collections::BTreeSet;

use kubesup_settings::RemainingProcesses;
use kubesup_settings::signal::{KILL, TERM};

use super::*;
use crate::clock;

fn spec(signal: i32) -> CleanupSpec {
    CleanupSpec {
        signal,
        ..CleanupSpec::default()
    }
}

/// Runs a complete scan.
fn scan(processes: &Processes, cleanup: &mut ProcessCleanup) -> Option<RemainingProcesses> {
    loop {
        match processes.cleanup(cleanup) {
            CleanupStep::InProgress => {}
            CleanupStep::Remaining(remaining, _) => return Some(remaining),
            CleanupStep::Done => return None,
        }
    }
}

/// Scans until no process remains.
async fn finish_cleanup(processes: &Processes, cleanup: &mut ProcessCleanup) {
    while scan(processes, cleanup).is_some() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn exists(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}

/// Runs a script and returns the PIDs that it prints.
async fn spawned_pids(processes: &Processes, script: &str) -> Vec<i32> {
    let exit = finished(processes, &sh(script)).await;
    let text = String::from_utf8(exit.stdout_tail).expect("pids");
    text.split_whitespace()
        .map(|pid| pid.parse().expect("a pid"))
        .collect()
}

/// The cleanup may be kubesup's last action before exiting.
#[test]
fn cleanup_reaps_zombies_without_polling_sigchld() {
    run_exclusive(async {
        let processes = Processes::new();
        let child = processes
            .spawn(&sh("sleep 600 & echo $!"))
            .expect("a child");
        let exit = child.finished().await;
        let remaining = String::from_utf8(exit.stdout_tail).expect("a pid");
        let remaining: i32 = remaining.trim().parse().expect("a pid");
        let name = || {
            std::fs::read_to_string(format!("/proc/{remaining}/comm")).expect("a running process")
        };
        until(|| name() == "sleep\n").await;
        let mut cleanup = ProcessCleanup::new(spec(KILL));
        let found = scan(&processes, &mut cleanup).expect("a remaining process");
        assert_eq!(found.first, [(remaining, "sleep".to_owned())]);
        until(|| is_zombie(remaining)).await;
        assert_eq!(scan(&processes, &mut cleanup), None);
        assert!(!exists(remaining));
    });
}

#[test]
#[ignore = "needs root and util-linux: run make test-system"]
fn kill_reaches_other_groups_sessions_and_users() {
    with_processes(async |processes| {
        let script = "sleep 600 & echo $!\n\
             setsid sh -c 'echo $$; exec sleep 601'\n\
             (setsid sh -c 'sh -c \"echo \\$\\$; exec sleep 602\" & echo $!; exec sleep 603' &)\n\
             su nobody -s /bin/sh -c 'echo $$; exec sleep 604'\n";
        let script = script.replace("exec sleep 601'", "exec sleep 601' &");
        let script = script.replace("exec sleep 604'", "exec sleep 604' &");
        let program = processes
            .spawn(&sh(&format!("{script}exec sleep 605")))
            .expect("a child");
        let main = program.pid;
        let mut cleanup = ProcessCleanup::new(spec(KILL));
        let named = |remaining: &RemainingProcesses| remaining.processes;
        let all = async {
            // Wait until the intermediate shells have called `exec`.
            let mut quiet = ProcessCleanup::new(spec(0));
            while scan(&processes, &mut quiet).is_none_or(|remaining| named(&remaining) < 7) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let exit = async {
            let exit = program.finished().await;
            assert_eq!(exit.code(), 137);
        };
        let killed = async {
            all.await;
            finish_cleanup(&processes, &mut cleanup).await;
        };
        tokio::join!(exit, killed);
        assert!(!exists(main));
    });
}

/// The processes try to escape by forking between two scans.
#[test]
#[ignore = "needs util-linux: run make test"]
fn kill_removes_continuously_forking_processes() {
    with_processes(async |processes| {
        for round in 0..5 {
            let fork = "fork() { setsid sh -c 'while :; do (sh -c \"sleep 600 & sleep 601\" &) ; sleep 0.01; done' & }\n";
            let exit = finished(&processes, &sh(&format!("{fork}fork; fork; fork; fork"))).await;
            assert_eq!(exit.code(), 0);
            let mut quiet = ProcessCleanup::new(spec(0));
            while scan(&processes, &mut quiet).is_none_or(|remaining| remaining.processes < 100) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            let mut cleanup = ProcessCleanup::new(spec(KILL));
            finish_cleanup(&processes, &mut cleanup).await;
            // A missed process would have continued to fork.
            tokio::time::sleep(Duration::from_millis(50)).await;
            let mut again = ProcessCleanup::new(spec(0));
            assert_eq!(scan(&processes, &mut again), None, "{round}");
        }
    });
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn notified_group_is_not_signaled_again() {
    with_processes(async |processes| {
        let dir = tempfile::tempdir().expect("a directory");
        let signal_log = dir.path().join("told");
        let member = format!(
            "exec 2>/dev/null; trap 'echo member >> {0}; exit' TERM; echo up >> {0}; while :; do sleep 0.01; done",
            signal_log.display()
        );
        let other = member.replace("member", "other");
        let script = format!(
            "sh -c \"{member}\" & echo $!; setsid sh -c \"{other}\" & echo $!; until [ \"$(wc -l < {})\" -eq 2 ]; do sleep 0.01; done; echo $$",
            signal_log.display()
        );
        let pids = spawned_pids(&processes, &script).await;
        let [member, other, group] = pids[..] else {
            panic!("{pids:?}");
        };
        let mut cleanup = ProcessCleanup::new(CleanupSpec {
            notified: Some(group),
            ..spec(TERM)
        });
        assert!(scan(&processes, &mut cleanup).is_some());
        until(|| !exists(other)).await;
        assert!(scan(&processes, &mut cleanup).is_some() && exists(member));
        assert_eq!(
            std::fs::read_to_string(&signal_log).expect("the signal log"),
            "up\nup\nother\n"
        );
        cleanup.kill();
        finish_cleanup(&processes, &mut cleanup).await;
        assert!(!exists(member));
    });
}

#[test]
fn killed_group_is_awaited_but_not_reported() {
    with_processes(async |processes| {
        let child = processes.spawn(&sh("exec sleep 600")).expect("a child");
        let mut cleanup = ProcessCleanup::new(CleanupSpec {
            killed: BTreeSet::from([child.pid]),
            ..spec(KILL)
        });
        // Simulate a slow exit.
        for _ in 0..3 {
            assert_eq!(
                scan(&processes, &mut cleanup),
                Some(RemainingProcesses::default())
            );
        }
        assert!(processes.signal_group(child.pid, TERM));
        assert_eq!(child.finished().await.code(), 128 + TERM);
        finish_cleanup(&processes, &mut cleanup).await;
    });
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn excludes_hook_group_but_not_daemonized_processes() {
    with_processes(async |processes| {
        let hook = "sh -c 'setsid sleep 600 & echo $!; exec sleep 601' & echo $!; setsid sleep 602 & echo $!; sleep 0.3";
        let mut pids = spawned_pids(&processes, hook).await;
        pids.sort_unstable();
        let mut cleanup = ProcessCleanup::new(CleanupSpec {
            excludes_background: true,
            ..spec(KILL)
        });
        finish_cleanup(&processes, &mut cleanup).await;
        let alive: Vec<i32> = pids.iter().copied().filter(|pid| exists(*pid)).collect();
        assert_eq!(
            alive.len(),
            2,
            "expected the group member and its child: {pids:?}"
        );
        finish_cleanup(&processes, &mut ProcessCleanup::new(spec(KILL))).await;
        assert!(!pids.iter().any(|pid| exists(*pid)));
    });
}

/// The kernel can reuse the ID of an empty group.
#[test]
fn empty_group_is_no_longer_excluded() {
    with_processes(async |processes| {
        let before = processes.orphans_reaped();
        // The process outlives the 500 ms drain timeout of its pipes.
        spawned_pids(&processes, "sleep 3 & :").await;
        assert_eq!(processes.background().len(), 1);
        until(|| processes.orphans_reaped() > before).await;
        assert_eq!(processes.background().len(), 0);
        for _ in 0..100 {
            spawned_pids(&processes, "sleep 600 >/dev/null 2>&1 & :").await;
        }
        assert_eq!(processes.background().len(), 64);
        finish_cleanup(&processes, &mut ProcessCleanup::new(spec(KILL))).await;
        until(|| processes.background().is_empty()).await;
    });
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn excluded_child_and_its_descendants_survive() {
    with_processes(async |processes| {
        let hook = processes
            .spawn(&sh("setsid sleep 600 & echo $!; wait"))
            .expect("a child");
        let remaining = spawned_pids(&processes, "setsid sleep 601 & echo $!").await;
        let mut cleanup = ProcessCleanup::new(CleanupSpec {
            excluded: BTreeSet::from([hook.pid]),
            ..spec(KILL)
        });
        finish_cleanup(&processes, &mut cleanup).await;
        assert!(!exists(remaining[0]) && exists(hook.pid));
        let mut rest = ProcessCleanup::new(spec(KILL));
        assert_eq!(
            scan(&processes, &mut rest).map(|remaining| remaining.processes),
            Some(2)
        );
        assert_eq!(hook.finished().await.code(), 137);
        finish_cleanup(&processes, &mut rest).await;
    });
}

/// Uses 1,000 processes, or 10,000 with `TEST_SOAK`, and prints the timings.
#[test]
#[ignore = "needs bash: run make test"]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures the real duration of a scan"
)]
fn scan_slices_stay_short_with_many_processes() {
    let many = if std::env::var_os("TEST_SOAK").is_some() {
        10_000
    } else {
        1_000
    };
    run_exclusive(async {
        let processes = Processes::new();
        let script = format!("for i in $(seq {many}); do sleep 600 & done 2>/dev/null");
        let child = processes
            .spawn(&command("/bin/bash", &["-c", &script]))
            .expect("a child");
        child.finished().await;
        let mut times = Vec::new();
        let mut cleanup = ProcessCleanup::new(spec(0));
        let begin = std::time::Instant::now();
        let remaining = loop {
            let begin = clock::thread();
            let scan = processes.cleanup(&mut cleanup);
            times.push(clock::thread().saturating_sub(begin));
            match scan {
                CleanupStep::InProgress => {}
                CleanupStep::Remaining(remaining, _) => break remaining,
                CleanupStep::Done => panic!("{many} processes should remain"),
            }
        };
        let took = begin.elapsed();
        assert_eq!(remaining.processes, many);
        let longest = times.iter().max().expect("slices");
        let mut kill = ProcessCleanup::new(spec(KILL));
        let begin = std::time::Instant::now();
        scan(&processes, &mut kill);
        let killed = begin.elapsed();
        finish_cleanup(&processes, &mut kill).await;
        let mut out = std::io::stdout();
        let _ = std::io::Write::write_fmt(
            &mut out,
            format_args!(
                "{many} processes: scan took {took:?} in {} slices (longest {longest:?}), SIGKILL took \
                 {killed:?}, all exited after {:?}\n",
                times.len(),
                begin.elapsed()
            ),
        );
        assert!(*longest < Duration::from_millis(100), "{longest:?}");
    });
}
