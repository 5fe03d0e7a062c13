//! Tests kubesup against a server that is not an API server or that sends endless events.
//!
//! kubesup must keep responding to probes, back off, and never send its token to another host.

use std::io::Write as _;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::{POD, SERVICE};
use crate::support::own_time::own_time;
use crate::support::package::{Folder, demo_package};
use crate::support::strange::{Strange, whole};
use crate::support::wait_until;

/// Returns a builder for kubesup in Pod `demo-0` with this server as its API server.
fn kubesup(folder: &Folder, server: &Strange) -> Builder {
    let address = server.address;
    let kubeconfig = format!(
        "{{current-context: a, contexts: [{{name: a, context: {{cluster: a, user: a}}}}], \
         clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}], users: [{{name: a, user: {{token: secret}}}}]}}"
    );
    folder.write("kubeconfig", &kubeconfig);
    let kubeconfig = folder.path().join("kubeconfig").display().to_string();
    Kubesup::builder()
        .flag("--kubeconfig", &kubeconfig)
        .env("POD_NAMESPACE", "shop")
        .env("POD_NAME", POD)
}

/// The period during which requests are counted.
const LOOK: Duration = Duration::from_secs(15);

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the test measures a request rate in real time"
)]
fn invalid_responses_back_off_without_following_redirects() {
    let elsewhere = Strange::start(|_, stream| whole(stream, "200 OK", ""));
    let to = format!("302 Found\r\nLocation: http://{}/", elsewhere.address);
    let redirects = Strange::start(move |_, stream| whole(stream, &to, ""));
    let html = "200 OK\r\nContent-Type: text/html";
    let pages = Strange::start(move |_, stream| whole(stream, html, "<html>log in</html>"));
    let package = demo_package();
    let folders = [Folder::new(), Folder::new()];
    let servers = [
        (&redirects, "302 found to http://127.0.0.1:"),
        (&pages, "200 with text/html instead of JSON"),
    ];
    let running: Vec<_> = folders
        .iter()
        .zip(servers)
        .map(|(folder, (server, words))| {
            let kubesup = kubesup(folder, server).package(package.path()).start();
            (kubesup, server, words)
        })
        .collect();
    let began = Instant::now();
    for (kubesup, _, words) in &running {
        kubesup.wait_readyz(words);
        assert_eq!(kubesup.get("/livez").0, 200);
    }
    std::thread::sleep(LOOK.saturating_sub(began.elapsed()));
    for (kubesup, server, _) in &running {
        let asked = server.asked();
        // The retry delays are 1 s, 2 s, 4 s and 8 s, each with 80% jitter.
        assert!(
            (2..=8).contains(&asked.len()),
            "{asked:#?}\n{}",
            kubesup.log()
        );
    }
    assert_eq!(elsewhere.asked(), Vec::<String>::new());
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
    let server = Strange::start(move |target, stream| {
        let path = target.split('?').next().unwrap_or_default();
        if target.contains("sendInitialEvents") {
            return whole(stream, "422 Unprocessable Entity", "{}");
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
            return whole(stream, "200 OK\r\nContent-Type: application/json", &body);
        }
        let _ = write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n"
        );
        let mut version = 100;
        let mut went = !path.ends_with("/configmaps");
        while !went {
            let mut lines = String::new();
            for _ in 0..100 {
                version += 1;
                let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf", "namespace": "shop", "resourceVersion": version.to_string()}, "data": {"greeting": format!("hi {version}")}});
                lines += &json!({"type": "MODIFIED", "object": object}).to_string();
                lines.push('\n');
            }
            went = stream.write_all(lines.as_bytes()).is_err();
            std::thread::sleep(Duration::from_millis(10));
        }
        std::thread::sleep(Duration::from_secs(60));
    });
    let (package, folder) = (demo_package(), Folder::new());
    let kubesup = kubesup(&folder, &server).package(package.path()).start();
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
            let (answer, took) = own_time(kubesup.pid(), || kubesup.get("/livez"));
            assert_eq!(answer.0, 200);
            std::thread::sleep(Duration::from_millis(30));
            took
        })
        .collect();
    times.sort();
    // Use the 90th percentile, because other tests may load the machine.
    assert!(times[90] < Duration::from_millis(100), "{times:?}");
}
