//! Tests that bad edits and unrelated failures do not keep a program from its latest working configuration.
#![expect(
    clippy::disallowed_methods,
    reason = "outages and rollbacks are measured in real time"
)]

use std::process::Command;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Value, json};

use crate::cluster::chaos::volume::Volume;
use crate::config::delivery::{get_json, handshake, kubesup, package, renew, with_programs};
use crate::support::kubesup::{Builder, Kubesup, http_get, signal_process};
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{RECONFIGURE, TestDir, demo_package};
use crate::support::port::Port;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{WAIT_TIMEOUT, block_on, wait_for, wait_until};

const CONFIG: &str = "demo-config";
const KILL: i32 = 9;
const TERM: i32 = 15;

/// The timeout for an update while an edit is pending. It is much shorter than the default `check-timeout`.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// A line for a `check` hook, which makes the hook hang on [`BadEdit::Hanging`].
pub const HANG: &str = "{{#if cfg.hang}}echo hanging; sleep 1000{{/if}}\n";

/// An edit that stays pending.
#[derive(Debug, Clone, Copy)]
pub enum BadEdit {
    Invalid,
    Hanging,
}

impl BadEdit {
    pub const ALL: [BadEdit; 2] = [BadEdit::Invalid, BadEdit::Hanging];

    /// Returns the data of the ConfigMap.
    pub fn data(self) -> Value {
        match self {
            BadEdit::Invalid => json!({"app.toml": "size = ["}),
            BadEdit::Hanging => json!({"hang": "yes"}),
        }
    }

    pub fn wait_pending(self, kubesup: &Kubesup) {
        match self {
            BadEdit::Invalid => kubesup.wait_readyz("app.toml"),
            BadEdit::Hanging => wait_until(
                "the check hook hangs",
                || check_log(kubesup),
                |output| output.contains("hanging"),
            ),
        };
    }
}

/// Returns the output of the last `check` hook, for a service with any name.
fn check_log(kubesup: &Kubesup) -> String {
    let demo = kubesup.file("");
    let services = demo.parent().and_then(|svc| svc.read_dir().ok());
    let services = services.into_iter().flatten().flatten();
    let logs = services.map(|service| service.path().join("logs/check.stdout.log"));
    logs.flat_map(std::fs::read_to_string).collect()
}

/// Returns a namespace whose Pod has these annotations, and whose ConfigMap has the greeting `v1`.
fn namespace(annotations: Value) -> Namespace<'static> {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
    ]);
    edit(&namespace, "v1");
    namespace.pod(annotations);
    namespace
}

fn edit(namespace: &Namespace<'_>, greeting: &str) {
    namespace.config_map(CONFIG, json!({"greeting": greeting}));
}

fn rotate(namespace: &Namespace<'_>, greeting: &str) {
    let data = json!({"greeting": greeting});
    namespace.put::<Secret>(json!({"metadata": {"name": "login"}, "stringData": data}));
}

/// Returns a package whose program prints its greeting at each start, and exits if the greeting is `bad`.
fn greeter() -> TestDir {
    let package = demo_package();
    package.write(
        "hooks/run",
        "#!/bin/sh\n. {{pkg.svc_config_path}}/app.conf\necho $greeting\n[ $greeting != bad ] || exit 1\nexec sleep 1000\n",
    );
    package
}

/// Starts kubesup and waits until the program has printed its first greeting.
fn start(builder: Builder, greeting: &str) -> Kubesup {
    let kubesup = builder
        .flag("--service-min-backoff-period", "100ms")
        .start();
    kubesup.wait_ready();
    kubesup.wait_printed(&format!("{greeting}\n"));
    kubesup
}

fn kill_program(kubesup: &Kubesup) {
    signal_process(i32::try_from(kubesup.main_pid()).expect("a pid"), KILL);
}

fn wait_file(kubesup: &Kubesup, path: &str, text: &str) {
    wait_until(text, || kubesup.read(path), |file| file.contains(text));
}

/// Waits until the latest revision, which has this greeting, has reached a stage of `/v1/status`.
fn wait_stage(kubesup: &Kubesup, greeting: &str, stage: &str) {
    wait_file(kubesup, "config/app.conf", greeting);
    wait_until(
        stage,
        || get_json(kubesup, "/v1/status")["revisions"].take(),
        |revisions| revisions[stage]["id"] == revisions["latest"]["id"],
    );
}

/// Identifies the Pod, so that kubesup can use the cache of a previous container.
fn with_cache(namespace: &Namespace<'_>, builder: Builder) -> Builder {
    let pod = block_on(namespace.api::<Pod>().get(POD)).expect("the Pod");
    let builder = builder.env("POD_UID", &pod.metadata.uid.expect("a UID"));
    builder.env("POD_IP", "10.1.0.1")
}

fn wait_cached(kubesup: &Kubesup) {
    let file = kubesup.file("../../cache/state");
    wait_for("the cache exists", WAIT_TIMEOUT, || file.metadata());
}

/// Returns a package for an nginx that serves the certificate in `directory`, and validates it with `nginx -t`.
fn nginx(address: &str, directory: &str, directives: &str) -> TestDir {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {name};"))
        .concat();
    let command = "nginx -e stderr -p {{pkg.svc_var_path}} -c {{pkg.svc_config_path}}/app.conf";
    let package = package(
        command,
        &format!(
            "daemon off; pid nginx.pid; events {{ }}\nhttp {{ access_log off; {temporary} {directives}\n\
             server {{ listen {address} ssl; ssl_certificate {directory}/tls.crt;\n\
             ssl_certificate_key {directory}/tls.key; }} }}\n"
        ),
    );
    let check = format!("#!/bin/sh\n{HANG}exec {command} -t\n");
    package.write("hooks/check", &check);
    package
}

#[test]
#[ignore = "needs an API server and nginx: run make test-system"]
fn nginx_serves_renewed_certificate_while_edit_is_pending() {
    let namespace = namespace(
        json!({"kubesup.dev/config": CONFIG, "kubesup.dev/files": "secret/tls", "kubesup.dev/reconfigure": "signal:HUP"}),
    );
    let port = Port::reserve();
    let address = port.address();
    let package = nginx(&address, "{{pkg.svc_files_path}}", "");
    let first = renew(&namespace);
    let kubesup = with_programs(&namespace, &package).start();
    wait_for("nginx serves", WAIT_TIMEOUT, || handshake(&address, &first));
    let pid = kubesup.main_pid();

    for edit in BadEdit::ALL {
        namespace.config_map(CONFIG, edit.data());
        edit.wait_pending(&kubesup);
        let renewed = renew(&namespace);
        let description = format!("{edit:?}: nginx serves the renewed certificate");
        wait_for(&description, DELIVERY_TIMEOUT, || {
            handshake(&address, &renewed).map_err(|error| (error, kubesup.log()))
        });
    }
    assert_eq!(kubesup.main_pid(), pid);
}

#[test]
#[ignore = "needs an API server and nginx: run make test-system"]
fn first_check_can_use_links_and_init_files() {
    let etc = TestDir::new();
    let directory = etc.path().display().to_string();
    let links = format!("files/tls.crt={directory}/tls.crt,files/tls.key={directory}/tls.key");
    let namespace = namespace(json!({"kubesup.dev/files": "secret/tls"}));
    let port = Port::reserve();
    let include = "include {{pkg.svc_data_path}}/local.conf;";
    let package = nginx(&port.address(), &directory, include);
    package.write(
        "hooks/init",
        "#!/bin/sh\necho 'server_tokens off;' > {{pkg.svc_data_path}}/local.conf\n",
    );
    let client = renew(&namespace);

    let kubesup = with_programs(&namespace, &package)
        .flag("--link", &links)
        .start();

    kubesup.wait_ready();
    wait_for("nginx serves", WAIT_TIMEOUT, || {
        handshake(&port.address(), &client)
    });
}

#[test]
#[ignore = "needs an API server and HAProxy: run make test-system"]
fn unhealthy_haproxy_rolls_back_within_15_seconds() {
    let port = Port::reserve();
    let address = port.address();
    let namespace = namespace(json!({
        "kubesup.dev/config": CONFIG, "kubesup.dev/reconfigure": "signal:USR2",
        "kubesup.dev/health-check": format!("http://{address}/"),
    }));
    let package = package(
        "haproxy -W -db -f {{pkg.svc_config_path}}/app.conf",
        &format!(
            "global\n maxconn 20\n nbthread 1\nfrontend web\n mode http\n timeout client 60s\n bind {address}\n \
             http-request return status {{{{cfg.greeting}}}}\n"
        ),
    );
    let wait_status = |expected: u16| {
        let get = || http_get(&address, "/").ok().map(|(status, _)| status);
        wait_until("HAProxy responds", get, |status| *status == Some(expected));
    };
    edit(&namespace, "200");
    let kubesup = with_programs(&namespace, &package).start();
    kubesup.wait_ready();

    edit(&namespace, "503");
    let edited = Instant::now();
    wait_status(503);
    // The old and the new worker both accept connections during a reload, so a 200 alone does not prove a rollback.
    let history = || kubesup.run_subcommand(&["history"]).stdout;
    wait_until("the rollback begins", history, |it| {
        it.contains("roll_back: ")
    });
    wait_status(200);

    let took = edited.elapsed();
    assert!(took < Duration::from_secs(15), "{took:?}");
    kubesup.wait_ready();
    assert_eq!(kubesup.run_subcommand(&["status"]).code, Some(1));
    let history = wait_until("the program is healthy again", history, |it| {
        it.split_once("roll_back: ")
            .is_some_and(|(_, later)| later.contains("changed to OK"))
    });
    // The rollback comes before the failures make the Pod unready.
    for text in ["changed to WARNING", "failed its health check"] {
        assert!(history.contains(text), "{text}: {history}");
    }
    let reasons = || {
        let events = block_on(namespace.api::<Event>().list(&ListParams::default()));
        let events = events.expect("events").items.into_iter();
        let reasons: Vec<_> = events.filter_map(|event| event.reason).collect();
        reasons.join(" ")
    };
    let reasons = wait_until("the Event exists", reasons, |it| it.contains("RolledBack"));
    assert!(!reasons.contains("Rejected"), "{reasons}");
}

fn assert_outage_ends_with_v4(outage: Duration) {
    let namespace = namespace(json!({
        "kubesup.dev/config": CONFIG, "kubesup.dev/stability-window": "1s",
        "kubesup.dev/service-min-backoff-period": "1s", "kubesup.dev/service-max-backoff-period": "3s",
    }));
    let database = TestDir::new();
    let package = demo_package();
    package.write("hooks/reconfigure", RECONFIGURE).write(
        "hooks/run",
        "#!/bin/sh\n. {{pkg.svc_config_path}}/app.conf\ncd $DATABASE\necho $greeting >> attempts\n\
         [ ! -e down ] || exit 1\necho $greeting >> sessions\nexec sleep 1000\n",
    );
    let read = |name: &str| std::fs::read_to_string(database.path().join(name)).unwrap_or_default();
    let directory = database.path().display().to_string();
    let builder =
        || with_cache(&namespace, kubesup(&namespace, &package)).env("DATABASE", &directory);
    let mut kubesup = builder().start();
    // A revision can become stable before the program has read it.
    wait_until("the first session", || read("sessions"), |it| it == "v1\n");
    for version in ["v1", "v2", "v3", "v4"] {
        edit(&namespace, version);
        wait_stage(&kubesup, version, "stable");
    }
    let status = kubesup.run_subcommand(&["status"]).stdout;
    assert!(status.contains("stable      revision "), "{status}");

    database.write("down", "");
    kill_program(&kubesup);
    let began = Instant::now();
    while read("sessions").lines().count() < 2 {
        assert!(began.elapsed() < outage + WAIT_TIMEOUT, "{}", kubesup.log());
        if began.elapsed() >= outage {
            let _already_up = std::fs::remove_file(database.path().join("down"));
        }
        // A long outage exhausts the restart budget. Restart the container, as the kubelet would.
        if kubesup.exits_within(Duration::from_millis(200)) {
            kubesup = builder().root(kubesup.into_root()).start();
        }
    }

    assert_eq!(read("sessions"), "v1\nv4\n", "{outage:?}");
    let attempts = read("attempts");
    assert!(attempts.lines().skip(1).all(|it| it == "v4"), "{attempts}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn dependency_outages_end_with_stable_revision() {
    std::thread::scope(|scope| {
        for seconds in [1, 3, 8, 15, 30, 60] {
            scope.spawn(move || assert_outage_ends_with_v4(Duration::from_secs(seconds)));
        }
    });
}

#[test]
#[ignore = "needs an API server: run make test"]
fn crashes_do_not_restore_rotated_secret() {
    let namespace = namespace(json!({"kubesup.dev/secrets": "login"}));
    rotate(&namespace, "old");
    let package = greeter();
    package.write("hooks/reconfigure", RECONFIGURE);
    let kubesup = start(kubesup(&namespace, &package), "old");
    rotate(&namespace, "new");
    wait_stage(&kubesup, "new", "applied");

    for kills in 1..=3 {
        kill_program(&kubesup);
        kubesup.wait_printed(&format!("old\n{}", "new\n".repeat(kills)));
        kubesup.wait_ready();
    }
}

#[test]
#[ignore = "needs an API server: run make test"]
fn restart_command_retries_rolled_back_edit() {
    let namespace = namespace(json!({"kubesup.dev/config": CONFIG}));
    let package = greeter();
    let kubesup = start(kubesup(&namespace, &package), "v1");
    edit(&namespace, "v2");
    kubesup.wait_printed("v1\nv2\n");
    kubesup.wait_ready();
    kill_program(&kubesup);
    kubesup.wait_printed("v1\nv2\nv1\n");
    kubesup.wait_ready();

    let restart = kubesup.run_subcommand(&["restart"]);

    assert_eq!(restart.code, Some(0), "{restart:?}");
    // The automatic retry would take a minute.
    wait_for("the edit is retried", DELIVERY_TIMEOUT, || {
        let output = kubesup.output();
        output.ends_with("v1\nv2\n").then_some(()).ok_or(output)
    });
}

#[test]
#[ignore = "needs an API server: run make test"]
fn task_with_invalid_template_exits_with_78() {
    let namespace = namespace(json!({}));
    let package = greeter();
    package.write("config/app.conf", "{{#if}}");
    let mut kubesup = kubesup(&namespace, &package).switch("--once").spawn();
    assert_eq!(kubesup.wait_exit(), 78, "{}", kubesup.log());
    assert_eq!(kubesup.output(), "");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn task_waits_for_api_server_instead_of_using_cache() {
    let namespace = namespace(json!({"kubesup.dev/config": CONFIG}));
    let package = greeter();
    let proxy = TcpProxy::to(namespace.server);
    let builder = || with_cache(&namespace, namespace.kubesup_via(&proxy)).package(package.path());
    let mut first = start(builder(), "v1");
    wait_cached(&first);
    first.kill_all();
    edit(&namespace, "v2");
    let task = builder().switch("--once").root(first.into_root());
    proxy.close();

    let mut task = task.start();
    assert!(!task.exits_within(Duration::from_secs(2)), "{}", task.log());
    proxy.open();

    task.wait_printed("v2\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn recreated_config_maps_do_not_restart_program() {
    let namespace = namespace(
        json!({"kubesup.dev/config": "demo-config?", "kubesup.dev/files": "numbers?", "kubesup.dev/reconfigure": "restart"}),
    );
    let put_files = || namespace.config_map("numbers", json!({"server.port": "1"}));
    put_files();
    let package = greeter();
    let kubesup = start(kubesup(&namespace, &package), "v1");

    namespace.delete::<ConfigMap>(CONFIG);
    namespace.delete::<ConfigMap>("numbers");
    // The objects are missing for much longer than the debounce period.
    std::thread::sleep(Duration::from_secs(1));
    edit(&namespace, "v1");
    put_files();

    edit(&namespace, "v2");
    kubesup.wait_printed("v1\nv2\n");
}

/// A frozen file system. A process that writes to it survives `SIGKILL` until this value is dropped.
struct FrozenVolume(TestDir);

impl FrozenVolume {
    fn mount() -> FrozenVolume {
        let volume = FrozenVolume(TestDir::new());
        let is_frozen = volume.run(
            "mkdir mount && truncate -s 4M image && mkfs.ext4 -q image && mount -o loop image mount && fsfreeze -f mount",
        );
        assert!(is_frozen, "requires root, a loop device and mkfs.ext4");
        volume
    }

    fn run(&self, script: &str) -> bool {
        let mut shell = Command::new("sh");
        let status = shell
            .args(["-c", script])
            .current_dir(self.0.path())
            .status();
        status.is_ok_and(|status| status.success())
    }
}

impl Drop for FrozenVolume {
    fn drop(&mut self) {
        self.run("fsfreeze -u mount; umount --lazy mount");
    }
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn unkillable_check_does_not_block_later_edits() {
    let namespace =
        namespace(json!({"kubesup.dev/config": CONFIG, "kubesup.dev/check-timeout": "3s"}));
    let volume = FrozenVolume::mount();
    let package = greeter();
    let file = volume.0.path().join("mount/file");
    let hook = "#!/bin/sh\n[ {{cfg.greeting}} != stall ] || echo > ";
    package.write("hooks/check", &format!("{hook}{}\n", file.display()));
    let kubesup = start(kubesup(&namespace, &package), "v1");

    edit(&namespace, "stall");
    kubesup.wait_readyz("the check hook timed out after 3s");
    edit(&namespace, "v2");

    kubesup.wait_printed("v1\nv2\n");
    let log = kubesup.log();
    assert!(log.contains("still running after SIGKILL"), "{log}");
    drop(volume);
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn container_starts_with_last_revision_on_full_disk() {
    let namespace = namespace(json!({"kubesup.dev/config": CONFIG}));
    let volume = Volume::mount();
    let package = greeter();
    let builder = || with_cache(&namespace, kubesup(&namespace, &package));
    let mut first = start(builder().root(volume.root()), "v1");
    wait_cached(&first);
    volume.fill();
    edit(&namespace, "v2");
    first.wait_readyz("No space left");
    first.kill_all();

    let second = start(builder().root(first.into_root()), "v1");

    volume.free_space();
    second.wait_printed("v1\nv2\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn deleted_secret_is_not_restored_from_cache() {
    let namespace = namespace(json!({"kubesup.dev/secrets": "login"}));
    rotate(&namespace, "revoked");
    let package = greeter();
    let builder = || {
        let builder = with_cache(&namespace, kubesup(&namespace, &package));
        builder.args(&["--cache-secrets", "true"])
    };
    let mut first = start(builder(), "revoked");
    wait_cached(&first);
    first.signal(TERM);
    first.wait_exit();
    namespace.delete::<Secret>("login");

    let mut second = builder().root(first.into_root()).start();
    // Let the offline timeout pass.
    assert!(!second.exits_within(Duration::from_secs(12)));
    rotate(&namespace, "new");

    second.wait_printed("new\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn status_fails_while_latest_revision_is_not_usable() {
    let valid = json!({"kubesup.dev/config": CONFIG});
    let namespace = namespace(valid.clone());
    let package = greeter();
    let kubesup = start(kubesup(&namespace, &package), "v1");
    let wait_code = |code: i32, text: &str| {
        let status = || kubesup.run_subcommand(&["status"]);
        wait_until(text, status, |it| {
            it.code == Some(code) && it.stdout.contains(text)
        });
    };
    let unchecked = "assumed  running  unchecked";
    wait_code(0, unchecked);

    for (annotations, text) in [
        (
            json!({"kubesup.dev/config": "demo-config,missing"}),
            "missing",
        ),
        (
            json!({"kubesup.dev/config": CONFIG, "kubesup.dev/debounce": "soon"}),
            "soon",
        ),
    ] {
        namespace.pod(annotations);
        wait_code(1, text);
        namespace.pod(valid.clone());
        wait_code(0, unchecked);
    }
    namespace.config_map(CONFIG, BadEdit::Invalid.data());
    wait_code(1, "app.toml");
    edit(&namespace, "bad");
    wait_code(1, "rolling back to revision");
    let history = kubesup.run_subcommand(&["history"]).stdout;
    assert!(history.contains("restart (failed): ConfigMap"), "{history}");
}

/// With cgroup v2, a check that exceeds the memory limit kills the whole container.
#[test]
#[ignore = "needs an API server: run make test"]
fn check_that_kills_container_fails_edit() {
    let package = greeter();
    // kubesup writes its record concurrently with the check.
    package.write(
        "hooks/check",
        "#!/bin/sh\n{{#if cfg.record}}\n\
         for i in $(seq 40); do [ -e {{cfg.record}} ] || sleep 0.1; done; kill -KILL $PPID {{default '' cfg.program}}\n{{/if}}\n",
    );
    for is_running in [true, false] {
        let namespace =
            namespace(json!({"kubesup.dev/config": CONFIG, "kubesup.dev/stability-window": "1s"}));
        let builder = || with_cache(&namespace, kubesup(&namespace, &package));
        // A graceful shutdown completes the cache.
        let mut first = start(builder(), "v1");
        wait_stage(&first, "v1", "stable");
        first.signal(TERM);
        first.wait_exit();

        let mut data = json!({"greeting": "v2", "record": first.file("../../cache/handover")});
        let next = builder().root(first.into_root());
        let mut second = if is_running {
            let second = start(next, "v1");
            data["program"] = json!(second.main_pid().to_string());
            namespace.config_map(CONFIG, data);
            second
        } else {
            namespace.config_map(CONFIG, data);
            next.spawn()
        };
        assert!(second.exits_within(WAIT_TIMEOUT), "{}", second.log());

        let third = start(builder().root(second.into_root()), "v1");
        third.wait_readyz("failed in a previous container");
        edit(&namespace, "v3");
        third.wait_printed("v1\nv3\n");
    }
}
