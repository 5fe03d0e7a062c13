//! Tests the commands that query Pods from outside the cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use k8s_openapi::api::core::v1::Service;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::forwarding::{ForwardedPod, PortForwardServer};
use crate::support::kubesup::{Kubesup, Outcome, command};
use crate::support::namespace::Namespace;
use crate::support::package::{TestDir, demo_package};

const TOKEN: (&str, &str) = ("HAB_SUP_GATEWAY_AUTH_TOKEN", "s3cret");

/// Starts a supervisor. The returned directory must outlive the supervisor.
pub(super) fn supervisor(greeting: &str, token: Option<&str>) -> (Kubesup, TestDir) {
    let dir = demo_package();
    dir.write(
        "demo.yaml",
        &format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c}}\ndata: {{greeting: '{greeting}'}}\n---\napiVersion: v1\nkind: Pod\n\
             metadata: {{name: demo, annotations: {{kubesup.dev/config: c}}}}\nspec: {{containers: [{{name: demo}}]}}\n"
        ),
    );
    let kubesup = Kubesup::builder()
        .manifests(dir.path())
        .flag("--name", "demo");
    let kubesup = match token {
        Some(token) => kubesup.env(TOKEN.0, token),
        None => kubesup,
    };
    let kubesup = kubesup.start();
    kubesup.wait_ready();
    (kubesup, dir)
}

pub(super) fn pod(name: &'static str, supervisor: Option<&(Kubesup, TestDir)>) -> ForwardedPod {
    ForwardedPod {
        name,
        phase: "Running",
        address: supervisor.map(|(kubesup, _)| kubesup.address().to_owned()),
    }
}

fn run_command(server: &PortForwardServer, args: &[&str], environment: &[(&str, &str)]) -> Outcome {
    let kubeconfig = server.kubeconfig().display().to_string();
    command(
        args,
        &[environment, &[("KUBECONFIG", &kubeconfig)]].concat(),
    )
}

/// Returns the table row of a Pod.
fn row<'o>(outcome: &'o Outcome, pod: &str) -> &'o str {
    let mut rows = outcome.stdout.lines();
    rows.find(|row| row.starts_with(pod))
        .unwrap_or_else(|| panic!("{pod}: {outcome:#?}"))
}

/// Returns the first line under the table that is only about this Pod.
fn error<'o>(outcome: &'o Outcome, pod: &str) -> &'o str {
    let heading = format!("{pod}:");
    let mut lines = outcome.stdout.lines().skip_while(|line| *line != heading);
    lines
        .nth(1)
        .unwrap_or_else(|| panic!("{pod}: {outcome:#?}"))
}

#[test]
fn group_status_marks_differing_and_unreachable_pods() {
    let [first, second, third] = [("a", None), ("a", None), ("b", Some(TOKEN.1))]
        .map(|(greeting, token)| supervisor(greeting, token));
    let three = vec![
        pod("demo-0", Some(&first)),
        pod("demo-1", Some(&second)),
        pod("demo-2", Some(&third)),
    ];
    let server = PortForwardServer::start(three.clone());
    let all = run_command(&server, &["status", "-l", "app=demo"], &[TOKEN]);
    assert_eq!(all.code, Some(0), "{all:#?}");
    assert!(
        !row(&all, "demo-0").contains(" ! ") && row(&all, "demo-2").contains(" ! "),
        "{all:#?}"
    );

    // Without the token, the query of `demo-2` fails.
    let some = run_command(&server, &["status", "demo-0", "demo-2"], &[]);
    assert_eq!(some.code, Some(2), "{some:#?}");
    assert!(
        error(&some, "demo-2").contains("the gateway requires a token"),
        "{some:#?}"
    );
    assert!(!some.stdout.contains("demo-1"), "{some:#?}");

    let mut more = three;
    more.push(pod("demo-3", None));
    more.push(ForwardedPod {
        name: "demo-4",
        phase: "Pending",
        address: None,
    });
    let server = PortForwardServer::start(more);
    let some = run_command(
        &server,
        &["status", "-l", "app=demo", "-o", "wide"],
        &[TOKEN],
    );
    assert_eq!(some.code, Some(2), "{some:#?}");
    assert!(row(&some, "demo-1").contains("running"), "{some:#?}");
    assert!(
        error(&some, "demo-3").contains("cannot reach port 9631: connection refused"),
        "{some:#?}"
    );
    assert!(
        error(&some, "demo-4").contains("the Pod is Pending"),
        "{some:#?}"
    );

    let merged = run_command(&server, &["history", "demo-0", "demo-1", "-o", "json"], &[]);
    assert_eq!(merged.code, Some(0), "{merged:#?}");
    let merged: Value = serde_json::from_str(&merged.stdout).expect("JSON");
    let changes = merged["changes"].as_array().expect("changes");
    let times: Vec<u64> = changes
        .iter()
        .filter_map(|change| change["last_seen_at"].as_u64())
        .collect();
    assert!(times.is_sorted() && times.len() >= 2, "{merged:#}");
    for name in ["demo-0", "demo-1"] {
        assert!(
            changes.iter().any(|change| change["pod"] == name),
            "{merged:#}"
        );
    }
}

#[test]
fn token_goes_to_kubesup_instead_of_probed_sidecar() {
    let running = supervisor("a", Some(TOKEN.1));
    let server = PortForwardServer::start(vec![pod("demo-0", Some(&running))]);
    let status = run_command(&server, &["status", "-l", "app=demo"], &[TOKEN]);
    assert_eq!(status.code, Some(0), "{status:#?}");
}

#[test]
fn group_history_escapes_terminal_controls() {
    let changed = json!([{"object": "c", "key": "k", "change": "\u{1b}]0;title\u{7}"}]);
    let body = json!({"changes": [{"cause": "edit", "changed": changed}]}).to_string();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let hostile = ForwardedPod {
        address: Some(listener.local_addr().expect("an address").to_string()),
        ..pod("demo-0", None)
    };
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        let mut headers = BufReader::new(&stream).lines().map_while(Result::ok);
        headers.find(String::is_empty).expect("a request");
        let length = body.len();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}"
        )
        .expect("a response");
    });
    let server = PortForwardServer::start(vec![hostile]);
    let history = run_command(
        &server,
        &["history", "-l", "app=demo", "--port", "9631"],
        &[],
    );
    assert!(history.stdout.contains("title"), "{history:#?}");
    assert!(
        !history.stdout.contains(['\u{1b}', '\u{7}']),
        "{history:#?}"
    );
}

/// Runs a command against a server that sends these responses in order. Also returns the line of each request.
fn run_with_responses(args: &[&str], responses: &[(&str, Value)]) -> (Outcome, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (dir, address) = (TestDir::new(), listener.local_addr().expect("an address"));
    dir.write(
        "kubeconfig",
        &format!(
            "{{current-context: a, contexts: [{{name: a, context: {{cluster: a}}}}], \
             clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}]}}"
        ),
    );
    let format = |(head, body): &(&str, Value)| {
        format!("HTTP/1.1 {head}\r\nConnection: close\r\n\r\n{body}")
    };
    let responses: Vec<String> = responses.iter().map(format).collect();
    let (sender, requests) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        for response in responses {
            let (mut stream, _) = listener.accept().expect("a connection");
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let mut head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            sender.send(head.remove(0)).expect("a receiver");
            stream.write_all(response.as_bytes()).expect("a response");
        }
    });
    let kubeconfig = dir.path().join("kubeconfig").display().to_string();
    let outcome = command(args, &[("KUBECONFIG", &kubeconfig)]);
    (outcome, requests.try_iter().collect())
}

#[test]
fn status_lists_pods_in_pages_and_repeats_throttled_page() {
    let page = |pod: &str, next: &str| {
        let pod = json!({"metadata": {"name": pod}, "status": {"phase": "Pending"}});
        (
            "200 OK",
            json!({"metadata": {"continue": next}, "items": [pod]}),
        )
    };
    let throttled = ("429 No\r\nRetry-After: 1", json!("later"));
    let responses = [page("demo-0", "second"), throttled, page("demo-1", "")];
    let (outcome, requests) = run_with_responses(&["status", "-l", "app=demo"], &responses);
    for pod in ["demo-0", "demo-1"] {
        assert!(row(&outcome, pod).contains("unknown"), "{outcome:#?}");
    }
    assert!(requests[0].contains("limit=500"), "{requests:?}");
    assert!(requests[1].contains("continue=second"), "{requests:?}");
    assert_eq!(requests[1], requests[2]);
}

#[test]
fn rollout_command_retries_only_with_retry_after() {
    let responses = [
        ("500 No\r\nRetry-After: 0", json!("first")),
        ("503 No", json!("second")),
        ("503 No", json!("third")),
    ];
    let (outcome, _) = run_with_responses(&["rollout", "retry", "--service=demo"], &responses);
    assert_eq!(outcome.code, Some(2), "{outcome:#?}");
    assert!(outcome.log.contains("503 \"second\""), "{outcome:#?}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn selects_pods_by_name_label_and_service() {
    let namespace = Namespace::new(ApiServer::shared());
    for number in 0..2 {
        namespace.member(number, json!({}));
    }
    // The Pod has no node, so port forwarding fails.
    namespace.status("demo-1", json!({"phase": "Running"}));
    namespace.put::<Service>(json!({
        "metadata": {"name": "web"},
        "spec": {"selector": {"app.kubernetes.io/name": "demo"}, "ports": [{"port": 80}]},
    }));
    let kubeconfig = namespace
        .server
        .kubeconfig(User::Admin)
        .display()
        .to_string();
    let common = ["--kubeconfig", &kubeconfig, "-n", &namespace.name];
    let status = |args: &[&str]| command(&[&["status"], args, &common].concat(), &[]);
    for args in [
        &["demo-0", "demo-1"][..],
        &["-l", "app.kubernetes.io/name=demo"],
        &["--service", "web"],
    ] {
        let outcome = status(args);
        assert_eq!(outcome.code, Some(2), "{outcome:#?}");
        for name in ["demo-0", "demo-1"] {
            assert!(row(&outcome, name).contains("unknown"), "{outcome:#?}");
        }
        let is_pending = |name| error(&outcome, name).contains("the Pod is Pending");
        assert!(
            is_pending("demo-0") && !is_pending("demo-1"),
            "{outcome:#?}"
        );
    }
    // A missing Pod, such as a Pod that is being replaced, does not hide the other Pods.
    let outcome = status(&["demo-9", "demo-1"]);
    assert_eq!(outcome.code, Some(2), "{outcome:#?}");
    assert!(
        error(&outcome, "demo-9").contains("Pod not found"),
        "{outcome:#?}"
    );
    assert!(row(&outcome, "demo-1").contains("unknown"), "{outcome:#?}");
    for (args, expected) in [
        (&["-l", "app=nothing"][..], "no active Pod in"),
        (&["--service", "nothing"], "cannot find Service"),
    ] {
        let outcome = status(args);
        assert_eq!(outcome.code, Some(2), "{outcome:#?}");
        assert!(outcome.log.contains(expected), "{outcome:#?}");
    }
}
