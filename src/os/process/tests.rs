//! Tests with real child processes and real time. Reaping affects all children of the test process, so the tests run
//! serially.

use std::path::Path;
use std::time::Duration;

use super::test_support::{command, run_exclusive, sh, until, with_processes};
use super::*;

mod descendants;
mod handler;
mod workers;

#[test]
fn processes_do_not_leak_between_tests() {
    run_exclusive(async {
        let left = finished(&Processes::new(), &sh("sleep 600 >/dev/null 2>&1 &")).await;
        assert_eq!(left.code(), 0);
    });
    run_exclusive(async {
        let any = rustix::process::wait(rustix::process::WaitOptions::NOHANG);
        assert!(matches!(any, Err(rustix::io::Errno::CHILD)), "{any:?}");
    });
}

async fn finished(processes: &Processes, command: &ProcessSpec) -> Exit {
    let child = processes.spawn(command).expect("a child");
    processes.reap();
    child.finished().await
}

#[test]
fn reports_every_exit_code() {
    with_processes(async |processes| {
        let children = (0..256).map(|code| {
            (
                code,
                processes
                    .spawn(&sh(&format!("exit {code}")))
                    .expect("a child"),
            )
        });
        for (code, child) in children.collect::<Vec<_>>() {
            assert_eq!(child.finished().await.code(), code);
        }
    });
}

#[test]
fn signal_exit_code_is_128_plus_signal() {
    with_processes(async |processes| {
        for signal in [1, 2, 3, 9, 15, 10, 36, 64] {
            assert_eq!(
                finished(&processes, &sh(&format!("kill -{signal} $$")))
                    .await
                    .code(),
                128 + signal
            );
        }
    });
}

#[test]
fn spawn_errors_map_to_126_and_127() {
    with_processes(async |processes| {
        let code = |program: &str| {
            processes
                .spawn(&command(program, &[]))
                .map(|_| ())
                .expect_err("no child")
                .exit_code()
        };
        assert_eq!(
            [
                code("/nonexistent/program"),
                code("/etc/passwd"),
                code("/etc")
            ],
            [127, 126, 126]
        );
    });
}

#[test]
fn exit_burst_with_orphans_loses_no_status() {
    with_processes(async |processes| {
        let burst = processes.spawn(&sh("for i in 1 2 3 4 5 6 7 8 9 10; do (sleep 0.05 & sleep 0.05 & sleep 0.05 & :) ; done")).expect("a child");
        let children: Vec<_> = (0..500)
            .map(|number| {
                (
                    number % 7,
                    processes
                        .spawn(&sh(&format!("exit {}", number % 7)))
                        .expect("a child"),
                )
            })
            .collect();
        for (code, child) in children {
            assert_eq!(child.finished().await.code(), code);
        }
        assert_eq!(burst.finished().await.code(), 0);
        until(|| processes.orphans_reaped() >= 30).await;
        assert_eq!(processes.orphans_reaped(), 30);
    });
}

fn is_zombie(pid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the child");
    stat.rsplit_once(')')
        .is_some_and(|(_, rest)| rest.starts_with(" Z"))
}

#[test]
fn detects_exit_without_polling_sigchld() {
    run_exclusive(async {
        let processes = Processes::new();
        for group_role in [GroupRole::Program, GroupRole::Background] {
            let mut command = sh("sleep 0.1; echo last; exit 5");
            command.group_role = group_role;
            let child = processes.spawn(&command).expect("a child");
            let exit = tokio::time::timeout(Duration::from_secs(20), child.finished()).await;
            let exit = exit.expect("no timeout");
            assert_eq!((exit.code(), exit.stdout_tail), (5, b"last\n".to_vec()));
        }
    });
}

#[test]
fn background_pipe_holder_does_not_delay_exit() {
    with_processes(async |processes| {
        let started = std::time::Duration::from_secs(5);
        let exit = tokio::time::timeout(
            started,
            finished(&processes, &sh("echo left; sleep 600 & exit 3")),
        )
        .await
        .expect("no timeout");
        assert_eq!((exit.code(), exit.stdout_tail), (3, b"left\n".to_vec()));
    });
}

#[test]
fn captures_last_output_before_exit() {
    with_processes(async |processes| {
        for number in 0..200 {
            let exit = finished(
                &processes,
                &sh(&format!("printf 'out {number}'; printf 'err {number}' >&2")),
            )
            .await;
            assert_eq!(exit.stdout_tail, format!("out {number}").into_bytes());
            let both = [
                format!("out {number}err {number}"),
                format!("err {number}out {number}"),
            ];
            let tail = String::from_utf8_lossy(&exit.tail).into_owned();
            assert!(both.contains(&tail), "{tail}");
        }
    });
}

#[test]
fn reads_both_streams_with_megabyte_line() {
    with_processes(async |processes| {
        let directory = tempfile::tempdir().expect("a directory");
        let (stdout, stderr) = (directory.path().join("out"), directory.path().join("err"));
        // Wait for the log file after each part, so that the log queue does not overflow.
        let mut noisy = sh(&format!(
            "for part in $(seq 10); do head -c 100000 /dev/zero | tr '\\0' x >&2; \
             until [ $(wc -c < {}) -ge $((part * 100000)) ]; do sleep 0.01; done; done; printf done",
            stderr.display()
        ));
        std::fs::write(&stderr, "").expect("a file");
        std::fs::write(&stdout, "from the run before").expect("a file");
        noisy.output = OutputMode::Logged {
            files: Some([stdout.clone(), stderr.clone()]),
            forwarding: Forwarding::Immediate,
        };
        // The output also goes to the test's stderr, which the harness discards.
        assert_eq!(finished(&processes, &noisy).await.code(), 0);
        // Separate threads write the logs.
        until(|| std::fs::read(&stdout).is_ok_and(|log| log == b"done")).await;
        until(|| std::fs::metadata(&stderr).is_ok_and(|log| log.len() == 1_000_000)).await;
    });
}

#[test]
fn child_starts_with_default_signal_state() {
    with_processes(async |processes| {
        let exit = finished(&processes, &command("/bin/cat", &["/proc/self/status"])).await;
        let status = String::from_utf8(exit.stdout_tail).expect("text");
        let mask = |name: &str| {
            let line = status
                .lines()
                .find(|line| line.starts_with(name))
                .expect("a mask");
            u64::from_str_radix(line.split_whitespace().nth(1).expect("a number"), 16).expect("hex")
        };
        // Ignore signals 32 and 33, which the C library reserves.
        let relevant = !(0b11 << 31);
        assert_eq!(
            [
                mask("SigBlk") & relevant,
                mask("SigIgn") & relevant,
                mask("SigCgt") & relevant
            ],
            [0, 0, 0]
        );
    });
}

#[test]
fn child_leads_group_and_inherits_only_stdio() {
    with_processes(async |processes| {
        let exit = finished(&processes, &command("/bin/ls", &["/proc/self/fd"])).await;
        let listed = String::from_utf8(exit.stdout_tail).expect("text");
        let count = listed.split_whitespace().count();
        // Allow the harness's inherited descriptors, the three standard streams and the directory that `ls` reads.
        assert!(count <= inheritable() + 4, "{listed}");
        let child = processes
            .spawn(&sh("kill -STOP $$; exit 5"))
            .expect("a child");
        assert!(
            processes.signal_group(child.pid, 9),
            "the child is a process group leader"
        );
        assert_eq!(child.finished().await.code(), 137);
    });
}

/// Counts the descriptors above 2 that the test process inherited and passes on to every child.
fn inheritable() -> usize {
    const O_CLOEXEC: u64 = 0o2_000_000;
    let entries = std::fs::read_dir("/proc/self/fdinfo").expect("fdinfo");
    let is_inheritable = |name: &str| {
        let info = std::fs::read_to_string(format!("/proc/self/fdinfo/{name}")).unwrap_or_default();
        let flags = info
            .lines()
            .find_map(|line| line.strip_prefix("flags:"))
            .map(str::trim);
        flags
            .and_then(|flags| u64::from_str_radix(flags, 8).ok())
            .is_some_and(|flags| flags & O_CLOEXEC == 0)
    };
    let names = entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    names
        .filter(|name| name.parse::<u32>().is_ok_and(|number| number > 2) && is_inheritable(name))
        .count()
}

#[test]
fn does_not_signal_reaped_or_unrelated_processes() {
    with_processes(async |processes| {
        let child = processes.spawn(&sh("exit 0")).expect("a child");
        let pid = child.pid;
        child.finished().await;
        assert!(!processes.signal_group(pid, 9));
        assert!(!processes.signal_group(1, 0));
    });
}

#[test]
fn environment_applies_overrides_and_removals() {
    with_processes(async |processes| {
        // The output reaches the log of the test run, so it must not list the caller's variables.
        let mut env = sh("echo \"$OWN ${REMOVED-unset}\"");
        env.env = vec![("OWN".into(), "1".into()), ("REMOVED".into(), "2".into())];
        env.env_remove = vec!["REMOVED".into()];
        let exit = finished(&processes, &env).await;
        assert_eq!(exit.stdout_tail, b"1 unset\n");
    });
}

#[test]
fn environment_test_prints_no_variable_of_caller() {
    with_processes(async |processes| {
        let tests = std::env::current_exe().expect("the test executable");
        let filter = "environment_applies_overrides_and_removals";
        let script = "\"$0\" \"$1\" 2>&1 | grep -o -e CALLER_PASSWORD -e '1 passed'";
        let tests = tests.to_str().expect("text");
        let mut run = command("/bin/sh", &["-c", script, tests, filter]);
        run.env = vec![("CALLER_PASSWORD".into(), "1".into())];
        let exit = finished(&processes, &run).await;
        assert_eq!(String::from_utf8_lossy(&exit.stdout_tail), "1 passed\n");
    });
}
