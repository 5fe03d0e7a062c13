//! Tests member discovery through EndpointSlices.

use serde_json::json;

use crate::support::api_server::ApiServer;
use crate::support::namespace::Namespace;
use crate::support::package::{RECONFIGURE, demo_package};
use crate::support::wait_until;

#[test]
#[ignore = "needs an API server: run make test"]
fn members_include_unready_but_not_terminating_endpoints() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    namespace.endpoints(&[
        ("10.1.0.2", json!({"ready": true})),
        ("10.1.0.3", json!({"ready": false})),
    ]);
    namespace.pod(json!({}));
    let package = demo_package();
    package
        .write("hooks/reconfigure", RECONFIGURE)
        .write("config/app.conf", "{{#eachAlive svc.members as |member|}}{{member.sys.ip}}:{{member.cfg.http}}\n{{/eachAlive}}");
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    let peers = || {
        let mut lines: Vec<String> = kubesup
            .read("config/app.conf")
            .lines()
            .map(ToOwned::to_owned)
            .collect();
        lines.sort();
        lines
    };
    // This Pod is a member even though no slice lists it. Its ports are not known yet.
    assert_eq!(peers(), ["10.1.0.1:", "10.1.0.2:8080", "10.1.0.3:8080"]);

    namespace.endpoints(&[
        ("10.1.0.2", json!({"ready": true, "terminating": true})),
        ("10.1.0.3", json!({"ready": true})),
    ]);

    wait_until("the terminating member is removed", peers, |peers| {
        *peers == ["10.1.0.1:", "10.1.0.3:8080"]
    });
}
