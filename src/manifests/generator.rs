//! Describes kustomize's generators: their hashed names, and the files that they cannot copy into a ConfigMap unchanged.
//!
//! The causes were observed with kustomize 5.5. [`altered_files`] also detects a change with an unknown cause.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;

use super::kustomize::{self, list};
use super::size_limit::read_limited;

/// Returns the rest of a name that ends in the hash of a generator, which has ten of these characters.
pub fn without_hash(name: &str) -> Option<&str> {
    let (rest, hash) = name.rsplit_once('-')?;
    (hash.len() == 10 && hash.chars().all(|c| "2456789bcdfghkmt".contains(c))).then_some(rest)
}

/// The reason why the content of a file does not survive a `configMapGenerator`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// kustomize fails, because it writes a block scalar that it cannot read.
    LeadingTab,
    /// kustomize fails, because it does not escape a character that YAML forbids.
    Forbidden(Character),
    /// kustomize takes the character for a line break, and silently folds it.
    Folded(Character),
    /// kustomize adds indentation after the character, which only a parser for YAML 1.1 removes again.
    Ambiguous(Character),
    /// The built ConfigMap has other whitespace or control characters than the file.
    Unknown,
}

/// A character in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Character {
    value: char,
    /// The 1-based line.
    line: usize,
}

impl fmt::Display for Character {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (line, code) = (self.line, u32::from(self.value));
        write!(f, "line {line} has the character U+{code:04X}")
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const FIX: &str = "remove the character, or write it in the program's escape syntax";
        match self {
            Defect::LeadingTab => f.write_str(
                "it starts with a tab, which kustomize rejects; put an empty line or a comment before it",
            ),
            Defect::Forbidden(it) => write!(f, "{it}, which kustomize rejects; {FIX}"),
            Defect::Folded(it) => write!(f, "{it}, which kustomize replaces with a space; {FIX}"),
            Defect::Ambiguous(it) => write!(
                f,
                "{it}, which kustomize writes in a form that YAML parsers read differently; {FIX}"
            ),
            Defect::Unknown => f.write_str(
                "the ConfigMap that kustomize builds has other whitespace or control characters; compare the file \
                 with the output of kubectl kustomize, and remove those characters",
            ),
        }
    }
}

impl Defect {
    /// Returns the first known defect of a file. kustomize encodes content that is not UTF-8, which therefore has none.
    pub fn find(content: &[u8]) -> Option<Defect> {
        defects(str::from_utf8(content).ok()?).next()
    }
}

fn defects(text: &str) -> impl Iterator<Item = Defect> {
    let has_leading_tab = text.starts_with('\t') && text.contains('\n');
    let lines = (1..).zip(text.split('\n'));
    let characters =
        lines.flat_map(|(line, text)| text.chars().map(move |value| Character { value, line }));
    let found = characters.filter_map(|character| match character.value {
        '\u{85}' => Some(Defect::Folded(character)),
        '\u{7f}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => Some(Defect::Forbidden(character)),
        '\u{2028}' | '\u{2029}' => Some(Defect::Ambiguous(character)),
        _ => None,
    });
    let tab = has_leading_tab.then_some(Defect::LeadingTab);
    tab.into_iter().chain(found)
}

/// A file of a `configMapGenerator` that does not reach the Pods unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot put {} into a ConfigMap: {defect}", .path.display())]
pub struct DefectiveFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The cause.
    pub defect: Defect,
}

/// A text file of a `configMapGenerator`.
struct Source {
    path: PathBuf,
    key: String,
    text: String,
}

impl Source {
    fn with(&self, defect: Defect) -> DefectiveFile {
        let path = self.path.clone();
        DefectiveFile { path, defect }
    }
}

/// Returns the files that make the build of a kustomization file fail.
pub(super) fn rejected_files(kustomization: &Path) -> Vec<DefectiveFile> {
    files_with(kustomization, |defect| {
        matches!(defect, Defect::LeadingTab | Defect::Forbidden(_))
    })
}

/// Returns the files that make the output of a kustomization file unreadable. Returns nothing for another kind of path.
pub fn ambiguous_files(kustomization: &Path) -> Vec<DefectiveFile> {
    files_with(kustomization, |defect| {
        matches!(defect, Defect::Ambiguous(_))
    })
}

fn files_with(kustomization: &Path, is_wanted: fn(&Defect) -> bool) -> Vec<DefectiveFile> {
    let defective = |source: &Source| Some(source.with(defects(&source.text).find(is_wanted)?));
    let sources = sources(kustomization);
    sources.iter().filter_map(defective).collect()
}

/// Returns the files whose content the build of a kustomization file has changed. Returns nothing for another kind of
/// path.
///
/// An overlay can rename a ConfigMap, and can replace a value on purpose. A file therefore counts as changed if a value
/// with its key differs only in invisible characters, and is not the content of another file.
pub fn altered_files(kustomization: &Path, built: &[ConfigMap]) -> Vec<DefectiveFile> {
    let sources = sources(kustomization);
    if sources.is_empty() {
        return Vec::new();
    }
    let visible = |text: &str| -> String {
        let is_invisible = |c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}';
        text.chars().filter(|c| !is_invisible(*c)).collect()
    };
    let files: HashSet<_> = sources.iter().map(|it| (&it.key, &it.text)).collect();
    let entries: HashSet<_> = built.iter().flat_map(|it| &it.data).flatten().collect();
    let others: HashSet<_> = entries
        .difference(&files)
        .map(|(key, value)| (*key, visible(value)))
        .collect();
    let is_altered = |it: &&Source| {
        !entries.contains(&(&it.key, &it.text)) && others.contains(&(&it.key, visible(&it.text)))
    };
    let describe = |source: &Source| {
        let folded = defects(&source.text).find(|it| matches!(it, Defect::Folded(_)));
        source.with(folded.unwrap_or(Defect::Unknown))
    };
    sources.iter().filter(is_altered).map(describe).collect()
}

/// Reads the files of each generator in a kustomization, and in its local bases and components.
fn sources(kustomization: &Path) -> Vec<Source> {
    let (mut sources, mut visited) = (Vec::new(), BTreeSet::new());
    let mut pending = Vec::from_iter(kustomize::directory(kustomization).map(Path::to_owned));
    while let Some(directory) = pending.pop() {
        // After a failed build, the bases can form a cycle.
        let real_path = directory.join(".").canonicalize();
        if !real_path.is_ok_and(|it| visited.insert(it)) {
            continue;
        }
        let Some(fields) = kustomize::read(&directory) else {
            continue;
        };
        let bases = ["resources", "bases", "components"].map(|field| list(&fields, field));
        let bases = bases.into_iter().flatten().filter_map(Value::as_str);
        pending.extend(bases.map(|base| directory.join(base)));
        let generators = list(&fields, "configMapGenerator").iter();
        let entries = generators.flat_map(|generator| list(generator, "files"));
        sources.extend(entries.filter_map(|entry| source(&directory, entry.as_str()?)));
    }
    sources
}

/// Reads `[KEY=]PATH`. kustomize itself reports a file that cannot be read.
fn source(directory: &Path, entry: &str) -> Option<Source> {
    let name = entry.rsplit('/').next()?;
    let (key, path) = entry.split_once('=').unwrap_or((name, entry));
    let path = directory.join(path);
    if !path.is_file() {
        return None;
    }
    let bytes = File::open(&path).and_then(read_limited).ok()?;
    Some(Source {
        path,
        key: key.to_owned(),
        text: String::from_utf8(bytes).ok()?,
    })
}
