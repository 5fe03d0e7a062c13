//! Tests that nginx gets an endpoint change before kubesup does other work.

use std::time::Instant;

use k8s_openapi::api::core::v1::Secret;

use super::*;

fn put_secret(namespace: &Namespace<'_>, fail_timeout: &str) {
    let data = json!({"fail_timeout": fail_timeout});
    namespace.put::<Secret>(json!({"metadata": {"name": "values"}, "stringData": data}));
}

/// Sets the readiness of this Pod, which has one ready peer.
fn put_members(namespace: &Namespace<'_>, is_ready: bool) {
    let uid = namespace.address(POD, "10.213.1.1").metadata.uid;
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}},
        "addressType": "IPv4",
        "endpoints": [
            {
                "addresses": ["10.213.1.1"], "conditions": {"ready": is_ready, "serving": is_ready},
                "targetRef": {"kind": "Pod", "name": POD, "uid": uid},
            },
            {"addresses": ["10.213.1.2"], "targetRef": {"kind": "Pod", "name": "demo-1", "uid": "1"}},
        ],
    }));
}

/// Starts the backends, and nginx with values from a Secret and one more setting.
fn start_with(setting: &str, value: &str) -> (Namespace<'static>, Kubesup) {
    let _backends: Vec<_> = (0..BACKENDS).map(backend).collect();
    let resources = ["secrets", "services"];
    let rule = json!({"apiGroups": [""], "resources": resources, "verbs": ["list", "watch"]});
    let namespace = Namespace::granting(&[rule]);
    namespace.pod(json!({
        "kubesup.dev/bind": "backend:web",
        "kubesup.dev/secrets": "values",
        "kubesup.dev/reconfigure": "signal:HUP",
        "kubesup.dev/reconfigure-confirm": "workers",
        "kubesup.dev/drain-delay": "0s",
        "kubesup.dev/drain-timeout": "60s",
        format!("kubesup.dev/{setting}"): value,
    }));
    put_members(&namespace, true);
    put_secret(&namespace, "11s");
    put_backends(&namespace, &BTreeSet::from([0]));
    let root = tempfile::tempdir().expect("a directory");
    let package = repository().join("examples/nginx");
    let kubesup = namespace
        .kubesup()
        .package(&package)
        .env("PATH", &path())
        .env("SERVICE_ROOT", &root.path().display().to_string())
        .root(root)
        .start();
    kubesup.wait_ready();
    (namespace, kubesup)
}

/// Replaces the backend, and returns the time until nginx uses it.
#[expect(clippy::disallowed_methods, reason = "the test measures real time")]
fn move_backend(namespace: &Namespace<'_>, kubesup: &Kubesup, number: u8) -> Duration {
    put_backends(namespace, &BTreeSet::from([number]));
    let start = Instant::now();
    wait_for(
        "nginx uses the backend",
        DELIVERY_TIMEOUT,
        || match send_request() {
            Ok(body) if body == number.to_string() => Ok(()),
            response => Err((response, kubesup.log())),
        },
    );
    start.elapsed()
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn endpoints_precede_retry_of_rejected_secret() {
    in_own_network_with_the_api_server(
        "packaging::example_nginx::endpoints::endpoints_precede_retry_of_rejected_secret",
        || {
            let check = "sh -c 'nginx -t -q -e stderr -c $SERVICE_ROOT/svc/demo/config/nginx.conf'";
            let (namespace, kubesup) = start_with("check", check);
            put_secret(&namespace, "nonsense");
            wait_until(
                "the Secret is rejected",
                || kubesup.log(),
                |log| log.contains("rejected"),
            );
            move_backend(&namespace, &kubesup, 1);

            // The retry waits for 5 s after each reload. A busy machine can delay some changes, but not all of them.
            let delays = [2, 3, 4].map(|number| move_backend(&namespace, &kubesup, number));
            assert!(delays.iter().any(|it| it.as_secs() < 3), "{delays:?}");
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn endpoints_reach_program_that_drains_for_restart() {
    in_own_network_with_the_api_server(
        "packaging::example_nginx::endpoints::endpoints_reach_program_that_drains_for_restart",
        || {
            // The Secret changes both the environment and the file.
            let (namespace, kubesup) = start_with("env", "secret/values");
            let pid = pid_of(&kubesup);
            put_secret(&namespace, "22s");
            wait_until(
                "the drain begins",
                || kubesup.get("/readyz").0,
                |it| *it == 503,
            );

            move_backend(&namespace, &kubesup, 1);
            assert_eq!(pid_of(&kubesup), pid, "{}", kubesup.log());
            assert!(kubesup.read("config/nginx.conf").contains("=11s"));

            put_members(&namespace, false);
            kubesup.wait_ready();
            assert_ne!(pid_of(&kubesup), pid);
            assert!(kubesup.read("config/nginx.conf").contains("=22s"));
            assert_eq!(send_request(), Ok("1".to_owned()));
        },
    );
}
