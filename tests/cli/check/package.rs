//! Tests the findings for a package and for the ConfigMaps that override its files.

use serde_json::Value;

use super::{GOOD, ROLE, check_in};
use crate::support::kubesup::command;
use crate::support::package::{TestDir, demo_package};
use crate::support::repository;

/// Checks the demo package with these additional files. Returns the rule, file and line of each finding.
fn found(files: &[(&str, &str)]) -> Vec<(String, String, u64)> {
    let dir = demo_package();
    dir.write("all.yaml", &format!("{GOOD}{ROLE}"));
    for (path, text) in files {
        dir.write(path, text);
    }
    findings_in(&dir)
}

fn findings_in(dir: &TestDir) -> Vec<(String, String, u64)> {
    let outcome = check_in(dir, &["-q", "--format", "json"]);
    let document: Value = serde_json::from_str(&outcome.stdout).expect("JSON");
    let findings = document["findings"].as_array().expect("findings").iter();
    let root = format!("{}/", dir.path().display());
    findings
        .map(|finding| {
            let text = |name: &str| finding[name].as_str().unwrap_or_default().to_owned();
            let line = finding["line"].as_u64().unwrap_or_default();
            (text("rule"), text("file").replace(&root, ""), line)
        })
        .collect()
}

fn single_finding(rule: &str, file: &str, line: u64) -> Vec<(String, String, u64)> {
    vec![(rule.to_owned(), file.to_owned(), line)]
}

#[test]
fn valid_package_has_no_findings() {
    assert_eq!(found(&[]), []);
}

#[test]
fn template_and_hook_errors_have_file_and_line() {
    for (path, text, rule, line) in [
        (
            "config/app.conf",
            "a\n{{#if cfg.x}}{{toJsn cfg}}{{/if}}\n",
            "unknown-helper",
            2,
        ),
        (
            "config/app.conf",
            "a\n{{cfg.greeting}}\n{{#if cfg.no}}{{a[b]}}{{/if}}\n",
            "deprecated-path-syntax",
            3,
        ),
        ("hooks/run", "exec sleep 1\n", "hook-not-executable", 1),
        (
            "hooks/run",
            "#!/bin/sh\r\nexec sleep 1\r\n",
            "hook-not-executable",
            1,
        ),
        ("hooks/reconfigure.sh", "#!/bin/sh\n", "unknown-hook", 0),
        ("hooks/helth-check", "#!/bin/sh\n", "unknown-hook", 0),
        ("default.toml", "a = 1\nb =\n", "configuration", 2),
    ] {
        assert_eq!(
            found(&[(path, text)]),
            single_finding(rule, path, line),
            "{path}: {text}"
        );
    }
    let open = found(&[("config/app.conf", "a\n{{#if cfg.x}}\nb\n")]);
    assert_eq!(
        (open.len(), open[0].0.as_str()),
        (1, "template"),
        "{open:?}"
    );
    assert_eq!(open[0].1, "config/app.conf");
}

#[test]
fn printed_undefined_value_is_warning() {
    for (path, text) in [
        ("config/app.conf", "a\nlisten {{cfg.prot}};\n"),
        ("config/rules.yml", "a\nb: {{ $labels.instance }}\n"),
        ("hooks/run", "#!/bin/sh\nexec {{pkg.pth}}/server\n"),
    ] {
        let dir = demo_package();
        dir.write("all.yaml", &format!("{GOOD}{ROLE}"))
            .write(path, text);
        assert_eq!(
            findings_in(&dir),
            single_finding("undefined-value", path, 2)
        );
        let outcome = check_in(&dir, &["-q"]);
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert!(outcome.stdout.contains("kubesup.dev/files"), "{outcome:?}");
        assert_eq!(check_in(&dir, &["--strict"]).code, Some(1));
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
        let manifests = GOOD.replace("image: demo", &format!("image: demo\n          {field}"));
        let dir = demo_package();
        dir.write("all.yaml", &format!("{manifests}{ROLE}"))
            .write("config/app.conf", text);
        let outcome = check_in(&dir, &["--strict"]);
        assert_eq!(outcome.code, Some(code), "{text}: {outcome:?}");
    }
}

#[test]
fn examples_print_no_undefined_values() {
    let examples = std::fs::read_dir(repository().join("examples")).expect("the examples");
    for example in examples {
        let path = example.expect("an example").path().display().to_string();
        let outcome = command(&["check", "-f", &path], &[]);
        // Some examples are incomplete on their own, so other findings are acceptable. A crash is not.
        assert!(matches!(outcome.code, Some(0 | 1)), "{outcome:?}");
        assert!(!outcome.stdout.contains("[undefined-value]"), "{outcome:?}");
    }
}

#[test]
fn unmatched_file_modes_path_is_warning() {
    let dir = demo_package();
    let manifests = |modes: &str| {
        let named =
            format!("{{kubesup.dev/config: demo-config, kubesup.dev/file-modes: '{modes}'}}");
        let all = GOOD.replace("{kubesup.dev/config: demo-config}", &named);
        dir.write("all.yaml", &format!("{all}{ROLE}"));
    };
    manifests("app.conf=0640,*.conf=0640");
    assert_eq!(findings_in(&dir), []);
    manifests("app.conf=0640,app.cnf=0600");
    let found = findings_in(&dir);
    assert_eq!(
        (found.len(), found[0].0.as_str(), found[0].2),
        (1, "file-modes", 10)
    );
    let outcome = check_in(&dir, &["-q"]);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    for text in [
        "app.cnf=0600 matches no file; did you mean app.conf?",
        "available files: app.conf",
    ] {
        assert!(outcome.stdout.contains(text), "{outcome:?}");
    }
}

#[test]
fn config_map_hook_errors_use_manifest_line() {
    let dir = TestDir::new();
    let hooks = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: hooks}\ndata:\n  run: |\n    #!/bin/sh\n    {{toJsn cfg}}\n";
    let named = GOOD.replace(
        "{kubesup.dev/config: demo-config}",
        "{kubesup.dev/config: demo-config, kubesup.dev/hooks: hooks}",
    );
    let role = ROLE.replace("[demo-config]", "[demo-config, hooks]");
    let all = format!("{named}{role}{hooks}");
    dir.write("all.yaml", &all);
    let line = all
        .lines()
        .position(|line| line.contains("toJsn"))
        .expect("the call")
        + 1;
    assert_eq!(
        findings_in(&dir),
        single_finding(
            "unknown-helper",
            "all.yaml",
            u64::try_from(line).expect("a line")
        )
    );
    dir.write("all.yaml", &all.replace("  run: |", "  run.sh: |"));
    assert_eq!(findings_in(&dir)[0].0, "unknown-hook");
}

#[test]
fn package_without_program_is_reported() {
    let dir = TestDir::new();
    dir.write("all.yaml", &format!("{GOOD}{ROLE}"));
    dir.write("config/app.conf", "x\n");
    assert_eq!(findings_in(&dir)[0].0, "no-program");
}
