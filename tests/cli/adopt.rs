//! Tests `kubesup adopt` without a node. `tests/node/adopt.sh` runs the adopted workloads.
#![expect(clippy::disallowed_methods, reason = "bash is a child of the test")]

mod access;
mod container;
mod files;
mod kustomization;
mod plain;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use serde_json::{Value, json};

use crate::support::image_tool::with_image;
use crate::support::kubectl::kubectl_program;
use crate::support::kubesup::binary;
use crate::support::package::TestDir;

/// `kubesup` finds only kubectl and the programs in `tools/`, so it contacts no registry.
const KUBESUP: &str = r#"PATH=$1:$PATH; tools=$PWD/tools:$1; kubesup() { PATH=$tools "$0" "$@"; }"#;

/// The result of a script.
struct Run {
    status: i32,
    stdout: String,
    stderr: String,
}

fn bash(dir: &TestDir, script: &str) -> Run {
    let output = Command::new("bash")
        .args(["-ec", &format!("{KUBESUP}; {script}")])
        .args([
            binary().as_os_str(),
            kubectl_program().parent().expect("a directory").as_os_str(),
        ])
        .current_dir(dir.path())
        .env("KUBECONFIG", dir.path().join("kubeconfig"))
        .output()
        .expect("bash");
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("UTF-8"));
    Run {
        status: output.status.code().expect("a status"),
        stdout,
        stderr,
    }
}

#[track_caller]
fn succeeds(dir: &TestDir, script: &str) -> Run {
    let run = bash(dir, script);
    assert_eq!(run.status, 0, "{script}: {}{}", run.stdout, run.stderr);
    run
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "expected {part:?} in: {text}");
    }
}

/// Returns the content and the modification time of each file.
fn snapshot(path: &Path) -> BTreeMap<PathBuf, (Vec<u8>, Option<SystemTime>)> {
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("a directory");
        let nested = entries.flat_map(|it| snapshot(&it.expect("an entry").path()));
        return nested
            .chain([(path.to_owned(), Default::default())])
            .collect();
    }
    let modified = path.metadata().and_then(|it| it.modified()).ok();
    [(path.to_owned(), (fs::read(path).expect("a file"), modified))].into()
}

/// Asserts that a command fails with each text, prints no manifest, and changes no file.
#[track_caller]
fn assert_refused(dir: &TestDir, script: &str, texts: &[&str]) {
    let before = snapshot(dir.path());
    let run = bash(dir, script);
    assert_eq!((run.status, &*run.stdout), (1, ""), "{}", run.stderr);
    assert_contains(&run.stderr, texts);
    assert!(
        snapshot(dir.path()) == before,
        "{script} has changed a file"
    );
}

fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Returns a directory whose tool reports an image of the node, and whose `deploy` has a workload of `tests/adoption`.
fn fixture(name: &str) -> TestDir {
    let config = fs::read(source(&format!("node/stock/images/{name}/config.json"))).expect(name);
    let dir = with_image(&serde_json::from_slice(&config).expect("JSON"));
    succeeds(
        &dir,
        &format!("cp -r '{}' deploy", source("adoption").join(name).display()),
    );
    dir
}

fn parse(manifests: &str) -> Vec<Value> {
    let documents = serde_yaml::Deserializer::from_str(manifests);
    documents
        .map(|it| serde::Deserialize::deserialize(it).expect(manifests))
        .collect()
}

fn yaml(value: &Value) -> String {
    serde_yaml::to_string(value).expect("YAML")
}

#[track_caller]
fn find<'a>(objects: &'a [Value], kind: &str, name: &str) -> &'a Value {
    let found = objects
        .iter()
        .find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
    found.unwrap_or_else(|| panic!("no {kind} {name} in {objects:#?}"))
}

/// The manifests of an nginx that a test changes before the adoption.
struct Workload {
    image: Value,
    objects: Vec<Value>,
}

/// The result of `adopt -f`.
struct Adopted {
    objects: Vec<Value>,
    summary: String,
}

impl Workload {
    fn new() -> Workload {
        let labels = json!({"app": "web"});
        let container = json!({
            "name": "nginx", "image": "nginx", "ports": [{"name": "http", "containerPort": 80}],
            "volumeMounts": [{"name": "conf", "mountPath": "/etc/nginx/conf.d"}],
        });
        let pod = json!({"containers": [container], "volumes": [{"name": "conf", "configMap": {"name": "conf"}}]});
        let spec = json!({"replicas": 2, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
        let image = json!({"Entrypoint": ["/docker-entrypoint.sh"], "Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT"});
        let objects = vec![
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}),
        ];
        Workload { image, objects }.object(
            "v1",
            "ConfigMap",
            "conf",
            json!({"data": {"default.conf": "server { listen 80; }"}}),
        )
    }

    /// Adds an object, or replaces one.
    fn object(mut self, version: &str, kind: &str, name: &str, mut fields: Value) -> Workload {
        self.objects
            .retain(|it| it["kind"] != kind || it["metadata"]["name"] != name);
        (
            fields["apiVersion"],
            fields["kind"],
            fields["metadata"]["name"],
        ) = (version.into(), kind.into(), name.into());
        self.objects.push(fields);
        self
    }

    fn config_map(self, name: &str, data: Value) -> Workload {
        self.object("v1", "ConfigMap", name, json!({"data": data}))
    }

    /// Sets fields of the map at a JSON pointer in the workload.
    fn set(mut self, pointer: &str, fields: Value) -> Workload {
        let target = self.objects[0].pointer_mut(pointer).expect(pointer);
        for (name, value) in fields.as_object().expect("a map") {
            target[name] = value.clone();
        }
        self
    }

    fn pod(self, fields: Value) -> Workload {
        self.set("/spec/template/spec", fields)
    }

    fn container(self, fields: Value) -> Workload {
        self.set("/spec/template/spec/containers/0", fields)
    }

    fn push(mut self, pointer: &str, item: Value) -> Workload {
        let list = self.objects[0].pointer_mut(&format!("/spec/template/spec/{pointer}"));
        list.and_then(Value::as_array_mut)
            .expect(pointer)
            .push(item);
        self
    }

    /// Mounts a ConfigMap through a volume with its name.
    fn mount(self, name: &str, path: &str, data: Value) -> Workload {
        self.config_map(name, data)
            .push(
                "volumes",
                json!({"name": name, "configMap": {"name": name}}),
            )
            .push(
                "containers/0/volumeMounts",
                json!({"name": name, "mountPath": path}),
            )
    }

    fn write(&self) -> TestDir {
        let dir = with_image(&self.image);
        let documents: Vec<_> = self.objects.iter().map(yaml).collect();
        dir.write("deploy/all.yaml", &documents.join("---\n"))
            .write("deploy/kustomization.yaml", "resources: [all.yaml]\n");
        dir
    }

    /// Adopts the manifests with `-f`, and asserts that the result passes the check, and that `-k` accepts them too.
    #[track_caller]
    fn adopt(&self, flags: &str) -> Adopted {
        let dir = self.write();
        let run = succeeds(&dir, &format!("kubesup adopt -f deploy/all.yaml {flags}"));
        dir.write("result.yaml", &run.stdout);
        succeeds(
            &dir,
            &format!("kubesup check --strict -f result.yaml; kubesup adopt -k deploy {flags}"),
        );
        Adopted {
            objects: parse(&run.stdout),
            summary: run.stderr,
        }
    }

    #[track_caller]
    fn assert_refused(&self, flags: &str, texts: &[&str]) {
        let dir = self.write();
        assert_refused(
            &dir,
            &format!("kubesup adopt -f deploy/all.yaml {flags}"),
            texts,
        );
        assert_refused(&dir, &format!("kubesup adopt -k deploy {flags}"), texts);
    }
}

impl Adopted {
    fn template(&self) -> &Value {
        &self.objects[0]["spec"]["template"]
    }

    fn setting(&self, name: &str) -> &str {
        let value = &self.template()["metadata"]["annotations"][format!("kubesup.dev/{name}")];
        value.as_str().unwrap_or_default()
    }

    fn pod(&self) -> &Value {
        &self.template()["spec"]
    }

    fn container(&self) -> &Value {
        &self.pod()["containers"][0]
    }

    /// Returns the mount at a path, or `null`.
    fn mount(&self, path: &str) -> &Value {
        let mounts = self.container()["volumeMounts"].as_array().expect("mounts");
        mounts
            .iter()
            .find(|it| it["mountPath"] == path)
            .unwrap_or(&Value::Null)
    }
}
