//! Reads a recipe of `config/recipes` and its test data, whose format `tests/recipes/README.md` describes.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, MapAccess, Visitor};

use crate::repository;

/// A recipe with its test data.
pub struct Case {
    pub name: String,
    pub recipe: Recipe,
    pub data: Data,
}

/// The parts of a recipe that the tests do not take from `kubesup recipes`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Recipe {
    pub files: Pairs,
    #[serde(default)]
    pub env: Pairs,
    #[serde(default)]
    pub scripts: Pairs,
    #[serde(default)]
    pub required_lines: String,
    pub restart_if_changed: Option<String>,
    pub example: Example,
}

#[derive(Deserialize)]
pub struct Example {
    pub image: String,
    pub file: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Data {
    pub image: serde_json::Value,
    #[serde(default)]
    pub replace: Pairs,
    #[serde(default)]
    pub env: Pairs,
    pub setup: Option<String>,
    pub files: Pairs,
    pub backend: Option<String>,
    pub probe: Request,
    pub settings: Option<Request>,
    pub edits: Vec<Edit>,
    #[serde(default)]
    pub lines: Lines,
    pub clients: Option<Clients>,
    #[serde(default)]
    pub forgeries: Vec<Request>,
}

/// A request over TCP, or a shell command.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub send: Option<String>,
    #[serde(rename = "match")]
    pub pattern: Option<String>,
    pub port: Option<String>,
    pub run: Option<String>,
    /// The text that a forgery must cause in the program's output.
    pub logged: Option<String>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Edit {
    pub name: String,
    /// The name of an edit to apply first.
    pub after: Option<String>,
    pub insert: Option<String>,
    #[serde(default)]
    pub replace: Pairs,
    #[serde(default)]
    pub files: Pairs,
    pub expect: Outcome,
    pub message: Option<String>,
    pub shows: Option<String>,
    pub probe: Option<Request>,
    pub without_check: Option<String>,
}

#[derive(Deserialize, Debug, Default, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    #[default]
    Reload,
    Restart,
    Rejected,
    Refused,
    Failed,
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
pub struct Lines {
    pub restart: Vec<String>,
    pub reload: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Clients {
    #[serde(default)]
    pub session: Vec<Request>,
    pub request: Request,
    #[serde(default)]
    pub reconnect: bool,
    #[serde(default)]
    pub cached: bool,
}

/// The entries of a map, in the order of the file.
#[derive(Default, Clone)]
pub struct Pairs(pub Vec<(String, String)>);

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Pairs, D::Error> {
        deserializer.deserialize_map(Pairs::default())
    }
}

impl<'de> Visitor<'de> for Pairs {
    type Value = Pairs;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map of strings")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Pairs, A::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}

/// Returns the checkout in `TEST_RECIPES_CHECKOUT`, whose recipes replace those of the build.
pub fn other_checkout() -> Option<PathBuf> {
    let path = std::env::var_os("TEST_RECIPES_CHECKOUT")?;
    Some(std::path::absolute(path).expect("a path"))
}

fn in_checkout(path: &str) -> PathBuf {
    other_checkout()
        .as_deref()
        .unwrap_or(repository())
        .join(path)
}

/// Returns the names of the YAML files in a directory of the checkout.
pub fn names(directory: &str) -> BTreeSet<String> {
    let entries = std::fs::read_dir(in_checkout(directory)).expect(directory);
    let name = |entry: std::fs::DirEntry| {
        let name = entry.file_name().into_string().expect("a name");
        name.strip_suffix(".yaml").map(str::to_owned)
    };
    entries.flatten().filter_map(name).collect()
}

/// Returns the path of a recipe.
pub fn file(name: &str) -> PathBuf {
    in_checkout(&format!("config/recipes/{name}.yaml"))
}

fn read<T: DeserializeOwned>(path: &Path) -> T {
    let context = format!("cannot read {}", path.display());
    serde_yaml::from_str(&std::fs::read_to_string(path).expect(&context)).expect(&context)
}

impl Case {
    pub fn load(name: &str) -> Case {
        Case {
            name: name.to_owned(),
            recipe: read(&file(name)),
            data: read(&in_checkout(&format!("tests/recipes/{name}.yaml"))),
        }
    }

    /// Returns the name of the main file.
    pub fn main_file(&self) -> &str {
        &self.data.files.0.first().expect("a main file").0
    }

    /// Replaces the image's programs, paths and ports with those of the test.
    pub fn adapt(&self, text: &str) -> String {
        let pairs = self.data.replace.0.iter();
        pairs.fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    /// Returns the user's files after an edit, with the recipe's scripts. Only `$REQUIRED` and `$INSERT` are expanded.
    pub fn files(&self, edit: &Edit) -> Vec<(String, String)> {
        let required = self.adapt(&self.recipe.required_lines);
        let complete = |text: &str| text.replace("$REQUIRED", &required);
        let mut files = self.data.files.0.clone();
        files.retain(|(name, _)| edit.files.0.iter().all(|(other, _)| name != other));
        files.extend_from_slice(&edit.files.0);

        let mut replace = |from: &str, to: &str| {
            let mut found = false;
            for (_, text) in &mut files {
                found |= text.contains(from);
                *text = text.replace(from, to);
            }
            found
        };
        replace("$REQUIRED", &required);
        let insertion = edit.insert.iter().map(|text| ("$INSERT", text));
        let replacements = edit.replace.0.iter().map(|(from, to)| (&**from, to));
        for (from, to) in replacements.chain(insertion) {
            let found = replace(&complete(from), &complete(to));
            assert!(found, "{}: no file contains {from:?}", self.name);
        }
        replace("$INSERT", "");

        files.extend_from_slice(&self.recipe.scripts.0);
        files.sort();
        files
    }
}
