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

#[test]
#[ignore = "needs root: run make test-system"]
fn new_pod_runs_program_and_waits_for_port() {
    const MOUNT: &str = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
    let dir = TestDir::new();
    dir.write("hosts", "# Kubernetes-managed hosts file (host network).\n");
    let hosts = dir.path().join("hosts").display().to_string();
    let port = Port::reserve();
    let mut old = pod("old").spawn_at(&port.address());
    let get = |path| http_get(&port.address(), path).map_or(0, |(status, _)| status);
    wait_until("the old Pod serves", || get("/readyz"), |it| *it == 200);

    let new = pod("new")
        .under(&["unshare", "--mount", "/bin/sh", "-c", MOUNT, &hosts])
        .spawn_at(&port.address());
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
    let server = PortForwardServer::on_host_network(vec![forwarded("old"), forwarded("new")]);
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
