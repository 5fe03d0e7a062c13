//! Defines what an existing workload needs so that a recipe's check, reload and confirmation work.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use kubesup_settings::LinePattern;
use serde::Deserialize;

use crate::{Placeholders, image};

#[cfg(test)]
mod built_in_tests;

/// The part of a recipe that only `kubesup adopt` uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Adoption {
    /// The environment variables that an adopted container needs.
    pub env: BTreeMap<String, String>,
    /// Whether the reload works only under the recipe's own `command`.
    pub needs_command: bool,
    /// The conditions on the workload's own command and files.
    pub requirements: Vec<Requirement>,
}

/// A condition that is unmet if every pattern of `when` matches, and no pattern of `unless`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requirement {
    /// The setting of the recipe that would not work.
    #[serde(rename = "for")]
    pub setting: Setting,
    /// The first version that does not have the requirement. It then applies only after [`Adoption::set_version`].
    pub(crate) before: Option<String>,
    #[serde(default, rename = "if")]
    when: Patterns,
    #[serde(default)]
    unless: Patterns,
    /// The sentence for the user, as `CAUSE; FIX`.
    pub message: String,
}

/// A setting of a recipe that can have requirements. The flag with its name replaces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Setting {
    /// The `check` setting.
    Check,
    /// The `reconfigure` setting.
    Reconfigure,
    /// The `reconfigure-confirm` setting, and with it `reconfigure-error`.
    ReconfigureConfirm,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Patterns {
    command: Option<String>,
    file: Option<String>,
}

impl Adoption {
    /// Returns the message of each requirement that a workload does not meet.
    ///
    /// `command` is the whole command line, including the image's entrypoint. `files` are the texts of the live files.
    /// The requirements of older versions count only after [`Recipe::for_version_of`](crate::Recipe::for_version_of).
    pub fn unmet(&self, command: &[String], files: &[&str]) -> Vec<&str> {
        let command = command_line(command);
        let files: Vec<_> = files.iter().map(|text| without_comments(text)).collect();
        let unmet = self.requirements.iter().filter(|it| {
            it.before.is_none()
                && it.when.results(&command, &files).all(|found| found)
                && !it.unless.results(&command, &files).any(|found| found)
        });
        unmet.map(|it| &*it.message).collect()
    }

    /// Removes the requirements of a setting that the user has replaced. Another reload has another confirmation, too.
    pub fn waive(&mut self, replaced: Setting) {
        let is_replaced = |setting| match replaced {
            Setting::Reconfigure => setting != Setting::Check,
            Setting::Check | Setting::ReconfigureConfirm => setting == replaced,
        };
        self.requirements.retain(|it| !is_replaced(it.setting));
        self.needs_command &= replaced != Setting::Reconfigure;
    }

    /// Makes the requirements of older versions apply if this is such a version.
    pub(crate) fn set_version(&mut self, version: &[u32]) {
        for requirement in &mut self.requirements {
            // A short tag, such as 2.10, names the latest release of its series.
            requirement.before.take_if(|before| {
                let before = image::parse_version(before).unwrap_or_default();
                version
                    .iter()
                    .take(before.len())
                    .lt(before.iter().take(version.len()))
            });
        }
    }

    /// Replaces the placeholders.
    pub(crate) fn expand(&mut self, values: &Placeholders) {
        for value in self.env.values_mut() {
            *value = values.expand(value);
        }
        for it in &mut self.requirements {
            let patterns = [&mut it.when, &mut it.unless].into_iter();
            let patterns = patterns.flat_map(|it| it.command.iter_mut().chain(&mut it.file));
            for text in patterns.chain([&mut it.message]) {
                *text = values.expand(text.trim_end());
            }
        }
    }
}

impl Requirement {
    /// Returns the source of each pattern.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = &String> {
        let patterns = [&self.when, &self.unless].into_iter();
        patterns.flat_map(|it| it.command.iter().chain(&it.file))
    }
}

impl Patterns {
    /// Returns for each pattern whether it matches. One file is enough.
    fn results(&self, command: &str, files: &[String]) -> impl Iterator<Item = bool> {
        let in_command = self.command.iter().map(|it| is_match(it, command));
        let in_any_file = |pattern: &String| files.iter().any(|text| is_match(pattern, text));
        in_command.chain(self.file.iter().map(in_any_file))
    }
}

/// Returns whether a pattern matches. An invalid one, such as one whose port is unknown, matches nothing.
fn is_match(pattern: &str, text: &str) -> bool {
    // Each workload expands its own copy of the recipe, and compiling takes much longer than matching.
    static COMPILED: Mutex<BTreeMap<String, Option<LinePattern>>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock().unwrap_or_else(PoisonError::into_inner);
    let entry = compiled.entry(pattern.to_owned());
    let pattern = entry.or_insert_with(|| LinePattern::parse(pattern).ok());
    (pattern.as_ref()).is_some_and(|it| it.is_match(text.as_bytes()))
}

/// Returns the words with one space between them, so that a list and a shell script give the same text.
fn command_line(command: &[String]) -> String {
    let text = without_comments(&command.join("\n")).replace(['"', '\'', '\\'], "");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Returns the lines of a text without indentation, carriage returns and comments.
fn without_comments(text: &str) -> String {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let is_comment = |line: &str| ["#", ";", "//"].iter().any(|it| line.starts_with(it));
    let lines = lines.filter(|line| !line.is_empty() && !is_comment(line));
    Vec::from_iter(lines.map(before_comment)).join("\n")
}

/// Returns the part of a line before a `#` that follows whitespace and is not in quotes.
fn before_comment(line: &str) -> &str {
    let (mut quote, mut previous) = (None, ' ');
    for (index, c) in line.char_indices() {
        match (quote, c) {
            (None, '#') if previous.is_whitespace() => return line.split_at(index).0.trim_end(),
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            _ => {}
        }
        previous = c;
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Recipe;

    fn adoption(requirements: &str) -> Adoption {
        let text = format!("{{needs-command: true, requirements: [{requirements}]}}");
        serde_yaml::from_str(&text).expect(requirements)
    }

    #[test]
    fn unmet_needs_every_if_and_no_unless() {
        let adoption = adoption(
            "{for: check, if: {command: a, file: b}, unless: {command: c, file: d}, message: m}",
        );
        for (command, files, is_met) in [
            ("a", ["x", "b"], false),
            ("x", ["b", "a"], true),
            ("a b", ["x", "x"], true),
            ("a c", ["b", "x"], true),
            ("a", ["b", "d"], true),
        ] {
            let unmet = adoption.unmet(&[command.to_owned()], &files);
            assert_eq!(unmet.is_empty(), is_met, "{command}, {files:?}");
        }
    }

    #[test]
    fn comments_and_line_endings_do_not_count() {
        let text = "\u{feff}a 1\r\n  # b\r\n; c\n// d\n\n\te \"it's #2\" f#3 # g's\r\n";
        assert_eq!(without_comments(text), "a 1\ne \"it's #2\" f#3");
    }

    #[test]
    fn script_gives_same_text_as_list() {
        let script = ["sh", "-c", "# -x\napp \\\n  -g 'a b;' \"-c\" # -y\n"];
        let list = ["sh", "-c", "app", "-g", "a b;", "-c"];
        for words in [&script[..], &list] {
            let words: Vec<_> = words.iter().map(|it| (*it).to_owned()).collect();
            assert_eq!(command_line(&words), "sh -c app -g a b; -c");
        }
    }

    #[test]
    fn only_tag_of_older_series_adds_requirement() {
        let text =
            "{images: [app], adoption: {requirements: [{for: check, before: 2.10.3, message: m}]}}";
        let recipe = Recipe::decode("app", text).expect("a recipe");
        for (images, is_met) in [
            ("app:1 app:2.9 app:v2.10.2-alpine", false),
            (
                "app app:2 app:2.10 app:2.10.3 app:2.10.3.1 app:3 own/app:1",
                true,
            ),
        ] {
            for image in images.split(' ') {
                let adoption = recipe.clone().for_version_of(Some(image)).adoption;
                assert_eq!(adoption.unmet(&[], &[]).is_empty(), is_met, "{image}");
            }
        }
    }

    #[test]
    fn parse_reports_each_invalid_value() {
        let text = "\
health-check: tcp://:1
reconfigure: restart
adoption:
  env: {a=b: c}
  needs-command: true
  requirements:
    - {for: check, if: {file: '('}, unless: {command: '{{file}}'}, message: a; b}
    - {for: check, message: a}
    - {for: check, before: x, message: 'a; {{host}}'}
";
        let errors = Recipe::parse("app.yaml", text).expect_err("errors");
        let expected = [
            "invalid name \"a=b\"",
            "needs-command is true",
            "requirement 1: invalid regular expression",
            "requirement 1: a pattern can contain only",
            "requirement 2: expected before, or a pattern",
            "requirement 2: expected a message",
            "requirement 3: invalid version",
            "requirement 3: unknown placeholder",
        ];
        assert_eq!(errors.len(), expected.len(), "{errors:#?}");
        for (error, start) in errors.iter().zip(expected) {
            let start = format!("invalid recipe app.yaml:3: adoption: {start}");
            assert!(error.to_string().starts_with(&start), "{error}");
        }
    }

    #[test]
    fn replaced_setting_has_no_requirements() {
        let all = adoption(
            "{for: check, unless: {file: x}, message: a}, {for: reconfigure, unless: {file: x}, message: b}, \
             {for: reconfigure-confirm, unless: {file: x}, message: c}",
        );
        for (replaced, remaining, needs_command) in [
            (Setting::Check, "bc", true),
            (Setting::Reconfigure, "a", false),
            (Setting::ReconfigureConfirm, "ab", true),
        ] {
            let mut adoption = all.clone();
            adoption.waive(replaced);
            assert_eq!(adoption.unmet(&[], &[]).concat(), remaining);
            assert_eq!(adoption.needs_command, needs_command);
        }
    }
}
