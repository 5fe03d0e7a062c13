//! Tests running hooks and the program as another user. Switching users requires root.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::{temp_dir_in, wait_until};

const PRINT_IDS: &str =
    "#!/bin/sh\necho $(id -u):$(id -g):$(id -G)\necho again > /dev/stdout\nexec sleep 1000\n";

fn start(package: &TestDir, user: &str) -> Kubesup {
    // Other users must be able to traverse the root to reach the service directory.
    let root = tempfile::tempdir().expect("a root directory");
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .root(root)
        .flag("--user", user)
        .start()
}

#[test]
#[ignore = "needs root: run make test-system"]
fn program_has_user_ids_and_can_reopen_stdout() {
    let package = demo_package();
    package.write("hooks/run", PRINT_IDS);
    let kubesup = start(&package, "65534:4");
    kubesup.wait_printed("65534:4:4 65534\nagain\n");
    let owner = std::fs::metadata(kubesup.file("var")).expect("a directory");
    assert_eq!((owner.uid(), owner.gid()), (65534, 4));
}

#[test]
#[ignore = "needs root: run make test-system"]
fn user_without_passwd_entry_is_not_in_root_group() {
    let package = demo_package();
    package.write("hooks/run", PRINT_IDS);
    start(&package, "4242").wait_printed("4242:4242:4242\nagain\n");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn unknown_user_is_reported_and_blocks_startup() {
    let package = demo_package();
    package.write("hooks/run", PRINT_IDS);
    let kubesup = start(&package, "nosuchuser");
    kubesup.wait_readyz("no such user in /etc/passwd");
    assert_eq!(kubesup.output(), "");
}

/// Runs as root with a capability dropped, as a Pod can. UID 0 alone is not sufficient to switch users.
#[test]
#[ignore = "needs root: run make test-system"]
fn missing_capabilities_keep_current_user_with_warning() {
    for dropped in ["-setuid", "-setgid", "-chown"] {
        let package = demo_package();
        package.write("hooks/run", PRINT_IDS);
        let kubesup = Kubesup::builder()
            .under(&["setpriv", "--bounding-set", dropped])
            .manifests(package.path())
            .flag("--name", "demo")
            .flag("--user", "65534:4")
            .start();
        wait_until(
            "the program prints its IDs",
            || kubesup.output(),
            |output| output.starts_with("0:0:") && output.ends_with("again\n"),
        );
        wait_until(
            "the warning is logged",
            || kubesup.log(),
            |log| {
                log.lines().any(|line| {
                    line.contains("WARN")
                        && line.contains("cannot switch to user 65534, running as the current user")
                })
            },
        );
    }
}

/// The service user could stop, kill or limit such a thread, and therefore kubesup.
#[test]
#[ignore = "needs root: run make test-system"]
fn no_kubesup_thread_runs_as_service_user() {
    let package = demo_package();
    package.write("hooks/run", "#!/bin/sh\nexit 3\n");
    let root = tempfile::tempdir().expect("a root directory");
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .root(root)
        .flag("--user", "65534:65534")
        .flag("--service-min-backoff-period", "0s")
        .flag("--service-max-backoff-period", "0s")
        .flag("--restart-budget", "unlimited")
        .start();
    let starts = || {
        let metrics = kubesup.get("/metrics").1;
        let counts = metrics
            .lines()
            .filter(|line| line.starts_with("kubesup_restarts_total"));
        counts
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum::<f64>()
    };
    let tasks = format!("/proc/{}/task", kubesup.pid());
    let mut checks = 0_u64;
    while starts() < 20.0 {
        for _ in 0..200 {
            for task in std::fs::read_dir(&tasks).expect("kubesup").flatten() {
                let status =
                    std::fs::read_to_string(task.path().join("status")).unwrap_or_default();
                let uid = status.lines().find_map(|line| line.strip_prefix("Uid:"));
                let is_root = uid.is_none_or(|uid| uid.split_whitespace().all(|id| id == "0"));
                assert!(is_root, "after {checks} checks: {uid:?}");
                checks += 1;
            }
        }
    }
}

#[test]
#[ignore = "needs root: run make test-system"]
fn exec_failure_as_user_reports_status_and_cause() {
    let dir = TestDir::new();
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let only_root = dir.path().join("only-root");
    std::fs::write(&only_root, "#!/bin/sh\n").expect("a file");
    std::fs::set_permissions(&only_root, std::fs::Permissions::from_mode(0o700)).expect("a mode");
    let no_program = dir.path().join("no-program");
    std::fs::write(&no_program, "no program").expect("a file");
    std::fs::set_permissions(&no_program, std::fs::Permissions::from_mode(0o755)).expect("a mode");
    for (program, code, cause) in [
        ("/nonexistent/program", 127, "not found"),
        (&only_root.display().to_string(), 126, "Permission denied"),
        (&no_program.display().to_string(), 126, "Exec format error"),
    ] {
        let manifests = TestDir::new();
        let mut kubesup = Kubesup::builder()
            .manifests(manifests.path())
            .switch("--once")
            .flag("--name", "demo")
            .flag("--user", "65534:65534")
            .command(&[program])
            .spawn();
        assert_eq!(kubesup.wait_exit(), code, "{program}");
        let message = format!("cannot run {program}");
        let log = kubesup.log();
        assert!(log.contains(&message) && log.contains(cause), "{log}");
    }
}

#[test]
#[ignore = "needs root: run make test-system"]
fn user_switch_works_after_binary_is_deleted() {
    let dir = demo_package();
    let script =
        "#!/bin/sh\ncat /proc/self/status; ls /proc/self/fd | wc -l; ps -o pid=,pgid= -p $$; env\n";
    dir.write("hooks/run", script);
    let bin_dir = TestDir::new();
    let copy = bin_dir.path().join("kubesup").display().to_string();
    dir.write(
        "hooks/init",
        "#!/bin/sh\nuntil [ -e {{pkg.svc_var_path}}/deleted ]; do sleep 0.05; done\n",
    );
    let become_copy = format!("cp \"$0\" {copy} && exec {copy} \"$@\"");
    let root = tempfile::tempdir().expect("a root directory");
    std::fs::set_permissions(root.path(), std::fs::Permissions::from_mode(0o755)).expect("a mode");
    let mut kubesup = Kubesup::builder()
        .under(&["sh", "-c", &become_copy])
        .root(root)
        .manifests(dir.path())
        .flag("--name", "demo")
        .switch("--once")
        .env("HAB_SUP_GATEWAY_AUTH_TOKEN", "hidden")
        .flag("--user", "65534:65534")
        .spawn();
    let has_started = || kubesup.file("logs/init.stdout.log").exists();
    wait_until("init has started", has_started, |started| *started);
    std::fs::remove_file(&copy).expect("the binary");
    std::fs::write(kubesup.file("var/deleted"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 0, "{}", kubesup.log());
    let text = kubesup.output();
    let value = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap_or_default()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(value("Uid:"), "65534 65534 65534 65534");
    assert_eq!(value("Gid:"), "65534 65534 65534 65534");
    assert_eq!(value("Groups:"), "65534");
    assert_eq!(value("CapEff:"), "0000000000000000");
    for mask in ["SigBlk:", "SigIgn:"] {
        // Ignore signals 32 and 33, which the C library reserves.
        let bits = u64::from_str_radix(&value(mask), 16).expect("a mask");
        assert_eq!(bits & !(0b11 << 31), 0, "{mask}");
    }
    assert!(!text.contains("hidden"), "{text}");
    // The descriptors are stdin, stdout, stderr and the directory that `ls` reads.
    assert!(text.lines().any(|line| line.trim() == "4"), "{text}");
}

#[test]
#[ignore = "needs root: run make test-system"]
fn service_user_keeps_pod_groups_except_root() {
    for fs_group in [2000, 0] {
        let package = demo_package();
        package.write("hooks/run", PRINT_IDS);
        package.write(
            "hooks/check",
            "#!/bin/sh\ntest -r {{pkg.svc_config_path}}/app.conf\n",
        );
        let root = temp_dir_in("/tmp").expect("a root directory");
        std::os::unix::fs::chown(root.path(), None, Some(fs_group)).expect("root");
        let mode = std::fs::Permissions::from_mode(0o2777);
        std::fs::set_permissions(root.path(), mode).expect("a mode");
        let kubesup = Kubesup::builder()
            .under(&["setpriv", "--groups", "0,2000,3000"])
            .manifests(package.path())
            .flag("--name", "demo")
            .root(root)
            .flag("--user", "4242")
            .start();
        kubesup.wait_printed("4242:4242:4242 2000 3000\nagain\n");
    }
}
