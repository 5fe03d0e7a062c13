//! Records template references to undefined values during a render, and reports them with file and line.
//!
//! Values that can be temporarily missing are not reported: a leader, a bind or a list element. Values passed to `if`,
//! `with`, `each` or `default` are reported only if they are [shadowed](super::shadowed).

use std::collections::{BTreeMap, HashSet};
use std::sync::{Mutex, PoisonError};

use handlebars::{Context, RenderContext, ScopedJson};
use serde_json::Value;

use super::scan::mustaches;
use super::shadowed::RootArgument;
use crate::package::location::{Location, position};
use crate::package::problems::{MAX_MESSAGE_CHARS, MAX_PROBLEMS};
use crate::package::{Hook, Package, Source};

/// A reference to an undefined value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndefinedRef {
    /// The rendered file, such as `config/app.conf` or `hooks/run`.
    pub file: String,
    /// The path as written in the template.
    pub path: String,
}

impl UndefinedRef {
    /// Returns the path without the prefix that selects its block.
    pub(crate) fn name(&self) -> &str {
        without_prefix(&self.path)
    }
}

/// An undefined value that a template prints, with its source location. Displays as a one-line warning.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{origin}{}: {{{{{path}}}}} is not defined in the configuration or the template context; fix the name, or use \
     \\{{{{{path}}}}} to output literal braces; provide a file in another template language through \
     kubesup.dev/files, which kubesup does not render",
    position(*line, None)
)]
pub struct UndefinedValue {
    /// The template's file, or its object and key.
    pub origin: Location,
    /// The first line that prints the value, if known.
    pub line: Option<usize>,
    /// The path as written in the template.
    pub path: String,
}

/// The trees in which the Pod will have more values than this render, because the manifests lack a Secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct UnknownValues {
    /// `cfg`.
    pub cfg: bool,
    /// `kube.env`.
    pub env: bool,
    /// `kube.files`.
    pub files: bool,
}

impl UnknownValues {
    pub(super) fn any(self) -> bool {
        self.cfg || self.env || self.files
    }

    /// Returns whether this value may have more keys in the Pod.
    fn may_extend(self, value: &ScopedJson<'_>) -> bool {
        match value.context_path().map(Vec::as_slice) {
            Some([tree, ..]) if tree == "cfg" => self.cfg,
            Some([tree, field]) if tree == "kube" && field == "env" => self.env,
            Some([tree, field]) if tree == "kube" && field == "files" => self.files,
            Some(_) => false,
            // The result of a helper, or the context of a partial, can come from any tree.
            None => self.any(),
        }
    }
}

/// Collects undefined references during a render. Only one thread renders, but helpers must be `Sync`.
#[derive(Debug)]
pub(super) struct UndefinedRefs {
    /// The values that do not count as undefined.
    pub(super) unknown: UnknownValues,
    recorded: Mutex<Recorded>,
}

#[derive(Debug, Default)]
struct Recorded {
    /// The file and path pairs already checked. Each pair is checked only once.
    seen: HashSet<(String, String)>,
    undefined: Vec<(String, String)>,
    /// The pairs that name a value of `cfg`. An edit is compared with them, so none is omitted.
    in_cfg: Vec<(String, String)>,
    shadowed: Vec<RootArgument>,
}

impl UndefinedRefs {
    pub(super) fn new(unknown: UnknownValues) -> UndefinedRefs {
        UndefinedRefs {
            unknown,
            recorded: Mutex::default(),
        }
    }

    /// Records that a template tried to print a missing value.
    pub(super) fn missing<'rc>(
        &self,
        path: &str,
        context: &'rc Context,
        render: &RenderContext<'_, 'rc>,
    ) {
        // The engine does not always know the current partial.
        let Some(file) = render.get_root_template_name() else {
            return;
        };
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        if path.len() > MAX_MESSAGE_CHARS {
            return;
        }
        let is_new = recorded.seen.insert((file.clone(), path.to_owned()));
        if !is_new || !is_undefined(path, self.unknown, context, render) {
            return;
        }
        if recorded.undefined.len() < MAX_PROBLEMS {
            recorded.undefined.push((file.clone(), path.to_owned()));
        }
        if is_in_cfg(path, context, render) {
            recorded.in_cfg.push((file.clone(), path.to_owned()));
        }
    }

    /// Records an argument that a block shadows.
    pub(super) fn shadowed(&self, argument: &RootArgument) {
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        if recorded.shadowed.len() < MAX_PROBLEMS && !recorded.shadowed.contains(argument) {
            recorded.shadowed.push(argument.clone());
        }
    }

    /// Returns and clears the shadowed arguments.
    pub(super) fn take_shadowed(&self) -> Vec<RootArgument> {
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut recorded.shadowed)
    }

    /// Returns and clears the recorded references, and prefixes their file names with `directory`.
    pub(super) fn take(&self, directory: &str) -> FileRefs {
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        recorded.seen.clear();
        let reference = |(file, path)| UndefinedRef {
            file: format!("{directory}/{file}"),
            path,
        };
        FileRefs {
            first: recorded.undefined.drain(..).map(reference).collect(),
            in_cfg: recorded.in_cfg.drain(..).map(reference).collect(),
        }
    }
}

/// The undefined references of one file.
pub(super) struct FileRefs {
    /// The first references of any kind.
    pub(super) first: Vec<UndefinedRef>,
    /// All references to values of `cfg`.
    pub(super) in_cfg: Vec<UndefinedRef>,
}

/// Returns a path without its leading `@root.`, `this.`, `./` and `../`.
fn without_prefix(mut path: &str) -> &str {
    const PREFIXES: [&str; 6] = ["@root.", "@root/", "this.", "this/", "./", "../"];
    while let Some(rest) = PREFIXES.iter().find_map(|it| path.strip_prefix(it)) {
        path = rest;
    }
    path
}

/// Returns whether a missing path names a value of this service's `cfg`, as opposed to the exports of a member.
fn is_in_cfg<'rc>(path: &str, context: &'rc Context, render: &RenderContext<'_, 'rc>) -> bool {
    let name = without_prefix(path);
    let prefix = path.strip_suffix(name).unwrap_or_default();
    let find = |path: &str| {
        render
            .evaluate(context, path)
            .ok()
            .filter(|it| !it.is_missing())
    };
    // The context of a partial has no path, so only the name can identify `cfg` there.
    if name.starts_with("cfg.") || name.starts_with("cfg/") {
        return find(&format!("{prefix}member_id")).is_none();
    }
    let ancestor = std::iter::successors(parent(name), |it| parent(it))
        .chain(["this"])
        .find_map(|it| find(&format!("{prefix}{it}")));
    ancestor.is_some_and(|it| {
        it.context_path()
            .and_then(|path| path.first())
            .is_some_and(|tree| tree == "cfg")
    })
}

/// Returns whether the path is undefined, as opposed to unknown or temporarily missing.
fn is_undefined<'rc>(
    path: &str,
    unknown: UnknownValues,
    context: &'rc Context,
    render: &RenderContext<'_, 'rc>,
) -> bool {
    let mut rest = path;
    while let Some(parent) = parent(rest) {
        if let Ok(found) = render.evaluate(context, parent)
            && !found.is_missing()
        {
            return match found.as_json() {
                _ if unknown.may_extend(&found) => false,
                Value::Null | Value::Array(_) => false,
                // A bind is present only while it is satisfied.
                Value::Object(_) => {
                    !matches!(parent.trim_start_matches("@root."), "bind" | "kube.binds")
                }
                _ => true,
            };
        }
        rest = parent;
    }
    // The path starts at the argument of an enclosing block, or at the root.
    let parents = path.strip_suffix(path.trim_start_matches("../"));
    let start = render.evaluate(context, &format!("{}this", parents.unwrap_or_default()));
    !start.is_ok_and(|start| unknown.may_extend(&start))
}

/// Returns the path without its last segment, or `None` if the path has only one segment.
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

/// Finds the source location of each reference.
pub fn locate(package: &Package, undefined: &[UndefinedRef]) -> Vec<UndefinedValue> {
    if undefined.is_empty() {
        return Vec::new();
    }
    let sources: BTreeMap<String, &Source> = sources(package).collect();
    let locate_one = |undefined: &UndefinedRef| {
        let UndefinedRef { file, path } = undefined;
        let own = sources.get(file).copied();
        let directory = file.split_inclusive('/').next().unwrap_or_default();
        // The reference can be in a partial.
        let others = sources
            .iter()
            .filter(|(other, _)| other.starts_with(directory));
        let mut all = own.into_iter().chain(others.map(|(_, source)| *source));
        let location = all.find_map(|source| Some((source, line(source, path)?)));
        let source = location.map(|(source, _)| source).or(own);
        UndefinedValue {
            origin: source.map_or_else(|| Location::File(file.clone()), |it| it.origin.clone()),
            line: location.map(|(_, line)| line),
            path: path.clone(),
        }
    };
    let mut values = Vec::new();
    for value in undefined.iter().map(locate_one) {
        // A partial is also rendered as its own file, which causes duplicates.
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// Returns the first line that prints the path. Skips blocks, which only test the value.
fn line(source: &Source, path: &str) -> Option<usize> {
    let mut printing = mustaches(&source.text)
        .filter(|mustache| !mustache.inside.trim_start_matches('~').starts_with('#'));
    let found = printing.find(|mustache| paths(mustache.inside).any(|part| part == path))?;
    Some(found.line(&source.text))
}

/// Splits an expression at whitespace and delimiters. A path can contain whitespace inside brackets.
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

/// Returns the package's templates by output path.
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
