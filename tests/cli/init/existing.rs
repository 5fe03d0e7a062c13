//! Tests that `kubesup init` does not write a project that would overwrite another application.

use std::fs;
use std::net::TcpListener;

use serde_json::json;

use super::file::RELOAD;
use super::{bash, exits, succeeds};
use crate::support::api_server::{ApiServer, User};
use crate::support::image_tool::{install, with_image};
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

const NOTE: &str = "note: cannot check whether the cluster already uses the name web";

fn init() -> String {
    format!(
        "touch app.conf; kubesup init web --image app --port 1 --file app.conf {RELOAD} -- app app.conf"
    )
}

fn use_namespace(dir: &TestDir, namespace: &Namespace<'_>, user: User) {
    let text = fs::read_to_string(namespace.server.kubeconfig(user)).expect("a kubeconfig");
    let context = format!("context: {{namespace: {}, ", namespace.name);
    dir.write("kubeconfig", &text.replace("context: {", &context));
}

#[track_caller]
fn assert_refused(dir: &TestDir, objects: &str) {
    let output = exits(dir, 1, &init());
    let list = format!("already has {objects}, which");
    assert!(
        output.contains(&list) && output.contains("kubesup adopt"),
        "{output}"
    );
    assert!(!dir.path().join("web").exists());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn refuses_name_of_other_application() {
    let (dir, namespace) = (with_image(&json!({})), Namespace::new(ApiServer::shared()));
    use_namespace(&dir, &namespace, User::Admin);
    succeeds(
        &dir,
        "kubectl create configmap web-files; kubectl create configmap web-values",
    );
    assert_refused(&dir, "ConfigMap web-files");

    // A Helm release with the name of its chart has the selector of a project.
    let labels = json!({"app.kubernetes.io/name": "web", "app.kubernetes.io/instance": "web"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "a"}]}});
    let object = |version, kind, spec| json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec});
    let selector = json!({"matchLabels": labels});
    let workload = |kind| {
        object(
            "apps/v1",
            kind,
            json!({"selector": selector, "template": pod}),
        )
    };
    let mut stateful_set = workload("StatefulSet");
    stateful_set["spec"]["serviceName"] = json!("web");
    let items = [
        workload("Deployment"),
        stateful_set,
        workload("DaemonSet"),
        object(
            "v1",
            "Service",
            json!({"selector": labels, "clusterIP": "None"}),
        ),
        object(
            "policy/v1",
            "PodDisruptionBudget",
            json!({"selector": selector}),
        ),
    ];
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    dir.write("all.json", &list.to_string());
    succeeds(
        &dir,
        "kubectl create -f all.json; kubectl create serviceaccount web",
    );
    assert_refused(
        &dir,
        "Deployment web, StatefulSet web, DaemonSet web, Service web, ServiceAccount web, PodDisruptionBudget web, \
         ConfigMap web-files",
    );
    let output = succeeds(&dir, &format!("export KUBECONFIG=/dev/null; {}", init()));
    assert!(!output.contains(NOTE), "{output}");

    use_namespace(&dir, &namespace, User::Second);
    let output = succeeds(&dir, &format!("rm -r web; {}", init()));
    assert!(
        output.contains(NOTE) && output.contains("forbidden"),
        "{output}"
    );
}

#[test]
#[ignore = "needs an API server: run make test"]
fn regenerates_deployed_project() {
    let (dir, namespace) = (with_image(&json!({})), Namespace::new(ApiServer::shared()));
    use_namespace(&dir, &namespace, User::Admin);
    let init = init();
    let output = succeeds(
        &dir,
        &format!(
            "{init}; kubectl apply -k web; rm -r web
             {init}; kubectl delete deployment web --cascade=background; rm -r web
             {init}; rm -r web"
        ),
    );
    assert!(!output.contains(NOTE), "{output}");
    succeeds(&dir, "kubectl set selector service web app=other");
    assert_refused(
        &dir,
        "Service web, ServiceAccount web, PodDisruptionBudget web, ConfigMap web-files",
    );
}

#[test]
fn continues_if_server_or_credential_plugin_hangs() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let server = format!("http://{}", silent.local_addr().expect("an address"));
    let plugin =
        json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "tools/plugin"});
    for user in [json!({}), json!({"exec": plugin})] {
        let dir = with_image(&json!({}));
        // The plugin waits until the test writes to the FIFO, which happens after `init` has exited.
        install(&dir, "plugin", "read -r line <release");
        let kubeconfig = json!({
            "current-context": "a",
            "clusters": [{"name": "a", "cluster": {"server": server}}],
            "users": [{"name": "a", "user": user}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        });
        dir.write("kubeconfig", &kubeconfig.to_string());
        let script = format!("mkfifo release; ({}) 2>&1 | cat; echo 1<>release", init());
        let (_, output) = bash(&dir, &script);
        let note = format!("{NOTE}: no response within 2s");
        assert!(
            output.contains(&note) && output.contains("Created"),
            "{output}"
        );
    }
}
