//! Runs `kubesup init`, and reads the workload that it writes.

use std::fs;

use serde_json::Value;

use super::{bash, parse};
use crate::support::image_tool::with_image;
use crate::support::package::TestDir;
use crate::support::recipes::{Case, names};

/// A new project.
pub struct Project {
    pub output: String,
    pub workload: Value,
}

/// Returns a directory whose tool reports this image as `tests/recipes` describes it.
pub fn with_known_image(reference: &str) -> TestDir {
    let repository = |image: &str| image.split(':').next().map(str::to_owned);
    let mut cases = names("config/recipes")
        .into_iter()
        .map(|it| Case::load(&it));
    let case = cases.find(|it| repository(&it.recipe.example.image) == repository(reference));
    with_image(&case.expect(reference).data.image)
}

/// Creates each file that a command passes and that does not exist, and runs the command.
fn run(dir: &TestDir, command: &str) -> (i32, String) {
    let words: Vec<_> = command.split_whitespace().collect();
    for [flag, value] in words.array_windows() {
        let file = value.split('=').next().expect("a name");
        if ["--file", "--template"].contains(flag) && !dir.path().join(file).exists() {
            dir.write(file, "");
        }
    }
    bash(dir, command)
}

/// Asserts that `kubesup init web` fails with each text, and writes nothing. Returns the output.
#[track_caller]
pub fn assert_rejected(dir: &TestDir, arguments: &str, texts: &[&str]) -> String {
    let (code, output) = run(dir, &format!("kubesup init web {arguments}"));
    assert_eq!(code, 64, "{arguments}: {output}");
    for text in texts {
        assert!(output.contains(text), "{text}: {output}");
    }
    assert!(!dir.path().join("web").exists(), "{arguments}");
    output
}

impl Project {
    /// Creates the project `web`.
    #[track_caller]
    pub fn new(dir: &TestDir, arguments: &str) -> Project {
        Project::from_command(dir, &format!("kubesup init web {arguments}"))
    }

    #[track_caller]
    pub fn from_command(dir: &TestDir, command: &str) -> Project {
        let (code, output) = run(dir, command);
        assert_eq!(code, 0, "{command}: {output}");
        let name = command.split(' ').nth(2).expect("a directory");
        let text = ["deployment", "statefulset", "daemonset"]
            .iter()
            .find_map(|kind| {
                fs::read_to_string(dir.path().join(format!("{name}/{kind}.yaml"))).ok()
            });
        let workload = parse(&text.expect("a workload")).remove(0);
        Project { output, workload }
    }

    pub fn setting(&self, name: &str) -> Option<&str> {
        let annotations = &self.workload["spec"]["template"]["metadata"]["annotations"];
        annotations[format!("kubesup.dev/{name}")].as_str()
    }

    pub fn pod(&self) -> &Value {
        &self.workload["spec"]["template"]["spec"]
    }

    pub fn container(&self) -> &Value {
        &self.pod()["containers"][0]
    }

    #[track_caller]
    pub fn assert_no_warning(&self) {
        assert!(!self.output.contains("warning:"), "{}", self.output);
    }
}
