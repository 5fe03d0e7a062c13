//! Tests that kubesup reports an OOM kill of the program or of a check.

use std::fs;

use serde_json::json;

use super::cgroup::Cgroup;
use crate::support::files_pod::FilesPod;
use crate::support::kubesup::Kubesup;
use crate::support::package::demo_package;
use crate::support::wait_until;

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn oom_kill_is_reported_in_all_outputs() {
    let cgroup = Cgroup::with_memory_limit("program", "64M");
    let package = demo_package();
    // Both runs exceed the limit. The second run waits until the test has checked the first.
    package.write(
        "hooks/run",
        "#!/bin/bash\ncd {{pkg.svc_var_path}}\necho up\n[ ! -e ran ] || until [ -e go ]; do sleep 0.05; done\ntouch ran\n\
         x=$(head -c 400M /dev/zero | tr '\\0' x)\n",
    );
    let termination_log = package.path().join("said");
    let enter = cgroup.enter_script();
    let mut kubesup = Kubesup::builder()
        .under(&["sh", "-c", &enter, "sh"])
        .manifests(package.path())
        .flag("--name", "demo")
        .flag("--service-min-backoff-period", "2s")
        .flag("--service-max-backoff-period", "2s")
        .flag("--restart-budget", "2/1m")
        .flag("--termination-log", &termination_log.display().to_string())
        .start();
    let reason = "was killed by an external SIGKILL: out of memory (limit 64Mi)";
    kubesup.wait_readyz(&format!("the program {reason}"));
    let with_status = "was killed by an external SIGKILL (status 137): out of memory (limit 64Mi)";
    assert!(
        kubesup
            .log()
            .contains(&format!("the program {with_status}")),
        "{}",
        kubesup.log()
    );
    let history = kubesup.get("/v1/history").1;
    assert!(history.contains(with_status), "{history}");
    let metrics = kubesup.get("/metrics").1;
    assert!(metrics.contains("kubesup_oom_kills_total 1"), "{metrics}");
    wait_until(
        "the program has restarted",
        || kubesup.output(),
        |output| output == "up\nup\n",
    );
    fs::write(kubesup.file("var/go"), "").expect("a file");
    assert_eq!(kubesup.wait_exit(), 137);
    let termination_log = fs::read_to_string(termination_log).expect("a termination log");
    assert!(
        termination_log.starts_with(&format!("the program {reason}")),
        "{termination_log}"
    );
    drop(kubesup);
}

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn oom_kill_of_check_names_memory_limit() {
    let cgroup = Cgroup::with_memory_limit("check", "64M");
    let enter = cgroup.enter_script();
    // `tail` keeps an endless line in memory. The check itself, or only its child, is killed.
    for command in ["exec tail /dev/zero", "tail /dev/zero || exit 1"] {
        let check = format!("sh -c 'grep -q small $DIR/app || {command}'");
        let pod = FilesPod::new("small", json!({"kubesup.dev/check": check}));
        let kubesup = pod
            .kubesup()
            .under(&["sh", "-c", &enter, "sh"])
            .command(&["sleep", "600"])
            .start();
        let pid = kubesup.main_pid();
        pod.edit("large");
        let report = kubesup.wait_readyz("the check command");
        let reason = "out of memory (limit 64Mi); raise the container's memory limit";
        assert!(report.contains(reason), "{report}");
        assert_eq!(kubesup.main_pid(), pid);
    }
}

#[test]
#[ignore = "needs root and cgroups: run make test-system"]
fn check_that_gets_program_killed_rejects_edit() {
    let cgroup = Cgroup::with_memory_limit("victim", "64M");
    let enter = cgroup.enter_script();
    // Each `dd` fills a buffer and blocks. Only one fits, and the kernel prefers to kill the program.
    let program = "echo 1000 > /proc/self/oom_score_adj; mkfifo $DIR/pipe$$; exec 3<>$DIR/pipe$$; \
                   exec dd if=/dev/zero bs=36M >&3";
    let check = "sh -c 'grep -q small $DIR/app || dd if=/dev/zero of=/dev/null bs=36M count=1'";
    let pod = FilesPod::new("small", json!({"kubesup.dev/check": check}));
    let kubesup = pod
        .kubesup()
        .under(&["sh", "-c", &enter, "sh"])
        .command(&["sh", "-c", program])
        .start();
    let status = format!("/proc/{}/status", kubesup.main_pid());
    let kibibytes = || {
        let text = fs::read_to_string(&status).expect("a running program");
        let mut words = text.split_once("RssAnon:")?.1.split_whitespace();
        words.next()?.parse::<usize>().ok()
    };
    wait_until("the program has filled its buffer", kibibytes, |it| {
        *it >= Some(36 << 10)
    });
    pod.edit("large");
    let report = kubesup.wait_readyz("the check command");
    let reason =
        "killed another process: out of memory (limit 64Mi); raise the container's memory limit";
    assert!(report.contains(reason), "{report}");
    wait_until(
        "the previous file is back",
        || kubesup.read("files/app"),
        |it| it == "small",
    );
}
