//! Tests that other Pods cannot read configuration values, or the output of the program and its hooks.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use crate::support::kubesup::{Kubesup, binary, command};
use crate::support::namespace::{Namespace, POD};
use crate::support::package::{TestDir, demo_package};
use crate::support::pair::released_lease;
use crate::support::{WAIT_TIMEOUT, block_on, wait_until};

/// The start of every secret value.
const MARKER: &str = "s3cr3t";
pub(super) const HIDDEN: &str = "<hidden, see the log>";
/// The mark that kubesup puts before private text internally.
pub(super) const START_MARK: char = '\u{2e04}';

const HOOKS: [&str; 11] = [
    "install",
    "init",
    "run",
    "post-run",
    "health-check",
    "reconfigure",
    "file-updated",
    "pre-stop",
    "post-stop",
    "suitability",
    "check",
];

const HEALTH: &str = "/services/demo/default/health";
const WATCH: &str = "/v1/watch";
/// The routes that quote output.
const QUOTING: [&str; 6] = [
    "/readyz?verbose",
    "/v1/status",
    "/v1/history",
    "/v1/history?limit=100",
    WATCH,
    HEALTH,
];

/// Returns the complete response to a client at another address. A stream ends when it is idle.
fn get_as_neighbor(kubesup: &Kubesup, path: &str, headers: &str) -> String {
    // Requests from other Pods have this address behind an Istio sidecar.
    get_from([127, 0, 0, 6], "localhost", kubesup, path, headers)
}

/// Returns whether a route that quotes output has given its response for the network.
fn is_withheld(path: &str, response: &str) -> bool {
    match path {
        HEALTH => response.contains(HIDDEN),
        "/readyz?verbose" => response.contains("\r\n\r\nreadyz check "),
        _ => response.starts_with("HTTP/1.1 403"),
    }
}

/// Returns every path of the `OpenAPI` description, and the variants with a query.
fn all_paths() -> BTreeSet<String> {
    let description = include_str!("../../config/schemas/openapi.json");
    let description: Value = serde_json::from_str(description).expect("JSON");
    let paths = description["paths"].as_object().expect("paths").keys();
    paths
        .map(|path| path.replace("{svc}/{group}", "demo/default"))
        .map(|path| path.replace("/{org}", ""))
        .chain(QUOTING.map(str::to_owned))
        .collect()
}

/// Returns the responses of all routes to a client at another address.
pub(super) fn neighbor_responses(kubesup: &Kubesup) -> Vec<String> {
    let get = |path: &String| get_as_neighbor(kubesup, path, "");
    all_paths().iter().map(get).collect()
}

fn get_from(source: [u8; 4], host: &str, kubesup: &Kubesup, path: &str, headers: &str) -> String {
    block_on(async {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind((source, 0).into()).expect("an address");
        let address = kubesup.address().replace("0.0.0.0", "127.0.0.1");
        let address = address.parse().expect("an address");
        let mut stream = socket.connect(address).await.expect("a connection");
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nLast-Event-ID: 0\r\n{headers}\r\n"
        );
        stream
            .write_all(request.as_bytes())
            .await
            .expect("a request");
        let (mut bytes, mut idle) = (Vec::new(), WAIT_TIMEOUT);
        while let Ok(Ok(1..)) = timeout(idle, stream.read_buf(&mut bytes)).await {
            if path == WATCH {
                // The stream has no data if the history is empty.
                let has_data = String::from_utf8_lossy(&bytes).contains("data: ");
                idle = Duration::from_millis(if has_data { 500 } else { 3000 });
            }
        }
        let response = String::from_utf8_lossy(&bytes).into_owned();
        assert!(response.starts_with("HTTP/1.1 "), "{path}: {response}");
        response
    })
}

/// Returns a package whose hooks all print the secrets and fail: once, always, or depending on the configuration.
fn leaking_package() -> TestDir {
    let package = demo_package();
    for name in HOOKS {
        let end = match name {
            "install" | "init" | "file-updated" | "reconfigure" => "[ \"$runs\" -gt 1 ]",
            "run" => "{{#if cfg.crash}}exit 1{{/if}}\nexec sleep 1000",
            "check" => "[ {{cfg.greeting}} != reject ]",
            "health-check" => "[ ! -e $RUNS/sick ] || exit 2",
            _ => "exit 2",
        };
        let script = format!(
            "#!/bin/sh\nline=\"{name}:{{{{cfg.password}}}}:$KEY_REF:$ENV_FROM\"\n\
             echo \"$line\"; echo \"$line $(cat {{{{pkg.svc_files_path}}}}/password)\" >&2\necho >> $RUNS/{name}; runs=$(wc -l < $RUNS/{name})\n{end}\n"
        );
        package.write(&format!("hooks/{name}"), &script);
    }
    package
}

#[test]
#[ignore = "needs an API server: run make test"]
fn secrets_in_output_reach_no_event_and_no_neighbor() {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch", "update"]}),
    ]);
    released_lease(&namespace);
    let secret = |name: &str, key: &str, value: &str| {
        let data = json!({key: format!("{MARKER}-{value}")});
        namespace.put::<Secret>(json!({"metadata": {"name": name}, "stringData": data}));
    };
    secret("values", "password", "value");
    secret("files", "password", "file");
    namespace.config_map("demo", json!({"greeting": "hi"}));
    let annotations = json!({
        "kubesup.dev/config": "demo", "kubesup.dev/secrets": "values", "kubesup.dev/files": "secret/files",
        "kubesup.dev/topology": "leader",
    });
    namespace.put::<Pod>(json!({
        "metadata": {"name": POD, "labels": {"app.kubernetes.io/name": "demo"}, "annotations": annotations},
        "spec": {"hostname": POD, "subdomain": "demo", "containers": [{
            "name": "demo", "image": "demo", "envFrom": [{"secretRef": {"name": "env"}}],
            "env": [{"name": "KEY_REF", "valueFrom": {"secretKeyRef": {"name": "env", "key": "key"}}}],
        }]},
    }));
    namespace.address(POD, "10.1.0.1");
    let (package, runs) = (leaking_package(), TestDir::new());
    // The test sets the variables in place of the kubelet.
    let kubesup = namespace
        .kubesup()
        .package(package.path())
        .env("KEY_REF", &format!("{MARKER}-key-ref"))
        .env("ENV_FROM", &format!("{MARKER}-env-from"))
        .env("RUNS", &runs.path().display().to_string())
        .flag("--restart-budget", "unlimited")
        .flag("--stability-window", "3s")
        .flag("--health-check-interval", "1s")
        .start();

    kubesup.wait_readyz("[+]running ok");

    // Waits until localhost and an Event report the hook, then checks everything that a neighbor can read.
    let assert_private = |hook: &str, path: &str, reason: &str| {
        let is_quoted = |text: &String| text.contains(&format!("{hook}:<redacted>:"));
        let local = wait_until(hook, || kubesup.get(path).1, is_quoted);
        let events = || {
            block_on(namespace.api::<Event>().list(&ListParams::default()))
                .expect("Events")
                .items
        };
        let events = wait_until(reason, events, |events| {
            events
                .iter()
                .any(|event| event.reason.as_deref() == Some(reason))
        });
        let pod = block_on(namespace.api::<Pod>().get(POD)).expect("the Pod");
        let responses = neighbor_responses(&kubesup).into_iter();
        for text in responses.chain([format!("{events:?}"), format!("{pod:?}")]) {
            assert!(!text.contains(MARKER), "{hook}: {text}");
        }
        let public = get_as_neighbor(&kubesup, path, "");
        assert!(is_withheld(path, &public), "{path}: {public}");
        // kubesup cannot identify the value from `envFrom`.
        let line = format!("{hook}:<redacted>:<redacted>:{MARKER}-env-from");
        assert!(local.contains(&line), "{local}");
    };
    assert_private("install", "/v1/history", "ProgramFailed");
    assert_private("init", "/v1/history", "ProgramFailed");
    let status = || serde_json::from_str::<Value>(&kubesup.get("/v1/status").1).expect("JSON");
    wait_until("a rollback has a target", status, |status| {
        status["revisions"]["stable"].is_object()
    });
    namespace.config_map("demo", json!({"greeting": "reject"}));
    assert_private("check", "/v1/history", "ConfigurationRejected");
    namespace.config_map("demo", json!({"greeting": "reload"}));
    assert_private("reconfigure", "/v1/history", "ReconfigureFailed");
    secret("files", "password", "renewed");
    let has_run = |hook: &str| runs.path().join(hook).exists();
    wait_until(
        "file-updated has run",
        || has_run("file-updated"),
        |done| *done,
    );
    namespace.config_map("demo", json!({"greeting": "reload", "crash": "yes"}));
    wait_until(
        "kubesup rolls back",
        || kubesup.log(),
        |log| log.contains("rolling back"),
    );
    wait_until(
        "every hook has run",
        || HOOKS.into_iter().find(|hook| !has_run(hook)),
        Option::is_none,
    );
    assert_private("\"run", "/v1/history", "ProgramFailed");
    runs.write("sick", "");
    assert_private("health-check", "/readyz?verbose", "HealthCritical");
    assert_private("health-check", HEALTH, "HealthCritical");
    assert!(get_as_neighbor(&kubesup, HEALTH, "").starts_with("HTTP/1.1 503"));
    let log = kubesup.log();
    assert!(
        log.contains("check:<redacted>:<redacted>:s3cr3t-env-from"),
        "{log}"
    );
    assert!(!log.contains(START_MARK), "{log}");
}

#[test]
#[ignore = "needs an API server: run make test"]
fn config_map_content_reaches_no_event_and_no_neighbor() {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}),
        json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]}),
    ]);
    namespace.config_map("demo", json!({"greeting": MARKER}));
    namespace.config_map("templates", json!({"a.conf": MARKER}));
    namespace.config_map("hooks", json!({"init": format!("#!/bin/sh\n# {MARKER}\n")}));
    namespace.config_map("other", json!({"OTHER": MARKER}));
    namespace.pod(json!({
        "kubesup.dev/config": "demo", "kubesup.dev/templates": "templates", "kubesup.dev/hooks": "hooks",
        "kubesup.dev/env": "other", "kubesup.dev/files": "other",
    }));
    namespace.address(POD, "10.1.0.1");
    let package = demo_package();
    package
        .write("EXPORTS", "greeting=greeting\n")
        .write("RUNTIME_ENVIRONMENT", &format!("PACKAGED={MARKER}\n"));
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();

    let events = || {
        let events = block_on(namespace.api::<Event>().list(&ListParams::default()));
        format!("{:?}", events.expect("Events").items)
    };
    // Returns the paths at which localhost gets the marker. Its request comes first, and fills the response cache.
    let assert_private = || {
        let mut revealing = all_paths();
        revealing.retain(|path| {
            let trusted = get_from([127, 0, 0, 1], "localhost", &kubesup, path, "");
            let public = get_as_neighbor(&kubesup, path, "");
            assert!(!public.contains(MARKER), "{path}: {public}");
            if path.starts_with("/v1/") || ["/census", "/openapi.json"].contains(&path.as_str()) {
                assert!(public.starts_with("HTTP/1.1 403"), "{path}: {public}");
            } else {
                assert_eq!(public.lines().next(), trusted.lines().next(), "{path}");
            }
            trusted.contains(MARKER)
        });
        assert!(!events().contains(MARKER), "{}", events());
        Vec::from_iter(revealing)
    };
    let service = "/services/demo/default";
    let config = format!("{service}/config");
    let with_values = ["/census", "/services", service, &config, "/v1/config"];
    assert_eq!(assert_private(), with_values);

    // Each edit is rejected with an error that quotes it.
    let edits = [
        ("demo", "server.port", "@"),
        ("demo", "a.yaml", "a: !!int @"),
        ("templates", "b.conf", "{{none cfg.a[0] \"@\"}}"),
        ("templates", "c.conf", "{{required \"@\" cfg.none}}"),
        ("hooks", "post-run", "#!/@\n"),
    ];
    for (number, (name, key, text)) in edits.into_iter().enumerate() {
        let marker = format!("{MARKER}{number}");
        namespace.config_map(name, json!({key: text.replace('@', &marker)}));
        let status = || kubesup.get("/v1/status").1;
        wait_until(key, status, |status| status.contains(&marker));
        wait_until(key, events, |events| events.contains(key));
        assert_private();
        namespace.config_map(name, json!({}));
        kubesup.wait_readyz("[+]config ok");
    }
    assert!(!kubesup.log().contains(START_MARK), "{}", kubesup.log());
}

#[test]
#[ignore = "needs an API server: run make test"]
fn names_of_objects_and_keys_reach_no_neighbor() {
    let namespace = Namespace::granting(&[
        json!({"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["list", "watch"]}),
    ]);
    let [values, files] = ["values", "files"].map(|name| format!("{MARKER}-{name}"));
    let key = format!("{MARKER}-key");
    namespace.config_map(&values, json!({&key: "a"}));
    namespace.put::<Secret>(json!({"metadata": {"name": files}, "stringData": {&key: "a"}}));
    namespace
        .pod(json!({"kubesup.dev/config": values, "kubesup.dev/files": format!("secret/{files}")}));
    namespace.address(POD, "10.1.0.1");
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    namespace.config_map(&values, json!({format!("{key}.yaml"): "a: ["}));
    kubesup.wait_readyz(&key);
    for path in ["/v1/status", "/v1/history", "/census", "/metrics"] {
        assert!(kubesup.get(path).1.contains(MARKER), "{path}");
    }
    for response in neighbor_responses(&kubesup) {
        assert!(!response.contains(MARKER), "{response}");
    }
}

#[test]
fn token_and_control_socket_give_access_to_output() {
    let package = demo_package();
    package
        .write(
            "hooks/health-check",
            &format!("#!/bin/sh\necho {MARKER}\nexit 2\n"),
        )
        .write(
            "hooks/post-run",
            &format!("#!/bin/sh\necho {MARKER}\nexit 2\n"),
        );
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo");
    let kubesup = kubesup.env("HAB_SUP_GATEWAY_AUTH_TOKEN", "token").start();
    for path in QUOTING {
        let with_token = || get_as_neighbor(&kubesup, path, "Authorization: Bearer token\r\n");
        let response = wait_until(path, with_token, |text| text.contains(MARKER));
        assert!(!response.contains(START_MARK), "{response}");
        assert!(
            !get_as_neighbor(&kubesup, path, "").contains(MARKER),
            "{path}"
        );
    }
    let health = kubesup.run_subcommand(&["status"]).stdout;
    assert!(
        health.contains(&format!("first health check yet: {MARKER} (")),
        "{health}"
    );
}

/// With DNS rebinding, a website reaches a port-forward from localhost, under the website's own name.
#[test]
fn localhost_client_with_foreign_host_gets_no_output() {
    let package = demo_package();
    let hook = format!("#!/bin/sh\necho {MARKER}\nexit 2\n");
    package.write("hooks/health-check", &hook);
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .env("HAB_LISTEN_HTTP", "0.0.0.0:0")
        .start();
    for path in ["/readyz?verbose", "/v1/status", HEALTH] {
        let get = |host| get_from([127, 0, 0, 1], host, &kubesup, path, "");
        wait_until(path, || get("localhost:9631"), |text| text.contains(MARKER));
        let response = get("evil.example:9631");
        assert!(
            is_withheld(path, &response) && !response.contains(MARKER),
            "{response}"
        );
    }
}

#[test]
fn history_shows_config_map_values_only_to_trusted_clients() {
    let dir = demo_package();
    let configure = |age: &str| {
        let annotations = json!({
            "kubesup.dev/config": "demo", "kubesup.dev/secrets": "demo", "kubesup.dev/files": "secret/demo",
        });
        let objects = [
            json!({"kind": "ConfigMap", "metadata": {"name": "demo"}, "data": {"greeting": format!("{age}-value")}}),
            json!({"kind": "Secret", "metadata": {"name": "demo"}, "stringData": {"greeting": format!("{MARKER}-{age}")}}),
            json!({"kind": "Pod", "metadata": {"name": POD, "annotations": annotations}, "spec": {"containers": [{"name": "demo"}]}}),
        ];
        dir.write(
            "demo.yaml",
            &objects.map(|it| it.to_string()).join("\n---\n"),
        );
    };
    configure("old");
    let builder = || {
        Kubesup::builder()
            .manifests(dir.path())
            .flag("--name", "demo")
    };
    let kubesup = builder().start();
    let redacted = builder().env("HAB_FEAT_REDACT_HTTP", "1").start();
    kubesup.wait_ready();
    redacted.wait_ready();
    configure("new");
    for kubesup in [&kubesup, &redacted] {
        let history = || kubesup.get("/v1/history").1;
        wait_until("both edits are recorded", history, |text| {
            text.matches(r#""change":"changed""#).count() >= 3
        });
    }
    // The Pod has a Secret, which does not hide the lines of a ConfigMap from a pipeline.
    let root = kubesup.root_path().display().to_string();
    let history = command(&["history"], &[("KUBESUP_ROOT", &root)]).stdout;
    assert!(
        history.contains(" -1: old-value\n") && history.contains(" +1: new-value\n"),
        "{history}"
    );
    let history = kubesup.run_subcommand(&["history"]).stdout;
    assert!(!history.contains(MARKER), "{history}");
    let mut others = neighbor_responses(&kubesup);
    others.extend(QUOTING.map(|path| get_from([127, 0, 0, 1], "localhost", &redacted, path, "")));
    for text in others {
        assert!(
            !["old-value", "new-value", MARKER]
                .iter()
                .any(|it| text.contains(it)),
            "{text}"
        );
    }
}

#[test]
fn commands_print_output_of_pod_with_secret_volume_only_on_request() {
    for (volume, is_secret) in [("secret", true), ("emptyDir", false)] {
        let dir = demo_package();
        let hook = format!("#!/bin/sh\necho {MARKER}\nexit 2\n");
        dir.write("hooks/health-check", &hook)
            .write("hooks/post-run", &hook);
        let source = if is_secret {
            json!({"secretName": "password", "optional": true})
        } else {
            json!({})
        };
        let spec =
            json!({"containers": [{"name": "demo"}], "volumes": [{"name": "a", volume: source}]});
        let pod = json!({"kind": "Pod", "metadata": {"name": POD}, "spec": spec});
        dir.write("demo.yaml", &pod.to_string());
        let kubesup = Kubesup::builder()
            .manifests(dir.path())
            .flag("--name", "demo")
            .flag("--reconfigure", &format!("http://127.0.0.1:1/{MARKER}"))
            .start();
        kubesup.wait_readyz(MARKER);
        let history = || kubesup.get("/v1/history").1;
        wait_until("post-run has failed", history, |it| it.contains(MARKER));
        let root = kubesup.root_path().display().to_string();
        for subcommand in [
            &["reconfigure"][..],
            &["status"],
            &["status", "-ojson"],
            &["history"],
        ] {
            let print = |flags: &[&str]| {
                let outcome = command(&[subcommand, flags].concat(), &[("KUBESUP_ROOT", &root)]);
                outcome.stdout + &outcome.log
            };
            let (piped, requested) = (print(&[]), print(&["--show-output"]));
            assert_eq!(piped.contains(MARKER), !is_secret, "{piped}");
            assert_eq!(piped.contains("--show-output"), is_secret, "{piped}");
            assert!(requested.contains(MARKER), "{requested}");
        }
        for (ci, is_shown) in [("", true), ("true", !is_secret)] {
            let status = format!("'{}' status", binary().display());
            #[expect(clippy::disallowed_methods, reason = "script is a child of the test")]
            let terminal = std::process::Command::new("script")
                .args(["--quiet", "--command", &status, "/dev/null"])
                .envs([("KUBESUP_ROOT", root.as_str()), ("CI", ci)])
                .output()
                .expect("script, from util-linux");
            let text = String::from_utf8_lossy(&terminal.stdout);
            assert_eq!(text.contains(MARKER), is_shown, "{text}");
        }
    }
}
