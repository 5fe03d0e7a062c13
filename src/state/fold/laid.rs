//! Owns which file stands in which place when many objects bring some: of two references the later one counts, as it is written, and what
//! nobody can have meant is told. Never looks into a file.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::config_map::Content;
use crate::labelled::FOLDER;
use kubesup_common::settings::Label;

/// Lines about the files of ConfigMaps that labels choose.
///
/// Limit: whoever mends them wants some, and one wrong script writes hundreds.
/// At it: the last line counts the others.
const LINES: usize = 20;

/// What one object holds, as a reference means it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Held<'a> {
    /// Its kind: `ConfigMap`.
    pub(super) kind: &'static str,
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    /// Which label has chosen it, and into which folder it wants, or what it says that is none.
    pub(super) chosen: Option<(&'a Label, Result<&'a str, &'a str>)>,
    pub(super) content: &'a Content,
}

impl Held<'_> {
    /// As messages name it: `ConfigMap shop/demo-files`.
    pub(super) fn place(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// Files by their paths.
#[derive(Debug)]
pub(super) struct Laid<'a, F> {
    files: BTreeMap<String, (Held<'a>, F)>,
    lines: Vec<String>,
}

impl<'a, F> Laid<'a, F> {
    pub(super) fn new() -> Laid<'a, F> {
        Laid {
            files: BTreeMap::new(),
            lines: Vec::new(),
        }
    }

    /// Where the object's files go; `None` when it asks for what is no folder.
    pub(super) fn folder(&mut self, held: &Held<'a>) -> Option<&'a str> {
        match held.chosen {
            None => Some(""),
            Some((_, Ok(folder))) => Some(folder),
            Some((label, Err(text))) => {
                let text: String = text.chars().take(SHOWN).collect();
                self.lines.push(format!(
                    "label {label}: {}: the annotation {FOLDER} says {text:?}, which is no folder; its files are left out; write a relative \
                     path without . and .., such as team/database",
                    held.place()
                ));
                None
            }
        }
    }

    /// Puts one there. Of the objects that one label chooses none goes before the others by anybody's word, so that it is told.
    pub(super) fn put(&mut self, path: String, held: Held<'a>, file: F) {
        let chosen = |held: &Held<'a>| held.chosen.map(|(label, _)| label);
        match self.files.entry(path) {
            Entry::Vacant(free) => {
                free.insert((held, file));
            }
            Entry::Occupied(mut taken) => {
                let (before, _) = taken.get();
                if let Some(label) = chosen(&held).filter(|label| chosen(before) == Some(label)) {
                    self.lines.push(format!(
                        "label {label}: {} is in {} and in {}; that of {} counts, the last by name; give one another key or another {FOLDER}",
                        taken.key(),
                        before.place(),
                        held.place(),
                        held.name
                    ));
                }
                taken.insert((held, file));
            }
        }
    }

    /// What stands where, and what is to be told of it. A file is no folder: what a chosen object wants below one is left out.
    pub(super) fn finish(mut self, warnings: &mut Vec<String>) -> BTreeMap<String, F> {
        for (path, line) in self.below_files() {
            self.files.remove(&path);
            self.lines.push(line);
        }
        let more = self.lines.len().saturating_sub(LINES);
        self.lines.truncate(LINES);
        warnings.append(&mut self.lines);
        if more > 0 {
            warnings.push(format!(
                "label: {more} more files of chosen ConfigMaps are in the way of others, or nowhere"
            ));
        }
        let files = self.files.into_iter();
        files.map(|(path, (_, file))| (path, file)).collect()
    }

    /// What chosen objects want below a file, each with its line. It is looked for from above: however deep a path is, it is met once.
    fn below_files(&self) -> BTreeMap<String, String> {
        let (mut met, mut lines) = (BTreeSet::new(), BTreeMap::new());
        for (other, (file, _)) in &self.files {
            if met.contains(other) {
                continue;
            }
            // `0` follows `/`.
            for (path, (held, _)) in self.files.range(format!("{other}/")..format!("{other}0")) {
                met.insert(path);
                if let Some((label, Ok(folder))) = held.chosen
                    && !folder.is_empty()
                {
                    let line = format!(
                        "label {label}: {}: {path} is left out, since {other} is a file, of {}; give one another name",
                        held.place(),
                        file.place()
                    );
                    lines.insert(path.clone(), line);
                }
            }
        }
        lines
    }
}

/// Characters that are shown of what is no folder.
///
/// Limit: it is for people.
/// At it: the text is cut.
const SHOWN: usize = 60;
