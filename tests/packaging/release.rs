//! Tests the files that `release/make.sh` writes, with stub programs. The node tests install the real files.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns the script outside of kubesup"
)]

use std::process::Command;

use serde_json::Value;

use crate::support::kubectl::helm;
use crate::support::package::TestDir;
use crate::support::repository;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Runs a script in the directory, with the path of the checkout in `$1`, and returns its output.
fn shell(dir: &TestDir, script: &str) -> String {
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", script, "bash"])
        .arg(repository())
        .env("REGISTRY", "registry.example:5000")
        .env("REPOSITORY", "team/supervisor")
        .env("SOURCE_URL", "https://code.example/kubesup")
        .current_dir(dir.path())
        .output()
        .expect("bash");
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn document(dir: &TestDir, script: &str) -> Value {
    serde_yaml::from_str(&shell(dir, script)).expect("YAML or JSON")
}

fn release() -> TestDir {
    let dir = TestDir::new();
    dir.write("bin/kubesup", "#!/bin/sh\nprintf linux\n")
        .write("bin/examples/manual", "#!/bin/sh\nmkdir \"$1/man\"\n");
    shell(
        &dir,
        "chmod -R +x bin; \"$1/release/make.sh\" --no-sbom bin out",
    );
    dir
}

fn release_with_macos() -> TestDir {
    let dir = release();
    // The file is not executable, like an artifact that the release workflow downloads.
    dir.write("macos", "#!/bin/sh\nprintf darwin\n");
    shell(&dir, "\"$1/release/darwin.sh\" macos out");
    dir
}

#[test]
#[ignore = "needs bash, tar and helm: run make test"]
fn files_are_reproducible_and_name_configured_image() {
    let dir = release_with_macos();
    let checksums = shell(
        &dir,
        "cd out; sha256sum --quiet -c SHA256SUMS; cat SHA256SUMS",
    );
    let repeated = release_with_macos();
    assert_eq!(checksums, shell(&repeated, "cat out/SHA256SUMS"));
    for file in shell(&dir, "ls out | grep -v SHA256SUMS").lines() {
        assert!(checksums.contains(file), "{file}: {checksums}");
    }

    let image = format!("registry.example:5000/team/supervisor:{VERSION}");
    let manifest = document(&dir, "tar -xf out/*.oci.tar; cat manifest.json");
    assert_eq!(manifest[0]["RepoTags"][0], image);
    let config = manifest[0]["Config"].as_str().expect("a path");
    let config = document(&dir, &format!("cat {config}"));
    let label = |name| &config["config"]["Labels"][format!("org.opencontainers.image.{name}")];
    assert_eq!(label("version"), VERSION);
    assert_eq!(label("source"), "https://code.example/kubesup");

    let chart = dir.path().join(format!("out/kubesup-{VERSION}.tgz"));
    let chart = chart.display().to_string();
    // A helm that is built from source assumes Kubernetes 1.20.
    let version = "--kube-version=1.32.0";
    let objects = helm(&["template", &chart, version, "--set=workload.image=app"]);
    let objects = objects.expect("a chart");
    assert!(objects.contains(&format!("image: {image}")), "{objects}");
    assert!(objects.contains("kind: RoleBinding"), "{objects}");

    let krew = document(&dir, "cat out/krew.yaml");
    let platforms = krew["spec"]["platforms"].as_array().expect("a list");
    assert_eq!(platforms.len(), 2, "{krew}");
    for (platform, os) in platforms.iter().zip(["darwin", "linux"]) {
        let text = |pointer: &str| {
            let value = platform.pointer(pointer);
            value.and_then(Value::as_str).expect(pointer)
        };
        assert_eq!(text("/selector/matchLabels/os"), os);
        assert_eq!(config["architecture"], text("/selector/matchLabels/arch"));
        let url = format!("https://code.example/kubesup/releases/download/v{VERSION}/");
        let archive = text("/uri").strip_prefix(&url).expect("the release URL");
        assert!(checksums.contains(&format!("{}  {archive}\n", text("/sha256"))));
        let binary = text("/files/0/from");
        assert_eq!(shell(&dir, &format!("tar -xf out/{archive}; {binary}")), os);
        let licenses = shell(&dir, &format!("ls {}", text("/files/2/from")));
        assert!(licenses.contains("tokio-"), "{licenses}");
        assert_eq!(licenses.contains("glibc"), os == "linux", "{licenses}");
    }
}

#[test]
#[ignore = "needs bash and tar: run make test"]
fn archive_and_image_contain_third_party_licenses() {
    let dir = release();
    let manifest = document(&dir, "tar -xf out/*.oci.tar; cat manifest.json");
    let layer = manifest[0]["Layers"][0].as_str().expect("a path");
    shell(
        &dir,
        &format!("tar -xf {layer}; tar -xf out/*.tar.gz --strip-components=1"),
    );
    shell(&dir, "diff -r licenses usr/share/doc/kubesup/licenses");
    let index = shell(&dir, "cat licenses/README");
    for linked in ["glibc", "rust", "kube", "tokio", "ring"] {
        assert!(index.contains(&format!("\n{linked} ")), "{linked}: {index}");
    }
    assert!(!index.contains("\nproptest "), "{index}");
    shell(
        &dir,
        "grep -q 'Tokio Contributors' licenses/tokio-1*/LICENSE",
    );
    shell(&dir, "grep -rqi 'Lesser General Public' licenses/glibc");
}

#[test]
#[ignore = "needs bash: run make test"]
fn release_rejects_dynamic_and_foreign_binaries() {
    let dir = TestDir::new();
    shell(&dir, "mkdir bin; cp \"$BASH\" bin/kubesup");
    for (machine, architecture) in [("x86_64", "amd64"), ("aarch64", "arm64")] {
        let script = format!(
            "! RUST_TARGET={machine}-unknown-linux-gnu \"$1/release/make.sh\" --no-sbom bin out 2>&1"
        );
        let expected = if machine == std::env::consts::ARCH {
            "it is not static".to_owned()
        } else {
            format!("it is not an {architecture} program")
        };
        let error = shell(&dir, &script);
        assert!(error.contains(&expected), "{error}");
    }
}

/// Returns the dotted names of the values. A table without entries is one value.
fn value_names(prefix: &str, values: &Value) -> Vec<String> {
    let Some(table) = values.as_object().filter(|table| !table.is_empty()) else {
        return vec![prefix.trim_start_matches('.').to_owned()];
    };
    let nested = |(name, value)| value_names(&format!("{prefix}.{name}"), value);
    table.iter().flat_map(nested).collect()
}

#[test]
#[ignore = "needs helm: run make test"]
fn chart_documents_and_validates_every_value() {
    let read = |name: &str| {
        let path = repository().join("manifests/helm").join(name);
        std::fs::read_to_string(path).expect(name)
    };
    let values = serde_yaml::from_str(&read("values.yaml")).expect("YAML");
    let readme = read("README.md");
    for name in value_names("", &values) {
        let row = format!("| `{name}` |");
        assert!(readme.contains(&row), "add {name} to the chart's README.md");
    }
    for (invalid, expected) in [
        ("components.leeder=true", "leeder"),
        ("workload.kind=Job", "kind"),
        ("workload.replicas=many", "replicas"),
        ("config.port=80", "port"),
    ] {
        let values = format!("--set=workload.image=app,{invalid}");
        let error = helm(&["template", "manifests/helm", &values]).expect_err(invalid);
        assert!(error.contains("schema"), "{error}");
        assert!(error.contains(expected), "{error}");
    }
}
