//! Selects the text that the rules of `restart-if-changed` describe, and compares two selections.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use regex::bytes::Captures;

use super::{FileRules, RestartRules, Rule, is_name_byte};

/// The maximum length of a setting's name in a message, in bytes. A longer word is probably data, and is omitted.
const MAX_NAME_BYTES: usize = 64;

/// The parts of a program's files that take effect only at startup, in the order of the files and their lines.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct StartupLines {
    pieces: Arc<[Piece]>,
    /// The first match of an `always:` rule.
    forbids_reload: Option<StartupChange>,
}

#[derive(PartialEq, Eq)]
struct Piece {
    file: Arc<str>,
    /// The header of the section that has the text. Empty if there is none.
    section: Arc<[u8]>,
    setting: Option<Box<str>>,
    text: Box<[u8]>,
}

/// The setting because of which an edit restarts the program. It never contains a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartupChange {
    /// The file's path in `files/` or `config/`.
    pub file: String,
    /// The name of the setting, unless it is unknown or could be part of a Secret.
    pub setting: Option<String>,
}

impl fmt::Display for StartupChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let setting = self.setting.as_deref().unwrap_or("a setting");
        write!(f, "{setting} in {}", self.file)
    }
}

/// Omits the text, which can contain Secrets.
impl fmt::Debug for StartupLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StartupLines({})", self.pieces.len())
    }
}

impl StartupLines {
    /// Returns the first setting that differs between a program that started with these lines and the `new` ones.
    pub fn change(&self, new: &StartupLines) -> Option<StartupChange> {
        let (old, new) = (&*self.pieces, &*new.pieces);
        if std::ptr::eq(old, new) {
            return None;
        }
        let same = old
            .iter()
            .zip(new)
            .take_while(|(a, b)| a.is_same(b))
            .count();
        // The shorter list lacks the piece that was added or removed.
        let longer = if old.len() > new.len() { old } else { new };
        let shorter = if old.len() > new.len() { new } else { old };
        let (first, other) = (longer.get(same)?, shorter.get(same));
        let is_moved = shorter.iter().skip(same).any(|it| it.is_same(first));
        Some(other.filter(|_| is_moved).unwrap_or(first).change())
    }

    /// Returns the setting that a reload would damage, if the files have one.
    pub fn forbids_reload(&self) -> Option<&StartupChange> {
        self.forbids_reload.as_ref()
    }
}

impl Piece {
    fn is_same(&self, other: &Piece) -> bool {
        self.file == other.file && self.section == other.section && self.text == other.text
    }

    fn change(&self) -> StartupChange {
        StartupChange {
            file: self.file.to_string(),
            setting: self.setting.as_deref().map(str::to_owned),
        }
    }
}

/// The text that one rule has found.
struct Found<'a> {
    start: usize,
    name: &'a [u8],
    text: &'a [u8],
}

impl RestartRules {
    /// Selects from files that contain no Secrets. Each item has a file's path and its content.
    pub fn select<'a>(&self, files: impl Iterator<Item = (&'a str, &'a [u8])>) -> StartupLines {
        self.select_with_secrets(files.map(|(path, content)| (path, content, false)))
    }

    /// Selects from these files. The flag is set if a file can contain a Secret. A setting of such a file has a name only
    /// if the rules contain that name.
    pub fn select_with_secrets<'a>(
        &self,
        files: impl Iterator<Item = (&'a str, &'a [u8], bool)>,
    ) -> StartupLines {
        let mut pieces = Vec::new();
        let mut forbids_reload = None;
        for (path, content, is_secret) in files {
            let file: Arc<str> = path.into();
            let rule_sets = self.rule_sets.iter();
            for rule_set in rule_sets.filter(|it| it.files.has_file(path)) {
                let text = rule_set.without_ignored(normalize(content));
                let headers = rule_set.find_headers(&text);
                let piece = |found: &Found<'_>| Piece {
                    file: Arc::clone(&file),
                    section: (headers.range(..=found.start).next_back())
                        .map_or_default(|(_, it)| Arc::clone(it)),
                    setting: self.shown_name(found.name, is_secret),
                    text: found.text.into(),
                };
                pieces.extend(rule_set.find(&text).iter().map(piece));
                if forbids_reload.is_none() {
                    forbids_reload = rule_set.find_always(&text).map(|it| piece(&it).change());
                }
            }
        }
        StartupLines {
            pieces: pieces.into(),
            forbids_reload,
        }
    }

    fn shown_name(&self, name: &[u8], is_secret: bool) -> Option<Box<str>> {
        let name = str::from_utf8(name).ok()?;
        let is_valid = (1..=MAX_NAME_BYTES).contains(&name.len());
        let is_public = !is_secret || self.source.contains(&name.to_ascii_lowercase());
        (is_valid && is_public).then(|| name.into())
    }
}

impl FileRules {
    fn without_ignored(&self, mut text: Vec<u8>) -> Vec<u8> {
        for pattern in &self.ignored {
            if let Cow::Owned(rest) = pattern.regex().replace_all(&text, b"") {
                text = rest;
            }
        }
        text
    }

    /// Returns the matches of the `section:` rules, by their position.
    fn find_headers(&self, text: &[u8]) -> BTreeMap<usize, Arc<[u8]>> {
        let matches = self
            .headers
            .iter()
            .flat_map(|it| it.regex().find_iter(text));
        matches
            .map(|it| (it.start(), it.as_bytes().trim_ascii().into()))
            .collect()
    }

    /// Returns the matches of the `settings:` and `text:` rules, in the order of the file.
    fn find<'a>(&self, text: &'a [u8]) -> Vec<Found<'a>> {
        let mut found = Vec::new();
        for rule in &self.rules {
            match rule {
                Rule::Settings(names) => {
                    // A long file repeats a few names, and a list can have many globs.
                    let mut known = BTreeMap::new();
                    let mut start = 0;
                    for line in text.split(|&it| it == b'\n') {
                        let setting = settings(line).find(|it| {
                            *known
                                .entry(it.name)
                                .or_insert_with(|| names.has_setting(it.name))
                        });
                        found.extend(setting.map(|it| Found {
                            start: start + it.start,
                            ..it
                        }));
                        start += line.len() + 1;
                    }
                }
                Rule::Text(pattern) => {
                    found.extend(pattern.regex().captures_iter(text).map(|it| matched(&it)));
                }
                Rule::Always(_) => {}
            }
        }
        found.sort_by_key(|it| it.start);
        found
    }

    fn find_always<'a>(&self, text: &'a [u8]) -> Option<Found<'a>> {
        self.rules.iter().find_map(|rule| match rule {
            Rule::Always(pattern) => Some(matched(&pattern.regex().captures(text)?)),
            Rule::Settings(_) | Rule::Text(_) => None,
        })
    }
}

/// Names a match after its group `name`, or otherwise after its first word.
fn matched<'a>(captures: &Captures<'a>) -> Found<'a> {
    let whole = captures.get_match();
    let named = captures.name("name").unwrap_or(whole);
    let mut words = named.as_bytes().split(|&it| !is_name_byte(it));
    Found {
        start: whole.start(),
        name: words.find(|word| !word.is_empty()).unwrap_or_default(),
        text: whole.as_bytes().trim_ascii(),
    }
}

/// Returns each setting of a line, with the text from its name to the end of the line.
///
/// A setting begins the line, or follows one of the characters with which formats put several on a line.
fn settings(line: &[u8]) -> impl Iterator<Item = Found<'_>> {
    let separators = (1..).zip(line).filter(|(_, byte)| b"{;,".contains(byte));
    let starts = [0].into_iter().chain(separators.map(|(after, _)| after));
    starts.filter_map(|start| {
        let text = line.get(start..)?.trim_ascii_start();
        let unquoted = text
            .strip_prefix(b"\"")
            .or(text.strip_prefix(b"'"))
            .unwrap_or(text);
        let length = unquoted.iter().take_while(|&&it| is_name_byte(it)).count();
        let (name, rest) = unquoted.split_at(length);
        let is_complete = rest.first().is_none_or(|it| b" \t=:{;\"'".contains(it));
        (is_complete && !name.is_empty()).then(|| Found {
            start,
            name,
            text: text.trim_ascii_end(),
        })
    })
}

/// Removes what editors add and programs ignore: a byte order mark, indentation, line endings, blank lines and comment
/// lines. Joins a line that ends in a backslash with the next one.
fn normalize(content: &[u8]) -> Vec<u8> {
    let content = content
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(content);
    let mut text = Vec::with_capacity(content.len());
    for line in content.split(|&it| it == b'\n').map(<[u8]>::trim_ascii) {
        if matches!(line, [] | [b'#' | b';', ..] | [b'/', b'/', ..]) {
            continue;
        }
        match line.strip_suffix(b"\\") {
            Some(start) => text.extend([start, b" "].concat()),
            None => text.extend([line, b"\n"].concat()),
        }
    }
    text
}
