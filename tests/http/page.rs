//! Tests the web page at `/` in a real browser.

mod failures;
mod updates;

use std::fmt::Write as _;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::browser::{Browser, WIDE};
use crate::support::kubesup::{Builder, Kubesup};
use crate::support::namespace::{Namespace, minimal_rules};
use crate::support::network::in_own_network_with_the_api_server;
use crate::support::package::{HEALTH_CHECK, RECONFIGURE, TestDir, demo_package};
use crate::support::pair::{LEASE, released_lease};
use crate::support::port::Port;
use crate::support::{repository, wait_for, wait_until};

const TOKEN: &str = "HAB_SUP_GATEWAY_AUTH_TOKEN";

/// A value that would visibly change the page if it were interpreted as HTML.
const HTML_INJECTION: &str = "<img src=x onerror=document.title=1><b>bold</b>";

/// Returns the demo package with the given greeting and `others` additional members. Every third member is not ready.
fn demo(greeting: &str, others: usize) -> TestDir {
    let dir = demo_package();
    dir.write("hooks/reconfigure", RECONFIGURE)
        .write("hooks/health-check", HEALTH_CHECK);
    write_greeting(&dir, greeting);
    let mut group = "apiVersion: v1\nkind: Service\nmetadata: {name: demo}\nspec: {clusterIP: None}\n---\n\
        apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: demo}\nspec:\n  serviceName: demo\n  selector: {}\n  template:\n    \
        metadata:\n      annotations: {kubesup.dev/config: demo-config}\n    spec:\n      containers: [{name: demo}]\n"
        .to_owned();
    for other in 1..=others {
        let name = if other % 50 == 1 {
            format!("a-name-as-long-as-a-name-of-a-pod-can-be-which-fits-no-column-{other}")
        } else {
            format!("demo-{other}")
        };
        let _ = write!(
            group,
            "---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\naddressType: IPv4\n\
             metadata: {{name: demo-{other}, labels: {{kubernetes.io/service-name: demo}}}}\n\
             endpoints: [{{addresses: [10.0.{}.{}], conditions: {{ready: {}, serving: {}}}, targetRef: {{kind: Pod, name: {name}, uid: uid-{other}}}}}]\n",
            other / 250,
            other % 250 + 1,
            // With `publishNotReadyAddresses`, only `serving` shows that a Pod is not ready.
            other % 6 != 0,
            other % 3 != 0
        );
    }
    dir.write("group.yaml", &group);
    dir
}

fn write_greeting(dir: &TestDir, greeting: &str) {
    let greeting = serde_json::to_string(greeting).expect("JSON");
    dir.write(
        "config-map.yaml",
        &format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: demo-config}}\ndata:\n  app.toml: |\n    greeting = {greeting}\n"),
    );
}

fn local(dir: &TestDir) -> Builder {
    Kubesup::builder().manifests(dir.path())
}

/// Starts kubesup, waits until it is ready, and opens the page in a browser.
fn open(builder: Builder) -> (Kubesup, Browser) {
    let kubesup = builder.start();
    kubesup.wait_ready();
    let browser = Browser::at(kubesup.address());
    browser.wait_text("#live", "live");
    (kubesup, browser)
}

/// Returns the ID of the revision in this state.
fn revision(kubesup: &Kubesup, state: &str) -> String {
    let status: Value = serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON");
    let id = status["revisions"][state]["id"].as_str();
    id.expect("a revision").to_owned()
}

fn assert_accessible(browser: &Browser) {
    assert_eq!(browser.accessibility_violations(), json!([]));
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn page_shows_status_and_escapes_untrusted_text() {
    let dir = demo(HTML_INJECTION, 2);
    let (kubesup, browser) = open(local(&dir));
    assert_eq!(browser.text("#readiness"), "READY");
    let pid = kubesup.main_pid().to_string();
    for (selector, parts) in [
        ("h1", &["demo.default"][..]),
        ("#reasons", &[&*pid, "Health is OK", "✓ synced"]),
        ("#health", &["OK"]),
        (
            "#members",
            &["3 ready", "demo-0 this Pod", "demo-2", "10.0.0.3"],
        ),
        (
            "#config",
            &[
                HTML_INJECTION,
                "ConfigMap default/demo-config, key app.toml",
                "server.port",
                "8080",
                "default.toml",
            ],
        ),
        (
            "#changes",
            &["app.toml", "4 files", "first start", "applied"],
        ),
        ("#watches", &["does not watch a cluster"]),
        (
            "#routes",
            &["/readyz?verbose", "/services/demo/default", "/metrics"],
        ),
    ] {
        let text = browser.text(selector);
        for part in parts {
            assert!(text.contains(part), "{part:?} is not in {selector}: {text}");
        }
    }
    assert_eq!(
        browser.run("return [document.images.length, document.querySelector('b'), document.title]"),
        json!([0, null, "✓ demo.default"])
    );
    assert_accessible(&browser);
    assert_eq!(browser.console_errors(), Vec::<String>::new());
}

/// Returns a member that listens on its own address and the default port, as in a cluster. Requires a separate network
/// namespace.
fn member_at(namespace: &Namespace<'_>, number: u8) -> Builder {
    namespace
        .kubesup()
        .env("POD_NAME", &format!("demo-{number}"))
        .env("HAB_LISTEN_HTTP", &format!("{}:9631", address_of(number)))
}

fn address_of(number: u8) -> String {
    format!("10.213.0.{}", number + 1)
}

/// Creates Pods with the given annotations and an EndpointSlice that lists them.
fn members(namespace: &Namespace<'_>, annotations: &[Value]) {
    let endpoints: Vec<Value> = (0..)
        .zip(annotations)
        .map(|(number, annotations)| {
            let pod = namespace.member(number, annotations.clone()).metadata;
            let (name, address) = (pod.name.expect("a name"), address_of(number));
            namespace.address(&name, &address);
            json!({"addresses": [address], "targetRef": {"kind": "Pod", "name": name, "uid": pod.uid}})
        })
        .collect();
    namespace.endpoints(&[]);
    namespace.put::<EndpointSlice>(json!({
        "metadata": {"name": "demo-1", "labels": {"kubernetes.io/service-name": "demo"}}, "addressType": "IPv4", "endpoints": endpoints,
    }));
}

#[test]
#[ignore = "needs an API server and a browser: run make test-system"]
fn page_shows_command_to_compare_revisions() {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&[]);
    members(&namespace, &[json!({}), json!({})]);
    let package = demo_package();
    let kubesup = namespace.kubesup().package(package.path());
    let kubesup = kubesup.env(TOKEN, "geheim").start();
    kubesup.wait_ready();
    let browser = Browser::at(kubesup.address());
    browser.wait_text("#lock", "token");
    browser.press("geheim\u{e007}");
    browser.wait_text("#members", "kubesup status --service demo");
    assert_accessible(&browser);
}

/// If `KUBESUP_WRITE_DOCS` is set, this test also writes the screenshots for the documentation.
#[test]
#[ignore = "needs an API server, root and Debian programs: run make test-system"]
fn cluster_page_shows_leader_and_watch_ages() {
    let test = "http::page::cluster_page_shows_leader_and_watch_ages";
    in_own_network_with_the_api_server(test, check_group_with_leader);
}

fn check_group_with_leader() {
    let namespace = Namespace::named(ApiServer::shared(), "web".to_owned());
    let watch_rule = |resource: &str, names: &[&str]| json!({"apiGroups": [""], "resources": [resource], "resourceNames": names, "verbs": ["list", "watch"]});
    namespace.role(minimal_rules(&[
        watch_rule("configmaps", &["demo-base", "demo-config"]),
        watch_rule("secrets", &["demo-passwords"]),
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": [LEASE], "verbs": ["list", "watch", "update"]}),
    ]));
    released_lease(&namespace);
    let base = "greeting = \"hello\"\n[server]\nport = 8080\nthreads = 4\n";
    namespace.config_map("demo-base", json!({"app.toml": base}));
    namespace.config_map("demo-config", json!({"server.threads": "8"}));
    let passwords = json!({"metadata": {"name": "demo-passwords"}, "stringData": {"database.password": "geheim-0815"}});
    namespace.put::<Secret>(passwords);
    let annotations = json!({
        "kubesup.dev/config": "demo-base,demo-config", "kubesup.dev/secrets": "demo-passwords", "kubesup.dev/topology": "leader",
    });
    let three: Vec<Value> = vec![annotations; 3];
    members(&namespace, &three);
    let package = TestDir::new();
    package
        .write(
            "config/app.conf",
            "greeting={{cfg.greeting}}\nserver={{cfg.server.port}}/{{cfg.server.threads}}\n",
        )
        .write("hooks/run", "#!/bin/sh\nexec sleep 1000\n")
        .write("hooks/reconfigure", "#!/bin/sh\n")
        .write(
            "hooks/check",
            "#!/bin/sh\n! grep geheim {{pkg.svc_config_path}}/app.conf\n",
        )
        .write(
            "hooks/health-check",
            "#!/bin/sh\necho 12 connections, none waits\n",
        );
    // No controller removes the endpoints, so each shutdown would wait for the drain timeout.
    let member = |number| {
        let member = member_at(&namespace, number).flag("--drain-timeout", "0s");
        member.package(package.path())
    };
    let kubesup = member(0).env("HAB_LISTEN_HTTP", "0.0.0.0:9632").start();
    kubesup.wait_ready();
    // `kubectl port-forward` also connects from loopback.
    let browser = Browser::at("127.0.0.1:9632");
    browser.wait_text("#live", "live");
    let _others = [1, 2].map(|number| member(number).start());
    let greeting = "Hello from a ConfigMap";
    namespace.config_map(
        "demo-config",
        json!({"server.threads": "8", "greeting": greeting}),
    );

    browser.wait_text("#config", greeting);
    browser.wait_text("#changes", "reconfigure");
    browser.wait_text("#health", "12 connections");
    let members = browser.wait_text("#members", "leader");
    assert!(
        members.contains("3 ready") && members.contains("follower"),
        "{members}"
    );
    let status: Value = wait_until(
        "the edit is applied",
        || {
            serde_json::from_str(&kubesup.run_subcommand(&["status", "-ojson"]).stdout)
                .expect("JSON")
        },
        |it: &Value| it["revisions"]["applied"]["id"] == it["revisions"]["latest"]["id"],
    );
    let revision = status["revisions"]["applied"]["id"].as_str();
    browser.wait_text("#members", revision.expect("a revision"));
    let watches = browser.text("#watches");
    for watch in [
        "this Pod",
        "EndpointSlices",
        "ConfigMap",
        "Secret",
        "Lease",
        " s ago",
    ] {
        assert!(watches.contains(watch), "{watch}: {watches}");
    }
    let metadata = browser.text("#metadata");
    assert!(
        metadata.contains("web/demo-0") && metadata.contains(env!("CARGO_PKG_VERSION")),
        "{metadata}"
    );
    let text = browser
        .run("return document.documentElement.textContent")
        .to_string();
    assert!(
        text.contains("<redacted>") && !text.contains("geheim"),
        "{text}"
    );

    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        let images = repository().join("docs/images");
        let height = browser.run("return document.documentElement.scrollHeight");
        let height = height
            .as_u64()
            .and_then(|height| u32::try_from(height).ok());
        browser.resize((WIDE.0, height.expect("a height")));
        for (scheme, name) in [("light", "page.webp"), ("dark", "page-dark.webp")] {
            browser.prefer(scheme);
            std::fs::write(images.join(name), browser.screenshot("webp")).expect("a screenshot");
        }
    }

    drop(browser);
    check_page_at_pod_address(greeting);
}

/// Checks that a browser on the network gets only the readiness.
fn check_page_at_pod_address(greeting: &str) {
    let browser = Browser::at(&format!("{}:9632", address_of(0)));
    browser.wait_text("#readiness", "READY");
    browser.wait_text("main", "kubectl port-forward");
    assert_eq!(
        browser.run("return document.getElementById('forbidden').hidden"),
        false
    );
    let text = browser
        .run("return document.documentElement.textContent")
        .to_string();
    assert!(
        ["geheim", "demo-config", greeting]
            .iter()
            .all(|it| !text.contains(it)),
        "{text}"
    );
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn edits_and_rejections_appear_without_page_reload() {
    let dir = demo("hi", 0);
    let (kubesup, browser) = open(local(&dir).flag("--health-check-interval", "1s"));
    browser.run("window.mark = 'the same page'");
    write_greeting(&dir, "hey");
    browser.wait_text("#config", "hey");
    browser.wait_text("#changes", "reconfigure");

    dir.write("config/app.conf", "{{#if}}");
    let why = browser.wait_text("#failure", "The edit was rejected");
    assert!(why.contains("config/app.conf"), "{why}");
    browser.wait_text("#changes", "rejected");
    let (error, page) = (browser.text("#failure .error"), browser.text("body"));
    assert_eq!(page.matches(&error).count(), 1, "{page}");
    assert_eq!(browser.text("#readiness"), "READY");
    assert_accessible(&browser);

    // A health result is not a history change. The page polls periodically and when it becomes visible again.
    std::fs::write(kubesup.file("var/sick"), "the database is away\n").expect("a file");
    wait_until(
        "the page shows the health and the check output",
        || {
            browser.run("document.dispatchEvent(new Event('visibilitychange'))");
            browser.text("#health")
        },
        |text| text.contains("CRITICAL") && text.contains("the database is away"),
    );
    assert_eq!(browser.text("#readiness"), "NOT READY");
    assert_eq!(browser.run("return window.mark"), "the same page");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn lost_connection_is_shown_until_reconnected() {
    let dir = demo("hi", 0);
    let port = Port::reserve();
    let address = port.address();
    let local = || local(&dir).env("HAB_LISTEN_HTTP", &address);
    let (kubesup, browser) = open(local());
    assert_eq!(browser.text("#outage"), "");

    drop(kubesup);
    let cut = browser.wait_text("#outage", "Connection lost. Showing data from ");
    assert!(cut.contains("Reconnecting"), "{cut}");
    browser.wait_text("#readiness", "Last known: ");
    assert_eq!(browser.text("#live"), "");
    assert!(
        browser.text("#config").contains("hi"),
        "the last known data stays visible"
    );
    assert_accessible(&browser);

    // Cause as many failed attempts as a long outage does.
    browser.run(
        "const send = fetch;
         window.failures = 0;
         window.fetch = (...request) => send(...request).catch(error => { failures++; throw error; });",
    );
    wait_until(
        "ten attempts fail",
        || browser.run("document.dispatchEvent(new Event('visibilitychange')); return failures"),
        |failures| failures.as_u64() >= Some(10),
    );
    let kubesup = local().start();
    kubesup.wait_ready();
    wait_for(
        "the page shows READY again",
        Duration::from_secs(10),
        || {
            let word = browser.text("#readiness");
            (word == "READY").then_some(()).ok_or(word)
        },
    );
    browser.wait_text("#live", "live");
    assert_eq!(browser.text("#outage"), "");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn page_follows_system_color_scheme() {
    let dir = demo("Hello from a ConfigMap", 2);
    let (_kubesup, browser) = open(local(&dir));
    let capture = |scheme| {
        browser.prefer(scheme);
        let colors = browser.run("const body = getComputedStyle(document.body); return [body.backgroundColor, body.color]");
        (colors, browser.screenshot("webp"))
    };
    let (light, dark) = (capture("light"), capture("dark"));
    assert_ne!(light.0, dark.0);
    assert!(light.1 != dark.1, "the screenshots are identical");
    // The dark color scheme needs a separate contrast check.
    assert_accessible(&browser);
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn large_group_fits_narrow_window() {
    let dir = demo(&"long".repeat(200), 299);
    let (_kubesup, browser) = open(local(&dir));
    assert!(browser.fits_phone());
    let members = browser.text("#members");
    assert!(members.contains("201 ready, 99 not ready"), "{members}");
    assert!(!members.contains("demo-298"), "{members}");
    assert_accessible(&browser);
    // Use only the keyboard.
    browser.run("document.getElementById('members-all').focus()");
    browser.press("\u{e007}");
    browser.wait_text("#members", "demo-298");
    assert_eq!(
        browser.run("return document.activeElement.id"),
        "members-all"
    );
    assert!(browser.fits_phone());
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn page_without_token_shows_only_readiness_and_prompt() {
    let dir = demo("hi", 1);
    let kubesup = local(&dir).env(TOKEN, "geheim-0815ü").start();
    let browser = Browser::at(kubesup.address());
    wait_until(
        "the page shows READY",
        || browser.text("#readiness"),
        |word| word == "READY",
    );
    let text = browser.text("body");
    for hidden in ["demo", "greeting", "pid", "10.0.0", "/services"] {
        assert!(!text.contains(hidden), "{hidden}: {text}");
    }
    assert_accessible(&browser);

    browser.press("guess\u{e007}");
    browser.wait_text("#lock", "Invalid token.");
    browser.press("geheim-0815ü\u{e007}");
    browser.wait_text("#config", "greeting");
    browser.wait_text("#live", "live");
    browser.reload();
    browser.wait_text("#config", "greeting");
    assert_eq!(
        browser
            .run("return [localStorage.length, document.cookie, location.href.includes('geheim')]"),
        json!([0, "", false])
    );

    browser.click("#forget");
    browser.wait_text("#lock", "token");
    let text = browser.run("return document.body.textContent");
    assert!(!text.to_string().contains("greeting"), "{text}");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn redacted_data_is_not_shown() {
    let dir = demo("hi", 1);
    let (_kubesup, browser) = open(local(&dir).env("HAB_FEAT_REDACT_HTTP", "1"));
    for selector in ["#config", "#members"] {
        let text = browser.text(selector);
        assert!(text.contains("Redacted"), "{text}");
    }
    write_greeting(&dir, "geheim");
    browser.wait_text("#changes", "app.toml changed");
    browser.wait_text("#changes", "The changed lines are redacted");
    let text = browser.run("return document.body.textContent").to_string();
    assert!(!text.contains("8080") && !text.contains("geheim"), "{text}");
}

/// Rolls back an edit of a program without hooks, and returns the failure that the page shows and its errors.
fn rolled_back_edit(output: &str) -> (String, String) {
    let (dir, root) = (
        TestDir::new(),
        tempfile::tempdir().expect("a root directory"),
    );
    let annotations = json!({
        "kubesup.dev/files": "demo-config", "kubesup.dev/reconfigure": "restart",
        "kubesup.dev/stability-window": "10m", "kubesup.dev/output": output,
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "demo-0", "annotations": annotations},
        "spec": {"containers": [{"name": "demo"}]},
    });
    dir.write("pod.yaml", &pod.to_string());
    write_greeting(&dir, "good");
    let script = format!(
        "grep -h bold {}/svc/*/files/app.toml && exit 1; exec sleep 1000",
        root.path().display()
    );
    let (kubesup, browser) = open(local(&dir).root(root).command(&["sh", "-c", &script]));
    write_greeting(&dir, HTML_INJECTION);
    let failure = browser.wait_text("#failure", "The edit failed and was rolled back");
    for part in [
        "the program exited with status 1",
        "Fix or revert ConfigMap default/demo-config.",
    ] {
        assert_eq!(failure.matches(part).count(), 1, "{failure}");
    }
    let errors = browser.text("#failure .error");
    let [status, history] =
        ["status", "history"].map(|name| kubesup.run_subcommand(&[name]).stdout);
    for text in [
        status,
        history,
        kubesup.log(),
        kubesup.readyz(),
        browser.text("body"),
    ] {
        assert!(
            text.contains("the program exited") && !text.contains("hook"),
            "{text}"
        );
    }
    let reasons = browser.wait_text("#reasons", "Health is unchecked");
    assert!(!reasons.contains("✓ healthy"), "{reasons}");
    browser.wait_text("#config", "does not show the content of files");
    write_greeting(&dir, "fixed");
    wait_until(
        "the failure disappears",
        || browser.text("#failure"),
        String::is_empty,
    );
    (failure, errors)
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn rollback_shows_captured_output_or_refers_to_log() {
    let command = "kubectl logs -n default demo-0";
    let (captured, errors) = rolled_back_edit("pipe");
    assert!(
        errors.contains(HTML_INJECTION) && !captured.contains(command),
        "{captured}"
    );
    let (inherited, _) = rolled_back_edit("inherit");
    assert!(inherited.contains(command), "{inherited}");
}

#[test]
#[ignore = "needs a browser: run make test-system"]
fn consecutive_endpoint_changes_share_one_row() {
    let dir = demo("hi", 0);
    let (_kubesup, browser) = open(local(&dir));
    for others in 1..=3 {
        let group = std::fs::read_to_string(demo("hi", others).path().join("group.yaml"));
        dir.write("group.yaml", &group.expect("the manifests"));
        browser.wait_text("#members", &format!("10.0.0.{}", others + 1));
    }
    let changes = browser.wait_text("#changes", "3 endpoint changes");
    assert_eq!(changes.matches("endpoint").count(), 1, "{changes}");
}
