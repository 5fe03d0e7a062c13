//! Tests container restarts while the API server is unreachable, or after a configuration that makes the program fail.

mod upgrade;

use std::path::Path;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::json;
use tempfile::TempDir;

use crate::leader::group::{Group, Timing};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::{Namespace, minimal_rules};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::timing::delays;
use crate::support::wait_until;
use crate::support::{block_on, temp_dir_in};

const CONFIG: &str = "demo-config";
const CACHE_FILE: &str = "cache/state";

struct Container {
    namespace: Namespace<'static>,
    proxy: TcpProxy,
    package: TestDir,
    uid: String,
}

impl Container {
    fn new(annotations: serde_json::Value) -> Container {
        let namespace = Namespace::new(ApiServer::shared());
        let proxy = TcpProxy::to(namespace.server());
        let of = |resource: &str, name: &str| json!({"apiGroups": [""], "resources": [resource], "resourceNames": [name], "verbs": ["list", "watch"]});
        namespace.role(minimal_rules(&[
            of("configmaps", CONFIG),
            of("secrets", "demo-secret"),
        ]));
        namespace.endpoints(&[("10.1.0.9", json!({"ready": true}))]);
        namespace.config_map(CONFIG, json!({"greeting": "old"}));
        let pod = namespace.pod(annotations);
        let package = demo_package();
        package
            .write("hooks/reconfigure", RECONFIGURE)
            .write("config/peers", "{{#each svc.members}}{{sys.ip}} {{/each}}")
            .write(
                "hooks/run",
                "#!/bin/sh\nhead -n 1 {{pkg.svc_config_path}}/app.conf\nexec sleep 1000\n",
            );
        Container {
            namespace,
            proxy,
            package,
            uid: pod.metadata.uid.expect("a UID"),
        }
    }

    fn with_config() -> Container {
        Container::new(json!({"kubesup.dev/config": CONFIG}))
    }

    fn kubesup(&self, root: TempDir) -> Builder {
        let builder = self.namespace.kubesup_via(&self.proxy);
        let builder = builder.package(self.package.path()).root(root);
        builder.env("POD_UID", &self.uid).env("POD_IP", "10.1.0.1")
    }

    /// Runs a container until it has written the cache, and returns its root directory.
    fn ran(&self) -> TempDir {
        let kubesup = self.kubesup(tempfile::tempdir().expect("a root")).start();
        kubesup.wait_ready();
        let root = kill(kubesup, CACHE_FILE);
        assert!(root.path().join(CACHE_FILE).exists());
        root
    }
}

/// Returns the members in the rendered configuration.
fn peers(kubesup: &Kubesup) -> Vec<String> {
    let text = kubesup.read("config/peers");
    let mut peers: Vec<_> = text.split_whitespace().map(ToOwned::to_owned).collect();
    peers.sort();
    peers
}

/// Waits until the cache file exists, and then kills the container.
fn kill(mut kubesup: Kubesup, cache_file: &str) -> TempDir {
    let path = kubesup.file("../..").join(cache_file);
    wait_until(cache_file, || path.exists(), |exists| *exists);
    kubesup.kill_all();
    kubesup.into_root()
}

#[test]
#[ignore = "needs an API server: run make test"]
fn starts_from_cache_then_applies_changes_together() {
    let container = Container::with_config();
    let root = container.ran();
    container.proxy.close();

    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    kubesup.wait_printed("greeting=old\n");
    assert_eq!(peers(&kubesup), ["10.1.0.1", "10.1.0.9"]);
    let report =
        kubesup.wait_readyz("[-]watches failed (informational): using the cached state from 20");
    assert!(report.contains("[+]synced ok"), "{report}");
    let log = kubesup.log();
    assert!(log.contains("WARN starting from state cached at"), "{log}");
    let pid = kubesup.main_pid();

    container
        .namespace
        .config_map(CONFIG, json!({"greeting": "new"}));
    container.namespace.endpoints(&[]);
    container.proxy.open();
    kubesup.wait_readyz("[+]watches ok");
    wait_until(
        "the edit is applied",
        || kubesup.read("var/reconfigured"),
        |hook_output| hook_output.ends_with("end\n"),
    );
    assert_eq!(
        kubesup.read("var/reconfigured"),
        "greeting=new\nport=8080\nend\n"
    );
    assert_eq!(peers(&kubesup), ["10.1.0.1"]);
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn offline_start_uses_new_pod_ip() {
    let container = Container::with_config();
    let template = "{{sys.ip}} {{svc.me.sys.ip}}";
    container.package.write("config/address", template);
    let root = container.ran();
    container.proxy.close();

    let kubesup = container.kubesup(root).env("POD_IP", "10.1.0.7").start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/address"), "10.1.0.7 10.1.0.7");
    assert_eq!(peers(&kubesup), ["10.1.0.7", "10.1.0.9"]);
}

/// Returns the timestamp of the first log line that contains `text`.
fn logged_at(log: &str, text: &str) -> jiff::Timestamp {
    let line = log.lines().find(|line| line.contains(text));
    let time = line.and_then(|line| line.split(' ').next());
    let time = time.unwrap_or_else(|| panic!("{text:?} was not logged: {log}"));
    time.parse().expect("a time")
}

#[test]
#[ignore = "needs an API server: run make test"]
fn refused_connection_starts_immediately_without_repeating_hooks() {
    let container = Container::with_config();
    container
        .package
        .write("hooks/init", "#!/bin/sh\necho init\n")
        .write("hooks/post-run", "#!/bin/sh\necho post-run\n")
        .write(
            "hooks/reconfigure",
            "#!/bin/sh\necho reconfigure $(head -n 1 {{pkg.svc_config_path}}/app.conf)\n",
        );
    let root = container.ran();
    let file = |root: &Path| std::fs::read_to_string(root.join("svc/demo/config/app.conf"));
    let before = file(root.path()).expect("a file");
    container.proxy.close();

    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), before);
    let log = kubesup.log();
    let decided = logged_at(&log, "starting from state cached at");
    let runs = logged_at(&log, "main process started");
    let took = runs.duration_since(decided).unsigned_abs();
    let took = took.saturating_sub(delays(kubesup.pid(), |_| true));
    assert!(took < Duration::from_millis(300), "{took:?}: {log}");

    container.proxy.open();
    kubesup.wait_readyz("[+]watches ok");
    wait_until(
        "the program has read its file, and post-run has run",
        || kubesup.output(),
        |output| output.contains("greeting=old\n") && output.contains("post-run\n"),
    );
    // This edit is applied after any hooks that the reconnection caused.
    container
        .namespace
        .config_map(CONFIG, json!({"greeting": "new"}));
    let ran = wait_until(
        "the edit is applied",
        || kubesup.output(),
        |output| output.contains("greeting=new"),
    );
    let mut ran: Vec<_> = ran.lines().collect();
    ran.sort_unstable();
    assert_eq!(
        ran,
        [
            "greeting=old",
            "init",
            "post-run",
            "reconfigure greeting=new"
        ]
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn unresponsive_api_server_delays_start_by_offline_timeout() {
    let container = Container::with_config();
    let root = container.ran();
    container.proxy.pause();
    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    let log = kubesup.log();
    let serves = logged_at(&log, "serving HTTP");
    let waited = logged_at(&log, "starting from state cached at").duration_since(serves);
    // The timeout is 10 s.
    assert!((9..17).contains(&waited.as_secs()), "{log}");
    container.proxy.unpause();
    kubesup.wait_readyz("[+]watches ok");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn corrupt_or_foreign_cache_is_ignored() {
    for corrupt in [true, false] {
        let mut container = Container::with_config();
        let root = container.ran();
        let expected = if corrupt {
            let path = root.path().join(CACHE_FILE);
            let bytes = std::fs::read(&path).expect("a file");
            let half = bytes.get(..bytes.len() / 2).expect("a half");
            std::fs::write(&path, half).expect("a file");
            "ignoring cached state: the cache is corrupt"
        } else {
            container.uid = "another".to_owned();
            "ignoring cached state: the cache belongs to another Pod"
        };
        container.proxy.close();
        let mut kubesup = container.kubesup(root).start();
        wait_until(expected, || kubesup.log(), |log| log.contains(expected));
        // kubesup would use a valid cache as soon as the connection is refused.
        kubesup.wait_readyz("connection refused");
        kubesup.wait_readyz("[-]synced failed");
        assert_eq!(kubesup.output(), "", "the program must not start");
        if corrupt {
            container.proxy.open();
            kubesup.wait_ready();
        }
        kubesup.signal(15);
        kubesup.wait_exit();
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn cache_in_previous_format_is_rebuilt() {
    let container = Container::with_config();
    let root = container.ran();
    let path = root.path().join(CACHE_FILE);
    let read = || std::fs::read_to_string(&path).expect("a file");
    std::fs::write(&path, read().replacen("state 7\n", "state 6\n", 1)).expect("a file");
    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    let expected = "ignoring cached state: the cache was written by another version";
    wait_until(expected, || kubesup.log(), |log| log.contains(expected));
    wait_until("a new cache", read, |text| text.contains("state 7\n"));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn secret_is_cached_only_in_memory() {
    let container =
        Container::new(json!({"kubesup.dev/config": CONFIG, "kubesup.dev/secrets": "demo-secret"}));
    container.namespace.put::<Secret>(
        json!({"metadata": {"name": "demo-secret"}, "stringData": {"greeting": "secret"}}),
    );
    let disk = env!("CARGO_TARGET_TMPDIR");
    let on_disk = temp_dir_in(disk).expect("a directory");
    let on_disk = on_disk.path().join("cache").display().to_string();
    let root = || tempfile::tempdir().expect("a root");
    let kubesup = container.kubesup(root()).flag("--cache", &on_disk).start();
    kubesup.wait_ready();
    let expected = "not caching state for an offline start: Secret ";
    wait_until(expected, || kubesup.log(), |log| log.contains(expected));
    assert!(!Path::new(&on_disk).join("state").exists());
    drop(kubesup);

    let in_memory = temp_dir_in("/dev/shm").expect("a tmpfs");
    let in_memory = in_memory.path().join("cache").display().to_string();
    let kubesup = container
        .kubesup(root())
        .flag("--cache", &in_memory)
        .start();
    kubesup.wait_ready();
    let root = kill(kubesup, &format!("{in_memory}/state"));
    container.proxy.close();
    let kubesup = container.kubesup(root).flag("--cache", &in_memory).start();
    kubesup.wait_ready();
    kubesup.wait_printed("greeting=secret\n");
}

/// Like nginx, the program fails to start with a bad configuration and refuses to reload one.
#[test]
#[ignore = "needs an API server: run make test"]
fn restart_after_failed_reload_uses_applied_revision() {
    let container = Container::with_config();
    container
        .package
        .write("hooks/run", "#!/bin/sh\ngrep bad {{pkg.svc_config_path}}/app.conf && exit 1\nhead -n 1 {{pkg.svc_config_path}}/app.conf\nexec sleep 1000\n")
        .write("hooks/reconfigure", "#!/bin/sh\n! grep -q bad {{pkg.svc_config_path}}/app.conf\n");
    let kubesup = container
        .kubesup(tempfile::tempdir().expect("a root"))
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed("greeting=old\n");
    let cache_file = kubesup.file("../..").join(CACHE_FILE);
    wait_until(
        "the state is cached",
        || cache_file.exists(),
        |exists| *exists,
    );
    container
        .namespace
        .config_map(CONFIG, json!({"greeting": "bad"}));
    kubesup.wait_readyz("the reload failed with status 1");
    let record =
        || std::fs::read_to_string(cache_file.with_file_name("handover")).unwrap_or_default();
    wait_until("the failure is recorded", record, |text| {
        text.contains(r#""failed":["#)
    });
    let root = kill(kubesup, "cache/handover");

    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    kubesup.wait_printed("greeting=old\n");
    kubesup.wait_readyz("failed in a previous container");
    container
        .namespace
        .config_map(CONFIG, json!({"greeting": "mended"}));
    kubesup.wait_readyz("[+]config ok");
    assert_eq!(kubesup.output(), "greeting=old\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_config_map_stays_cached_while_members_update() {
    let container = Container::with_config();
    let root = container.ran();
    container.proxy.close();
    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    container.namespace.delete::<ConfigMap>(CONFIG);
    container.namespace.endpoints(&[]);
    container.proxy.open();
    wait_until(
        "the members are up to date",
        || peers(&kubesup),
        |peers| *peers == ["10.1.0.1"],
    );
    assert_eq!(kubesup.read("config/app.conf"), "greeting=old\nport=8080\n");
    assert_eq!(kubesup.get("/readyz").0, 200);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn offline_start_records_event_after_reconnect() {
    let container = Container::with_config();
    container.namespace.role(minimal_rules(&[
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
    ]));
    let root = container.ran();
    container.proxy.close();
    let kubesup = container.kubesup(root).start();
    kubesup.wait_ready();
    container.proxy.open();
    let events = container.namespace.api::<Event>();
    let offline = ListParams::default().fields("reason=StartedOffline");
    let recorded = wait_until(
        "the Event is recorded",
        || block_on(events.list(&offline)).expect("Events").items,
        |recorded| !recorded.is_empty(),
    );
    let note = recorded[0].note.as_deref().unwrap_or_default();
    assert!(note.contains("from state cached at 20"), "{note}");
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn follower_remains_follower_after_offline_restart() {
    let group = Group::new(Timing::Defaults);
    let members = group.members(2);
    let [_leader, follower] = members.try_into().ok().expect("two members");
    let root = kill(follower.kubesup, CACHE_FILE);
    let proxy = TcpProxy::to(group.namespace.server());
    proxy.close();
    let kubesup = group.namespace.kubesup_via(&proxy).root(root);
    let kubesup = kubesup.env("POD_IP", "10.1.0.2");
    let follower = group.start_with(1, kubesup.env("POD_UID", &group.uid(1)));
    follower.kubesup.wait_ready();
    follower.kubesup.wait_readyz("using the cached state from");
    assert_eq!(follower.kubesup.read("config/role"), "follows");
    proxy.open();
    follower.kubesup.wait_readyz("[+]watches ok");
    follower.kubesup.wait_readyz("[+]leader ok");
    assert_eq!(follower.kubesup.read("config/role"), "follows");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn revision_applied_just_before_shutdown_is_cached() {
    let container = Container::with_config();
    let root = tempfile::tempdir().expect("a root");
    let mut kubesup = container
        .kubesup(root)
        .flag("--drain-timeout", "0s")
        .start();
    let cache_file = kubesup.file("../..").join(CACHE_FILE);
    wait_until(
        "the state is cached",
        || cache_file.exists(),
        |exists| *exists,
    );
    container
        .namespace
        .config_map(CONFIG, json!({"greeting": "new"}));
    let hook_output = || kubesup.read("var/reconfigured");
    wait_until("the hook has run", hook_output, |hook_output| {
        hook_output.ends_with("end\n")
    });
    let is_applied = |status: &serde_json::Value| {
        let revisions = &status["revisions"];
        revisions["applied"]["id"] == revisions["latest"]["id"]
    };
    let status = || serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    wait_until("the edit is applied", status, is_applied);
    kubesup.signal(15);
    kubesup.wait_exit();
    container.proxy.close();
    let kubesup = container.kubesup(kubesup.into_root()).start();
    kubesup.wait_ready();
    assert_eq!(kubesup.read("config/app.conf"), "greeting=new\nport=8080\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn cache_write_failure_is_logged_once_and_counted() {
    let container = Container::with_config();
    let root = tempfile::tempdir().expect("a root");
    let kubesup = container.kubesup(root).flag("--cache", "/proc").start();
    let failures = || {
        let metrics = kubesup.get("/metrics").1;
        let line = metrics
            .lines()
            .find_map(|line| line.strip_prefix("kubesup_cache_failures_total "));
        line.and_then(|count| count.parse::<u32>().ok())
    };
    wait_until("the write has been retried", failures, |count| {
        *count >= Some(2)
    });
    let log = kubesup.log();
    assert_eq!(log.matches("WARN cannot cache state").count(), 1, "{log}");
    assert_eq!(kubesup.get("/readyz").0, 200);
}
