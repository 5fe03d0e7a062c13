//! Tests kubesup against a server that is not an API server or that sends endless events.
//!
//! kubesup must keep responding to probes, back off, and never send its token to another host.

use std::io::Write as _;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::mock_api_server::{MockApiServer, write_http_response};
use crate::support::namespace::{POD, SERVICE};
use crate::support::package::{TestDir, demo_package};
use crate::support::timing::time_without_cpu_wait;
use crate::support::wait_until;

/// Returns a builder for kubesup in Pod `demo-0` with this server as its API server.
fn kubesup(dir: &TestDir, server: &MockApiServer) -> Builder {
    let address = server.address;
    let kubeconfig = format!(
        "{{current-context: a, contexts: [{{name: a, context: {{cluster: a, user: a}}}}], \
         clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}], users: [{{name: a, user: {{token: secret}}}}]}}"
    );
    dir.write("kubeconfig", &kubeconfig);
    let kubeconfig = dir.path().join("kubeconfig").display().to_string();
    Kubesup::builder()
        .flag("--kubeconfig", &kubeconfig)
        .env("POD_NAMESPACE", "shop")
        .env("POD_NAME", POD)
}

/// The period during which requests are counted.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(15);

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures a request rate in real time"
)]
fn invalid_responses_back_off_without_following_redirects() {
    let redirect_target =
        MockApiServer::start(|_, stream| write_http_response(stream, "200 OK", ""));
    let to = format!("302 Found\r\nLocation: http://{}/", redirect_target.address);
    let redirects = MockApiServer::start(move |_, stream| write_http_response(stream, &to, ""));
    let html = "200 OK\r\nContent-Type: text/html";
    let pages = MockApiServer::start(move |_, stream| {
        write_http_response(stream, html, "<html>log in</html>");
    });
    let package = demo_package();
    let dirs = [TestDir::new(), TestDir::new()];
    let servers = [
        (&redirects, "302 found to http://127.0.0.1:"),
        (&pages, "200 with text/html instead of JSON"),
    ];
    let running: Vec<_> = dirs
        .iter()
        .zip(servers)
        .map(|(dir, (server, expected))| {
            let kubesup = kubesup(dir, server).package(package.path()).start();
            (kubesup, server, expected)
        })
        .collect();
    let began = Instant::now();
    for (kubesup, _, expected) in &running {
        kubesup.wait_readyz(expected);
        assert_eq!(kubesup.get("/livez").0, 200);
    }
    std::thread::sleep(OBSERVATION_PERIOD.saturating_sub(began.elapsed()));
    for (kubesup, server, _) in &running {
        let requests = server.requests();
        // The retry delays are 1 s, 2 s, 4 s and 8 s, each with 80% jitter.
        assert!(
            (2..=8).contains(&requests.len()),
            "{requests:#?}\n{}",
            kubesup.log()
        );
    }
    assert_eq!(redirect_target.requests(), Vec::<String>::new());
}

fn list(kind: &str, items: &[Value]) -> String {
    json!({"kind": kind, "apiVersion": "v1", "metadata": {"resourceVersion": "100"}, "items": items}).to_string()
}

#[test]
#[ignore = "needs time to run under load: run make test"]
fn probes_stay_fast_at_10000_events_per_second() {
    let pod = json!({
        "metadata": {"name": POD, "namespace": "shop", "uid": "u-1", "labels": {"app.kubernetes.io/name": "demo"}, "annotations": {"kubesup.dev/config": "conf"}},
        "spec": {"hostname": POD, "subdomain": SERVICE, "containers": [{"name": "demo", "image": "demo"}]},
        "status": {"podIP": "10.1.0.1", "podIPs": [{"ip": "10.1.0.1"}]},
    });
    let slice = json!({"metadata": {"name": "demo-1"}, "addressType": "IPv4", "endpoints": []});
    let server = MockApiServer::start(move |target, stream| {
        let path = target.split('?').next().unwrap_or_default();
        if target.contains("sendInitialEvents") {
            return write_http_response(stream, "422 Unprocessable Entity", "{}");
        }
        let is_watch = target.contains("watch=true");
        if !is_watch {
            let body = match path.rsplit('/').next().unwrap_or_default() {
                "pods" => list("PodList", std::slice::from_ref(&pod)),
                "endpointslices" => list("EndpointSliceList", std::slice::from_ref(&slice)),
                _ => list(
                    "ConfigMapList",
                    &[
                        json!({"metadata": {"name": "conf", "resourceVersion": "100"}, "data": {"greeting": "hi"}}),
                    ],
                ),
            };
            return write_http_response(stream, "200 OK\r\nContent-Type: application/json", &body);
        }
        let _ = write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"
        );
        let mut version = 100;
        let mut disconnected = !path.ends_with("/configmaps");
        while !disconnected {
            let mut lines = String::new();
            for _ in 0..100 {
                version += 1;
                let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf", "namespace": "shop", "resourceVersion": version.to_string()}, "data": {"greeting": format!("hi {version}")}});
                lines += &json!({"type": "MODIFIED", "object": object}).to_string();
                lines.push('\n');
            }
            disconnected = stream.write_all(lines.as_bytes()).is_err();
            std::thread::sleep(Duration::from_millis(10));
        }
        std::thread::sleep(Duration::from_secs(60));
    });
    let (package, dir) = (demo_package(), TestDir::new());
    let kubesup = kubesup(&dir, &server).package(package.path()).start();
    kubesup.wait_ready();
    wait_until(
        "edits arrive",
        || kubesup.config(),
        |config| {
            config["greeting"]
                .as_str()
                .is_some_and(|text| text.starts_with("hi "))
        },
    );
    let mut times: Vec<_> = (0..100)
        .map(|_| {
            let (response, took) = time_without_cpu_wait(kubesup.pid(), || kubesup.get("/livez"));
            assert_eq!(response.0, 200);
            std::thread::sleep(Duration::from_millis(30));
            took
        })
        .collect();
    times.sort();
    // Use the 90th percentile, because other tests may load the machine.
    assert!(times[90] < Duration::from_millis(100), "{times:?}");
}
