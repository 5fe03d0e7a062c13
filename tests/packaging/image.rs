//! Tests that image archives are reproducible and contain the files that a scratch image needs.
//!
//! The node tests cover running the images.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns the script outside of kubesup"
)]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::repository;

/// Packs a program and a directory in the given working directory and with the given umask. Returns the digest.
fn pack(dir: &Path, umask: &str) -> String {
    let package = dir.join("package");
    fs::create_dir_all(package.join("hooks")).expect("a directory");
    fs::write(dir.join("program"), "#!/bin/sh\n").expect("a file");
    fs::write(package.join("default.toml"), "a = 1\n").expect("a file");
    fs::write(package.join("hooks/run"), "#!/bin/sh\n").expect("a file");
    fs::set_permissions(package.join("hooks/run"), Permissions::from_mode(0o700)).expect("a mode");
    let script = format!("umask {umask}; exec \"$@\"");
    let output = Command::new("/bin/sh")
        .args(["-c", &script, "sh"])
        .arg(repository().join("release/oci-archive.sh"))
        .args([
            "out/image.tar",
            "docker.io/library/thing:1",
            "amd64",
            "/bin/thing",
            "bin/thing=program:0755",
            "demo=package",
        ])
        .current_dir(dir)
        .output()
        .expect("bash");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout)
        .expect("text")
        .trim()
        .to_owned()
}

fn unpack(archive: &Path, into: &Path) {
    fs::create_dir_all(into).expect("a directory");
    let status = Command::new("tar")
        .arg("-C")
        .arg(into)
        .arg("-xf")
        .arg(archive)
        .status()
        .expect("tar");
    assert!(status.success());
}

fn blob(layout: &Path, digest: &Value) -> std::path::PathBuf {
    let digest = digest.as_str().expect("a digest");
    layout
        .join("blobs/sha256")
        .join(digest.strip_prefix("sha256:").expect("sha256"))
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("a file")).expect("JSON")
}

#[test]
#[ignore = "needs bash: run make test"]
fn archive_is_reproducible_across_directories() {
    let (first, second) = (
        tempfile::tempdir().expect("a directory"),
        tempfile::tempdir().expect("a directory"),
    );
    let digest = pack(first.path(), "022");
    // Timestamps, the umask and directory modes must not affect the archive.
    fs::create_dir_all(second.path().join("package")).expect("a directory");
    fs::set_permissions(second.path().join("package"), Permissions::from_mode(0o700))
        .expect("a mode");
    assert_eq!(pack(second.path(), "077"), digest);
    let bytes = |dir: &Path| fs::read(dir.join("out/image.tar")).expect("an archive");
    assert!(
        bytes(first.path()) == bytes(second.path()),
        "the archives differ"
    );
}

#[test]
#[ignore = "needs bash and tar: run make test"]
fn archive_has_expected_user_files_and_modes() {
    let dir = tempfile::tempdir().expect("a directory");
    let digest = pack(dir.path(), "022");
    let layout = dir.path().join("layout");
    unpack(&dir.path().join("out/image.tar"), &layout);
    let index = read(&layout.join("index.json"));
    assert_eq!(index["manifests"][0]["digest"], json!(digest));
    let manifest = read(&blob(&layout, &index["manifests"][0]["digest"]));
    // Docker's own image store reads `manifest.json` instead of the index.
    let blob_of = |digest: &Value| digest.as_str().expect("a digest").replace(':', "/");
    let for_docker = json!([{
        "Config": format!("blobs/{}", blob_of(&manifest["config"]["digest"])),
        "RepoTags": ["docker.io/library/thing:1"],
        "Layers": [format!("blobs/{}", blob_of(&manifest["layers"][0]["digest"]))],
    }]);
    assert_eq!(read(&layout.join("manifest.json")), for_docker);
    let config = read(&blob(&layout, &manifest["config"]["digest"]));
    assert_eq!(config["config"]["User"], "65534:65534");
    assert_eq!(config["config"]["Entrypoint"], json!(["/bin/thing"]));
    let root = dir.path().join("root");
    unpack(&blob(&layout, &manifest["layers"][0]["digest"]), &root);
    let mode = |path: &str| {
        let metadata = fs::metadata(root.join(path)).expect(path);
        metadata.permissions().mode() & 0o7777
    };
    assert_eq!(mode("bin/thing"), 0o755);
    assert_eq!(mode("demo/default.toml"), 0o644);
    assert_eq!(mode("demo/hooks"), 0o755);
    assert_eq!(
        mode("demo/hooks/run"),
        0o755,
        "execute permission is preserved"
    );
    assert_eq!(fs::read_dir(&root).expect("a root").count(), 2);
}

#[test]
#[ignore = "needs bash: run make test"]
fn missing_file_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let output = Command::new(repository().join("release/oci-archive.sh"))
        .args([
            "image.tar",
            "thing:1",
            "amd64",
            "/bin/thing",
            "bin/thing=nowhere:0755",
        ])
        .current_dir(dir.path())
        .output()
        .expect("bash");
    assert!(!output.status.success());
    assert_eq!(
        String::from_utf8(output.stderr).expect("text"),
        "cannot pack thing:1: nowhere does not exist\n"
    );
    assert!(!dir.path().join("image.tar").exists());
}

#[test]
#[ignore = "needs minutes to install cargo-cyclonedx: run make soak"]
fn soak_sbom_lists_licenses_and_checksums() {
    let output = Command::new(repository().join("release/cyclonedx.sh"))
        .output()
        .expect("bash");
    assert!(output.status.success(), "{output:?}");
    let document: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(document["bomFormat"], "CycloneDX");
    assert_eq!(document["metadata"]["component"]["name"], "kubesup");
    let components = document["components"].as_array().expect("components");
    let names: Vec<&str> = components
        .iter()
        .map(|component| component["name"].as_str().expect("a name"))
        .collect();
    for linked in ["kube", "tokio", "handlebars", "rustls", "glibc"] {
        assert!(names.contains(&linked), "{linked}: {names:?}");
    }
    // cargo-cyclonedx lists procedural macros, although they are not linked.
    for absent in ["insta", "proptest", "stateright"] {
        assert!(!names.contains(&absent), "{absent} is not in the binary");
    }
    for component in components {
        assert!(
            component["licenses"][0]["expression"].is_string(),
            "{component}"
        );
        // The workspace crates and the C library have no registry checksum.
        if component["name"]
            .as_str()
            .is_some_and(|name| name.starts_with("kubesup-") || name == "glibc")
        {
            continue;
        }
        let checksum = component["hashes"][0]["content"]
            .as_str()
            .expect("a checksum");
        assert_eq!(checksum.len(), 64, "{component}");
    }
}
