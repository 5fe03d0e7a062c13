//! Tests that kubesup parses manifests like kubectl and the API server.
//!
//! For each scalar, file and field, kubesup must read the value that the server would store, or both must reject the
//! input.

use std::fs;
use std::path::Path;

use kubesup_manifests::{Files, LoadOptions, Objects, read};
use serde::Serialize;
use serde_json::{Value, json};

use crate::support::api_server::{ApiServer, User};
use crate::support::kubectl::{dry_run_create, kubectl};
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

/// Common and unusual YAML scalars.
const SCALARS: [&str; 62] = [
    "yes",
    "Yes",
    "yEs",
    "no",
    "on",
    "OFF",
    "y",
    "N",
    "true",
    "True",
    "'true'",
    "\"on\"",
    "~",
    "null",
    "NULL",
    "''",
    "",
    "0755",
    "0400",
    "0o755",
    "0O17",
    "08",
    "0",
    "00",
    "-0755",
    "+12",
    "1_000",
    "0x1F",
    "0X1f",
    "0b101",
    "-0b11",
    "0x",
    "12345678901",
    "9223372036854775807",
    "9223372036854775808",
    "18446744073709551616",
    "-9223372036854775809",
    "1.5",
    "30.0",
    "1.",
    ".5",
    "1e3",
    "1E+3",
    "1e-3",
    "9509425349e4",
    "1.2.3",
    "1_0.5",
    "1e999",
    "1__0",
    ".inf",
    "-.INF",
    ".NaN",
    "12:30:45",
    "2001-12-14",
    "2001-12-14T21:59:43Z",
    "!!str yes",
    "!!int '5'",
    "!!float 5",
    "!!bool yes",
    "!!binary aGVsbG8=",
    "=",
    "+",
];

/// Writes one manifest for each scalar, and compares the results of kubectl and kubesup.
fn compare_scalars(
    description: &str,
    manifest: impl Fn(usize, &str) -> String,
    found: impl Fn(&Objects) -> Value,
    path: &str,
) {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |index: usize| dir.path().join(format!("{index}.yaml"));
    for (index, scalar) in SCALARS.iter().enumerate() {
        fs::write(file(index), manifest(index, scalar)).expect("a file");
    }
    // One kubectl call is enough, because kubectl reports a rejected file and continues.
    let (stored, kubectl_errors) = dry_run_create(ApiServer::shared(), dir.path());
    let mut differences = Vec::new();
    for (index, scalar) in SCALARS.iter().enumerate() {
        let (file, name) = (file(index), format!("c{index}"));
        let theirs = stored
            .iter()
            .find(|object| object["metadata"]["name"] == *name)
            .map(|object| object.pointer(path).cloned().unwrap_or_default());
        let is_named = |line: &&str| line.contains(&file.display().to_string());
        let kubectl_error = kubectl_errors.lines().find(is_named).unwrap_or_default();
        assert_eq!(
            theirs.is_none(),
            !kubectl_error.is_empty(),
            "{name}: {kubectl_errors}"
        );
        let ours = read_file(&file).map(|objects| found(&objects));
        // A validation error means that the server parsed the value, and this test compares only parsing. kubectl
        // cannot use 2^63 as a key, and real objects have no such key.
        let is_validation_error = [" is invalid: ", "unsupported map key of type: uint64"]
            .iter()
            .any(|known| kubectl_error.contains(known))
            && ours.is_ok();
        if !is_validation_error && theirs.as_ref() != ours.as_ref().ok() {
            differences.push(format!(
                "{scalar}: stored {theirs:?} {kubectl_error:?}, read {ours:?}"
            ));
        }
    }
    assert!(
        differences.is_empty(),
        "{description}:\n{}",
        differences.join("\n")
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn scalar_in_string_field_matches_api_server() {
    compare_scalars(
        "a string",
        |index, scalar| {
            format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c{index}}}\ndata:\n  k: {scalar}\n"
            )
        },
        |objects| json!(objects.config_maps[0].data.as_ref().expect("data")["k"]),
        "/data/k",
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn scalar_in_boolean_field_matches_api_server() {
    compare_scalars(
        "a boolean",
        |index, scalar| {
            format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c{index}}}\nimmutable: {scalar}\n"
            )
        },
        |objects| json!(objects.config_maps[0].immutable),
        "/immutable",
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn scalar_in_number_field_matches_api_server() {
    compare_scalars(
        "a number",
        |index, scalar| {
            format!(
                "apiVersion: v1\nkind: Pod\nmetadata: {{name: c{index}}}\nspec:\n  priority: 0\n  containers: [{{name: a, image: x}}]\n  \
                 activeDeadlineSeconds: {scalar}\n"
            )
        },
        |objects| {
            json!(
                objects.pods[0]
                    .spec
                    .as_ref()
                    .expect("a spec")
                    .active_deadline_seconds
            )
        },
        "/spec/activeDeadlineSeconds",
    );
}

#[test]
#[ignore = "needs an API server and kubectl: run make test"]
fn scalar_as_key_matches_api_server() {
    compare_scalars(
        "a key",
        |index, scalar| {
            let scalar = if scalar.is_empty() { "a" } else { scalar };
            format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c{index}}}\ndata: {{? {scalar} : 'x'}}\n"
            )
        },
        |objects| json!(objects.config_maps[0].data),
        "/data",
    );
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

/// Sends YAML directly to the API server with strict field validation.
fn post(text: &str) -> Result<String, String> {
    let path = "/api/v1/namespaces/default/configmaps?dryRun=All&fieldValidation=Strict";
    let request = http::Request::post(path)
        .header("Content-Type", "application/yaml")
        .body(text.as_bytes().to_vec())
        .expect("a request");
    let response = block_on(ApiServer::shared().client().request_text(request));
    response.map_err(|error| error.to_string())
}

#[test]
#[ignore = "needs an API server: run make test"]
fn duplicate_key_is_rejected_like_api_server() {
    let map = |data: &str| {
        format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: twice}}\ndata: {data}\n")
    };
    post(&map("{a: '1', b: '2'}")).expect("distinct keys are accepted");
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("a.yaml");
    for text in [
        map("{a: '1', a: '2'}"),
        map("{a: '1', \"a\": '2'}"),
        map("{a: '1'}\ndata: {b: '2'}"),
    ] {
        let rejection = post(&text).expect_err("the API server rejects duplicate keys");
        assert!(rejection.contains("already set"), "{rejection}");
        fs::write(&file, &text).expect("a file");
        let error = read_file(&file)
            .map(|_| ())
            .expect_err("kubesup rejects duplicate keys");
        assert!(error.contains("first defined on line"), "{error}");
    }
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
