//! Tests leader election with several kubesup processes and a real API server.

mod census;
mod command;
mod demotion;
mod example_redis;
mod fencing_token;
pub mod group;
mod handover;
mod journal;
mod lease;
mod lease_denied;
mod permissions;
mod planned_restart;
mod planned_stop;
mod promotion;
mod rejected_edit;
mod rendering;
mod role_label;
mod rounds;
mod step_down;
mod suitability;

use self::group::ROLE;
use crate::support::kubesup::Kubesup;
use crate::support::package::TestDir;
use crate::support::wait_until;

#[test]
fn local_mode_requires_service_then_becomes_leader() {
    let package = TestDir::new();
    package
        .write("config/role", ROLE)
        .write("hooks/run", "#!/bin/sh\nexec sleep 1000\n");
    let manifests = TestDir::new();
    let pod = |service: &str| {
        format!(
            "kind: Pod\nmetadata:\n  name: demo-0\n  labels: {{app.kubernetes.io/name: demo}}\n  annotations: {{kubesup.dev/topology: leader}}\n\
             spec: {{{service} containers: [{{name: main}}]}}\n"
        )
    };
    manifests.write("demo.yaml", &pod(""));
    let kubesup = Kubesup::builder()
        .manifests(manifests.path())
        .package(package.path())
        .start();
    kubesup.wait_readyz("the leader topology requires a Service");

    manifests
        .write(
            "service.yaml",
            "kind: Service\nmetadata: {name: demo}\nspec: {selector: {app.kubernetes.io/name: demo}, ports: [{port: 80}]}\n",
        )
        .write("demo.yaml", &pod("subdomain: demo,"));

    kubesup.wait_ready();
    let role = || kubesup.read("config/role");
    wait_until("the member is the leader", role, |role| role == "leads 1");
}
