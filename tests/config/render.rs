//! Tests `kubesup render` with a single template (like `hab plan render`), a complete package (like `kubesup run`) and
//! twenty plans with golden files.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns kubesup and has no reaper"
)]

mod context;
mod plans;

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// The result of a kubesup run.
#[derive(Debug)]
struct Outcome {
    code: Option<i32>,
    stdout: String,
    log: String,
}

/// Runs `kubesup render` in a directory with an empty environment.
fn render(directory: &Path, arguments: &[&str]) -> Outcome {
    render_with(directory, arguments, &[])
}

fn render_with(directory: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> Outcome {
    let output = Command::new(binary())
        .arg("render")
        .args(arguments)
        .current_dir(directory)
        .env_clear()
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .output()
        .expect("kubesup");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    Outcome {
        code: output.status.code(),
        stdout: text(&output.stdout),
        log: text(&output.stderr),
    }
}

fn read(dir: &TestDir, path: &str) -> String {
    std::fs::read_to_string(dir.path().join(path)).expect(path)
}

fn mode(dir: &TestDir, path: &str) -> u32 {
    let metadata = std::fs::metadata(dir.path().join(path)).expect(path);
    metadata.permissions().mode() & 0o7777
}

fn template() -> TestDir {
    let dir = TestDir::new();
    dir.write(
        "default.toml",
        "a = \"default\"\nb = \"default\"\nc = \"default\"\n",
    )
    .write("user.toml", "b = \"user\"\nc = \"user\"\n")
    .write(
        "mock.json",
        r#"{"cfg": {"c": "mock"}, "sys": {"ip": "10.0.0.1"}}"#,
    )
    .write(
        "config/app.conf",
        "{{cfg.a}} {{cfg.b}} {{cfg.c}} {{sys.ip}}\n",
    );
    dir
}

#[test]
fn template_renders_with_default_toml_into_results() {
    let dir = template();
    let outcome = render(dir.path(), &["config/app.conf"]);
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(0), ""));
    assert_eq!(read(&dir, "results/app.conf"), "default default default \n");
    assert_eq!(mode(&dir, "results/app.conf"), 0o640);
    for expected in [
        "reading template config/app.conf",
        "reading default.toml ./default.toml",
        "rendered ./results/app.conf",
    ] {
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
}

#[test]
fn mock_data_overrides_user_toml_and_defaults() {
    let dir = template();
    for arguments in [
        &[
            "config/app.conf",
            "-u",
            "user.toml",
            "-m",
            "mock.json",
            "-r",
            "out/sub",
            "-q",
        ][..],
        &[
            "--user-toml",
            "user.toml",
            "--mock-data=mock.json",
            "--render-dir=out/sub",
            "--quiet",
            "--default-toml",
            "default.toml",
            "config/app.conf",
        ],
    ] {
        let outcome = render(dir.path(), arguments);
        assert_eq!(
            (outcome.code, outcome.stdout.as_str(), outcome.log.as_str()),
            (Some(0), "", "")
        );
        assert_eq!(
            read(&dir, "out/sub/app.conf"),
            "default user mock 10.0.0.1\n"
        );
        dir.write(
            "out/sub/app.conf",
            "something older and longer than what is rendered\n",
        );
    }
}

#[test]
fn print_flag_outputs_only_rendered_text() {
    let dir = template();
    let quiet = render(
        dir.path(),
        &["config/app.conf", "-m", "mock.json", "-p", "-q", "-n"],
    );
    assert_eq!(
        quiet.stdout, "default default mock 10.0.0.1\n\n",
        "the text is followed by one newline"
    );
    assert_eq!((quiet.code, quiet.log.as_str()), (Some(0), ""));
    let verbose = render(
        dir.path(),
        &[
            "config/app.conf",
            "-m",
            "mock.json",
            "--print",
            "--no-render",
        ],
    );
    assert_eq!(verbose.stdout, quiet.stdout);
    assert!(!dir.path().join("results").exists(), "--no-render");
}

#[test]
fn log_helper_prints_no_output() {
    let dir = template();
    dir.write("log.conf", "{{log \"to nobody\" level=\"error\"}}a");
    let environment = [("KUBESUP_LOG", "trace"), ("RUST_LOG", "trace")];
    let outcome = render_with(dir.path(), &["log.conf", "-p", "-q", "-n"], &environment);
    assert_eq!(
        (outcome.code, outcome.stdout.as_str(), outcome.log.as_str()),
        (Some(0), "a\n", "")
    );
}

#[test]
fn each_unreadable_file_is_usage_error() {
    let dir = TestDir::new();
    let outcome = render(
        dir.path(),
        &["nowhere.conf", "-u", "no-user.toml", "-m", "no-mock.json"],
    );
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(64), ""));
    for expected in [
        "cannot read template nowhere.conf: ",
        "cannot read default.toml ./default.toml: ",
        "cannot read user.toml no-user.toml: ",
        "cannot read mock data no-mock.json: ",
        "see kubesup render --help",
    ] {
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
    assert!(!dir.path().join("results").exists());
}

#[test]
fn usage_errors_exit_with_64() {
    let dir = template();
    for (arguments, expected) in [
        (&[][..], "no input to render: specify a TEMPLATE"),
        (&["-p"], "--print requires a template"),
        (
            &["config/app.conf", "--strict", "true"],
            "--strict applies only to a package",
        ),
        (
            &["config/app.conf", "--mock-dta", "x"],
            "unknown flag --mock-dta; did you mean --mock-data?",
        ),
        (
            &["--package", ".", "--user-toml", "nowhere.toml"],
            "cannot read user.toml nowhere.toml",
        ),
        (&["-f", "nowhere"], "cannot read nowhere: "),
        (
            &["--package", ".", "--strict", "perhaps"],
            "flag --strict: \"perhaps\" is not",
        ),
    ] {
        let outcome = render(dir.path(), arguments);
        assert_eq!(outcome.code, Some(64), "{arguments:?}: {}", outcome.log);
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
}

#[test]
fn template_errors_are_all_listed_without_writing() {
    let dir = template();
    dir.write("default.toml", "a = \n")
        .write("mock.json", "{\n\"cfg\": }")
        .write("config/app.conf", "fine\n{{#if cfg.a}}");
    let outcome = render(
        dir.path(),
        &["config/app.conf", "-m", "mock.json", "-q", "-p"],
    );
    assert_eq!((outcome.code, outcome.stdout.as_str()), (Some(1), ""));
    for expected in [
        "cannot load ./default.toml, line 1",
        "cannot load mock.json, line 2",
        "cannot parse template: config/app.conf, line 2",
    ] {
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
    assert!(!dir.path().join("results").exists());
    dir.write("default.toml", "")
        .write("config/app.conf", "{{cfg[a]}}\n");
    let outcome = render(dir.path(), &["config/app.conf", "-q"]);
    assert_eq!(
        outcome.log,
        "kubesup: config/app.conf, line 1: {{cfg[a]}} uses deprecated path syntax; use {{cfg.[a]}}\nkubesup: \
         cannot render template: config/app.conf, line 1, column 1: unknown helper cfg\n"
    );
    assert_eq!(outcome.code, Some(1));
}

/// Returns a package with ConfigMaps that override its configuration and one hook.
fn package() -> TestDir {
    let dir = TestDir::new();
    dir
        .write("default.toml", "greeting = \"hello\"\n[server]\nport = 8080\n")
        .write("hooks/run", "#!/bin/sh\nexec sleep {{cfg.server.port}}\n")
        .write("hooks/health-check", "#!/bin/sh\nexit 0\n")
        .write("config/app.conf", "{{cfg.greeting}} {{svc.service}}.{{svc.group}} {{sys.ip}} {{pkg.svc_config_path}}\n")
        .write("config/sub/port", "{{cfg.server.port}}{{kube.pod.labels.tier}}")
        .write(
            "manifests/all.yaml",
            "kind: Pod\nmetadata:\n  name: demo-0\n  labels: {tier: back}\n  annotations: {kubesup.dev/name: demo, kubesup.dev/config: demo-config, kubesup.dev/hooks: demo-hooks}\n\
             spec: {containers: [{name: demo, env: [{name: KUBESUP_GROUP, value: blue}]}]}\nstatus: {podIP: 10.0.0.9}\n\
             ---\nkind: ConfigMap\nmetadata: {name: demo-config}\ndata: {server.port: \"81\"}\n\
             ---\nkind: ConfigMap\nmetadata: {name: demo-hooks}\ndata: {health-check: \"#!/bin/sh\\nexit {{cfg.server.port}}\\n\"}\n",
        );
    dir
}

#[test]
fn package_with_manifests_renders_as_in_cluster() {
    let dir = package();
    let outcome = render(
        dir.path(),
        &["--package", ".", "-f", "manifests", "-r", "out"],
    );
    assert_eq!(
        (outcome.code, outcome.stdout.as_str()),
        (Some(0), ""),
        "{}",
        outcome.log
    );
    assert_eq!(read(&dir, "out/hooks/run"), "#!/bin/sh\nexec sleep 81\n");
    assert_eq!(read(&dir, "out/hooks/health-check"), "#!/bin/sh\nexit 81\n");
    assert_eq!(
        read(&dir, "out/config/app.conf"),
        "hello demo.blue 10.0.0.9 /kubesup/svc/demo/config\n"
    );
    assert_eq!(read(&dir, "out/config/sub/port"), "81back");
    assert_eq!(
        (
            mode(&dir, "out/hooks/run"),
            mode(&dir, "out/config/app.conf")
        ),
        (0o755, 0o740)
    );
    let mut names: Vec<_> = std::fs::read_dir(dir.path().join("out"))
        .expect("a directory")
        .map(|entry| entry.expect("an entry").file_name())
        .collect();
    names.sort();
    assert_eq!(names, ["config", "hooks"], "no other entries exist");
    assert!(
        outcome.log.contains("rendered out/config/sub/port"),
        "{}",
        outcome.log
    );
}

#[test]
fn flags_environment_and_layers_apply_as_in_run() {
    let dir = package();
    dir.write("my.toml", "greeting = \"from user.toml\"\n");
    let arguments = [
        "--package",
        ".",
        "-f",
        "manifests",
        "-r",
        "out",
        "-q",
        "--root",
        "/srv",
        "-u",
        "my.toml",
    ];
    let environment = [
        ("HAB_DEMO", "greeting = 'from HAB_DEMO'\nserver.port = 1\n"),
        ("KUBESUP_GROUP", "green"),
    ];
    let outcome = render_with(dir.path(), &arguments, &environment);
    assert_eq!((outcome.code, outcome.log.as_str()), (Some(0), ""));
    assert_eq!(
        read(&dir, "out/config/app.conf"),
        "from user.toml demo.green 10.0.0.9 /srv/svc/demo/config\n"
    );
    assert_eq!(read(&dir, "out/hooks/run"), "#!/bin/sh\nexec sleep 81\n");
}

#[test]
fn package_or_manifests_alone_can_be_rendered() {
    let dir = package();
    let outcome = render(dir.path(), &["--package", ".", "--name", "demo", "-n"]);
    assert_eq!(outcome.code, Some(0), "{}", outcome.log);
    assert!(!dir.path().join("results").exists(), "--no-render");
    let outcome = render(dir.path(), &["--package", ".", "--name", "demo", "-q"]);
    assert_eq!((outcome.code, outcome.log.as_str()), (Some(0), ""));
    assert_eq!(
        read(&dir, "results/hooks/run"),
        "#!/bin/sh\nexec sleep 8080\n"
    );
    let outcome = render(
        dir.path(),
        &[
            "-f",
            "manifests",
            "-r",
            "alone",
            "--",
            "nginx",
            "-g",
            "daemon off;",
        ],
    );
    assert_eq!(outcome.code, Some(0), "{}", outcome.log);
    assert!(read(&dir, "alone/hooks/health-check").contains("exit 81"));
}

#[test]
fn package_errors_are_all_listed_without_writing() {
    let dir = package();
    dir.write("hooks/init", "{{#each}}\n")
        .write("config/app.conf", "\n{{/if}}")
        .write("default.toml", "[server\n");
    let arguments = ["--package", ".", "-f", "manifests", "-r", "out", "-q"];
    let outcome = render(dir.path(), &arguments);
    assert_eq!(outcome.code, Some(1));
    for expected in [
        "default.toml, line 1",
        "config/app.conf, line 2",
        "hooks/init, line 1",
    ] {
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
    dir.write("default.toml", "")
        .write("hooks/init", "#!/bin/sh\n")
        .write("config/app.conf", "{{toUppercase cfg.server}}")
        .write(
            "config/sub/port",
            "{{required \"set cfg.other\" cfg.other}}",
        );
    let outcome = render(dir.path(), &arguments);
    assert_eq!(outcome.code, Some(1));
    for expected in [
        "config/app.conf, line 1, column 1: toUppercase: ",
        "config/sub/port, line 1, column 1: required: set cfg.other",
    ] {
        assert!(
            outcome.log.contains(expected),
            "{expected:?} is not in\n{}",
            outcome.log
        );
    }
    dir.write(
        "manifests/all.yaml",
        "kind: ConfigMap\nmetadata: {name: x}\ndata: 5\n",
    );
    let outcome = render(dir.path(), &arguments);
    assert_eq!(outcome.code, Some(1), "{}", outcome.log);
    assert!(
        outcome
            .log
            .contains("manifests/all.yaml: ConfigMap x: data: "),
        "{}",
        outcome.log
    );
    assert!(!dir.path().join("out").exists());
}

#[test]
fn missing_objects_and_unknown_annotations_are_reported() {
    let dir = package();
    dir.write(
        "manifests/all.yaml",
        "kind: Pod\nmetadata: {name: demo-0, annotations: {kubesup.dev/config: demo-config, kubesup.dev/gruop: x}}\nspec: {containers: [{name: demo}]}\n",
    );
    let arguments = ["--package", ".", "-f", "manifests", "-r", "out"];
    let outcome = render(dir.path(), &arguments);
    assert_eq!(outcome.code, Some(1));
    assert!(
        outcome
            .log
            .contains("ConfigMap default/demo-config does not exist"),
        "{}",
        outcome.log
    );
    dir.write(
        "manifests/config.yaml",
        "kind: ConfigMap\nmetadata: {name: demo-config}\n",
    );
    let outcome = render(dir.path(), &arguments);
    assert_eq!(outcome.code, Some(0), "{}", outcome.log);
    assert!(
        outcome.log.contains(
            "warning: Pod default/demo-0: unknown annotation kubesup.dev/gruop; did you mean kubesup.dev/group?"
        ),
        "{}",
        outcome.log
    );
}

#[test]
fn unwritable_output_directory_is_reported() {
    let dir = template();
    dir.write("out", "a file");
    let outcome = render(dir.path(), &["config/app.conf", "-r", "out", "-q"]);
    assert_eq!(outcome.code, Some(1));
    assert!(outcome.log.contains("out"), "{}", outcome.log);
}

#[test]
fn installed_habitat_package_renders_with_its_metadata() {
    let dir = TestDir::new();
    dir.write("pkg/IDENT", "acme/web/1.2.3/20240101000000\n")
        .write(
            "pkg/TDEPS",
            "core/glibc/2.36/20240105173314\ncore/openssl/3.0.9/20240106000000\n",
        )
        .write("pkg/default.toml", "port = 80\n")
        .write(
            "pkg/hooks/run",
            "#!/bin/sh\nexec {{pkg.path}}/bin/web --tls {{pkgPathFor \"core/openssl\"}}\n",
        )
        .write(
            "pkg/config/web.conf",
            "{{pkg.ident}} {{pkg.svc_path}} {{cfg.port}}\n",
        );
    let environment = [("HAB_WEB", "{\"port\": 8080}")];
    let outcome = render_with(dir.path(), &["--package", "pkg", "-q"], &environment);
    assert_eq!((outcome.code, outcome.log.as_str()), (Some(0), ""));
    assert_eq!(
        read(&dir, "results/config/web.conf"),
        "acme/web/1.2.3/20240101000000 /hab/svc/web 8080\n"
    );
    assert!(
        read(&dir, "results/hooks/run")
            .ends_with("/bin/web --tls /hab/pkgs/core/openssl/3.0.9/20240106000000\n")
    );
}
