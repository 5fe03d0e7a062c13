//! Tests that kubesup parses manifests like kubectl and the API server.
//!
//! kubesup must read the same value or report an error. It must read everything that real manifests need.

use std::fs;
use std::path::Path;

use kubesup_manifests::{Files, LoadOptions, Objects, read, yaml};
use serde::Serialize;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{dry_run_create, kubectl, read_locally};
use crate::support::{block_on, repository};

/// Reads a file, ignoring warnings.
fn read_leniently(path: &Path) -> Result<Objects, String> {
    let given = LoadOptions {
        files: Files {
            paths: vec![path.to_owned()],
            ..Files::default()
        },
        ..LoadOptions::default()
    };
    read(&given).map_err(|errors| {
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        errors.join("\n")
    })
}

/// Reads a file with kubesup. Returns the objects, or the reasons why an API server would reject them.
fn read_file(path: &Path) -> Result<Objects, String> {
    let objects = read_leniently(path)?;
    if objects.strict_errors.is_empty() {
        Ok(objects)
    } else {
        Err(objects.warnings().join("\n"))
    }
}

/// Returns whether `whole` contains all of `part`. The server adds default values to `whole`.
fn is_within(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(part), Value::Object(whole)) => part.iter().all(|(name, value)| {
            let other = whole.get(name).unwrap_or(&Value::Null);
            is_within(value, other)
        }),
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len()
                && part
                    .iter()
                    .zip(whole)
                    .all(|(part, whole)| is_within(part, whole))
        }
        // The server omits empty objects.
        (Value::Object(part), Value::Null) => part.is_empty(),
        (part, whole) => part == whole,
    }
}

/// Scalars that kubesup must read as values, separated by whitespace.
const COMMON_SCALARS: &str = "yes Yes no on OFF y N true True 'true' \"on\" ~ null NULL '' 0755 0400 0o755 0 -1 0x1F \
    12345678901 9223372036854775807 9223372036854776000 1.5 1.10 30.0 .5 1e3 1E+3 1e-3 1.2.3 12:30:45 2001-12-14 \
    2001-12-14T21:59:43Z 500m 25% --a_b 0b12af 0x1B 0B +Inf = +";

/// Scalars that kubesup may reject, separated by whitespace.
const RARE_SCALARS: &str = "yEs oN tRUE nULL 0O17 08 -09 0_8 08.5 08e1 00 -0 -0755 +12 1_000 1__0 1_ _1 1_0.5 .5_0 0X1f 0x_1 0x 0b101 \
    -0b11 0b-1 +0xFFFFFFFFFFFFFFFF 18446744073709551616 -9223372036854775809 1. 9509425349e4 1234567890123456789e0 \
    1e999 .inf -.INF .NaN +.nan -.NaN 0B11 -0X1F +0O17 0X_1 0B-1 << '<<'";

/// Values with a structure that kubesup must read.
const COMMON_STRUCTURES: [&str; 12] = [
    "",
    "{9000: a, true: b, 'on': c, a.b: }",
    "[&a {p: 1, q: 2}, *a]",
    "[&a {p: 1, q: 2}, {<<: *a, q: 3}]",
    "[&a {p: 1, q: 2}, {q: 3, r: 4, <<: *a}]",
    "[&a {p: 1, q: 2}, &b {<<: *a, q: 3, r: 4}, {<<: [*a, *b]}]",
    "[\n1,\n2\n]",
    "|\n  a\n  b",
    "|+\n  a\n\n---\n# comment\n",
    ">\n  a\n  b\n---\n",
    "|\n---\n",
    "|\r\n  a\r\n  b\r\n...\r\n",
];

/// Values with a structure that kubesup may reject.
const RARE_STRUCTURES: [&str; 18] = [
    "!!str yes",
    "!!int '5'",
    "!!binary aGVsbG8=",
    "! 5",
    "!other 5",
    "{a: 1, a: 2}",
    "{on}",
    "{<<: {a: 1}, <<: {a: 2}}",
    "[&k on, {*k : 1}]",
    "&a:b c",
    "[a:]",
    "{a:}",
    "[?a]",
    "'a\u{85} b'",
    "|\n  a\u{2028}  b\n",
    "|\n  \u{feff}a\n",
    "1\n...\nkind: Other\n",
    "1\n--- {kind: Other}\n",
];

/// Asserts that kubesup reads each value as kubectl does, and returns the values that kubesup rejects.
fn compare_untyped(values: &[String]) -> Vec<&str> {
    let dir = tempfile::tempdir().expect("a directory");
    let manifest = |index: usize, value: &str| {
        format!(
            "apiVersion: v1\nkind: Test\nmetadata: {{name: c{index}, labels: {{}}}}\nvalue: {value}"
        )
    };
    for (index, value) in values.iter().enumerate() {
        let file = dir.path().join(format!("{index}.yaml"));
        fs::write(file, manifest(index, value)).expect("a file");
    }
    // kubectl writes a large whole float without a fraction, so normalize its numbers as those of any JSON file.
    let objects = yaml::read(&read_locally(dir.path())).expect("JSON");
    let mut rejected = Vec::new();
    for (index, value) in values.iter().enumerate() {
        let name = format!("c{index}");
        let theirs = objects
            .iter()
            .filter(|object| object["metadata"]["name"] == *name);
        match yaml::read(manifest(index, value).as_bytes()) {
            Ok(ours) => assert_eq!(ours, theirs.cloned().collect::<Vec<_>>(), "{value:?}"),
            Err(_) => rejected.push(value.as_str()),
        }
    }
    rejected
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn common_yaml_matches_kubectl() {
    let values = COMMON_SCALARS.split_whitespace().chain(COMMON_STRUCTURES);
    let values: Vec<_> = values.map(str::to_owned).collect();
    assert_eq!(compare_untyped(&values), [""; 0]);
}

#[test]
#[ignore = "needs kubectl: run make test"]
fn rare_yaml_matches_kubectl_or_is_rejected() {
    let keys = COMMON_SCALARS
        .split_whitespace()
        .chain(RARE_SCALARS.split_whitespace());
    let keys = keys.map(|key| format!("{{{key}: {{a: 1}}}}"));
    let values = RARE_SCALARS.split_whitespace().chain(RARE_STRUCTURES);
    let values: Vec<_> = values.map(str::to_owned).chain(keys).collect();
    compare_untyped(&values);
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn field_types_match_api_server() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut files = Vec::new();
    for (field, path) in [
        ("nodeSelector: {k: VALUE}", "/nodeSelector"),
        (
            "automountServiceAccountToken: VALUE",
            "/automountServiceAccountToken",
        ),
        ("activeDeadlineSeconds: VALUE", "/activeDeadlineSeconds"),
    ] {
        for value in [
            "~", "yes", "'true'", "0644", "30.0", "1.5", "'5'", "[]", "{}",
        ] {
            let (name, field) = (format!("c{}", files.len()), field.replace("VALUE", value));
            let file = dir.path().join(format!("{name}.yaml"));
            let spec = format!("{{containers: [{{name: a, image: x}}], {field}}}");
            let pod =
                format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec: {spec}\n");
            fs::write(&file, pod).expect("a file");
            files.push((name, file, field, path));
        }
    }
    // One kubectl call is enough, because kubectl reports a rejected file and continues.
    let (stored, errors) = dry_run_create(ApiServer::shared(), dir.path());
    for (name, file, field, path) in files {
        let value = |pod: &Value| pod["spec"].pointer(path).cloned();
        let theirs = stored.iter().find(|pod| pod["metadata"]["name"] == *name);
        let ours = read_file(&file).map(|objects| value(&json!(objects.pods[0])));
        assert_eq!(ours.ok(), theirs.map(value), "{field}: {errors}");
    }
}

/// Returns the parsed objects, keyed by kind, namespace and name. For a workload, returns only the Pod template.
fn found(objects: &Objects) -> Vec<(String, Value)> {
    fn all<K: Serialize>(kind: &str, objects: &[K]) -> Vec<(String, Value)> {
        let values = objects.iter().map(|object| json!(object));
        values.map(|value| (key(kind, &value), value)).collect()
    }
    let pod_templates = objects.workloads.iter().map(|workload| {
        let metadata = json!({"metadata": workload.metadata});
        (key(&workload.kind, &metadata), json!(workload.template))
    });
    let mut found: Vec<_> = pod_templates.collect();
    found.extend(all("Pod", &objects.pods));
    found.extend(all("ConfigMap", &objects.config_maps));
    found.extend(all("Secret", &objects.secrets));
    found.extend(all("Service", &objects.services));
    found
}

fn key(kind: &str, object: &Value) -> String {
    let part = |name: &str, default: &'static str| {
        let value = object["metadata"][name].as_str();
        value.unwrap_or(default).to_owned()
    };
    format!(
        "{kind} {}/{}",
        part("namespace", "default"),
        part("name", "")
    )
}

/// The files for which kubesup intentionally differs from kubectl, with the error that kubectl reports.
const EXCEPTIONS: [(&str, &str); 3] = [
    (
        "calico.yaml",
        "no matches for kind \"NetworkPolicy\" in version \"projectcalico.org/v3\"",
    ),
    (
        "knative.yaml",
        "no matches for kind \"Service\" in version \"serving.knative.dev/v1\"",
    ),
    // kubectl silently uses the last duplicate key, but the API server rejects the same YAML.
    ("dup-data.yaml", ""),
];

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn each_file_matches_api_server_result() {
    let server = ApiServer::shared();
    let kubeconfig = format!("--kubeconfig={}", server.kubeconfig(User::Admin).display());
    for name in ["blue", "green"] {
        // The namespace may already exist.
        let _ = kubectl(&[kubeconfig.as_str(), "create", "namespace", name]);
    }
    let dir = repository().join("tests/library/kubectl");
    let entries = dir.read_dir().expect("the cases").flatten();
    let mut differences = Vec::new();
    for path in entries.map(|entry| entry.path()) {
        let name = path.file_name().expect("a name").to_string_lossy();
        let (stored, kubectl_error) = dry_run_create(server, &path);
        let exception = EXCEPTIONS.iter().find(|(file, _)| *file == name);
        let is_excepted = exception.is_some_and(|(_, expected)| kubectl_error.contains(expected));
        match read_file(&path) {
            Err(_) if is_excepted || !kubectl_error.is_empty() => {}
            Ok(objects) if is_excepted || kubectl_error.is_empty() => {
                for (key, ours) in found(&objects) {
                    // If two objects have the same name, the last object takes precedence.
                    let theirs = stored.iter().rev().find(|object| {
                        let kind = object["kind"].as_str().expect("a kind");
                        self::key(kind, object) == key
                    });
                    let theirs = theirs.map(|object| {
                        let templates = ["/spec/jobTemplate/spec/template", "/spec/template"];
                        let pod_templates = templates.iter().find_map(|path| object.pointer(path));
                        pod_templates.unwrap_or(object)
                    });
                    if !theirs.is_some_and(|theirs| is_within(&ours, theirs)) {
                        differences.push(format!("{name}: {key}: read {ours}\nstored {theirs:?}"));
                    }
                }
            }
            // kubectl 1.32 rejects separators between JSON documents, and newer versions accept them.
            Ok(_)
                if name == "json-stream-dashes.json"
                    && kubectl_error.contains("invalid character '-'") => {}
            // The server parsed the file, and only validation failed.
            Ok(_) if kubectl_error.contains(" is invalid: ") => {}
            read => {
                let read = read.map(|objects| found(&objects));
                differences.push(format!(
                    "{name}: read {read:?}\nkubectl reported {kubectl_error:?}"
                ));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Builds an object that has every field in the API server's schema, with empty values.
fn full(definitions: &Value, name: &str) -> Value {
    let properties = definitions[name]["properties"].as_object();
    let Some(properties) = properties else {
        // A timestamp is not an object and cannot be null.
        let is_time = definitions[name]["format"] == "date-time";
        return if is_time {
            json!("2001-12-14T21:59:43Z")
        } else {
            Value::Null
        };
    };
    let value = |schema: &Value| match schema["$ref"].as_str() {
        Some(other) => full(definitions, other.trim_start_matches("#/definitions/")),
        None => match schema["items"]["$ref"].as_str() {
            Some(other) => json!([full(
                definitions,
                other.trim_start_matches("#/definitions/")
            )]),
            None => Value::Null,
        },
    };
    let properties = properties.iter();
    let mut object: Value = properties
        .map(|(name, schema)| (name.clone(), value(schema)))
        .collect();
    // An embedded object, such as a claim in a StatefulSet, specifies its own kind.
    if let Some(gvk) = definitions[name]["x-kubernetes-group-version-kind"].get(0) {
        object["apiVersion"] = gvk["version"].clone();
        object["kind"] = gvk["kind"].clone();
    }
    object
}

#[test]
#[ignore = "needs an API server: run make test"]
fn fields_of_newer_api_server_are_not_errors() {
    let request = http::Request::get("/openapi/v2").body(Vec::new());
    let request = request.expect("a request");
    let text = block_on(ApiServer::shared().client().request_text(request)).expect("a schema");
    let schema: Value = serde_json::from_str(&text).expect("JSON");
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("a.json");
    for (group, version, kinds) in [
        (
            "core.v1",
            "v1",
            &[
                "Pod",
                "ConfigMap",
                "Secret",
                "Service",
                "ReplicationController",
            ][..],
        ),
        (
            "apps.v1",
            "apps/v1",
            &["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"],
        ),
        ("batch.v1", "batch/v1", &["CronJob", "Job"]),
        ("coordination.v1", "coordination.k8s.io/v1", &["Lease"]),
        ("discovery.v1", "discovery.k8s.io/v1", &["EndpointSlice"]),
    ] {
        for kind in kinds {
            let mut object = full(
                &schema["definitions"],
                &format!("io.k8s.api.{group}.{kind}"),
            );
            object["apiVersion"] = json!(version);
            object["kind"] = json!(kind);
            fs::write(&file, object.to_string()).expect("a file");
            let read = read_leniently(&file).map(|_| ());
            assert_eq!(read, Ok(()), "{kind}");
        }
    }
}
