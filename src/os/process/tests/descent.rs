//! Tests for finding, signaling, excluding and killing the remaining processes of a program.

use std::collections::BTreeSet;

use super::*;
use crate::clock;
use kubesup_common::Left;
use kubesup_common::signal::{KILL, TERM};

fn aim(signal: i32) -> Aim {
    Aim {
        signal,
        ..Aim::default()
    }
}

/// Runs a complete scan.
fn look(processes: &Processes, sweep: &mut Sweep) -> Option<Left> {
    loop {
        match processes.sweep(sweep) {
            Look::More => {}
            Look::Left(left, _) => return Some(left),
            Look::Nothing => return None,
        }
    }
}

/// Scans until no process remains.
async fn swept(processes: &Processes, sweep: &mut Sweep) {
    while look(processes, sweep).is_some() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn exists(pid: i32) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}

/// Runs a script and returns the PIDs that it prints.
async fn left_by(processes: &Processes, script: &str) -> Vec<i32> {
    let exit = finished(processes, &sh(script)).await;
    let text = String::from_utf8(exit.stdout_tail).expect("pids");
    text.split_whitespace()
        .map(|pid| pid.parse().expect("a pid"))
        .collect()
}

/// The cleanup may be kubesup's last action before exiting.
#[test]
fn cleanup_reaps_zombies_without_polling_sigchld() {
    alone(async {
        let processes = Processes::new();
        let child = processes
            .spawn(&sh("sleep 600 & echo $!"))
            .expect("a child");
        let exit = child.finished().await;
        let left = String::from_utf8(exit.stdout_tail).expect("a pid");
        let left: i32 = left.trim().parse().expect("a pid");
        let name = || std::fs::read_to_string(format!("/proc/{left}/comm")).expect("a running process");
        until(|| name() == "sleep\n").await;
        let mut sweep = Sweep::new(aim(KILL));
        let found = look(&processes, &mut sweep).expect("a remaining process");
        assert_eq!(found.first, [(left, "sleep".to_owned())]);
        until(|| is_zombie(left)).await;
        assert_eq!(look(&processes, &mut sweep), None);
        assert!(!exists(left));
    });
}

#[test]
#[ignore = "needs root and util-linux: run make test"]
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
        let mut sweep = Sweep::new(aim(KILL));
        let named = |left: &Left| left.processes;
        let all = async {
            // Wait until the intermediate shells have called `exec`.
            let mut quiet = Sweep::new(aim(0));
            while look(&processes, &mut quiet).is_none_or(|left| named(&left) < 7) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let exit = async {
            let exit = program.finished().await;
            assert_eq!(exit.code(), 137);
        };
        let killed = async {
            all.await;
            swept(&processes, &mut sweep).await;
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
            let mut quiet = Sweep::new(aim(0));
            while look(&processes, &mut quiet).is_none_or(|left| left.processes < 100) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            let mut sweep = Sweep::new(aim(KILL));
            swept(&processes, &mut sweep).await;
            // A missed process would have continued to fork.
            tokio::time::sleep(Duration::from_millis(50)).await;
            let mut again = Sweep::new(aim(0));
            assert_eq!(look(&processes, &mut again), None, "{round}");
        }
    });
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn notified_group_is_not_signaled_again() {
    with_processes(async |processes| {
        let folder = tempfile::tempdir().expect("a directory");
        let told = folder.path().join("told");
        let member = format!(
            "exec 2>/dev/null; trap 'echo member >> {0}; exit' TERM; echo up >> {0}; while :; do sleep 0.01; done",
            told.display()
        );
        let other = member.replace("member", "other");
        let script = format!(
            "sh -c \"{member}\" & echo $!; setsid sh -c \"{other}\" & echo $!; until [ \"$(wc -l < {})\" -eq 2 ]; do sleep 0.01; done; echo $$",
            told.display()
        );
        let pids = left_by(&processes, &script).await;
        let [member, other, group] = pids[..] else {
            panic!("{pids:?}");
        };
        let mut sweep = Sweep::new(Aim {
            told: Some(group),
            ..aim(TERM)
        });
        assert!(look(&processes, &mut sweep).is_some());
        until(|| !exists(other)).await;
        assert!(look(&processes, &mut sweep).is_some() && exists(member));
        assert_eq!(
            std::fs::read_to_string(&told).expect("the signal log"),
            "up\nup\nother\n"
        );
        sweep.kill();
        swept(&processes, &mut sweep).await;
        assert!(!exists(member));
    });
}

#[test]
fn killed_group_is_awaited_but_not_reported() {
    with_processes(async |processes| {
        let child = processes.spawn(&sh("exec sleep 600")).expect("a child");
        let mut sweep = Sweep::new(Aim {
            killed: BTreeSet::from([child.pid]),
            ..aim(KILL)
        });
        // Simulate a slow exit.
        for _ in 0..3 {
            assert_eq!(look(&processes, &mut sweep), Some(Left::default()));
        }
        assert!(processes.signal_group(child.pid, TERM));
        assert_eq!(child.finished().await.code(), 128 + TERM);
        swept(&processes, &mut sweep).await;
    });
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn excludes_hook_group_but_not_daemonized_processes() {
    with_processes(async |processes| {
        let hook = "sh -c 'setsid sleep 600 & echo $!; exec sleep 601' & echo $!; setsid sleep 602 & echo $!; sleep 0.3";
        let mut pids = left_by(&processes, hook).await;
        pids.sort_unstable();
        let mut sweep = Sweep::new(Aim {
            spares_background: true,
            ..aim(KILL)
        });
        swept(&processes, &mut sweep).await;
        let alive: Vec<i32> = pids.iter().copied().filter(|pid| exists(*pid)).collect();
        assert_eq!(
            alive.len(),
            2,
            "expected the group member and its child: {pids:?}"
        );
        swept(&processes, &mut Sweep::new(aim(KILL))).await;
        assert!(!pids.iter().any(|pid| exists(*pid)));
    });
}

/// The kernel can reuse the ID of an empty group.
#[test]
fn empty_group_is_no_longer_excluded() {
    with_processes(async |processes| {
        let before = processes.orphans_reaped();
        // The process outlives the 500 ms drain timeout of its pipes.
        left_by(&processes, "sleep 3 & :").await;
        assert_eq!(processes.background().len(), 1);
        until(|| processes.orphans_reaped() > before).await;
        assert_eq!(processes.background().len(), 0);
        for _ in 0..100 {
            left_by(&processes, "sleep 600 >/dev/null 2>&1 & :").await;
        }
        assert_eq!(processes.background().len(), 64);
        swept(&processes, &mut Sweep::new(aim(KILL))).await;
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
        let left = left_by(&processes, "setsid sleep 601 & echo $!").await;
        let mut sweep = Sweep::new(Aim {
            spared: BTreeSet::from([hook.pid]),
            ..aim(KILL)
        });
        swept(&processes, &mut sweep).await;
        assert!(!exists(left[0]) && exists(hook.pid));
        let mut rest = Sweep::new(aim(KILL));
        assert_eq!(
            look(&processes, &mut rest).map(|left| left.processes),
            Some(2)
        );
        assert_eq!(hook.finished().await.code(), 137);
        swept(&processes, &mut rest).await;
    });
}

/// Uses 1,000 processes, or 10,000 with `KUBESUP_SOAK`, and prints the timings.
#[test]
#[ignore = "needs bash: run make test"]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures the real duration of a scan"
)]
fn scan_slices_stay_short_with_many_processes() {
    let many = if std::env::var_os("KUBESUP_SOAK").is_some() {
        10_000
    } else {
        1_000
    };
    alone(async {
        let processes = Processes::new();
        let script = format!("for i in $(seq {many}); do sleep 600 & done 2>/dev/null");
        let child = processes
            .spawn(&command("/bin/bash", &["-c", &script]))
            .expect("a child");
        child.finished().await;
        let mut times = Vec::new();
        let mut sweep = Sweep::new(aim(0));
        let begin = std::time::Instant::now();
        let left = loop {
            let begin = clock::thread();
            let look = processes.sweep(&mut sweep);
            times.push(clock::thread().saturating_sub(begin));
            match look {
                Look::More => {}
                Look::Left(left, _) => break left,
                Look::Nothing => panic!("{many} processes should remain"),
            }
        };
        let took = begin.elapsed();
        assert_eq!(left.processes, many);
        let longest = times.iter().max().expect("slices");
        let mut kill = Sweep::new(aim(KILL));
        let begin = std::time::Instant::now();
        look(&processes, &mut kill);
        let killed = begin.elapsed();
        swept(&processes, &mut kill).await;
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
