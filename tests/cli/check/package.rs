//! Tests the findings for a package and for the ConfigMaps that override its files.

use super::{GOOD, annotated, check, check_in, findings, findings_in, with_field, with_memory};
use crate::support::kubesup::{command, command_with_stdin};
use crate::support::package::{TestDir, demo_package};
use crate::support::repository;

/// Returns the demo package with these manifests and one more file.
fn package(manifests: &str, path: &str, text: &str) -> TestDir {
    let dir = demo_package();
    dir.write("all.yaml", manifests).write(path, text);
    dir
}

#[test]
fn template_and_hook_errors_have_file_and_line() {
    for (path, text, expected) in [
        (
            "config/app.conf",
            "a\n{{toJsn cfg}}\n",
            "configuration: config/app.conf, 2",
        ),
        (
            "config/app.conf",
            "a\n{{#if cfg.x}}\nb\n",
            "configuration: config/app.conf, 2",
        ),
        (
            "config/app.conf",
            "a\n\n{{#if cfg.no}}{{a[b]}}{{/if}}\n",
            "render-warning: config/app.conf, 3",
        ),
        (
            "config/app.conf",
            "a\nlisten {{cfg.prot}};\n",
            "render-warning: config/app.conf, 2",
        ),
        (
            "config/rules.yml",
            "a\nb: {{ $labels.instance }}\n",
            "render-warning: config/rules.yml, 2",
        ),
        ("hooks/run", "exec sleep 1\n", "configuration: hooks/run"),
        (
            "hooks/run",
            "#!/bin/sh\r\nexec sleep 1\r\n",
            "configuration: hooks/run",
        ),
        (
            "hooks/helth-check",
            "#!/bin/sh\n",
            "package: hooks/helth-check",
        ),
        (
            "default.toml",
            "a = 1\nb =\n",
            "configuration: default.toml, 2",
        ),
    ] {
        assert_eq!(
            findings_in(&package(GOOD, path, text)),
            [expected],
            "{text}"
        );
    }
}

#[test]
fn tested_or_unresolved_value_passes_strict_check() {
    let tested = "{{#if cfg.x}}{{cfg.x}}{{/if}}{{#if (eq cfg.x 1)}}{{/if}}{{default 1 cfg.x}}{{svc.leader.sys.ip}}";
    let value_from = "env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: a}}}]";
    let env_from = "envFrom: [{secretRef: {name: s}}]";
    for (field, text, code) in [
        ("", tested, 0),
        (value_from, "{{kube.env.A}}{{@root.kube.env.[A]}}", 0),
        (value_from, "{{kube.env.B}}", 1),
        (env_from, "{{kube.env.B}}", 0),
    ] {
        let dir = package(
            &with_memory(&with_field(GOOD, field)),
            "config/app.conf",
            text,
        );
        let outcome = check_in(&dir, &["--strict"]);
        assert_eq!(outcome.code, Some(code), "{text}: {outcome:?}");
    }
}

#[test]
fn examples_print_no_undefined_values() {
    let examples = std::fs::read_dir(repository().join("examples")).expect("the examples");
    for example in examples {
        let example = example.expect("an example");
        let path = example.path().display().to_string();
        let outcome = match example.file_name().to_str().expect("a name") {
            // The chart has no templates that kubesup renders, and the demo cluster is only a script that runs `demo`.
            "chart" | "demo-cluster" => continue,
            "haproxy" => {
                let secret = "{apiVersion: v1, kind: Secret, metadata: {name: haproxy-tls}, stringData: {tls.crt: a, tls.key: b}}";
                command_with_stdin(&["check", "-f", &path, "-f", "-"], &[], secret)
            }
            _ => command(&["check", "-f", &path], &[]),
        };
        // An error or a skipped check means that the templates may not have been rendered.
        assert_eq!(outcome.code, Some(0), "{path}: {outcome:?}");
        for rule in ["[not-checked]", "[render-warning]"] {
            assert!(!outcome.stdout.contains(rule), "{path}: {outcome:?}");
        }
    }
}

#[test]
fn config_map_errors_name_file_object_and_key() {
    let defaults = "greeting = 'hello'\nport = 80\nserver.port = 8080";
    for (setting, data, expected) in [
        ("hooks", r##"{run: "#!/bin/sh\n{{toJsn cfg}}"}"##, "run, 2"),
        ("hooks", "{run: sleep 1}", "run"),
        ("hooks", "{run.sh: '#!/bin/sh'}", "run.sh"),
        ("templates", r#"{a.conf: "\n\n{{#if cfg.x}}"}"#, "a.conf, 3"),
        ("config", r#"{a.toml: "a = 1\nb ="}"#, "a.toml, 2"),
        ("config", "{port: eighty}", "port"),
        ("env", r#"{A: "\0"}"#, "A"),
    ] {
        let manifests = GOOD.replace("config: demo-config", &format!("{setting}: more"));
        let dir = package(&manifests, "default.toml", defaults);
        let more =
            format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: more}}\ndata: {data}\n");
        dir.write("more.yaml", &more);
        assert_eq!(
            findings_in(&dir),
            [format!(
                "configuration: more.yaml, ConfigMap default/more, {expected}"
            )]
        );
    }
}

#[test]
fn syntax_is_checked_without_package() {
    let templates = |text: &str| {
        format!(
            "{}data: {{a.conf: '{text}'}}\n",
            GOOD.replace("/config:", "/templates:")
        )
    };
    assert_eq!(
        findings(&templates("{{#if cfg.x}}")),
        ["configuration: all.yaml, ConfigMap default/demo-config, a.conf, 1"]
    );
    // The image may have this partial.
    let outcome = check(&templates("{{> other}}"), &["--strict"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains("[not-checked]"), "{outcome:?}");
}

#[test]
fn required_bind_must_be_set_and_have_its_exports() {
    let expected = "setting: all.yaml, StatefulSet default/demo, kubesup.dev/bind";
    assert_eq!(
        findings_in(&package(GOOD, "BINDS", "db=port\n")),
        [expected]
    );
    let bound = annotated("kubesup.dev/bind: 'db:demo'");
    assert_eq!(
        findings_in(&package(&bound, "BINDS", "db=port\n")),
        ["bind: all.yaml, StatefulSet default/demo, kubesup.dev/bind"]
    );
    let exported = bound.replace(
        "kind: Service\nmetadata: {name: demo",
        "kind: Service\nmetadata: {name: demo, annotations: {kubesup.dev/export.port: '80'}",
    );
    assert_eq!(
        findings_in(&package(&exported, "BINDS", "db=port\n")),
        [""; 0]
    );
}

#[test]
fn package_without_program_is_error() {
    let outcome = check(&with_field(GOOD, "args: [run]"), &[]);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(outcome.stdout.contains("no program to run"), "{outcome:?}");
}

#[test]
fn missing_link_target_names_annotation() {
    let linked = annotated("kubesup.dev/link: missing.conf=/etc/demo.conf");
    assert_eq!(
        findings_in(&package(&linked, "config/demo.conf", "")),
        ["configuration: all.yaml, StatefulSet default/demo, kubesup.dev/link"]
    );
}

#[test]
fn leader_topology_is_checked_in_every_role() {
    let guarded = "{{#if svc.leader}}{{svc.leader.sys.ip}} {{svc.leader.cfg.port}} {{kube.leader.term}}{{/if}}";
    let leader = "{{#if svc.me.leader}}{{cfg.typo}}{{/if}}";
    let follower = "{{#if svc.leader}}{{#if svc.me.follower}}{{cfg.typo}}{{/if}}{{/if}}";
    for (strict, text, expected) in [
        (true, guarded, None),
        (
            true,
            "{{#with svc.leader}}{{cfg.[named-port]}}{{else}}none{{/with}}",
            None,
        ),
        (true, leader, Some("as the leader, cannot render")),
        (true, follower, Some("as a follower, cannot render")),
        (
            true,
            "{{svc.leader.sys.ip}}",
            Some("without a leader, cannot render"),
        ),
        (true, "{{svc.typo}}", Some("\"cannot render")),
        (false, leader, Some("{{cfg.typo}} is not defined")),
        (false, "{{svc.leader.sys.ip}} {{svc.leader.cfg.port}}", None),
    ] {
        let settings = format!("kubesup.dev/topology: leader, kubesup.dev/strict: '{strict}'");
        let dir = package(
            &annotated(&settings),
            "config/app.conf",
            &format!("a\n{text}"),
        );
        let mut found = findings_in(&dir);
        found.retain(|finding| finding.ends_with("config/app.conf, 2"));
        let report = check_in(&dir, &["--format", "json"]).stdout;
        assert_eq!(
            found.len(),
            usize::from(expected.is_some()),
            "{text}: {report}"
        );
        assert!(
            expected.is_none_or(|it| report.contains(it)),
            "{text}: {report}"
        );
    }
}
