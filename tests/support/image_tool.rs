//! Replaces the tools with which `kubesup init` reads an image, so that no test contacts a public registry. The node
//! tests use the real tools.

use std::process::Command;

use serde_json::{Value, json};

use crate::package::TestDir;

/// Writes a shell script to `tools/NAME`.
#[expect(clippy::disallowed_methods, reason = "install is a child of the test")]
pub fn install(dir: &TestDir, name: &str, script: &str) {
    dir.write("tools/source", &format!("#!/bin/sh\n{script}\n"));
    // The child of another test can inherit a file that this process writes. Running it then fails with ETXTBSY.
    let status = Command::new("install")
        .args(["source", name])
        .current_dir(dir.path().join("tools"))
        .status();
    assert!(status.expect("install").success());
}

/// Returns a directory in which `tools/crane` reports this OCI configuration for every image.
pub fn with_image(config: &Value) -> TestDir {
    let dir = TestDir::new();
    install(
        &dir,
        "crane",
        r#"read -r line <"$0.json"; printf %s "$line""#,
    );
    dir.write("tools/crane.json", &json!({"config": config}).to_string());
    dir
}
