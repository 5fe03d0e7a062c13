//! Tests that a mistake in a template cannot hang or crash kubesup, and that a large template renders.

use std::fmt::Write as _;

use super::memory::MEMORY_LIMIT;
use super::slow_rendering::{SLOW, is_rendering, start_with_list};
use crate::support::kubesup::command;
use crate::support::package::demo_package;
use crate::support::wait_until;

const TOO_MANY_BLOCKS: &str = "the templates run more than 1000000 loop iterations";
const TOO_MUCH_OUTPUT: &str = "the rendered files exceed 16 MiB in total";
const TIMED_OUT: &str = "cannot render the configuration: timed out after 10s";

/// Writes a faulty file while the program runs, expects one of the errors, and then replaces the file with `fixed`.
fn assert_rejects_and_recovers(path: &str, faulty: &str, fixed: &str, errors: &[&str]) {
    let package = demo_package();
    package.write("hooks/reconfigure", "#!/bin/sh\n");
    let kubesup = start_with_list(&package);
    let (pid, memory) = (kubesup.main_pid(), kubesup.memory_peak());
    let before = kubesup.read("config/app.conf");

    package.write(path, faulty);
    let report = kubesup.wait_readyz("[-]config failed");
    assert!(
        errors.iter().any(|error| report.contains(error)),
        "{report}"
    );
    assert!(report.contains("readyz check passed"), "{report}");
    assert_eq!(kubesup.read("config/app.conf"), before);
    wait_until(
        "the render thread is idle",
        || is_rendering(&kubesup),
        |is_rendering| !is_rendering,
    );
    // The kernel only estimates the peak, so it can decrease.
    let added = kubesup.memory_peak().saturating_sub(memory);
    assert!(added < MEMORY_LIMIT, "added {} MiB", added >> 20);

    package.write(path, fixed);
    package.write("config/app.conf", "fixed={{cfg.greeting}}\n");
    wait_until(
        "the next edit is rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "fixed=hello\n",
    );
    kubesup.wait_readyz("[+]config ok");
    assert_eq!(kubesup.main_pid(), pid);
}

fn assert_template_is_rejected(template: &str, errors: &[&str]) {
    assert_rejects_and_recovers("config/faulty.conf", template, "", errors);
}

/// On a busy machine, the timeout can expire before the render reaches the limit.
#[test]
#[ignore = "needs time to run under load: run make test"]
fn nested_loops_with_empty_bodies_are_rejected() {
    assert_template_is_rejected(SLOW, &[TOO_MANY_BLOCKS, TIMED_OUT]);
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn render_command_rejects_endless_loops() {
    let package = demo_package();
    let loops = "{{#each (range 1000)}}".repeat(5) + &"{{/each}}".repeat(5);
    package.write("config/app.conf", &loops);
    let [template, defaults] = ["config/app.conf", "default.toml"]
        .map(|name| package.path().join(name).display().to_string());
    let outcome = command(&["render", &template, "-d", &defaults, "-n"], &[]);
    let expected = ["app.conf, line 1", TOO_MANY_BLOCKS];
    assert_eq!(outcome.code, Some(1), "{}", outcome.log);
    for part in expected {
        assert!(outcome.log.contains(part), "{}", outcome.log);
    }
}

/// Returns the error of `kubesup render` for a template.
fn render_error(template: &str) -> String {
    let package = demo_package();
    package.write("config/app.conf", template);
    let [template, defaults] = ["config/app.conf", "default.toml"]
        .map(|name| package.path().join(name).display().to_string());
    let outcome = command(&["render", &template, "-d", &defaults, "-n"], &[]);
    assert_ne!(outcome.code, Some(0), "{}", outcome.log);
    outcome.log
}

#[test]
#[ignore = "waits for the time limit: run make test"]
fn render_command_cancels_slow_loop() {
    let error = render_error("{{#each (range 100000)}}{{len (toYaml (range 50000))}}{{/each}}");
    assert!(
        error.contains("canceled because it took too long"),
        "{error}"
    );
}

#[test]
fn render_command_rejects_large_file() {
    let error = render_error(&"x".repeat((16 << 20) + 1));
    assert!(error.contains("app.conf: it exceeds 16 MiB"), "{error}");
}

/// Each iteration is so slow that the loops would need minutes to reach the block limit.
#[test]
#[ignore = "waits for the render timeout: run make test"]
fn slow_loop_is_canceled_at_timeout() {
    let body = "{{#if (toYaml (range 5000))}}{{/if}}";
    let loops = "{{#each (range 1000)}}".repeat(3) + body + &"{{/each}}".repeat(3);
    assert_template_is_rejected(&loops, &[TIMED_OUT]);
}

#[test]
fn enormous_range_is_rejected() {
    assert_template_is_rejected(
        "\n{{#each (range 9000000000)}}{{/each}}",
        &["faulty.conf, line 2, column 1: range: argument 1 must not exceed 100000"],
    );
}

#[test]
fn enormous_output_is_rejected() {
    let loops = [
        "{{#each (range 1000)}}{{#each (range 1000)}}",
        &"x".repeat(10_000),
        "{{/each}}{{/each}}",
    ]
    .concat();
    assert_template_is_rejected(&loops, &[TOO_MUCH_OUTPUT]);
    let in_partial_block = ["{{#> app.conf}}", &loops, "{{/app.conf}}"].concat();
    assert_template_is_rejected(&in_partial_block, &[TOO_MUCH_OUTPUT]);
}

/// An empty search string matches around each character, so the result would have 3.6 GB.
#[test]
fn enormous_intermediate_value_is_rejected() {
    let text = "x".repeat(60_000);
    assert_template_is_rejected(
        &format!(r#"{{{{strReplace "{text}" "" "{text}"}}}}"#),
        &["faulty.conf, line 1, column 1: an intermediate value exceeds the limit of 16 MiB"],
    );
}

#[test]
fn partial_cycle_is_rejected() {
    assert_template_is_rejected(
        "{{#if cfg.greeting}}{{> faulty.conf}}{{/if}}",
        &["faulty.conf: partials form a cycle"],
    );
}

fn large_prometheus_rules() -> String {
    let mut rules = "groups:\n- name: services\n  rules:\n".to_owned();
    while rules.len() < 900_000 {
        let number = rules.len();
        let rule = [
            "    expr: rate(http_requests_total{code=~\"5..\"}[5m]) > 0.05",
            "    annotations:",
            "      summary: '{{ $labels.job }} fails on {{ $labels.instance }}'",
            "      description: 'The error rate is {{ $value | humanizePercentage }}.'",
        ];
        writeln!(rules, "  - alert: Errors{number}\n{}", rule.join("\n")).expect("a string");
    }
    rules
}

#[test]
fn large_prometheus_rules_without_raw_block_are_rejected() {
    let rules = large_prometheus_rules();
    assert_template_is_rejected(
        &rules,
        &["expressions are too many for a file of this size"],
    );
}

#[test]
fn large_prometheus_rules_render_in_raw_block() {
    let rules = large_prometheus_rules();
    let package = demo_package();
    let template = ["{{{{raw}}}}", &rules, "{{{{/raw}}}}"].concat();
    package.write("config/rules.yml", &template);
    let kubesup = start_with_list(&package);
    assert!(
        kubesup.read("config/rules.yml") == rules,
        "the file differs"
    );
}
