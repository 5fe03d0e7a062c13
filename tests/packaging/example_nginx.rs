//! Tests `examples/nginx` with the real nginx: it balances over the ready members of a bound Service and reloads
//! without dropping requests.

mod endpoints;

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::config::edit_safety::{BadEdit, DELIVERY_TIMEOUT, HANG};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::{Namespace, POD};
use crate::support::network::{in_own_network_with_the_api_server, path};
use crate::support::package::TestDir;
use crate::support::{repository, wait_for, wait_until};

/// The number of backends. Only some are ready at a time.
const BACKENDS: u8 = 6;
const BACKEND_PORT: u16 = 8081;
const PORT: u16 = 8080;

fn address(backend: u8) -> String {
    format!("10.213.0.{}", backend + 1)
}

/// Starts a backend that responds with its number. Clear the returned flag to stop it.
fn backend(number: u8) -> Arc<AtomicBool> {
    let listener = TcpListener::bind((address(number), BACKEND_PORT)).expect("an address");
    let open = Arc::new(AtomicBool::new(true));
    let serving = Arc::clone(&open);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            if !serving.load(Ordering::SeqCst) {
                return;
            }
            let Ok(mut stream) = stream else { continue };
            std::thread::spawn(move || {
                let mut request = [0; 4096];
                let _ = stream.read(&mut request);
                let body = number.to_string();
                let _ = write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                    body.len()
                );
            });
        }
    });
    open
}

fn send_request() -> Result<String, String> {
    let mut stream = TcpStream::connect(("127.0.0.1", PORT)).map_err(|error| error.to_string())?;
    let timeout = Some(Duration::from_secs(10));
    stream
        .set_read_timeout(timeout)
        .map_err(|error| error.to_string())?;
    write!(
        stream,
        "GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n"
    )
    .map_err(|error| error.to_string())?;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .map_err(|error| error.to_string())?;
    match response.split_once("\r\n\r\n") {
        Some((headers, body)) if headers.starts_with("HTTP/1.1 200") => Ok(body.to_owned()),
        _ => Err(response),
    }
}

/// Clients that send requests continuously until stopped and record every failure.
struct Load {
    running: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
    failed: Arc<Mutex<Vec<String>>>,
    clients: Vec<std::thread::JoinHandle<()>>,
}

impl Load {
    fn start(clients: usize) -> Load {
        let mut load = Load {
            running: Arc::new(AtomicBool::new(true)),
            sent: Arc::default(),
            failed: Arc::default(),
            clients: Vec::new(),
        };
        for _ in 0..clients {
            let (running, sent, failed) = (
                Arc::clone(&load.running),
                Arc::clone(&load.sent),
                Arc::clone(&load.failed),
            );
            load.clients.push(std::thread::spawn(move || {
                while running.load(Ordering::SeqCst) {
                    if let Err(failure) = send_request() {
                        failed.lock().expect("no panic").push(failure);
                    }
                    sent.fetch_add(1, Ordering::SeqCst);
                    // Limit each client to hundreds of requests per second, to avoid saturating two CPUs.
                    std::thread::sleep(std::time::Duration::from_millis(2));
                }
            }));
        }
        load
    }

    fn stop(self) -> (u64, Vec<String>) {
        self.running.store(false, Ordering::SeqCst);
        for client in self.clients {
            client.join().expect("no panic");
        }
        let failed = self.failed.lock().expect("no panic").clone();
        (self.sent.load(Ordering::SeqCst), failed)
    }
}

fn put_backends(namespace: &Namespace<'_>, ready: &BTreeSet<u8>) {
    let endpoints: Vec<Value> = ready
        .iter()
        .map(|number| json!({"addresses": [address(*number)], "conditions": {"ready": true}}))
        .collect();
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "web-1", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "endpoints": endpoints, "ports": [{"name": "http", "port": BACKEND_PORT, "protocol": "TCP"}],
    }));
}

fn start(namespace: &Namespace<'_>, annotations: Value) -> Kubesup {
    start_package(namespace, annotations, &repository().join("examples/nginx"))
}

fn start_package(namespace: &Namespace<'_>, mut annotations: Value, package: &Path) -> Kubesup {
    // Reload as the example does.
    let deployment = include_str!("../../examples/nginx/deployment.yaml");
    let deployment: Value = serde_yaml::from_str(deployment).expect("an object");
    for name in ["kubesup.dev/reconfigure", "kubesup.dev/reconfigure-confirm"] {
        let value = deployment["spec"]["template"]["metadata"]["annotations"][name].as_str();
        annotations[name] = value.expect("an annotation").into();
    }
    // Grant exactly the permissions of the example.
    let rbac = include_str!("../../examples/nginx/rbac.yaml");
    let role = serde_yaml::Deserializer::from_str(rbac)
        .map(|document| Value::deserialize(document).expect("an object"))
        .find(|object| object["kind"] == "Role")
        .expect("a Role");
    namespace.role(role["rules"].clone());
    namespace.config_map("nginx-config", json!({"worker_connections": "1024"}));
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "nginx"}, "annotations": annotations},
        "spec": {"containers": [{"name": "nginx", "image": "nginx"}]},
    }));
    namespace.address(POD, "10.213.1.1");
    namespace
        .kubesup()
        .package(package)
        .env("PATH", &path())
        .start()
}

/// Returns the PID of the nginx master process.
fn pid_of(kubesup: &Kubesup) -> Value {
    let services: Value = serde_json::from_str(&kubesup.get("/services").1).expect("json");
    services[0]["process"]["pid"].clone()
}

/// Returns the backends in the rendered file.
fn listed(kubesup: &Kubesup) -> BTreeSet<u8> {
    let directory = kubesup.file("").with_file_name("nginx");
    let text = std::fs::read_to_string(directory.join("config/nginx.conf")).unwrap_or_default();
    (0..BACKENDS)
        .filter(|number| text.contains(&format!("server {}:{BACKEND_PORT} ", address(*number))))
        .collect()
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn no_request_fails_during_endpoint_churn() {
    in_own_network_with_the_api_server(
        "packaging::example_nginx::no_request_fails_during_endpoint_churn",
        || {
            let changes = if std::env::var_os("TEST_SOAK").is_some() {
                100
            } else {
                20
            };
            let backends: Vec<_> = (0..BACKENDS).map(backend).collect();
            let namespace = Namespace::new(ApiServer::shared());
            namespace.put::<Service>(json!({
                "metadata": {"name": "web"},
                "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 80}]},
            }));
            put_backends(&namespace, &BTreeSet::from([0]));
            let annotations =
                json!({"kubesup.dev/config": "nginx-config", "kubesup.dev/bind": "backend:web"});
            let mut kubesup = start(&namespace, annotations);
            kubesup.wait_ready();
            let pid = pid_of(&kubesup);
            let is_first_backend =
                |response: &Result<String, String>| *response == Ok("0".to_owned());
            let _first = wait_until("nginx responds", send_request, is_first_backend);

            let load = Load::start(4);
            let mut ready = BTreeSet::from([0]);
            let mut responded = BTreeSet::new();
            for change in 0..changes {
                // Add or remove one backend, but always keep at least one.
                let number = u8::try_from(change % usize::from(BACKENDS)).expect("small");
                if ready.len() == 1 || !ready.remove(&number) {
                    ready.insert(number);
                }
                put_backends(&namespace, &ready);
                wait_until(
                    "the upstream list is updated",
                    || listed(&kubesup),
                    |now| *now == ready,
                );
                // After the reload, nginx must use the added backend, or a remaining backend if one was removed.
                let added = ready.contains(&number);
                let number = wait_until(
                    "the expected backend responds",
                    || {
                        send_request()
                            .expect("a response")
                            .parse()
                            .expect("a number")
                    },
                    |response: &u8| *response == number || !added && ready.contains(response),
                );
                responded.insert(number);
            }
            let (sent, failed) = load.stop();

            assert_eq!(failed, Vec::<String>::new(), "of {sent} requests");
            assert!(sent > 100, "too little load: only {sent} requests");
            assert!(pid.is_number(), "{pid}");
            assert_eq!(pid_of(&kubesup), pid, "reloaded, never restarted");
            assert_eq!(
                responded.len(),
                usize::from(BACKENDS),
                "every backend must respond: {responded:?}"
            );
            for open in backends {
                open.store(false, Ordering::SeqCst);
            }
            kubesup.signal(15);
            assert_eq!(
                kubesup.wait_exit(),
                0,
                "SIGQUIT must stop nginx gracefully: {}",
                kubesup.log()
            );
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn invalid_nginx_configuration_is_never_loaded() {
    in_own_network_with_the_api_server(
        "packaging::example_nginx::invalid_nginx_configuration_is_never_loaded",
        || {
            let _backend = backend(0);
            let namespace = Namespace::new(ApiServer::shared());
            put_backends(&namespace, &BTreeSet::from([0]));
            let annotations =
                json!({"kubesup.dev/config": "nginx-config", "kubesup.dev/bind": "backend:web"});
            let kubesup = start(&namespace, annotations);
            kubesup.wait_ready();

            namespace.config_map(
                "nginx-config",
                json!({"worker_connections": "1024", "fail_timeout": "nonsense"}),
            );

            wait_until(
                "the status reports the failure",
                || kubesup.get("/v1/status").1,
                |status| {
                    status.contains("the check hook exited with status 1")
                        && status.contains("nonsense")
                        && status.contains(" config/nginx.conf:")
                },
            );
            assert_eq!(send_request(), Ok("0".to_owned()));
            let directory = kubesup.file("").with_file_name("nginx");
            let text = std::fs::read_to_string(directory.join("config/nginx.conf"));
            assert!(!text.expect("the previous file").contains("nonsense"));

            namespace.config_map("nginx-config", json!({"worker_connections": "512"}));
            wait_until(
                "nginx is reconfigured",
                || kubesup.log(),
                |log| log.contains("reconfigured the program"),
            );
            assert_eq!(send_request(), Ok("0".to_owned()));

            // The configuration is also valid without members, and nginx then responds with 502.
            put_backends(&namespace, &BTreeSet::new());
            let is_502 = |response: &Result<String, String>| {
                let error = response.as_ref().err();
                error.is_some_and(|error| error.starts_with("HTTP/1.1 502"))
            };
            let _response = wait_until("nginx has no backend", send_request, is_502);
            assert!(listed(&kubesup).is_empty(), "{}", kubesup.log());

            // The check also tests the options of the empty loop.
            namespace.config_map("nginx-config", json!({"fail_timeout": "typo"}));
            kubesup.wait_readyz("fail_timeout=typo");
        },
    );
}

#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn follows_backend_rollout_while_edit_is_pending() {
    in_own_network_with_the_api_server(
        "packaging::example_nginx::follows_backend_rollout_while_edit_is_pending",
        || {
            let _backends: Vec<_> = (0..BACKENDS).map(backend).collect();
            let namespace = Namespace::new(ApiServer::shared());
            put_backends(&namespace, &BTreeSet::from([0]));
            let package = TestDir::copy_of(&repository().join("examples/nginx"));
            let check = include_str!("../../examples/nginx/hooks/check");
            package.write(
                "hooks/check",
                &check.replace("exec ", &format!("{HANG}exec ")),
            );
            let annotations =
                json!({"kubesup.dev/config": "nginx-config", "kubesup.dev/bind": "backend:web"});
            let kubesup = start_package(&namespace, annotations, package.path());
            kubesup.wait_ready();
            let pid = pid_of(&kubesup);

            for (edit, rollout) in BadEdit::ALL.into_iter().zip([[1, 2], [3, 4]]) {
                namespace.config_map("nginx-config", edit.data());
                edit.wait_pending(&kubesup);
                for number in rollout {
                    put_backends(&namespace, &BTreeSet::from([number]));
                    let description = format!("{edit:?}: nginx uses backend {number}");
                    wait_for(&description, DELIVERY_TIMEOUT, || match send_request() {
                        Ok(body) if body == number.to_string() => Ok(()),
                        response => Err((response, kubesup.log())),
                    });
                }
            }
            assert_eq!(pid_of(&kubesup), pid);
        },
    );
}
