//! Tests that a worker cannot influence a restart or a reload of its program, which may run as root.
//!
//! The test acts as the worker: it redirects the directory of the link to its own file.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use crate::leader::group::{Group, Timing};
use crate::support::kubesup::{Builder, Kubesup, signal_process};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

/// Records the file that a start, a reload or a check reads.
const LOAD: &str = "cat $DIR/etc/app.conf >>$DIR/loaded";
const ERROR: &str = "cannot restore the link";

/// The program's directory, in which `etc/app.conf` is the link.
struct Directory(TestDir);

impl Directory {
    fn new() -> Directory {
        let dir = TestDir::new();
        dir.write("loaded", "").write("worker/app.conf", "forged\n");
        Directory(dir)
    }

    fn link(&self, kubesup: Builder, file: &str) -> Builder {
        let dir = self.0.path().display().to_string();
        kubesup
            .flag("--link", &format!("{file}={dir}/etc/app.conf"))
            .env("DIR", &dir)
    }

    fn loaded(&self) -> String {
        fs::read_to_string(self.0.path().join("loaded")).expect("a file")
    }

    /// Replaces the link's directory with a symlink that kubesup does not trust, because every user can change it.
    fn redirect(&self) {
        let path = self.0.path();
        fs::set_permissions(path, fs::Permissions::from_mode(0o777)).expect("a directory");
        fs::rename(path.join("etc"), path.join("previous")).expect("a directory");
        symlink("worker", path.join("etc")).expect("a link");
    }

    /// Waits for the result, and asserts that kubesup has refused to load the worker's file.
    #[track_caller]
    fn assert_refused(&self, kubesup: &Kubesup) {
        let (loaded, log) = wait_until(
            "kubesup has loaded the file, or has refused to",
            || (self.loaded(), kubesup.log()),
            |(loaded, log)| loaded.contains("forged") || log.contains(ERROR),
        );
        assert!(!loaded.contains("forged"), "{log}");
    }

    /// Asserts that kubesup has rejected a change without stopping the program.
    #[track_caller]
    fn assert_kept(&self, kubesup: &Kubesup, pid: i64) {
        self.assert_refused(kubesup);
        kubesup.wait_readyz(ERROR);
        assert_eq!(kubesup.main_pid(), pid);
    }

    #[track_caller]
    fn assert_exit(&self, kubesup: &mut Kubesup) {
        self.assert_refused(kubesup);
        assert_eq!(kubesup.wait_exit(), 126, "{}", kubesup.log());
        assert!(!self.loaded().contains("forged"));
    }
}

fn package() -> TestDir {
    let package = demo_package();
    package.write(
        "hooks/run",
        &format!("#!/bin/sh\n{LOAD}\nexec sleep 1000\n"),
    );
    package
}

fn local(package: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(package.path())
        .package(package.path())
        .flag("--name", "demo")
}

/// Starts the program, and then redirects its link.
fn start_and_redirect(package: &TestDir, flags: &[(&str, &str)]) -> (Directory, Kubesup) {
    let dir = Directory::new();
    let builder = dir.link(local(package), "app.conf");
    let flags = flags.iter();
    let kubesup = flags
        .fold(builder, |builder, (name, value)| builder.flag(name, value))
        .start();
    kubesup.wait_ready();
    // A check or a hook can read the file before the program does, so `loaded` does not show this.
    let command = format!("/proc/{}/comm", kubesup.main_pid());
    wait_until(
        "the program has read its file",
        || fs::read_to_string(&command).expect("a process"),
        |it| it == "sleep\n",
    );
    assert!(dir.loaded().contains("hello"));
    dir.redirect();
    (dir, kubesup)
}

fn crash(kubesup: &Kubesup) {
    signal_process(i32::try_from(kubesup.main_pid()).expect("a PID"), 9);
}

#[test]
fn lost_link_ends_container_after_crash() {
    let (package, log) = (package(), TestDir::new());
    // `init` precedes each start.
    package.write("hooks/init", &format!("#!/bin/sh\n{LOAD}\n"));
    log.write("message", "");
    let path = log.path().join("message").display().to_string();
    let (dir, mut kubesup) = start_and_redirect(&package, &[("--termination-log", &path)]);
    crash(&kubesup);
    dir.assert_exit(&mut kubesup);
    let message = fs::read_to_string(path).expect("a file");
    assert!(message.contains(ERROR), "{message}");
}

#[test]
fn lost_link_keeps_program_running_after_edit() {
    let package = package();
    let (dir, kubesup) = start_and_redirect(&package, &[]);
    let pid = kubesup.main_pid();
    package.write("config/app.conf", "changed\n");
    dir.assert_kept(&kubesup, pid);
}

#[test]
fn lost_link_ends_container_after_failed_health_check() {
    let package = package();
    package.write(
        "hooks/health-check",
        "#!/bin/sh\n[ ! -L $DIR/etc ] || exit 2\n",
    );
    let flags = [
        ("--on-health-failure", "restart"),
        ("--health-check-threshold", "1"),
        ("--health-check-interval", "1s"),
    ];
    let (dir, mut kubesup) = start_and_redirect(&package, &flags);
    kubesup.wait_health_restart();
    dir.assert_exit(&mut kubesup);
}

#[test]
fn lost_link_ends_container_after_restart_command() {
    let package = package();
    let (dir, mut kubesup) = start_and_redirect(&package, &[]);
    let outcome = kubesup.run_subcommand(&["restart"]);
    dir.assert_exit(&mut kubesup);
    assert_ne!(outcome.code, Some(0), "{outcome:?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn lost_link_keeps_follower_from_promotion() {
    let (group, dir) = (Group::new(Timing::Defaults), Directory::new());
    let leader = group.members(1).remove(0);
    group.wait_term(1);
    group.pod(1);
    group.endpoints(2);
    // Without a reload, a promotion restarts the program.
    let package = TestDir::copy_of(group.package.path());
    fs::remove_file(package.path().join("hooks/reconfigure")).expect("a hook");
    package.write(
        "hooks/run",
        &format!("#!/bin/sh\n{LOAD}\nexec sleep 1000\n"),
    );
    let builder = dir.link(group.namespace.kubesup(), "role");
    let follower = builder
        .env("POD_NAME", "demo-1")
        .package(package.path())
        .start();
    wait_until("the program follows", || dir.loaded(), |it| it == "follows");
    let pid = follower.main_pid();
    dir.redirect();
    leader.kubesup.signal(15);
    dir.assert_kept(&follower, pid);
    assert_eq!(dir.loaded(), "follows");
}

#[test]
fn reload_waits_for_lost_link() {
    let package = package();
    package.write("hooks/reconfigure", &format!("#!/bin/sh\n{LOAD}\n"));
    let (dir, kubesup) = start_and_redirect(&package, &[]);
    let pid = kubesup.main_pid();
    package.write("config/app.conf", "changed\n");
    dir.assert_refused(&kubesup);

    fs::remove_file(dir.0.path().join("etc")).expect("a link");
    package.write("config/app.conf", "again\n");
    wait_until(
        "the program reloads",
        || dir.loaded(),
        |it| it.contains("again"),
    );
    assert!(!dir.loaded().contains("forged"));
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
fn check_does_not_run_with_lost_link() {
    let package = package();
    let check = format!("sh -c '{LOAD}'");
    let (dir, kubesup) = start_and_redirect(&package, &[("--check", &check)]);
    package.write("config/app.conf", "changed\n");
    dir.assert_refused(&kubesup);
    kubesup.wait_readyz(ERROR);
}

/// Starts a program that leaves a worker behind, and crashes. The second start prints whether the worker's lock is held.
fn crash_with_worker(worker: &str) -> (TestDir, Kubesup) {
    let package = demo_package();
    let run = format!(
        "#!/bin/sh
cd {{{{pkg.svc_var_path}}}}
if [ -e lock ]; then
  if flock -n lock true; then echo alone; else echo beside; fi
  exec sleep 1000
fi
setsid flock -F lock {worker} &
until [ -e hidden ]; do sleep 0.01; done
exit 1
"
    );
    package.write("hooks/run", &run);
    let kubesup = local(&package)
        .flag("--service-min-backoff-period", "0s")
        .flag("--service-max-backoff-period", "0s")
        .start();
    (package, kubesup)
}

/// Compiles a worker that calls `hide`, which must end by itself. Returns the directory and the path of the program.
#[expect(clippy::disallowed_methods, reason = "cc is a child of the test")]
fn compile(hide: &str) -> (TestDir, String) {
    let dir = TestDir::new();
    let headers = ["fcntl.h", "pthread.h", "signal.h", "time.h", "unistd.h"]
        .map(|it| format!("#include <{it}>\n"));
    dir.write(
        "worker.c",
        &format!("{}{hide}\nint main(void) {{ hide(); }}\n", headers.concat()),
    );
    let mut cc = Command::new("cc");
    let status = cc
        .args(["-pthread", "worker.c", "-o", "worker"])
        .current_dir(dir.path())
        .status();
    assert!(status.expect("a C compiler").success());
    let path = dir.path().join("worker").display().to_string();
    (dir, path)
}

#[track_caller]
fn assert_worker_ends_before_restart(hide: &str) {
    let (_dir, worker) = compile(hide);
    let (_package, kubesup) = crash_with_worker(&worker);
    let output = wait_until(
        "the program has restarted",
        || kubesup.output(),
        |it| it.contains("alone") || it.contains("beside"),
    );
    assert!(output.contains("alone"), "{}", kubesup.log());
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn process_without_main_thread_ends_before_restart() {
    assert_worker_ends_before_restart(
        r#"
        static void *work(void *first) {
            pthread_join((pthread_t)first, 0);
            creat("hidden", 0600);
            sleep(30);
            return 0;
        }
        static void hide(void) {
            pthread_t thread;
            pthread_create(&thread, 0, work, (void *)pthread_self());
            pthread_exit(0);
        }"#,
    );
}

#[test]
#[ignore = "needs util-linux: run make test"]
fn process_that_keeps_forking_ends_before_restart() {
    assert_worker_ends_before_restart(
        r#"
        static void hide(void) {
            time_t end = time(0) + 2;
            sigset_t all;
            sigfillset(&all);
            sigprocmask(SIG_BLOCK, &all, 0);
            creat("hidden", 0600);
            while (time(0) < end && fork() == 0) setsid();
        }"#,
    );
}
