//! Tests that a slow render does not block probes, shutdown or signals.

use std::time::Duration;

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::timing::{render_cpu_time, time_exit_without_cpu_wait, time_without_cpu_wait};
use crate::support::{SETUP_TIMEOUT, WAIT_TIMEOUT, wait_for, wait_until};

const TERM: i32 = 15;
/// A probe that takes longer than this was blocked.
const MAX_LATENCY: Duration = Duration::from_millis(500);
/// A template with practically endless loops that produce no output.
pub const SLOW: &str = "{{#each cfg.all as |a|}}{{#each @root.cfg.all as |b|}}{{#each @root.cfg.all as |c|}}{{#each @root.cfg.all as |d|}}\
    {{#each @root.cfg.all as |e|}}{{#each @root.cfg.all as |f|}}{{#each @root.cfg.all as |g|}}\
    {{/each}}{{/each}}{{/each}}{{/each}}{{/each}}{{/each}}{{/each}}greeting={{cfg.greeting}}\n";

/// Returns the TOML list that the loops iterate over.
pub fn loop_values() -> String {
    format!("all = {:?}\n", (0..40).collect::<Vec<_>>())
}

/// Adds the list to the package and starts kubesup.
pub fn start_with_list(package: &TestDir) -> Kubesup {
    package.write(
        "default.toml",
        &format!("greeting = \"hello\"\nport = 8080\n{}", loop_values()),
    );
    let kubesup = Kubesup::builder()
        .flag("--name", "demo")
        .manifests(package.path())
        .start();
    kubesup.wait_ready();
    kubesup
}

/// Sends a probe and returns its latency, excluding scheduling delays.
fn probe(kubesup: &Kubesup) -> Duration {
    let (response, took) = time_without_cpu_wait(kubesup.pid(), || kubesup.get("/livez"));
    assert_eq!(response.0, 200);
    took
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn probes_succeed_until_slow_render_is_rejected() {
    let package = demo_package();
    let kubesup = start_with_list(&package);
    let pid = kubesup.main_pid();
    let before = kubesup.read("config/app.conf");

    package.write("config/app.conf", SLOW);
    let (mut probes, mut slowest) = (0, Duration::ZERO);
    let rejected = wait_for("the revision is rejected", Duration::from_secs(60), || {
        slowest = slowest.max(probe(&kubesup));
        probes += 1;
        let readyz = kubesup.readyz();
        if readyz.contains("[-]config") {
            Ok(readyz)
        } else {
            Err(readyz)
        }
    });
    assert!(
        rejected.contains("config/app.conf") || rejected.contains("timed out after"),
        "{rejected}"
    );
    assert!(
        probes > 3,
        "the revision was rejected before enough probes ran"
    );
    assert!(slowest < MAX_LATENCY, "{slowest:?}");
    assert_eq!(kubesup.main_pid(), pid);
    assert_eq!(
        kubesup.read("config/app.conf"),
        before,
        "the current revision must not change"
    );

    package.write("config/app.conf", "mended={{cfg.greeting}}\n");
    wait_until(
        "the fixed template is rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "mended=hello\n",
    );
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn shutdown_does_not_wait_for_render() {
    let package = demo_package();
    let mut kubesup = start_with_list(&package);
    package.write("config/app.conf", SLOW);
    // The second edit is queued while the first edit renders.
    package.write("config/other.conf", SLOW);
    kubesup.signal(TERM);
    let (code, took) = time_exit_without_cpu_wait(&mut kubesup);
    assert_eq!(code, 0);
    assert!(took < Duration::from_secs(3), "{took:?}");
}

const STOP: i32 = 19;
const CONTINUE: i32 = 18;
/// A template that stays within all limits, and renders slowly enough for the test to interrupt it. A debug build needs
/// about 0.3 s of CPU time, so the retry can finish within the render timeout on a busy machine.
const LONG: &str = if cfg!(debug_assertions) {
    "{{#each (range 400)}}{{#each (range 400)}}{{/each}}{{/each}}done\n"
} else {
    "{{#each (range 900)}}{{#each (range 900)}}{{/each}}{{/each}}done\n"
};

/// Returns whether the render thread is running.
pub fn is_rendering(kubesup: &Kubesup) -> bool {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", kubesup.pid())).expect("a process");
    let stats = tasks.flatten().map(|task| task.path().join("stat"));
    let mut stats = stats.filter_map(|stat| std::fs::read_to_string(stat).ok());
    stats.any(|stat| stat.contains("(render) R"))
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn timed_out_render_is_retried_after_cpu_starvation() {
    let package = demo_package();
    let kubesup = start_with_list(&package);
    let before = render_cpu_time(&kubesup);
    package.write("config/long.conf", LONG);
    // A runnable thread is not enough, because it may still be waiting for a CPU to finish an earlier render.
    // `wait_until` polls too slowly to catch the render.
    let has_started = (0..WAIT_TIMEOUT.as_millis()).any(|_| {
        std::thread::sleep(Duration::from_millis(1));
        render_cpu_time(&kubesup) > before + Duration::from_millis(20)
    });
    assert!(has_started, "{}", kubesup.log());
    kubesup.signal(STOP);
    // Stay suspended for longer than the render timeout.
    std::thread::sleep(Duration::from_secs(11));
    kubesup.signal(CONTINUE);
    kubesup.wait_readyz("cannot render the configuration: timed out after");
    wait_for(
        "the template is rendered",
        SETUP_TIMEOUT,
        || match kubesup.read("config/long.conf") {
            text if text == "done\n" => Ok(()),
            text => Err((text, kubesup.readyz(), kubesup.log())),
        },
    );
}
