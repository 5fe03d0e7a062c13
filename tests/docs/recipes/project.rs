//! Runs the short `init` command of a recipe with a mock of its image.

use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

use super::chart::{Chart, PREFIX, SERVICE_DIRECTORY};
use crate::support::image_tool::with_image;
use crate::support::kubesup::binary;
use crate::support::package::TestDir;
use crate::support::recipes::{self, Case};
use crate::support::tools;

/// The settings that a project and a chart must share. The stop signal of a project can come from the image.
const SETTINGS: [&str; 7] = [
    "health-check",
    "check",
    "reconfigure",
    "reconfigure-confirm",
    "reconfigure-error",
    "reconfigure-timeout",
    "restart-if-changed",
];

/// Only the mock of the image tool, and kubectl.
static PATH: LazyLock<String> = LazyLock::new(|| {
    let kubectl = tools::install("kubectl");
    format!("tools:{}", kubectl.parent().expect("a directory").display())
});

/// Asserts that the project passes `check --strict`, and has the settings that the other tests run with the program.
pub fn verify(case: &Case) {
    let (dir, example) = (with_image(&case.data.image), &case.recipe.example);
    dir.write(&example.file, &case.recipe.required_lines);
    let mut init = vec![
        "init",
        "app",
        "--image",
        &example.image,
        "--file",
        &example.file,
    ];
    // The binary embeds only the recipes of its own checkout.
    let file = recipes::file(&case.name).to_string_lossy().into_owned();
    let chart = if recipes::other_checkout().is_some() {
        init.extend(["--recipe", &file]);
        Chart::print(&file, case.main_file())
    } else {
        Chart::print(&case.name, case.main_file())
    };
    run(&dir, &init);
    run(&dir, &["check", "--strict", "-k", "app"]);

    let manifest = ["deployment", "statefulset", "daemonset"]
        .iter()
        .find_map(|kind| std::fs::read(dir.path().join(format!("app/{kind}.yaml"))).ok());
    let workload: Value = serde_yaml::from_slice(&manifest.expect("a workload")).expect("YAML");
    let annotations = &workload["spec"]["template"]["metadata"]["annotations"];
    let get = |setting: &str| annotations[format!("{PREFIX}{setting}")].as_str();

    let (_, main_path) = &case.recipe.files.0[0];
    let chart_path = format!("{SERVICE_DIRECTORY}/files/{}", case.main_file());
    for setting in SETTINGS {
        let expected = chart
            .get(setting)
            .map(|it| it.replace(&chart_path, main_path));
        assert_eq!(get(setting), expected.as_deref(), "{setting}");
    }
    assert_eq!(
        get("stop-signal").unwrap_or("TERM"),
        chart.get("stop-signal").unwrap_or("TERM")
    );
}

#[expect(clippy::disallowed_methods, reason = "kubesup is a child of the test")]
fn run(dir: &TestDir, arguments: &[&str]) {
    let output = Command::new(binary())
        .args(arguments)
        .env_clear()
        .env("PATH", &*PATH)
        .current_dir(dir.path())
        .output()
        .expect("kubesup");
    let printed = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{arguments:?}: {}",
        String::from_utf8_lossy(&printed)
    );
}
