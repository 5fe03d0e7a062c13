//! Reads the values that `kubesup recipes` prints for a chart.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::support::kubesup::command;
use crate::support::recipes::{self, Case};

/// The prefix of the annotations.
pub const PREFIX: &str = "kubesup.dev/";

/// The directory of the service in the values.
pub const SERVICE_DIRECTORY: &str = "/kubesup/svc/app";

#[derive(Deserialize, Clone)]
#[serde(rename_all = "camelCase")]
pub struct Chart {
    pub command: Vec<String>,
    pub pod_annotations: BTreeMap<String, String>,
}

impl Chart {
    /// Returns the values for the name or the file of a recipe.
    pub fn print(recipe: &str, main_file: &str) -> Chart {
        let outcome = command(&["recipes", recipe, "--file", main_file], &[]);
        assert_eq!(outcome.code, Some(0), "{}", outcome.log);
        serde_yaml::from_str(&outcome.stdout).expect(&outcome.stdout)
    }

    /// Returns the values with the test's programs, paths and ports. The command is only the program's.
    pub fn adapted(case: &Case) -> Chart {
        let mut chart = Chart::print(
            &recipes::file(&case.name).to_string_lossy(),
            case.main_file(),
        );
        let command = chart.command.join(", ");
        let command = command.strip_prefix("/kubesup/kubesup, run, --, ");
        let command = format!("[{}]", command.expect("kubesup is the entrypoint"));

        let annotations: Vec<_> = chart.pod_annotations.values().cloned().collect();
        let mut all = [
            &*command,
            &annotations.join("\n"),
            &case.recipe.required_lines,
        ]
        .join("\n");
        for (from, to) in &case.data.replace.0 {
            assert!(all.contains(from), "{from:?} is not in:\n{all}");
            all = all.replace(from, to);
        }

        let command = case.adapt(&command);
        let words = command
            .strip_prefix('[')
            .and_then(|it| it.strip_suffix(']'));
        let words = words.expect("a list").split(", ");
        chart.command = words.map(str::to_owned).collect();
        for value in chart.pod_annotations.values_mut() {
            *value = case.adapt(value);
        }
        chart
    }

    pub fn get(&self, setting: &str) -> Option<&str> {
        let value = self.pod_annotations.get(&format!("{PREFIX}{setting}"));
        value.map(String::as_str)
    }

    pub fn set(&mut self, setting: &str, value: &str) {
        self.pod_annotations
            .insert(format!("{PREFIX}{setting}"), value.to_owned());
    }

    pub fn remove(&mut self, setting: &str) {
        self.pod_annotations.remove(&format!("{PREFIX}{setting}"));
    }

    /// Returns whether kubesup makes the running program load an edit.
    pub fn reloads(&self) -> bool {
        !matches!(self.get("reconfigure"), None | Some("restart" | "none"))
    }
}
