//! Assigns paths to the files from multiple objects and reports conflicts. A later reference overrides an earlier
//! reference.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::config_map::Content;
use crate::labelled::FOLDER;
use kubesup_common::settings::Label;

/// The maximum number of warnings about files from ConfigMaps that are selected by label.
///
/// Rationale: a few examples are enough, and a single faulty script can cause hundreds of conflicts.
/// At the limit: a final warning reports the number of omitted warnings.
const LINES: usize = 20;

/// The content of a referenced object.
#[derive(Debug, Clone, Copy)]
pub(super) struct Held<'a> {
    /// The object kind, such as `ConfigMap`.
    pub(super) kind: &'static str,
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    /// The label that selected the object, and its target directory. The error contains an invalid annotation value.
    pub(super) chosen: Option<(&'a Label, Result<&'a str, &'a str>)>,
    pub(super) content: &'a Content,
}

impl Held<'_> {
    /// Returns the name used in messages, such as `ConfigMap shop/demo-files`.
    pub(super) fn place(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// A set of files by path.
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

    /// Returns the directory for the object's files, or `None` with a warning if the annotation is invalid.
    pub(super) fn folder(&mut self, held: &Held<'a>) -> Option<&'a str> {
        match held.chosen {
            None => Some(""),
            Some((_, Ok(folder))) => Some(folder),
            Some((label, Err(text))) => {
                let text: String = text.chars().take(SHOWN).collect();
                self.lines.push(format!(
                    "label {label}: {}: ignoring its files: invalid {FOLDER} annotation {text:?}: expected a \
                     relative path without . or .., such as team/database",
                    held.place()
                ));
                None
            }
        }
    }

    /// Adds a file. Warns about a conflict between objects that the same label selects, because the user did not
    /// specify their order.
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
                        "label {label}: {} is in both {} and {}; using {}, which sorts last; rename a key or set \
                         a different {FOLDER}",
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

    /// Returns the files and appends the warnings. Drops files of selected objects that would use another file as a
    /// directory.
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
                "label: {more} more file conflicts or invalid directories in selected ConfigMaps"
            ));
        }
        let files = self.files.into_iter();
        files.map(|(path, (_, file))| (path, file)).collect()
    }

    /// Returns a warning for each path of a selected object that is nested under a file. The top-down scan visits each
    /// path once, regardless of depth.
    fn below_files(&self) -> BTreeMap<String, String> {
        let (mut met, mut lines) = (BTreeSet::new(), BTreeMap::new());
        for (other, (file, _)) in &self.files {
            if met.contains(other) {
                continue;
            }
            // `0` is the character after `/` in ASCII.
            for (path, (held, _)) in self.files.range(format!("{other}/")..format!("{other}0")) {
                met.insert(path);
                if let Some((label, Ok(folder))) = held.chosen
                    && !folder.is_empty()
                {
                    let line = format!(
                        "label {label}: {}: ignoring {path}, because {other} is a file from {}; rename the file \
                         or the directory",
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

/// The maximum number of characters shown for an invalid directory annotation.
///
/// Rationale: keeps the warning readable.
const SHOWN: usize = 60;
