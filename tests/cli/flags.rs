//! Tests compatibility with the flags of `hab sup run`. Supported flags have the same effect, and flags that do not
//! apply cause a warning.

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::package::{TestDir, demo_package};
use crate::support::wait_until;

fn demo(dir: &TestDir) -> Builder {
    Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo")
}

#[test]
fn each_ignored_habitat_flag_warns_once() {
    let package = demo_package();
    let kubesup = demo(&package)
        .args(&[
            "--peer",
            "10.0.0.1",
            "10.0.0.2:9638",
            "--peer",
            "10.0.0.3",
            "--listen-gossip",
            "0.0.0.0:9638",
            "--listen-ctl",
            "127.0.0.1:9632",
            "--permanent-peer",
            "--ring",
            "prod",
            "--strategy",
            "at-once",
            "--channel",
            "stable",
            "--url",
            "https://bldr.habitat.sh",
            "--auto-update",
            "-v",
            "--no-color",
            "--event-meta",
            "a=b",
            "c=d",
            "--group",
            "blue",
            "-t",
            "standalone",
            "--binding-mode",
            "relaxed",
            "--health-check-interval",
            "5",
            "--service-min-backoff-period",
            "0",
            "--service-max-backoff-period=60",
            "--service-restart-cooldown-period",
            "120",
            "--shutdown-timeout",
            "20",
        ])
        .start();
    kubesup.wait_ready();
    let log = kubesup.log();
    for flag in [
        "peer",
        "listen-gossip",
        "listen-ctl",
        "permanent-peer",
        "ring",
        "strategy",
        "channel",
        "url",
        "auto-update",
        "verbose",
        "no-color",
        "event-meta",
    ] {
        let warning = format!("flag --{flag} has no effect: ");
        assert_eq!(log.matches(&warning).count(), 1, "{flag}:\n{log}");
    }
    assert!(
        log.contains("discovers members through the EndpointSlices of the Pod's Service"),
        "{log}"
    );
    let item: serde_json::Value =
        serde_json::from_str(&kubesup.get("/services/demo/blue").1).expect("JSON");
    assert_eq!(item["binding_mode"], "relaxed");
    assert_eq!(item["topology"], "standalone");
    assert_eq!(item["health_check_interval"]["secs"], 5);
    assert_eq!(item["restart_config"]["max_backoff_period"]["secs"], 60);
    assert_eq!(item["pkg"]["shutdown_timeout"], 20);
}

#[test]
fn habitat_short_flags_are_accepted() {
    let package = demo_package();
    let kubesup = demo(&package)
        .args(&["-I", "-r", "prod", "-s", "none", "-u", "https://x", "-A"])
        .start();
    let log = kubesup.log();
    assert_eq!(log.matches("has no effect: ").count(), 5, "{log}");
}

/// Creates a root directory with an installed package.
fn root_with(release: &str) -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a root");
    let directory = root.path().join("pkgs").join(release);
    std::fs::create_dir_all(directory.join("hooks")).expect("a directory");
    std::fs::write(directory.join("IDENT"), format!("{release}\n")).expect("a file");
    std::fs::write(
        directory.join("default.toml"),
        format!("release = \"{release}\"\n"),
    )
    .expect("a file");
    std::fs::write(directory.join("hooks/run"), "#!/bin/sh\nexec sleep 1000\n").expect("a file");
    root
}

#[test]
fn installed_package_is_selected_by_identifier() {
    let root = root_with("acme/demo/1.0.0/20240101000000");
    let empty = TestDir::new();
    let kubesup = demo(&empty).root(root).args(&["acme/demo"]).start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.config()["release"],
        "acme/demo/1.0.0/20240101000000"
    );
    assert!(
        kubesup.item()["pkg"]["path"]
            .as_str()
            .is_some_and(|path| path.ends_with("pkgs/acme/demo/1.0.0/20240101000000"))
    );
}

#[test]
fn missing_package_is_reported_with_other_errors() {
    let empty = TestDir::new();
    let mut kubesup = demo(&empty)
        .args(&["acme/nowhere", "--on-exit", "restrat"])
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    let log = kubesup.log();
    assert!(
        log.contains("package acme/nowhere: not installed in"),
        "{log}"
    );
    assert!(log.contains("flag --on-exit: \"restrat\""), "{log}");
}

#[test]
fn bind_flags_are_parsed_and_validated() {
    let package = demo_package();
    let kubesup = demo(&package)
        .args(&[
            "--bind",
            "db:postgres.blue",
            "cache:shop/redis",
            "--bind",
            "q:nats",
        ])
        // The bound Services do not exist, so startup requires relaxed mode.
        .flag("--binding-mode", "relaxed")
        .start();
    kubesup.wait_ready();
    assert_eq!(
        kubesup.item()["binds"],
        serde_json::json!(["db:postgres.blue", "cache:redis.default", "q:nats.default"])
    );
    let mut invalid = demo(&package).args(&["--bind", "db:Postgres"]).spawn();
    assert_eq!(invalid.wait_exit(), 64);
    assert!(
        invalid
            .log()
            .contains("flag --bind: \"db:Postgres\": invalid Service name \"Postgres\""),
        "{}",
        invalid.log()
    );
}

#[test]
fn organization_is_part_of_service_group() {
    let package = demo_package();
    package.write(
        "config/group",
        "{{svc.service}}.{{svc.group}}@{{svc.org}} {{svc.me.org}}\n",
    );
    let kubesup = demo(&package).flag("--org", "acme").start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/group"), "demo.default@acme acme\n");
    assert_eq!(kubesup.get("/services/demo/default/acme").0, 200);
    assert_eq!(kubesup.get("/services/demo/default").0, 404);
    assert_eq!(kubesup.get("/").1, "kubesup: demo.default@acme is ready\n");
}

#[test]
fn config_from_overrides_package_files_and_is_watched() {
    let package = demo_package();
    let from = TestDir::new();
    from.write("default.toml", "greeting = \"from elsewhere\"\n")
        .write("config/app.conf", "{{cfg.greeting}}\n")
        .write("hooks/run", "#!/bin/sh\nexec sleep 1000\n");
    let kubesup = demo(&package)
        .package(package.path())
        .flag("--config-from", &from.path().display().to_string())
        .start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "from elsewhere\n");
    assert_eq!(
        kubesup.item()["config_from"],
        from.path().display().to_string()
    );
    assert_eq!(
        kubesup.item()["pkg"]["path"],
        package.path().display().to_string()
    );
    from.write("config/app.conf", "edited: {{cfg.greeting}}\n");
    wait_until(
        "the edit is rendered",
        || kubesup.read("config/app.conf"),
        |text| text == "edited: from elsewhere\n",
    );
}

#[test]
fn hab_listen_http_sets_listen_address() {
    let package = demo_package();
    let kubesup = demo(&package).env("HAB_LISTEN_HTTP", "127.0.0.1:0").start();
    kubesup.wait_ready();
    let mut invalid = demo(&package).env("HAB_LISTEN_HTTP", "963100").spawn();
    assert_eq!(invalid.wait_exit(), 64);
    assert!(
        invalid
            .log()
            .contains("environment variable HAB_LISTEN_HTTP: invalid listen address \"963100\""),
        "{}",
        invalid.log()
    );
}

#[test]
fn http_disable_turns_off_server() {
    for flag in ["--http-disable", "-D"] {
        let package = demo_package();
        let kubesup = demo(&package).args(&[flag]).spawn();
        wait_until(
            "the program runs",
            || kubesup.log(),
            |log| log.contains("main process started"),
        );
        assert!(!kubesup.log().contains("serving HTTP"), "{}", kubesup.log());
    }
}

#[test]
fn invalid_https_flags_fail_at_startup() {
    let package = demo_package();
    for (arguments, message) in [
        (
            &["--key", "x"][..],
            "flag --key: HTTPS also requires --certs",
        ),
        (
            &["--key", "/nowhere", "--certs", "/nowhere"],
            "cannot serve HTTPS: /nowhere: ",
        ),
    ] {
        let mut kubesup = demo(&package).args(arguments).spawn();
        assert_eq!(kubesup.wait_exit(), 64);
        assert!(kubesup.log().contains(message), "{}", kubesup.log());
    }
}
