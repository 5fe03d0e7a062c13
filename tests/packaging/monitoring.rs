//! Tests the shipped Prometheus rules and Grafana dashboard.
//!
//! Each alert must fire on its condition, each queried metric must exist, and the metrics must pass `promtool check`.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns promtool and Prometheus outside of kubesup"
)]

mod operator;

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::kubectl::kubectl;
use crate::support::kubesup::{Kubesup, http_get};
use crate::support::namespace::Namespace;
use crate::support::network::programs;
use crate::support::package::{TestDir, demo_package};
use crate::support::port::Port;
use crate::support::{repository, wait_for};

fn root(path: &str) -> PathBuf {
    repository().join(path)
}

/// Runs promtool, and returns whether promtool succeeded and its output.
fn promtool(arguments: &[&str], directory: &Path, input: &str) -> (bool, String) {
    let mut child = Command::new(programs().join("promtool"))
        .args(arguments)
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("promtool starts");
    // promtool reads all input before it writes output, so this write cannot deadlock.
    let mut stdin = child.stdin.take().expect("a pipe");
    stdin
        .write_all(input.as_bytes())
        .expect("promtool reads its input");
    drop(stdin);
    let output = child.wait_with_output().expect("promtool output");
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8(text).expect("text");
    (output.status.success(), text)
}

/// Calls `read` with a kubesup that runs in a cluster and has run a hook.
fn with_kubesup<T>(read: impl FnOnce(&Kubesup) -> T) -> T {
    let namespace = Namespace::new(ApiServer::shared());
    namespace.grant(&["demo-config"]);
    namespace.config_map("demo-config", json!({"app.toml": "greeting = \"hello\""}));
    namespace.endpoints(&[("10.1.0.2", json!({"ready": true}))]);
    namespace.pod(json!({"kubesup.dev/config": "demo-config"}));
    let package = demo_package();
    package.write("hooks/init", "#!/bin/sh\n");
    let kubesup = namespace.kubesup().package(package.path()).start();
    kubesup.wait_ready();
    read(&kubesup)
}

/// Adds `_total` to the metadata of each counter, because `promtool check metrics` reads only the Prometheus text
/// format.
fn for_promtool(open_metrics: &str) -> String {
    let counters = open_metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
    let mut text = open_metrics.to_owned();
    for name in counters {
        for keyword in ["HELP", "TYPE"] {
            let prefix = format!("# {keyword} {name}");
            text = text.replace(&format!("{prefix} "), &format!("{prefix}_total "));
        }
    }
    text
}

/// A Prometheus server, which is killed on drop.
struct Prometheus(Child);

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the names of the series that a real Prometheus stores after it scrapes kubesup.
fn scraped_names(kubesup: &Kubesup) -> BTreeSet<String> {
    let (dir, port) = (TestDir::new(), Port::reserve());
    let job = json!({"job_name": "kubesup", "scrape_interval": "1s", "static_configs": [{"targets": [kubesup.address()]}]});
    dir.write(
        "prometheus.yml",
        &json!({"scrape_configs": [job]}).to_string(),
    );
    let started = Command::new(programs().join("prometheus"))
        .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
        .arg(format!("--web.listen-address={}", port.address()))
        .current_dir(dir.path())
        .stderr(Stdio::null())
        .spawn();
    let _prometheus = Prometheus(started.expect("Prometheus starts"));
    let query = |path: &str| {
        let response = http_get(&port.address(), &format!("/api/v1/{path}"));
        response.map_or_default(|(_, body)| body)
    };
    wait_for("a scrape has succeeded", Duration::from_secs(60), || {
        let targets = query("targets");
        if targets.contains(r#""health":"up""#) {
            Ok(())
        } else {
            Err(targets)
        }
    });
    names(&query("label/__name__/values"))
}

/// Returns the objects of the monitoring component, as kubectl renders them.
fn objects() -> Vec<Value> {
    static RENDERED: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    let render =
        || kubectl(&["kustomize", "manifests/components/monitoring"]).expect("kustomize succeeds");
    documents(RENDERED.get_or_init(render))
}

fn documents(text: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(text);
    let values = documents.map(|one| serde::Deserialize::deserialize(one).expect("YAML"));
    values.collect()
}

fn one(objects: &[Value], kind: &str) -> Value {
    let found = objects.iter().find(|object| object["kind"] == kind);
    found.unwrap_or_else(|| panic!("no {kind}")).clone()
}

/// Returns the names of the kubesup and process metrics in an expression.
fn names(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let ours = ["kubesup_", "hab_sup_", "process_"];
    let named = words.filter(|word| ours.iter().any(|start| word.starts_with(start)));
    named.map(str::to_owned).collect()
}

fn collect_strings(value: &Value, key: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                match value {
                    Value::String(text) if name == key => found.push(text.clone()),
                    other => collect_strings(other, key, found),
                }
            }
        }
        Value::Array(all) => all.iter().for_each(|one| collect_strings(one, key, found)),
        _ => {}
    }
}

#[test]
#[ignore = "needs an API server and promtool: run make test-system"]
fn metrics_pass_promtool_check() {
    // These two metrics keep their Habitat names for compatibility with existing dashboards.
    let habitat = [
        "hab_sup_open_file_descriptors_total",
        "hab_sup_cpu_time_nanoseconds",
    ];
    let is_ours = |line: &&str| !habitat.iter().any(|name| line.contains(name));
    let metrics = for_promtool(&with_kubesup(|kubesup| kubesup.get("/metrics").1));
    assert!(metrics.contains("kubesup_build_info{"), "{metrics}");
    let ours: String = metrics
        .lines()
        .filter(is_ours)
        .flat_map(|line| [line, "\n"])
        .collect();
    let (passed, report) = promtool(&["check", "metrics"], Path::new("/"), &ours);
    assert!(passed && report.trim().is_empty(), "{report}");
    let (passed, report) = promtool(&["check", "metrics"], Path::new("/"), &metrics);
    assert!(
        !passed && report.contains(habitat[0]),
        "promtool must flag the Habitat names: {report}"
    );
}

#[test]
#[ignore = "needs kubectl and promtool: run make test-system"]
fn each_alert_fires_on_its_condition() {
    let rules = one(&objects(), "PrometheusRule");
    let dir = TestDir::new();
    let text = serde_yaml::to_string(&rules["spec"]).expect("YAML");
    dir.write("rules.yaml", &text);
    let cases =
        fs::read_to_string(root("tests/packaging/monitoring/alerts.yaml")).expect("the cases");
    dir.write("alerts.yaml", &cases);
    let (passed, report) = promtool(&["check", "rules", "rules.yaml"], dir.path(), "");
    assert!(passed, "{report}");
    let (passed, report) = promtool(&["test", "rules", "alerts.yaml"], dir.path(), "");
    assert!(passed, "{report}");
    let mut alerts = Vec::new();
    collect_strings(&rules, "alert", &mut alerts);
    assert!(alerts.len() > 5, "{alerts:?}");
    for alert in alerts {
        let raised = format!("alertname: {alert}\n        exp_alerts:");
        assert!(cases.contains(&raised), "no test case fires {alert}");
    }
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn each_alert_has_runbook_section() {
    let rules = one(&objects(), "PrometheusRule");
    let (mut alerts, mut links) = (Vec::new(), Vec::new());
    collect_strings(&rules, "alert", &mut alerts);
    collect_strings(&rules, "runbook_url", &mut links);
    assert_eq!(alerts.len(), links.len());
    for (alert, link) in alerts.iter().zip(&links) {
        let (document, part) = link.split_once('#').expect("a URL fragment");
        assert_eq!(part, alert.to_lowercase());
        let text = fs::read_to_string(root(document)).expect("the document");
        assert!(text.contains(&format!("\n## {alert}\n")), "{alert}");
    }
}

/// Asserts that Prometheus can parse each dashboard expression after Grafana's variable substitution.
fn assert_expressions_parse(dashboard: &Value) {
    let mut expressions = Vec::new();
    collect_strings(dashboard, "expr", &mut expressions);
    let rules: Vec<Value> = (1..)
        .zip(&expressions)
        .map(|(number, text)| {
            let text = text.replace("$__rate_interval", "5m");
            let text = text.replace("$namespace", ".*").replace("$service", ".*");
            json!({"record": format!("panel:{number}"), "expr": text})
        })
        .collect();
    let dir = TestDir::new();
    let groups = json!({"groups": [{"name": "dashboard", "rules": rules}]});
    dir.write("rules.yaml", &groups.to_string());
    let (passed, report) = promtool(&["check", "rules", "rules.yaml"], dir.path(), "");
    assert!(passed, "{report}");
}

#[test]
#[ignore = "needs an API server, kubectl, promtool and Debian programs: run make test-system"]
fn rules_and_dashboard_query_existing_metrics() {
    let objects = objects();
    let dashboard = one(&objects, "ConfigMap");
    assert_eq!(dashboard["metadata"]["labels"]["grafana_dashboard"], "1");
    assert_eq!(dashboard["metadata"]["name"], "kubesup-dashboard");
    let json = dashboard["data"]["kubesup.json"]
        .as_str()
        .expect("a dashboard");
    let json: Value = serde_json::from_str(json).expect("JSON");
    let mut expressions = Vec::new();
    collect_strings(&json, "expr", &mut expressions);
    collect_strings(&json, "definition", &mut expressions);
    assert!(expressions.len() > 10, "{expressions:?}");
    assert_expressions_parse(&json);
    collect_strings(&one(&objects, "PrometheusRule"), "expr", &mut expressions);
    let exported = with_kubesup(scraped_names);
    let queried: BTreeSet<String> = expressions.iter().flat_map(|text| names(text)).collect();
    let missing: Vec<_> = queried.difference(&exported).collect();
    assert!(missing.is_empty(), "{missing:?}");
}
