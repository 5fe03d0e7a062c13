//! Tests that kubesup reports all invalid settings together.

use crate::support::kubesup::Kubesup;
use crate::support::package::TestDir;

#[test]
fn invalid_settings_are_reported_together_with_status_64() {
    let dir = TestDir::new();
    dir.write(
        "settings.yaml",
        "group: blue\nlisten-htp: x\nrestart-budget: five\n",
    );
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag(
            "--config",
            &dir.path().join("settings.yaml").display().to_string(),
        )
        .env("KUBESUP_ON_EXIT", "restrat")
        .flag("--health-check-interval", "often")
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    let log = kubesup.log();
    for message in [
        "settings.yaml, line 2: unknown key listen-htp; did you mean listen-http?",
        "settings.yaml, line 3, restart-budget: invalid restart budget \"five\": expected N/DURATION",
        "environment variable KUBESUP_ON_EXIT: \"restrat\" is not one of restart, restart-until-healthy, exit; did you mean restart?",
        "flag --health-check-interval: \"often\" is not a valid duration",
    ] {
        assert!(log.contains(message), "{message:?} is not in\n{log}");
    }
}

#[test]
fn endless_settings_file_is_rejected() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--config", "/dev/zero")
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    let log = kubesup.log();
    assert!(
        log.contains(
            "/dev/zero: cannot read the file: the file exceeds 1048576 bytes; check --config"
        ),
        "{log}"
    );
}

#[test]
fn unknown_flags_are_all_reported_with_suggestions() {
    let mut kubesup = Kubesup::builder()
        .flag("--gruop", "x")
        .flag("--heath-check-interval", "1s")
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    let log = kubesup.log();
    assert!(
        log.contains("unknown flag --gruop; did you mean --group?"),
        "{log}"
    );
    assert!(
        log.contains("unknown flag --heath-check-interval; did you mean --health-check-interval?"),
        "{log}"
    );
}

#[test]
fn missing_cluster_and_manifests_is_usage_error() {
    let mut kubesup = Kubesup::builder().env("POD_NAME", "a").spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    assert!(
        kubesup.log().contains("KUBERNETES_SERVICE_HOST"),
        "{}",
        kubesup.log()
    );
}

#[test]
fn port_in_use_exits_with_status_69() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address").to_string();
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .env("KUBESUP_GROUP", "x")
        .flag("--config", "/dev/null")
        .spawn_at(&address);
    assert_eq!(kubesup.wait_exit(), 69);
    assert!(kubesup.log().contains(&address), "{}", kubesup.log());
}

#[test]
fn invalid_log_filter_is_usage_error() {
    let dir = TestDir::new();
    let mut kubesup = Kubesup::builder()
        .manifests(dir.path())
        .env("KUBESUP_LOG", "debgu")
        .spawn();
    assert_eq!(kubesup.wait_exit(), 64);
    let log = kubesup.log();
    assert!(
        log.contains("invalid KUBESUP_LOG directive \"debgu\": expected a level")
            && log.contains("did you mean debug?"),
        "{log}"
    );
}
