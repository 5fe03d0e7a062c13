//! Parses the `restart-if-changed` setting, which describes the text that a program reads only at startup.

mod select;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use select::{StartupChange, StartupLines};

use crate::{LinePattern, glob, path};

/// The rules of `restart-if-changed`. The default has none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RestartRules {
    /// The value of the setting, in lowercase.
    source: Arc<str>,
    rule_sets: Arc<[FileRules]>,
}

/// The rules from one `files:` line to the next.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct FileRules {
    files: Globs,
    ignored: Vec<LinePattern>,
    /// The patterns of the lines that begin a section of a file.
    headers: Vec<LinePattern>,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Rule {
    Settings(Globs),
    Text(LinePattern),
    Always(LinePattern),
}

/// A list such as `a, b*, !bc`. A list that only excludes, or is empty, includes every other name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Globs {
    included: Vec<String>,
    excluded: Vec<String>,
}

/// An invalid line of the setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct RestartRuleError {
    /// The number of the line, from 1.
    pub line: usize,
    cause: String,
}

impl RestartRules {
    /// Parses `none`, or one rule on each line. Skips blank lines, and lines that start with `#`.
    pub fn parse(text: &str) -> Result<RestartRules, RestartRuleError> {
        if text.trim() == "none" {
            return Ok(RestartRules::default());
        }
        let mut rule_sets = Vec::new();
        let mut rule_set = FileRules::default();
        let mut last = 1;
        for (line, rule) in (1..).zip(text.lines().map(str::trim)) {
            if rule.is_empty() || rule.starts_with('#') {
                continue;
            }
            if rule.starts_with("files:") && rule_set != FileRules::default() {
                rule_sets.push(std::mem::take(&mut rule_set).finish(last)?);
            }
            rule_set
                .add(rule)
                .map_err(|cause| RestartRuleError { line, cause })?;
            last = line;
        }
        rule_sets.push(rule_set.finish(last)?);
        Ok(RestartRules {
            source: text.to_ascii_lowercase().into(),
            rule_sets: rule_sets.into(),
        })
    }
}

impl RestartRules {
    /// Returns a name of a `files:` line that matches none of these paths, and the file that it probably means.
    ///
    /// A line can name an optional file, so only a name that is almost that of a file counts as a mistake.
    pub fn misspelled_file<'a>(&'a self, paths: &[&'a str]) -> Option<(&'a str, &'a str)> {
        let lists = self.rule_sets.iter().map(|it| &it.files);
        let unmatched = lists.filter(|list| !paths.iter().any(|path| list.has_file(path)));
        unmatched.flat_map(|list| &list.included).find_map(|name| {
            let mut files = paths.iter().filter_map(|path| path.rsplit('/').next());
            let file =
                files.find(|file| (1..=2).contains(&strsim::damerau_levenshtein(name, file)))?;
            Some((name.as_str(), file))
        })
    }
}

impl FileRules {
    fn add(&mut self, rule: &str) -> Result<(), String> {
        let (kind, value) = rule.split_once(':').unwrap_or_default();
        let value = value.trim();
        match kind {
            "files" => self.files = Globs::files(value)?,
            "settings" => self.rules.push(Rule::Settings(Globs::settings(value)?)),
            "text" => self.rules.push(Rule::Text(LinePattern::parse(value)?)),
            "always" => self.rules.push(Rule::Always(LinePattern::parse(value)?)),
            "section" => self.headers.push(LinePattern::parse(value)?),
            "ignore" => self.ignored.push(LinePattern::parse(value)?),
            _ => {
                return Err(format!(
                    "invalid rule {rule:?}: expected settings:NAME,…, text:REGEX, always:REGEX, ignore:REGEX, \
                     section:REGEX or files:GLOB,…, or only the word none"
                ));
            }
        }
        Ok(())
    }

    /// Rejects rules that select nothing, whose `files:` line is probably after its rules.
    fn finish(self, line: usize) -> Result<FileRules, RestartRuleError> {
        if self.rules.is_empty() {
            let cause = "expected a settings:, text: or always: rule after this line".to_owned();
            return Err(RestartRuleError { line, cause });
        }
        Ok(self)
    }
}

impl Globs {
    fn files(list: &str) -> Result<Globs, String> {
        Globs::parse(list, |glob| {
            path::check(&glob.replace('*', "a")).map_err(|_| {
                format!("invalid file {glob:?}: expected a name such as app.conf or *.conf")
            })
        })
    }

    fn settings(list: &str) -> Result<Globs, String> {
        Globs::parse(&list.to_ascii_lowercase(), |glob| {
            if glob.is_empty() || !glob.bytes().all(|it| it == b'*' || is_name_byte(it)) {
                return Err(format!(
                    "invalid name {glob:?}: expected letters, digits, _, ., - and *; separate names with commas, or \
                     use a text: rule"
                ));
            }
            Ok(())
        })
    }

    fn parse(list: &str, check: impl Fn(&str) -> Result<(), String>) -> Result<Globs, String> {
        let mut globs = Globs::default();
        for item in list.trim_end_matches(',').split(',').map(str::trim) {
            let (list, glob) = match item.strip_prefix('!') {
                Some(glob) => (&mut globs.excluded, glob),
                None => (&mut globs.included, item),
            };
            check(glob)?;
            list.push(glob.to_owned());
        }
        Ok(globs)
    }

    /// Compares each glob with as many of the path's last components as the glob has.
    fn has_file(&self, path: &str) -> bool {
        self.has(|pattern| {
            let mut components = path.rsplit('/');
            pattern
                .rsplit('/')
                .all(|part| components.next().is_some_and(|it| glob::matches(part, it)))
        })
    }

    fn has_setting(&self, name: &[u8]) -> bool {
        let name = String::from_utf8_lossy(name).to_ascii_lowercase();
        self.has(|pattern| glob::matches(pattern, &name))
    }

    fn has(&self, matches: impl Fn(&str) -> bool) -> bool {
        let any = |globs: &[String]| globs.iter().any(|it| matches(it));
        (self.included.is_empty() || any(&self.included)) && !any(&self.excluded)
    }
}

/// Returns whether the name of a setting can contain this byte.
fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)
}
