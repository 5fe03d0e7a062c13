//! Tests Pods that share the node's network, and therefore kubesup's port.

use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::kubesup::{Builder, Kubesup, command, http_get};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::wait_until;

const TERM: i32 = 15;

fn pod(name: &str) -> Builder {
    Kubesup::builder()
        .args(&["--no-cluster", "--name", name])
        .env("POD_NAME", name)
        .env("POD_NAMESPACE", "shop")
        .command(&["sleep", "1000"])
}

/// Gives a Pod the hosts file that the kubelet writes for `hostNetwork`. The file is stored in `dir`.
fn with_host_network(pod: Builder, dir: &TestDir) -> Builder {
    const MOUNT: &str = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
    dir.write("hosts", "# Kubernetes-managed hosts file (host network).\n");
    let hosts = dir.path().join("hosts").display().to_string();
    pod.under(&["unshare", "--mount", "/bin/sh", "-c", MOUNT, &hosts])
}

#[test]
#[ignore = "needs root: run make test-system"]
fn node_processes_get_no_values_and_no_output() {
    let dir = TestDir::new();
    let kubesup = with_host_network(pod("agent"), &dir)
        .env("KUBESUP_CFG", "password = 'hunter2-value'")
        .flag("--health-check", "exec:sh -c 'echo hunter2 output; exit 2'")
        .start();
    kubesup.wait_readyz("<hidden, see the log>");
    let service = "/services/agent/default";
    let [config, health] = ["config", "health"].map(|it| format!("{service}/{it}"));
    for path in [
        "/services",
        "/census",
        "/v1/status",
        "/v1/history",
        "/v1/config",
        &config,
        &health,
    ] {
        let (status, body) = kubesup.get(path);
        assert!(
            status != 403 && !body.contains("hunter2"),
            "{path}: {status} {body}"
        );
    }
    assert_eq!(kubesup.get(&config).1, "null");

    // The commands get the output only if they may run kubesup in the container.
    for root in [None, Some(kubesup.root_path())] {
        let may_execute = root.is_some();
        let address = Some(kubesup.address().to_owned());
        let pods = vec![ForwardedPod {
            name: "agent",
            phase: "Running",
            address,
        }];
        let server = PortForwardServer::on_host_network(pods, root);
        let kubeconfig = server.kubeconfig().display().to_string();
        let arguments = ["status", "agent", "--show-output"];
        let status = command(&arguments, &[("KUBECONFIG", &kubeconfig)]);
        assert_eq!(status.code, Some(1), "{status:#?}");
        assert_eq!(
            status.stdout.contains("hunter2"),
            may_execute,
            "{status:#?}"
        );
        assert_eq!(
            status.log.contains("run kubectl logs agent"),
            !may_execute,
            "{status:#?}"
        );
    }
}

#[test]
#[ignore = "needs root: run make test-system"]
fn new_pod_runs_program_and_waits_for_port() {
    let dir = TestDir::new();
    let port = Port::reserve();
    let mut old = pod("old").spawn_at(&port.address());
    let get = |path| http_get(&port.address(), path).map_or(0, |(status, _)| status);
    wait_until("the old Pod serves", || get("/readyz"), |it| *it == 200);

    let new = with_host_network(pod("new"), &dir).spawn_at(&port.address());
    wait_until(
        "the new Pod is ready",
        || new.run_subcommand(&["probe", "/readyz"]),
        |probe| probe.code == Some(0),
    );
    assert_eq!(get("/services/new/default"), 404);

    old.signal(TERM);
    old.wait_exit();
    wait_until(
        "the new Pod has the port",
        || get("/services/new/default"),
        |status| *status == 200,
    );
}

#[test]
fn commands_reject_response_of_other_pod() {
    let old = pod("old").start();
    old.wait_ready();
    let forwarded = |name| ForwardedPod {
        name,
        phase: "Running",
        address: Some(old.address().to_owned()),
    };
    let server = PortForwardServer::on_host_network(vec![forwarded("old"), forwarded("new")], None);
    let kubeconfig = server.kubeconfig().display().to_string();
    for subcommand in ["status", "history"] {
        let query = |pod| command(&[subcommand, pod], &[("KUBECONFIG", &kubeconfig)]);
        let (own, other) = (query("old"), query("new"));
        assert_eq!(own.code, Some(0), "{own:#?}");
        assert_eq!(other.code, Some(2), "{other:#?}");
        assert!(
            format!("{}{}", other.stdout, other.log).contains("another Pod"),
            "{other:#?}"
        );
    }
}
