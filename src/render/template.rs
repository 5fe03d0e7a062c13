//! Parses and renders the templates of a package, and reports all errors. This module performs no I/O.

mod absent_binds;
mod blocks;
pub mod context;
pub(crate) mod engine;
pub mod error;
mod helpers;
pub(crate) mod introduced;
pub mod limits;
pub mod mock;
pub mod shadowed;
pub mod undefined;

mod checkpoints;
mod dependencies;
mod nesting;
mod parser;
mod partials;
mod reservation;
mod scan;
mod size;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use dependencies::BindUse;
pub use dependencies::{Bound, NamedFields, PeerUse, Reach};
use engine::Registry;
pub use engine::Strictness;
pub use error::TemplateError;
use handlebars::Context;
use helpers::Scope;
use kubesup_settings::Bind;
use limits::Guard;
pub use limits::Limits;
use serde_json::Value;
use shadowed::RootArgument;
use undefined::{UndefinedRef, UndefinedRefs, UnknownValues};

use crate::package::problems::MAX_PROBLEMS;
use crate::package::redaction::SecretPaths;
use crate::package::{Hook, Package, Source};

/// The parsed templates of a package.
///
/// As in Habitat, each hook has its own registry. All of `config/` shares one registry, so config files can include
/// each other as partials.
#[derive(Debug)]
pub struct Templates {
    registries: Vec<Registry>,
    reads: dependencies::Reads,
    root_arguments: Vec<RootArgument>,
    /// The unknown values that the templates can read.
    unknown: UnknownValues,
    /// Uses of syntax that worked differently in Habitat 1.
    old_syntax: Vec<TemplateError>,
}

/// The output of a render.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rendered {
    /// The content of each file, by path relative to the service directory (`hooks/run`, `config/sub/app.conf`).
    pub files: BTreeMap<String, String>,
    /// The undefined values that templates tried to print.
    pub absent: Vec<UndefinedRef>,
    /// The undefined values of `cfg` that templates tried to print. Unlike `absent`, this list is complete.
    pub absent_cfg: Vec<UndefinedRef>,
    /// The helper arguments that a block hid.
    pub shadowed: Vec<RootArgument>,
}

impl Rendered {
    /// Adds the files of another render, and the references that only it has.
    pub(crate) fn merge(&mut self, mut other: Rendered) {
        other.absent.retain(|it| !self.absent.contains(it));
        other.shadowed.retain(|it| !self.shadowed.contains(it));
        self.files.extend(other.files);
        self.absent.extend(other.absent);
        self.absent_cfg.extend(other.absent_cfg);
        self.shadowed.extend(other.shadowed);
    }
}

/// Parses all templates, or returns all errors.
pub fn compile(package: &Package, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    compile_within(package, strictness, &Limits::default())
}

/// Parses like [`compile`], and fails if the parse is canceled.
pub fn compile_within(
    package: &Package,
    strictness: Strictness,
    limits: &Limits,
) -> Result<Templates, Vec<TemplateError>> {
    parse(groups(package), strictness, &limits.cancel).map(Templates::with_checkpoints)
}

/// Parses the templates of the `install` hook, if any.
pub fn compile_install(
    package: &Package,
    strictness: Strictness,
    limits: &Limits,
) -> Result<Templates, Vec<TemplateError>> {
    let hook = package
        .install
        .iter()
        .map(|source| (Hook::Install.name(), source));
    let groups = vec![
        ("hooks", hook.collect()),
        ("config_install", named(&package.config_install)),
    ];
    parse(groups, strictness, &limits.cancel).map(Templates::with_checkpoints)
}

/// Returns whether a template is valid and names `kube.replicas` or `kube.first_ordinal`.
pub fn names_replicas(text: &str) -> bool {
    let source = Source {
        origin: "".into(),
        text: text.to_owned(),
    };
    let templates = parse(
        vec![("config", vec![("", &source)])],
        Strictness::Lenient,
        &AtomicBool::new(false),
    );
    templates.is_ok_and(|templates| templates.reads.reach.named.replicas)
}

/// Returns a template that renders as `text`.
pub fn escape(text: &str) -> String {
    let mut template = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        template.push_str(before);
        // Only a single backslash escapes braces, so a comment ends the text's own. It consumes one of them.
        if before.ends_with('\\') {
            template.push_str(r"\{{!}}");
        }
        template.push_str(r"\{{");
        rest = after;
    }
    template + rest
}

/// The templates of one registry, with their directory relative to the service directory.
type Group<'a> = (&'static str, Vec<(&'a str, &'a Source)>);

fn groups(package: &Package) -> Vec<Group<'_>> {
    let hooks = package
        .hooks
        .iter()
        .map(|(hook, source)| ("hooks", vec![(hook.name(), source)]));
    hooks.chain([("config", named(&package.config))]).collect()
}

fn named(files: &BTreeMap<String, Source>) -> Vec<(&str, &Source)> {
    files
        .iter()
        .map(|(path, source)| (path.as_str(), source))
        .collect()
}

fn parse(
    groups: Vec<Group<'_>>,
    strictness: Strictness,
    cancel: &AtomicBool,
) -> Result<Templates, Vec<TemplateError>> {
    let sources = || {
        groups
            .iter()
            .flat_map(|(_, files)| files)
            .map(|(_, source)| *source)
    };
    let unparsable: Vec<TemplateError> = sources().filter_map(engine::check_parsable).collect();
    if !unparsable.is_empty() {
        return Err(unparsable);
    }
    let mut errors = Vec::new();
    let mut registries = Vec::new();
    for (directory, files) in groups.iter().filter(|(_, files)| !files.is_empty()) {
        let mut registry = Registry::new(directory, strictness);
        for (name, source) in files {
            match registry.add(name, source, cancel) {
                Err(error) if cancel.load(Ordering::Relaxed) => return Err(vec![error]),
                result => errors.extend(result.err()),
            }
        }
        registries.push(registry);
    }
    errors.extend(
        registries
            .iter()
            .filter_map(|registry| registry.check_partials().err()),
    );
    let old_syntax: Vec<_> = sources()
        .flat_map(|source| {
            error::joined_lines(source)
                .into_iter()
                .chain(error::old_paths(source))
        })
        .take(MAX_PROBLEMS)
        .collect();
    if errors.is_empty() {
        Ok(Templates {
            reads: dependencies::analyze(registries.iter().flat_map(Registry::templates)),
            root_arguments: Vec::new(),
            unknown: UnknownValues::default(),
            registries,
            old_syntax,
        })
    } else {
        Err(error::with_causes(&old_syntax, errors))
    }
}

impl Templates {
    fn with_checkpoints(mut self) -> Templates {
        let arguments = &mut self.root_arguments;
        for registry in &mut self.registries {
            registry.rewrite(|body, origin| checkpoints::insert(body, origin, 1, arguments));
        }
        self
    }

    /// Makes a block over one of these binds empty while the bind is absent.
    pub(crate) fn with_binds(mut self, binds: &[Bind]) -> Templates {
        if self.reads.reach.bind != Bound::Nothing {
            for registry in &mut self.registries {
                registry.rewrite(|template, _| absent_binds::allow(template, binds));
            }
        }
        self
    }

    /// Accepts the absence of the unknown values. If the templates can read one, other undefined values are recorded
    /// even in strict mode, because the engine cannot tell them apart.
    pub(crate) fn allowing(mut self, unknown: UnknownValues) -> Templates {
        self.unknown = UnknownValues {
            cfg: unknown.cfg && !self.reads.cfg_paths.is_empty(),
            env: unknown.env && self.reads.reach.named.env,
            files: unknown.files && self.reads.reach.named.files,
        };
        if self.unknown.any() {
            self.registries.iter_mut().for_each(Registry::make_lenient);
        }
        self
    }

    /// Renders all templates, or returns an error for each file that fails. Stops at the first file that exceeds a
    /// limit.
    ///
    /// Takes the context by value because cloning is expensive. Messages never include the `cfg` values in
    /// `secret_paths`.
    pub fn render(
        &self,
        context: Value,
        secret_paths: &SecretPaths,
        limits: &Limits,
    ) -> Result<Rendered, Vec<TemplateError>> {
        let context = Context::from(context);
        let scope = Scope {
            guard: &Guard::new(limits, context.data()),
            secret_paths,
            undefined_refs: &UndefinedRefs::new(self.unknown),
            root_arguments: &self.root_arguments,
        };
        let mut rendered = Rendered::default();
        let mut errors = Vec::new();
        for registry in &self.registries {
            errors.extend(registry.render(&context, scope, &mut rendered));
            if scope.guard.exceeded().is_some() {
                break;
            }
        }
        if errors.is_empty() {
            rendered.shadowed = scope.undefined_refs.take_shadowed();
            Ok(rendered)
        } else {
            Err(error::with_causes(&self.old_syntax, errors))
        }
    }

    /// Returns whether the set has no templates and therefore needs no context.
    pub fn is_empty(&self) -> bool {
        self.registries.is_empty()
    }

    /// Returns the context trees that the templates can access.
    pub fn reach(&self) -> Reach {
        self.reads.reach
    }

    /// Returns the paths in `cfg` that the templates can read, including everything under them.
    pub(crate) fn cfg_paths(&self) -> &[Vec<String>] {
        &self.reads.cfg_paths
    }

    /// Returns each bind with each key of its members' `cfg` that a template names.
    pub(crate) fn named_exports(&self) -> impl Iterator<Item = &(String, String)> {
        self.reads.exports.iter()
    }

    /// Returns how each rendered file uses each bind, by the file's path and the bind's name.
    pub(crate) fn bind_uses(&self) -> &BTreeMap<(String, String), BindUse> {
        &self.reads.bind_uses
    }

    /// Returns the uses of syntax that worked differently in Habitat 1.
    pub fn old_syntax(&self) -> &[TemplateError] {
        &self.old_syntax
    }
}

#[cfg(test)]
pub(crate) mod tests;
