//! Tests an injected kubesup: mounted ConfigMaps, the `check` setting, exits and signals.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::injected::{InjectedPod, Volume};
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::{Namespace, SERVICE, minimal_rules};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::wait_until;

/// Prints its file at each start and reload, and exits if the file contains `typo`. Like a real server, it reads the
/// file some time after the signal.
const PROGRAM: &str = "load() { sleep 0.3; cp $DIR/config/app $DIR/loaded; echo $(cat $DIR/loaded); ! grep -q typo $DIR/loaded || exit 1; }
trap load HUP; load; while :; do sleep 0.1; done";

/// Rejects `typo` in the ConfigMap, and any change while the file `reject` exists.
const CHECK: &str = "sh -c 'sleep 0.5; ! grep typo $DIR/config/app && test ! -e $DIR/reject'";

fn pod(text: &str) -> InjectedPod {
    let annotations = json!({
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/stability-window": "10m",
        "kubesup.dev/health-check": "exec:sh -c 'grep -qsv unhealthy $DIR/loaded || exit 2'",
        "kubesup.dev/health-check-threshold": "2",
    });
    InjectedPod::new(&[("app", text.as_bytes())], annotations)
}

fn checked_pod(text: &str) -> InjectedPod {
    let mut pod = pod(text);
    pod.annotations["kubesup.dev/check"] = json!(CHECK);
    pod
}

fn run(pod: &InjectedPod, builder: Builder, script: &str) -> Kubesup {
    let directory = pod.dir.path().display().to_string();
    builder
        .env("DIR", &directory)
        .env("KUBESUP_POD_IP", "127.0.0.1")
        .command(&["sh", "-c", script])
        .start()
}

fn start(pod: &InjectedPod) -> Kubesup {
    let kubesup = run(pod, pod.kubesup(), PROGRAM);
    kubesup.wait_ready();
    kubesup
}

/// Stops the container, and prepares its successor.
fn next_container(pod: &InjectedPod, mut kubesup: Kubesup) -> Builder {
    kubesup.signal(15);
    kubesup.wait_exit();
    pod.kubesup_in(kubesup.into_root())
}

fn wait_file(pod: &InjectedPod, text: &str) {
    let read = || fs::read_to_string(pod.dir.path().join("config/app")).unwrap_or_default();
    wait_until(text, read, |content| content == text);
}

fn wait_output(kubesup: &Kubesup, start: &str) {
    wait_until(
        start,
        || (kubesup.output(), kubesup.log()),
        |(output, _)| output.starts_with(start),
    );
}

#[test]
fn files_arrive_unchanged_with_items_and_modes() {
    let rules: &[u8] = b"{{ $value }} {{\0\xff";
    let mut pod = pod("first");
    pod.source
        .update(&[("app", b"first"), ("rules", rules), ("other", b"")]);
    let volume = &mut pod.container["mounts"][0]["configMap"];
    volume["defaultMode"] = json!(0o600);
    volume["items"] =
        json!([{"key": "app", "path": "app"}, {"key": "rules", "path": "./a/b", "mode": 0o755}]);
    let kubesup = start(&pod);
    let mount = pod.dir.path().join("config");
    let mode = |path| {
        mount
            .join(path)
            .metadata()
            .expect("a file")
            .permissions()
            .mode()
            & 0o777
    };
    assert_eq!((mode("app"), mode("a/b")), (0o600, 0o755));
    assert_eq!(fs::read(mount.join("a/b")).expect("a file"), rules);
    assert!(!mount.join("other").exists());

    pod.source.update(&[("app", b"incomplete")]);
    kubesup.wait_readyz("has no key rules");
    pod.source.update(&[("app", b"second"), ("rules", rules)]);
    kubesup.wait_printed("first\nsecond\n");
    let history = kubesup.run_subcommand(&["history"]).stdout;
    assert!(
        history.contains("ConfigMap default/demo-config changed"),
        "{history}"
    );
}

#[test]
fn rejected_edit_never_reaches_running_program() {
    let (mut pod, mut secret) = (checked_pod("first"), Volume::new(&[("tls", b"old")]));
    pod.container["watch"] = json!([secret.path()]);
    let kubesup = start(&pod);
    pod.source.update(&[("app", b"typo")]);
    kubesup.wait_readyz("the check command");
    // The renewal causes a reload, and another check of the edit.
    secret.update(&[("tls", b"new")]);
    kubesup.wait_printed("first\nfirst\n");
    pod.source.update(&[("app", b"fixed")]);
    kubesup.wait_printed("first\nfirst\nfixed\n");
}

#[test]
fn next_container_starts_without_check() {
    let mut pod = checked_pod("first");
    let next = next_container(&pod, start(&pod));
    pod.dir.write("reject", "");
    pod.source.update(&[("app", b"fixed")]);
    run(&pod, next, PROGRAM).wait_printed("fixed\n");
}

#[test]
fn watch_setting_adds_to_watched_mounts() {
    let mut pod = pod("first");
    let mut volumes = [(); 2].map(|()| Volume::new(&[("tls", b"old")]));
    pod.container["watch"] = json!([volumes[0].path()]);
    pod.annotations["kubesup.dev/watch"] = json!(volumes[1].path());
    let kubesup = start(&pod);
    volumes[0].update(&[("tls", b"new")]);
    kubesup.wait_printed("first\nfirst\n");
    volumes[1].update(&[("tls", b"new")]);
    kubesup.wait_printed("first\nfirst\nfirst\n");
}

#[test]
fn restart_during_check_ends_container_and_keeps_fallback() {
    let mut pod = pod("first");
    pod.annotations["kubesup.dev/check"] =
        json!("sh -c '! grep typo $DIR/config/app || { touch $DIR/checking; sleep 3; false; }'");
    let mut kubesup = start(&pod);
    pod.source.update(&[("app", b"typo")]);
    wait_until(
        "the check runs",
        || pod.dir.path().join("checking").exists(),
        |exists| *exists,
    );
    kubesup.run_subcommand(&["restart"]);
    kubesup.wait_exit();
    assert_eq!(kubesup.output(), "first\n");
    let mut kubesup = run(&pod, pod.kubesup_in(kubesup.into_root()), PROGRAM);
    assert_eq!(kubesup.wait_exit(), 1);
    run(&pod, pod.kubesup_in(kubesup.into_root()), PROGRAM).wait_printed("first\n");
}

#[test]
fn check_delays_reload_for_watched_file_but_not_first_start() {
    let (mut pod, mut secret) = (checked_pod("first"), Volume::new(&[("tls", b"old")]));
    pod.container["watch"] = json!([secret.path()]);
    pod.dir.write("reject", "");
    let kubesup = start(&pod);
    secret.update(&[("tls", b"new")]);
    kubesup.wait_readyz("the check command");
    assert_eq!(kubesup.output(), "first\n");
    fs::remove_file(pod.dir.path().join("reject")).expect("removed");
    kubesup.wait_printed("first\nfirst\n");
}

#[test]
fn exit_after_edit_ends_container_and_rolls_back() {
    let mut pod = pod("first");
    pod.annotations["kubesup.dev/on-exit"] = json!("restart");
    let mut kubesup = start(&pod);
    pod.source.update(&[("app", b"typo")]);
    assert_eq!(kubesup.wait_exit(), 1);
    assert_eq!(kubesup.output(), "first\ntypo\n");
    let mut kubesup = run(&pod, pod.kubesup_in(kubesup.into_root()), PROGRAM);
    // A single exit can have another cause, so the failure expires after about a minute.
    crate::support::wait_for("the edit is retried", crate::support::SETUP_TIMEOUT, || {
        let output = kubesup.output();
        (output == "first\ntypo\n").then_some(()).ok_or(output)
    });
    assert_eq!(kubesup.wait_exit(), 1);
    run(&pod, pod.kubesup_in(kubesup.into_root()), PROGRAM).wait_printed("first\n");
}

#[test]
fn health_check_rolls_edit_back() {
    let mut pod = pod("first");
    let kubesup = start(&pod);
    pod.source.update(&[("app", b"unhealthy")]);
    wait_output(&kubesup, "first\nunhealthy\nfirst\n");
}

#[test]
fn reload_by_restart_only_writes_files() {
    let mut pod = pod("first");
    pod.annotations["kubesup.dev/reconfigure"] = json!("restart");
    let kubesup = start(&pod);
    let pid = kubesup.main_pid();
    for text in ["second", "third"] {
        pod.source.update(&[("app", text.as_bytes())]);
        wait_file(&pod, text);
    }
    assert_eq!(
        (kubesup.main_pid(), kubesup.output()),
        (pid, "first\n".to_owned())
    );
}

#[test]
fn program_receives_every_signal_without_deadline() {
    let mut pod = pod("first");
    pod.container["terminationGracePeriodSeconds"] = json!(1);
    let script = "for n in 1 2 3 15 21; do trap \"echo $n\" $n; done; trap 'exit 7' 10; echo up; while :; do sleep 0.1; done";
    let mut kubesup = run(&pod, pod.kubesup(), script);
    let mut expected = "up\n".to_owned();
    kubesup.wait_printed(&expected);
    kubesup.main_pid();
    for signal in [3, 3, 2, 1, 21, 15, 15, 3] {
        kubesup.signal(signal);
        expected = format!("{expected}{signal}\n");
        kubesup.wait_printed(&expected);
        assert_eq!(
            kubesup.log().contains("shutting down"),
            expected.contains("15")
        );
    }
    assert!(!kubesup.exits_within(Duration::from_secs(3)));
    kubesup.signal(10);
    assert_eq!(kubesup.wait_exit(), 7);
}

#[test]
fn program_starts_despite_invalid_annotation_and_missing_token() {
    let mut pod = pod("first");
    pod.annotations["kubesup.dev/reconfigure"] = json!("SIGHUP");
    pod.annotations["kubesup.dev/rollout"] = json!("canary");
    let status = start(&pod).run_subcommand(&["status"]).stdout;
    for text in ["ignoring kubesup.dev/reconfigure", "the canary is off"] {
        assert!(status.contains(text), "{status}");
    }
}

/// Turns the canary on, and creates the Pod object and a ConfigMap with the value `second`.
fn create_canary_pod(namespace: &Namespace, pod: &mut InjectedPod) {
    pod.annotations["kubesup.dev/rollout"] = json!("canary");
    pod.annotations["kubesup.dev/service"] = json!(SERVICE);
    pod.annotations["kubesup.dev/stability-window"] = json!("1s");
    // The kubelet has not reported an address.
    let object = namespace.put::<Pod>(json!({
        "metadata": {"name": "demo-0", "annotations": pod.annotations},
        "spec": {"containers": [pod.api_container()]},
    }));
    let uid = object.metadata.uid.expect("a UID");
    pod.dir
        .write("pod/uid", &uid)
        .write("pod/namespace", namespace.name());
    namespace.config_map("demo-config", json!({"app": "second"}));
}

/// Lets the Pod watch and patch these ConfigMaps.
fn grant(namespace: &Namespace, names: &[&str]) {
    let verbs = ["list", "watch", "patch"];
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": names, "verbs": verbs});
    namespace.role(minimal_rules(&[rule]));
}

#[test]
#[ignore = "needs an API server: run make test"]
fn files_follow_volume_without_api_server() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut pod = pod("second");
    pod.annotations
        .as_object_mut()
        .expect("an object")
        .remove("kubesup.dev/reconfigure");
    create_canary_pod(&namespace, &mut pod);
    grant(&namespace, &["kubesup.demo.default.rollout", "demo-config"]);
    namespace.endpoints(&[]);
    namespace.put::<ConfigMap>(json!({"metadata": {"name": "kubesup.demo.default.rollout"}}));
    let proxy = TcpProxy::to(namespace.server());
    let kubeconfig = proxy.kubeconfig(&namespace.server().kubeconfig(User::Kubesup));
    let builder = pod
        .kubesup()
        .flag("--kubeconfig", &kubeconfig.display().to_string());
    let kubesup = run(&pod, builder, PROGRAM);
    kubesup.wait_ready();
    wait_until(
        "the Pod joins",
        || kubesup.log(),
        |log| log.contains("joining the canary rollout"),
    );
    namespace.config_map("demo-config", json!({"app": "third"}));
    wait_file(&pod, "third");

    proxy.close();
    kubesup.wait_readyz("demo-config");
    pod.source.update(&[("app", b"fourth")]);
    wait_file(&pod, "fourth");
    assert_eq!(kubesup.output(), "second\n");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pod_joins_rollout_late_and_never_returns_to_volumes() {
    let namespace = Namespace::new(ApiServer::shared());
    let mut pod = pod("first");
    create_canary_pod(&namespace, &mut pod);
    let proxy = TcpProxy::to(namespace.server());

    let kubeconfig = proxy
        .kubeconfig(&namespace.server().kubeconfig(User::Kubesup))
        .display()
        .to_string();
    let kubesup = run(
        &pod,
        pod.kubesup().flag("--kubeconfig", &kubeconfig),
        PROGRAM,
    );
    kubesup.wait_ready();
    kubesup.wait_readyz("the canary is off: cannot read this Pod: 403 forbidden");
    // The edit waits for the canary.
    pod.source.update(&[("app", b"typo")]);

    grant(&namespace, &["kubesup.demo.default.rollout"]);
    kubesup.wait_readyz("the canary is off: Service demo does not exist");
    namespace.endpoints(&[]);
    kubesup.wait_readyz("kubesup.demo.default.rollout does not exist");
    namespace.put::<ConfigMap>(json!({"metadata": {"name": "kubesup.demo.default.rollout"}}));
    // A chart gains a mount, and the user forgets to update the Role.
    kubesup.wait_readyz("demo-config");
    assert_eq!(kubesup.output(), "first\n");
    grant(&namespace, &["kubesup.demo.default.rollout", "demo-config"]);
    let status = || serde_json::from_str::<Value>(&kubesup.get("/v1/status").1).expect("JSON");
    wait_until("the Pod joins", status, |status| {
        status["rollout"]["revision"].is_string()
    });
    kubesup.wait_printed("first\nsecond\n");

    let next = next_container(&pod, kubesup).flag("--kubeconfig", &kubeconfig);
    proxy.close();
    let kubesup = run(&pod, next, PROGRAM);
    kubesup.wait_readyz("using the cached state");
    kubesup.wait_printed("second\n");
}

#[test]
fn port_in_use_does_not_stop_program() {
    let other = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = other.local_addr().expect("an address").to_string();
    let pod = InjectedPod::new(&[("app", b"first")], json!({}));
    let program = ["sh", "-c", "echo started; exec sleep 600"];
    let kubesup = pod.kubesup().command(&program).spawn_at(&address);
    wait_output(&kubesup, "started\n");
    let warns = |log: &String| log.contains("continuing without the HTTP API");
    wait_until("the warning is logged", || kubesup.log(), warns);
}

#[test]
fn status_reports_mounted_file_that_program_rewrote() {
    let mut pod = InjectedPod::new(&[("app", b"first")], json!({}));
    let script = "sed -i s/first/forged/ $DIR/config/app; exec sleep 600";
    let kubesup = run(&pod, pod.kubesup(), script);
    let drifted = || {
        let mut status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
        status["configuration"]["drifted"].take()
    };
    let path = format!("{}/app", pod.mount_path());
    wait_until("drift is reported", drifted, |now| *now == json!([path]));
    let status = kubesup.run_subcommand(&["status"]).stdout;
    assert!(status.contains(&path), "{status}");

    pod.source.update(&[("app", b"second")]);
    wait_until("the edit ends the drift", drifted, |now| *now == json!([]));
    assert_eq!(fs::read_to_string(path).expect("a file"), "second");
}
