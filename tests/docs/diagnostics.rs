//! Tests that one command answers each question in the troubleshooting guide.

use serde_json::json;

use crate::support::api_server::User;
use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::{Kubesup, Outcome, command, signal_process};
use crate::support::package::HEALTH_CHECK;
use crate::support::pair::{package, pair, wait_for_log_text};
use crate::support::tcp_proxy::TcpProxy;
use crate::support::wait_until;

const KILL: i32 = 9;

/// Repeats the command until its output contains `text`.
fn wait_for_output(kubesup: &Kubesup, arguments: &[&str], text: &str) -> Outcome {
    wait_until(
        &format!("kubesup {arguments:?} prints {text:?}"),
        || kubesup.run_subcommand(arguments),
        |outcome| outcome.stdout.contains(text),
    )
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn one_command_answers_each_diagnostic_question() {
    let config_map = json!({"apiGroups": [""], "resources": ["configmaps"], "resourceNames": ["demo-config"], "verbs": ["list", "watch"]});
    let annotations =
        json!({"kubesup.dev/config": "demo-config", "kubesup.dev/lease-duration": "15s"});
    let namespace = pair(&[config_map], &annotations);
    namespace.config_map("demo-config", json!({"greeting": "hello"}));
    let package = package();
    package
        .write("default.toml", "greeting = \"hi\"\n")
        .write("config/app.conf", "{{cfg.greeting}}\n")
        .write("hooks/health-check", HEALTH_CHECK);
    let proxy = TcpProxy::to(namespace.server);
    let kubesup = namespace
        .kubesup_via(&proxy)
        .package(package.path())
        .start();
    wait_for_log_text(&kubesup, "acquired leadership in term 1");
    kubesup.wait_ready();

    // Which member is the leader, and since when?
    let kubeconfig = namespace.server.kubeconfig(User::Kubesup);
    let kubeconfig = kubeconfig.display().to_string();
    let pod = [("POD_NAMESPACE", &*namespace.name), ("POD_NAME", "demo-0")];
    let leader = command(&["leader", "show", "--kubeconfig", &kubeconfig], &pod);
    for line in ["leader    demo-0\n", "term      1\nsince     2"] {
        assert!(leader.stdout.contains(line), "{leader:#?}");
    }

    // What changed, and who changed it?
    let edit = r#"--patch={"data": {"greeting": "good night"}}"#;
    in_namespace(&namespace, &["patch", "configmap", "demo-config", edit], "").expect("an edit");
    let changed = format!(
        "changed   ConfigMap {}/demo-config, greeting",
        namespace.name
    );
    let history = wait_for_output(&kubesup, &["history", "--since", "1h"], &changed);
    assert!(history.stdout.contains("reconfigure"), "{history:#?}");
    let fields = r#"-o=jsonpath={range .metadata.managedFields[*]}{.time} {.manager}{"\n"}{end}"#;
    let get = [
        "get",
        "configmap",
        "demo-config",
        "--show-managed-fields",
        fields,
    ];
    let managers = in_namespace(&namespace, &get, "").expect("the field managers");
    assert!(managers.contains("Z kubectl-patch\n"), "{managers}");

    // Which Pods have which revision?
    let server = PortForwardServer::start(vec![ForwardedPod {
        name: "demo-0",
        phase: "Running",
        address: Some(kubesup.address().to_owned()),
    }]);
    let outside = [("KUBECONFIG", &*server.kubeconfig().display().to_string())];
    let group = command(&["status", "-l", "app=demo", "-o", "wide"], &outside);
    assert!(
        group.code == Some(0) && group.stdout.contains("REVISION"),
        "{group:#?}"
    );

    // Why did the program restart?
    let pid = i32::try_from(kubesup.main_pid()).expect("a pid");
    signal_process(pid, KILL);
    let cause = "restart: the program was killed by an external SIGKILL (status 137)";
    wait_for_output(&kubesup, &["history", "--action", "restart"], cause);
    kubesup.wait_ready();

    // What would a restart do?
    wait_for_output(
        &kubesup,
        &["restart", "--dry-run"],
        "this Pod would remain the leader during the restart",
    );

    // Why is the Pod not ready?
    std::fs::write(kubesup.file("var/sick"), "the disk is full\n").expect("a file");
    wait_until(
        "a health check reports the failure",
        || kubesup.run_subcommand(&["status"]),
        |outcome| outcome.stdout.contains("CRITICAL"),
    );
    let status = kubesup.run_subcommand(&["status"]);
    let reason = "not ready   healthy: health is CRITICAL: the disk is full";
    assert!(
        status.code == Some(1) && status.stdout.contains(reason),
        "{status:#?}"
    );

    // Is the cluster state stale?
    assert!(
        status.stdout.contains("watches     up to date: "),
        "{status:#?}"
    );
    proxy.close();
    wait_for_output(&kubesup, &["status"], "watches     stale: ");
}
