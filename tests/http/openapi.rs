//! Tests with a third-party tool that kubesup's responses conform to `/openapi.json`.
#![expect(
    clippy::disallowed_methods,
    reason = "the test spawns schemathesis outside of kubesup"
)]

use std::process::Command;

use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};
use crate::support::tools;

#[test]
#[ignore = "needs Schemathesis: run make test-exhaustive"]
fn schemathesis_finds_no_violations() {
    let program = tools::install("schemathesis");
    let package = demo_package();
    let kubesup = Kubesup::builder()
        .manifests(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    let dir = TestDir::new();
    // Path parameters that identify the running service in the Habitat routes.
    dir.write(
        "schemathesis.toml",
        "[parameters]\n\"path.svc\" = \"demo\"\n\"path.group\" = \"default\"\n",
    );
    let schema_url = format!("http://{}/openapi.json", kubesup.address());
    let output = Command::new(program)
        .args([
            "run",
            &schema_url,
            "--no-color",
            "--generation-deterministic",
        ])
        .args(["--max-examples=10", "--request-timeout=10"])
        // The stream never ends.
        .args(["--exclude-path=/v1/watch"])
        // Like Habitat, kubesup returns 404 for methods other than GET under `/services`.
        .args(["--exclude-checks=unsupported_method"])
        .current_dir(dir.path())
        .output()
        .expect("schemathesis runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && report.contains("Test cases:"),
        "{report}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
