//! Owns the references of templates to what no layer of the configuration and nothing else in the context has: noted while a template
//! is rendered, told with file and line. What is absent for the moment only is none: a leader, a bind, an entry of a list. Nor is what
//! a template asks for with `if`, `with`, `each` or `default`.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Mutex, PoisonError};

use handlebars::{Context, RenderContext};
use serde_json::Value;

use super::scan::mustaches;
use crate::package::problems::MOST;
use crate::package::{Hook, Package, Source};

/// One such reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Absent {
    /// The file that was rendered: `config/app.conf`, `hooks/run`.
    pub file: String,
    /// What it refers to, as it is written there.
    pub path: String,
}

/// What is noted while files are rendered. A mutex because helpers must be `Sync`; one thread renders.
#[derive(Debug, Default)]
pub(super) struct Notes(Mutex<Noted>);

#[derive(Debug, Default)]
struct Noted {
    /// File and path: each is looked at once, however often it is rendered.
    seen: HashSet<(String, String)>,
    absent: Vec<(String, String)>,
}

impl Notes {
    /// A value that is missing was to be printed.
    pub(super) fn missing<'rc>(
        &self,
        path: &str,
        context: &'rc Context,
        render: &RenderContext<'_, 'rc>,
    ) {
        // Which partial it is in the engine does not always know.
        let Some(file) = render.get_root_template_name() else {
            return;
        };
        let mut noted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if noted.absent.len() < MOST
            && noted.seen.insert((file.clone(), path.to_owned()))
            && is_nowhere(path, context, render)
        {
            noted.absent.push((file.clone(), path.to_owned()));
        }
    }

    /// What was noted since the last call, of files in this directory.
    pub(super) fn take(&self, directory: &str) -> Vec<Absent> {
        let mut noted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        noted.seen.clear();
        let absent = std::mem::take(&mut noted.absent).into_iter();
        absent
            .map(|(file, path)| Absent {
                file: format!("{directory}/{file}"),
                path,
            })
            .collect()
    }
}

/// Whether the way ends at a table that has no such key, and not at something that is absent for the moment.
fn is_nowhere<'rc>(path: &str, context: &'rc Context, render: &RenderContext<'_, 'rc>) -> bool {
    let mut rest = path;
    while let Some(parent) = parent(rest) {
        if let Ok(found) = render.evaluate(context, parent)
            && !found.is_missing()
        {
            return match found.as_json() {
                Value::Null | Value::Array(_) => false,
                // Binds are there while they are satisfied.
                Value::Object(_) => {
                    !matches!(parent.trim_start_matches("@root."), "bind" | "kube.binds")
                }
                _ => true,
            };
        }
        rest = parent;
    }
    true
}

/// The path without its last step; `None` when it has one only.
fn parent(path: &str) -> Option<&str> {
    let mut in_brackets = false;
    let mut last = None;
    for (at, c) in path.char_indices() {
        match c {
            '[' => in_brackets = true,
            ']' => in_brackets = false,
            '.' | '/' if !in_brackets => last = Some(at),
            _ => {}
        }
    }
    path.get(..last?).filter(|parent| !parent.is_empty())
}

/// One line for each, with the place where it is written.
pub fn told(package: &Package, absent: &[Absent]) -> Vec<String> {
    if absent.is_empty() {
        return Vec::new();
    }
    let sources: BTreeMap<String, &Source> = sources(package).collect();
    let told = |absent: &Absent| {
        let Absent { file, path } = absent;
        let own = sources.get(file).copied();
        let directory = file.split_inclusive('/').next().unwrap_or_default();
        // It may be in a partial.
        let others = sources
            .iter()
            .filter(|(other, _)| other.starts_with(directory));
        let mut all = own.into_iter().chain(others.map(|(_, source)| *source));
        let place = all.find_map(|source| Some((source, line(source, path)?)));
        let place = match (place, own) {
            (Some((source, line)), _) => format!("{}, line {line}", source.origin),
            (None, Some(source)) => source.origin.clone(),
            (None, None) => file.clone(),
        };
        format!(
            "{place}: {{{{{path}}}}} has no value: no layer of the configuration and nothing else in the context has it; correct the name, or \
             write \\{{{{{path}}}}} if the braces are meant for the program"
        )
    };
    let mut lines: Vec<String> = Vec::new();
    for line in absent.iter().map(told) {
        // A partial is a file of its own, too.
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

/// The first line that prints the path. A block asks whether it is there.
fn line(source: &Source, path: &str) -> Option<usize> {
    let mut printing = mustaches(&source.text)
        .filter(|mustache| !mustache.inside.trim_start_matches('~').starts_with('#'));
    let found = printing.find(|mustache| paths(mustache.inside).any(|part| part == path))?;
    Some(found.line(&source.text))
}

/// What is between white space and parentheses; a path may have white space in brackets.
fn paths(inside: &str) -> impl Iterator<Item = &str> {
    let mut in_brackets = false;
    let parts = inside.split(move |c: char| {
        match c {
            '[' => in_brackets = true,
            ']' => in_brackets = false,
            _ => {}
        }
        !in_brackets && (c.is_whitespace() || matches!(c, '(' | ')' | '~' | '{' | '}' | '&' | '='))
    });
    parts.filter(|part| !part.is_empty())
}

/// The package's templates by the file that they are rendered to.
fn sources(package: &Package) -> impl Iterator<Item = (String, &Source)> {
    let hooks = package.hooks.iter();
    let install = package.install.iter();
    let config = package.config.iter();
    let config_install = package.config_install.iter();
    hooks
        .map(|(hook, source)| (hook.path().to_owned(), source))
        .chain(install.map(|source| (Hook::Install.path().to_owned(), source)))
        .chain(config.map(|(path, source)| (format!("config/{path}"), source)))
        .chain(config_install.map(|(path, source)| (format!("config_install/{path}"), source)))
}
