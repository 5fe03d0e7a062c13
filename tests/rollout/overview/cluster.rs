//! Tests `kubesup status -A`, which needs an API server without the objects of other tests.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::project::{Project, status};
use crate::rollout::assert_outcome;
use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::in_namespace;
use crate::support::kubesup::Outcome;
use crate::support::namespace::Namespace;
use crate::support::tcp_proxy::TcpProxy;
use crate::support::{block_on, wait_until};

/// The resources of the overview's lists, in alphabetical order.
const LISTS: [&str; 7] = [
    "configmaps",
    "configmaps",
    "daemonsets",
    "deployments",
    "endpointslices",
    "pods",
    "statefulsets",
];

/// The size of each object that the command must not receive.
const LARGE_BYTES: usize = 900_000;

/// Lets a user list these resources in all namespaces.
fn grant_everywhere(namespace: &Namespace<'_>, user: User, resources: &str) {
    let name = user.name();
    for line in [
        format!("create clusterrole {name} --verb=list --resource={resources}"),
        format!("create clusterrolebinding {name} --clusterrole={name} --user={name}"),
    ] {
        in_namespace(namespace, &Vec::from_iter(line.split(' ')), "").expect("created");
    }
}

/// Returns the resource of each of the user's requests, other than those for a later page.
fn requests(server: &ApiServer, user: User) -> Vec<String> {
    let log = std::fs::read_to_string(server.audit_log()).expect("the audit log");
    let events = log.lines().flat_map(serde_json::from_str::<Value>);
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    events
        .filter(|it| it["user"]["username"] == user.name())
        .filter(|it| !text(&it["requestURI"]).contains("continue="))
        .map(|it| text(&it["objectRef"]["resource"]))
        .collect()
}

fn states(outcome: &Outcome, state: &str) -> usize {
    outcome.stdout.matches(&format!("  {state}  ")).count()
}

/// Checks the result for a user who may list the namespaces, but can read only the first.
fn check_permissions(readable: &Namespace<'_>, partial: &Namespace<'_>) {
    let rule = |group: &str, resources: &[&str]| json!({"apiGroups": [group], "resources": resources, "verbs": ["list"]});
    let workloads = rule("apps", &["deployments", "statefulsets", "daemonsets"]);
    let slices = rule("discovery.k8s.io", &["endpointslices"]);
    readable.role_of(
        User::Second,
        json!([workloads, slices, rule("", &["configmaps", "pods"])]),
    );
    let run = |flags: &[&str]| status(&readable.server.kubeconfig(User::Second), flags);
    assert_outcome(&run(&["-n", "shop"]), 0, "Healthy");
    assert_outcome(&run(&["-A"]), 2, "cannot read all namespaces: 403");
    let denied = run(&["-n", "bank"]);
    assert_outcome(&denied, 2, "cannot read namespace bank: 403");
    assert!(!denied.log.contains("No workload"), "{denied:?}");

    grant_everywhere(readable, User::Second, "namespaces");
    for (granted, missing) in [("pods", "configmaps"), ("configmaps", "pods")] {
        partial.role_of(
            User::Second,
            json!([workloads, slices, rule("", &[granted])]),
        );
        let outcome = wait_until(
            "the user may list namespaces",
            || run(&["-A"]),
            |it| states(it, "Healthy") > 0,
        );
        assert_eq!(
            [states(&outcome, "Healthy"), states(&outcome, "Unknown")],
            [1, 1]
        );
        let error = format!(
            "cannot read namespace bank: 403 forbidden; grant list on {missing}, or select another namespace with -n\n"
        );
        assert_outcome(&outcome, 2, &error);
        assert_outcome(
            &outcome,
            2,
            "cannot read namespaces default, kube-node-lease, ",
        );
    }
    let document: Value = serde_json::from_str(&run(&["-A", "-o", "json"]).stdout).expect("JSON");
    assert_eq!(
        document["forbidden"][0],
        json!({"namespace": "bank", "resources": ["pods"]})
    );
}

/// Checks the requests and the traffic with this many workloads. The two namespaces have one each.
fn check_cost(shop: &Namespace<'_>, bank: &Namespace<'_>, workloads: usize) {
    let server = shop.server;
    grant_everywhere(shop, User::Kubesup, &LISTS.join(","));
    shop.role(json!([]));
    let proxy = TcpProxy::to(server);
    let kubeconfig = proxy.kubeconfig(&server.kubeconfig(User::Kubesup));
    let large = "A".repeat(LARGE_BYTES);
    shop.config_map("dashboards", json!({"a": large}));
    let history = Patch::Merge(json!({"binaryData": {"history": large}}));
    let (api, state) = (bank.api::<ConfigMap>(), "kubesup.web.default.rollout");
    block_on(api.patch(state, &PatchParams::default(), &history)).expect("patched");
    let run = || {
        let before = requests(server, User::Kubesup).len();
        let outcome = status(&kubeconfig, &["-A"]);
        let mut sent = wait_until(
            "the requests are logged",
            || requests(server, User::Kubesup).split_off(before),
            |sent| sent.len() >= LISTS.len(),
        );
        sent.sort();
        assert_eq!(sent, LISTS, "{outcome:?}");
        outcome
    };
    assert_outcome(&run(), 0, "\nbank       deployment/web  2/2");
    assert!(proxy.bytes() < LARGE_BYTES / 10, "{}", proxy.bytes());

    for number in 2..workloads {
        let mut project = Project::new(&format!("app-{number}"));
        if number + 1 == workloads {
            project.fail("rejected", "the check failed");
        }
        project.create(if number % 2 == 0 { shop } else { bank });
    }
    let outcome = run();
    assert_eq!(
        [states(&outcome, "Healthy"), states(&outcome, "Failed")],
        [workloads - 1, 1]
    );
    let undo = format!(
        "kubesup rollout undo -n bank deployment/app-{}\n",
        workloads - 1
    );
    assert_outcome(&outcome, 1, &undo);

    server.kill();
    let unreachable = status(&server.kubeconfig(User::Kubesup), &["-A"]);
    assert_outcome(
        &unreachable,
        2,
        "in all namespaces: cannot reach the API server",
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn all_namespaces_need_constant_requests_and_name_forbidden_ones() {
    let server = ApiServer::start();
    let [shop, bank] = ["shop", "bank"].map(|name| Namespace::named(&server, name.to_owned()));
    for namespace in [&shop, &bank] {
        Project::new("web").create(namespace);
    }
    check_permissions(&shop, &bank);
    // The Deployments need a second page.
    check_cost(&shop, &bank, 502);
}
